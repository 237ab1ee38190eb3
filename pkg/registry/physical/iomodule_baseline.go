package physical

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// resetBaseline forgets the previous device if the spec gets a different address, so that the new device is not reported as replaced. The
// reset is part of the spec update, so no reader sees the new address with the old baseline.
func resetBaseline(_ context.Context, module, stored *v1alpha1.IOModule) {
	if stored == nil || plantconfig.SameAddress(&module.Spec, &stored.Spec) {
		return
	}
	module.Status.Baseline = nil
	module.Status.Identity = nil
	module.Status.ReportsMode = false
	meta.RemoveStatusCondition(&module.Status.Conditions, v1alpha1.ConditionDeviceReplaced)
	meta.RemoveStatusCondition(&module.Status.Conditions, v1alpha1.ConditionNamespacesChanged)
}
