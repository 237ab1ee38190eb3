package physical

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// recordConnectionEdit marks edited connection settings as unproven. It also forgets the previous device if the spec gets a different
// address, so that the new device is not reported as replaced. Both are part of the spec update, so no reader sees the new settings with
// the old status.
func recordConnectionEdit(_ context.Context, module, stored *v1alpha1.IOModule) {
	if stored == nil {
		return
	}
	if !plantconfig.SameDevice(&module.Spec, &stored.Spec) {
		plantconfig.SetConnectionUnproven(&module.Status, stored.Generation+1, metav1.Now())
	}
	if plantconfig.SameAddress(&module.Spec, &stored.Spec) {
		return
	}
	module.Status.Baseline = nil
	module.Status.Identity = nil
	module.Status.ReportsMode = false
	meta.RemoveStatusCondition(&module.Status.Conditions, v1alpha1.ConditionDeviceReplaced)
	meta.RemoveStatusCondition(&module.Status.Conditions, v1alpha1.ConditionNamespacesChanged)
}
