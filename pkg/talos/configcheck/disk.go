package configcheck

import (
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
)

// checkInstallDisk checks the disk of a new approval against the disks that the machine has reported.
func checkInstallDisk(stored, machine *v1alpha1.TalosMachine) *field.Error {
	install := machine.Spec.Install
	hardware := machine.Status.Hardware
	if !v1alpha1.IsApproved(machine) || hardware == nil {
		return nil
	}
	// Skip an unchanged spec.install if this write installs nothing, or if an earlier approval has checked it.
	installsNothing := v1alpha1.IsConfigured(machine) || machine.Spec.Trust.HasMode(v1alpha1.TrustAdopt)
	sameInstall := equality.Semantic.DeepEqual(stored.Spec.Install, install)
	if sameInstall && (installsNothing || continuesApproval(stored, machine)) {
		return nil
	}
	path := field.NewPath("spec", "install")
	plan := diskplan.Of(install, hardware.Disks, nil)
	// Report a missing disk only if the status lists all disks. A list of the maximum length may have been cut off.
	listsAll := len(hardware.Disks) > 0 && len(hardware.Disks) < inventory.MaxListed
	if listsAll && len(plan.Install.Matches) == 0 {
		detail := "matches no disk that can hold Talos. Choose one of " + diskplan.Paths(hardware.Disks)
		return field.Invalid(path, field.OmitValueType{}, detail)
	}
	if problem := plan.SystemDiskProblem(); problem != "" {
		return field.Invalid(path, field.OmitValueType{}, problem)
	}
	return nil
}
