// Package diskplan finds the disks that a machine's spec can erase: the install disk, and the disk of each disk role (requirement T-22).
// The review, the warnings of an approval and the checks before sending all use it. It contains only pure functions.
package diskplan

import (
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// Plan has the disks that a spec can erase.
type Plan struct {
	// Install is erased, unless the machine has a system disk.
	Install Target
	// System is the disk that already has Talos, or nil. Talos installs nothing on such a machine, whatever spec.install selects.
	System *v1alpha1.MachineDisk
	// Roles may be erased: Talos formats a disk unless it recognizes its content, and it does not recognize an MBR partition table.
	Roles []Target
}

// Target is spec.install or a disk role, with the disks that it matches.
type Target struct {
	// Name is the target's name in messages.
	Name string
	// Matches are the usable disks that match.
	Matches []v1alpha1.MachineDisk
	// unusable are the other matches. Talos might take one of them too.
	unusable []v1alpha1.MachineDisk
	// writable has all disks that Talos could write to.
	writable []v1alpha1.MachineDisk
	// withoutMatch is the advice if no usable disk matches.
	withoutMatch string
}

// Of returns the plan for an install disk and disk roles. install may be nil. usable are the disks that status.hardware would list.
// unusable are the machine's other writable disks, such as its install medium.
func Of(install *v1alpha1.MachineInstall, roles []v1alpha1.DiskRole, usable, unusable []v1alpha1.MachineDisk) Plan {
	writable := slices.Concat(usable, unusable)
	plan := Plan{
		Install: Target{
			Name: "spec.install", Matches: Matches(install, usable), writable: writable, withoutMatch: "The machine has " + Paths(usable),
		},
		System: single(xslices.Filter(usable, func(disk v1alpha1.MachineDisk) bool { return disk.System })),
	}
	// Roles never get the disk with Talos. If Talos is installed, ignore spec.install: its path may have passed to another disk.
	free := xslices.Filter(usable, func(disk v1alpha1.MachineDisk) bool { return !disk.System })
	if plan.System == nil {
		plan.Install.unusable = Matches(install, unusable)
		free = xslices.Filter(free, func(disk v1alpha1.MachineDisk) bool { return !slices.Contains(plan.Install.Matches, disk) })
	}
	// An iSCSI disk is usually the volume of a pod, as with Longhorn. Talos would take it for a role, so it counts as a match.
	isISCSI := func(disk v1alpha1.MachineDisk) bool { return disk.Transport == "iscsi" }
	unusable = slices.Concat(unusable, xslices.Filter(free, isISCSI))
	free = slices.DeleteFunc(free, isISCSI)
	for _, role := range roles {
		plan.Roles = append(plan.Roles, Target{
			Name: "disk role " + role.Role, Matches: selected(role.DiskSelector, free), unusable: selected(role.DiskSelector, unusable),
			writable: writable,
			withoutMatch: "Besides its install disk, the machine has " + Paths(free) +
				". Correct spec.diskRoles, remove the role, or declare a volume in a patch",
		})
	}
	return plan
}

// SystemDiskProblem returns a message if Talos is installed on a disk that spec.install does not match, or "".
func (p Plan) SystemDiskProblem() string {
	if p.System == nil || slices.Contains(p.Install.Matches, *p.System) {
		return ""
	}
	return fmt.Sprintf("the machine already has Talos on %s, and installs nothing. Choose that disk, or erase it: %s",
		p.System.Path, v1alpha1.HowToWipe)
}

// RoleProblem returns the problem of the first role that has one, or "".
func (p Plan) RoleProblem() string {
	for _, role := range p.Roles {
		if problem := role.Problem(); problem != "" {
			return problem
		}
	}
	return ""
}

// Disk returns the usable disk that matches, or nil if none or several match.
func (t Target) Disk() *v1alpha1.MachineDisk { return single(t.Matches) }

// Problem returns "" if a target matches exactly one disk, and that disk is usable. Otherwise it returns a message with advice.
func (t Target) Problem() string {
	const maxChoices = 5
	count := len(t.Matches) + len(t.unusable)
	unusable := ""
	if len(t.unusable) > 0 {
		unusable = " (" + Paths(t.unusable) + " cannot be used: install medium, too small, or iSCSI)"
	}
	switch {
	case len(t.Matches) == 0:
		return fmt.Sprintf("%s matches no usable disk%s. %s", t.Name, unusable, t.withoutMatch)
	case count == 1:
		return ""
	}
	choices := xslices.Map(t.Matches, func(disk v1alpha1.MachineDisk) string {
		return fmt.Sprintf("%s for %s (%s)", HowToSelect(disk, t.writable), disk.Path, sizeOf(disk))
	})
	return fmt.Sprintf("%s matches %d disks and must match one: %s. Select the one that may be erased: %s",
		t.Name, count, Paths(t.Matches)+unusable, shortlist.JoinWith(choices, maxChoices, ", or "))
}

func single(disks []v1alpha1.MachineDisk) *v1alpha1.MachineDisk {
	if len(disks) != 1 {
		return nil
	}
	return &disks[0]
}
