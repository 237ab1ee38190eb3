package review

import (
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
		// Skip a changed disk or medium. It blocks only the previous approval, and the approval under review covers the new one.
		if mismatch.Reason != v1alpha1.ReasonInstallDiskChanged && mismatch.Reason != v1alpha1.ReasonBootMediumChanged {
			blockers = append(blockers, warning(mismatch.Reason, "%s", mismatch.Message))
		}
	}
	return blockers
}

// checkInstaller adds the problems of the installer for a first configuration.
func checkInstaller(review *v1alpha1.MachineReview, in render.Input) {
	// If the machine has not reported its boot medium, check with an empty one, and report only the problems of an installer that a user
	// has declared. The server checks the real medium before it sends the configuration.
	reported := review.BootMedium != nil
	result, err := render.CheckInstaller(in, ptr.Deref(review.BootMedium, v1alpha1.BootMedium{SecureBoot: new(false)}), review.ErasesDisk)
	if err != nil {
		return // The review has the warning RenderFailed.
	}
	if result.Blocker != "" && !result.Declared {
		// The default installer cannot be used for this machine, so do not show it.
		review.Installer = ""
	}
	installerKnown := reported || result.Declared
	if result.Blocker != "" && installerKnown {
		review.Blockers = append(review.Blockers, warning(v1alpha1.ReasonNoMatchingInstaller, "%s", result.Blocker))
	}
	if result.NewerTalos != "" {
		review.Warnings = append(review.Warnings, warning(v1alpha1.WarningNewerTalos, "%s", result.NewerTalos))
	}
	if result.Warning != "" && reported {
		review.Warnings = append(review.Warnings, warning(v1alpha1.WarningOtherInstaller, "%s", result.Warning))
	}
}

// renewalOf returns why an approver must explicitly renew the approval of a stored machine, or nil. machine has the requested values.
func renewalOf(stored, machine *v1alpha1.TalosMachine) *v1alpha1.ReviewWarning {
	if v1alpha1.IsWiped(stored) {
		return new(warning(v1alpha1.ReasonBackInMaintenance, "the machine is back in maintenance mode"))
	}
	if v1alpha1.KeepsConfiguration(stored) {
		return nil
	}
	// If the approver chooses another disk in spec.install, that edit needs no renewal.
	sameInstall := v1alpha1.SameDiskChoice(stored.Spec.Install, machine.Spec.Install)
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
