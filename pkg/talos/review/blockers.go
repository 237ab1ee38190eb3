package review

import (
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
)

// blockersOf returns why a machine would not get its first configuration.
func blockersOf(machine *v1alpha1.TalosMachine) []v1alpha1.ReviewWarning {
	if v1alpha1.KeepsConfiguration(machine) {
		return nil
	}
	var blockers []v1alpha1.ReviewWarning
	shared := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionSharesHardware)
	if shared != nil && shared.Status == metav1.ConditionTrue && !machine.Spec.AcceptSharedHardware {
		blockers = append(blockers,
			warning(v1alpha1.ReasonSharedHardwareNotAccepted, "the machine shares hardware with another machine: %s", shared.Message))
	}
	for _, mismatch := range inventory.Predict(machine) {
		// A renewal approves the new disk.
		if mismatch.Reason != v1alpha1.ReasonInstallDiskChanged {
			blockers = append(blockers, warning(mismatch.Reason, "%s", mismatch.Message))
		}
	}
	return blockers
}

// RenewalOf returns why a stored machine needs a renewed approval to get the values of machine, or nil.
func RenewalOf(stored, machine *v1alpha1.TalosMachine) *v1alpha1.ReviewWarning {
	if meta.IsStatusConditionTrue(stored.Status.Conditions, v1alpha1.ConditionBackInMaintenance) {
		return new(warning(v1alpha1.ReasonBackInMaintenance, "the machine is back in maintenance mode"))
	}
	// Another spec.install is a normal change.
	if v1alpha1.KeepsConfiguration(stored) || !equality.Semantic.DeepEqual(stored.Spec.Install, machine.Spec.Install) {
		return nil
	}
	for _, mismatch := range inventory.Predict(stored) {
		if mismatch.Reason == v1alpha1.ReasonInstallDiskChanged {
			return new(warning(mismatch.Reason, "%s", escape(mismatch.Message)))
		}
	}
	return nil
}
