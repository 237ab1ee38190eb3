package devices

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// runtimeHints returns a hint for each Unit that uses the IOModule and reports an unreliable subscription. It reads the Units because
// their runtimes have their own sessions, which the IOModule's probe does not see. It returns none if it cannot list Units.
func runtimeHints(ctx context.Context, target frontend.Target, module *v1alpha1.IOModule) (hints []v1alpha1.DeviceQuirk) {
	if !protocol.Subscribes(&module.Spec) {
		return nil
	}
	units, err := target.Client.PhysicalV1alpha1().Units(target.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil
	}
	for _, unit := range units.Items {
		health := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
		unreliable := health != nil && health.Reason == v1alpha1.ReasonSubscriptionUnreliable
		if unreliable && mayUse(ctx, target, unit.Name, module.Name) {
			evidence := "the runtime of Unit " + unit.Name + " no longer trusts a subscription"
			hints = append(hints, v1alpha1.DeviceQuirk{Evidence: evidence, Remedy: frontend.Clean(health.Message)})
		}
	}
	return hints
}

// mayUse reports whether a Unit has a tag of an IOModule. It returns true if it cannot list the ControlModules.
func mayUse(ctx context.Context, target frontend.Target, unit, module string) bool {
	units, err := unitsUsing(ctx, target, module)
	return err != nil || slices.Contains(units, unit)
}
