package review

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
)

// This file describes what an approval does to the disks. It knows only those that the machine has reported in maintenance mode.

func reportedDisks(machine *v1alpha1.TalosMachine) []v1alpha1.MachineDisk {
	return ptr.Deref(machine.Status.Hardware, v1alpha1.MachineHardware{}).Disks
}

// installPlan returns the plan for spec.install.
func installPlan(machine *v1alpha1.TalosMachine) diskplan.Plan {
	return diskplan.Of(machine.Spec.Install, reportedDisks(machine), nil)
}

// erasesDisk reports whether the approval leads to an installation.
func erasesDisk(machine *v1alpha1.TalosMachine) bool {
	return getsFirstConfiguration(machine) && installPlan(machine).System == nil
}

// DescribeInstall returns what an approval does to the install disk, as the end of a sentence: "erases /dev/sda (…)". disk is nil if it
// is unknown.
func DescribeInstall(erases bool, disk *v1alpha1.MachineDisk) string {
	switch {
	case !erases:
		return "keeps the installed Talos"
	case disk == nil:
		return "erases the one disk that matches spec.install"
	}
	return "erases " + diskplan.Describe(*disk)
}

// installWarnings returns what an approver must know about the install disk of a first configuration.
func installWarnings(machine *v1alpha1.TalosMachine) []v1alpha1.ReviewWarning {
	var warnings []v1alpha1.ReviewWarning
	plan := installPlan(machine)
	if plan.System != nil {
		warnings = append(warnings, warning(v1alpha1.WarningAlreadyInstalled,
			"the machine keeps the Talos on %s, and does not run the installer. After a failed installation, that disk may not boot. "+
				"For a new installation, %s", plan.System.Path, v1alpha1.HowToWipe))
	}
	disk := plan.Install.Disk()
	if disk == nil {
		return warnings
	}
	if change := describeChange(machine, *disk); change != "" {
		warnings = append(warnings, warning(v1alpha1.ReasonInstallDiskChanged, "%s", change))
	}
	if alike := diskplan.Alike(*disk, reportedDisks(machine)); len(alike) > 1 && plan.System == nil {
		warnings = append(warnings, warning(v1alpha1.WarningDisksAlike,
			"the disks %s cannot be told apart, and their paths can change. If one of them has data, disconnect it first",
			diskplan.Paths(alike)))
	}
	return warnings
}

// describeChange returns a message if a disk is not the install disk of the machine's last approval, or "".
func describeChange(machine *v1alpha1.TalosMachine, disk v1alpha1.MachineDisk) string {
	last := cmp.Or(machine.Status.Approval, machine.Status.PreviousApproval)
	if last == nil || last.InstallDisk == nil {
		return ""
	}
	const prefix = "spec.install selects another disk than the last approval, which was for "
	switch earlier := diskplan.Find(*last.InstallDisk, reportedDisks(machine)); {
	case earlier == nil:
		return prefix + diskplan.Describe(*last.InstallDisk) + ". The server does not recognize that disk now"
	case *earlier == disk:
		return ""
	default:
		return prefix + diskplan.Describe(*earlier) + ". To keep that disk, remove the present choice from spec.install " +
			"(null in a merge patch), and set " + diskplan.HowToSelect(*earlier, reportedDisks(machine))
	}
}

// roleWarnings names the disk that each new disk role may erase, if Talos is installed on installDisk. installDisk is nil if it is
// unknown. stored is the machine before the write.
func roleWarnings(stored, machine *v1alpha1.TalosMachine, installDisk *v1alpha1.MachineDisk) []v1alpha1.ReviewWarning {
	disks := reportedDisks(machine)
	system := installPlan(machine).Install.Matches
	switch listed := installPlan(machine).System; {
	case listed != nil:
		system = []v1alpha1.MachineDisk{*listed}
	case installDisk != nil:
		system = []v1alpha1.MachineDisk{ptr.Deref(diskplan.Find(*installDisk, disks), v1alpha1.MachineDisk{})}
	}
	free := xslices.Filter(disks, func(disk v1alpha1.MachineDisk) bool { return !slices.Contains(system, disk) })
	return xslices.Map(newRoles(stored, machine), func(role v1alpha1.DiskRole) v1alpha1.ReviewWarning {
		matches := diskplan.Matches(&v1alpha1.MachineInstall{DiskSelector: &role.DiskSelector}, free)
		disk := cmp.Or(strings.Join(xslices.Map(matches, diskplan.Describe), " or "), "the one disk that matches its selector")
		return warning(v1alpha1.WarningRoleMayErase, "disk role %s may erase %s", role.Role, escape(disk))
	})
}

// checkVolumes adds the volumes of a first configuration that do not name their disk, and the disks that those from patches may erase.
func checkVolumes(review *v1alpha1.MachineReview, change volumeplan.Change) {
	machine := change.Machine
	// The status does not show whether a disk has a volume of an earlier installation. Talos would use that, whatever its selector is.
	hasRun := v1alpha1.IsConfigured(machine) || v1alpha1.HasLapsed(machine) || installPlan(machine).System != nil
	for _, volume := range change.Predict() {
		problem := v1alpha1.ReviewWarning{Reason: v1alpha1.ReasonRoleDiskNotFound, Message: volume.Problem, Volume: escape(volume.Name)}
		switch {
		case volume.Problem != "" && hasRun:
			problem.Message = "unless a disk already has the volume, nothing is sent: " + volume.Problem
			review.Warnings = append(review.Warnings, problem)
		case volume.Problem != "":
			review.Blockers = append(review.Blockers, problem)
		case !volume.IsRole(machine):
			// A volume on the disk for Talos, or on an array, takes only free space.
			disks := xslices.Filter(volume.Matches, func(disk v1alpha1.MachineDisk) bool { return !disk.System && disk.Transport != "" })
			if len(disks) > 0 {
				review.Warnings = append(review.Warnings, warning(v1alpha1.WarningRoleMayErase,
					"%s may erase %s", volume.Title(machine), strings.Join(xslices.Map(disks, diskplan.Describe), " and ")))
			}
		}
	}
}

// newRoles returns the disk roles that a machine may not have yet. It leaves out the stored roles of a machine that is up to date.
func newRoles(stored, machine *v1alpha1.TalosMachine) []v1alpha1.DiskRole {
	managed := v1alpha1.IsApproved(stored) && v1alpha1.KeepsConfiguration(stored)
	if !managed || v1alpha1.MayLackChange(stored) {
		return machine.Spec.DiskRoles
	}
	return xslices.Filter(machine.Spec.DiskRoles, func(role v1alpha1.DiskRole) bool {
		return !slices.ContainsFunc(stored.Spec.DiskRoles, func(approved v1alpha1.DiskRole) bool {
			return approved.Role == role.Role && approved.DiskSelector == role.DiskSelector
		})
	})
}
