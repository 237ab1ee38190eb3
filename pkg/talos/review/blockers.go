package review

import (
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// blockersOf returns why a machine would not get its first configuration.
func blockersOf(machine *v1alpha1.TalosMachine) []v1alpha1.ReviewWarning {
	if v1alpha1.KeepsConfiguration(machine) {
		return nil
	}
	var blockers []v1alpha1.ReviewWarning
	shared := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionSharesHardware)
	sharesHardware := shared != nil && shared.Status == metav1.ConditionTrue
	if sharesHardware && !machine.Spec.AcceptSharedHardware {
		blockers = append(blockers,
			warning(v1alpha1.ReasonSharedHardwareNotAccepted, "the machine shares hardware with another machine: %s", shared.Message))
	}
	for _, mismatch := range inventory.Predict(machine) {
		// A changed disk or medium blocks only the previous approval. The approval under review covers the new one.
		if mismatch.Reason != v1alpha1.ReasonInstallDiskChanged && mismatch.Reason != v1alpha1.ReasonBootMediumChanged {
			blockers = append(blockers, warning(mismatch.Reason, "%s", mismatch.Message))
		}
	}
	return blockers
}

// checkInstaller adds the problems of the installer for a first configuration.
func checkInstaller(review *v1alpha1.MachineReview, in render.Input) {
	// The server checks the medium when the machine reports it. Until then only a declared installer can be wrong.
	reported := review.BootMedium != nil
	fit, err := render.CheckInstaller(in, ptr.Deref(review.BootMedium, v1alpha1.BootMedium{SecureBoot: new(false)}), review.ErasesDisk)
	if err != nil {
		return // The review has the warning RenderFailed.
	}
	if fit.Blocker != "" && !fit.Declared {
		review.Installer = ""
	}
	installerKnown := reported || fit.Declared
	if fit.Blocker != "" && installerKnown {
		review.Blockers = append(review.Blockers, warning(v1alpha1.ReasonNoFittingInstaller, "%s", fit.Blocker))
	}
	if fit.NewerTalos != "" {
		review.Warnings = append(review.Warnings, warning(v1alpha1.WarningNewerTalos, "%s", fit.NewerTalos))
	}
	if fit.Warning != "" && reported {
		review.Warnings = append(review.Warnings, warning(v1alpha1.WarningOtherInstaller, "%s", fit.Warning))
	}
}

// RenewalOf returns why an approver must explicitly renew the approval of a stored machine, or nil. machine has the requested values.
func RenewalOf(stored, machine *v1alpha1.TalosMachine) *v1alpha1.ReviewWarning {
	if meta.IsStatusConditionTrue(stored.Status.Conditions, v1alpha1.ConditionBackInMaintenance) {
		return new(warning(v1alpha1.ReasonBackInMaintenance, "the machine is back in maintenance mode"))
	}
	if v1alpha1.KeepsConfiguration(stored) {
		return nil
	}
	// If the approver chooses another disk in spec.install, that edit needs no renewal.
	sameInstall := equality.Semantic.DeepEqual(stored.Spec.Install, machine.Spec.Install)
	for _, mismatch := range inventory.Predict(stored) {
		otherDisk := sameInstall && mismatch.Reason == v1alpha1.ReasonInstallDiskChanged
		if otherDisk || mismatch.Reason == v1alpha1.ReasonBootMediumChanged {
			return new(warning(mismatch.Reason, "%s", escape(mismatch.Message)))
		}
	}
	if v1alpha1.FindBlocker(stored.Status.Blockers, v1alpha1.ReasonBootMediumChanged) != nil {
		return new(warning(v1alpha1.ReasonBootMediumChanged, "the machine has booted a medium that the approval does not cover"))
	}
	return nil
}
