// Package diskplan finds the install disk of a machine (requirement T-22). The review, the warnings of an approval and the checks before
// sending all use it. It contains only pure functions.
package diskplan

import (
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// Plan has the disks of an installation.
type Plan struct {
	// Install is erased, unless the machine has a system disk.
	Install Target
	// System is the disk that already has Talos, or nil. Talos installs nothing on such a machine, whatever spec.install selects.
	System *v1alpha1.MachineDisk
}

// Target is spec.install, with the disks that it matches.
type Target struct {
	// Matches are the usable disks that match.
	Matches []v1alpha1.MachineDisk
	// unusable are the other matches. Talos might take one of them too.
	unusable []v1alpha1.MachineDisk
	// writable has all disks that Talos could write to, and usable those that can hold Talos.
	writable, usable []v1alpha1.MachineDisk
}

// Of returns the plan for an install disk. install may be nil. usable are the disks that status.hardware would list. unusable are the
// machine's other writable disks, such as its install medium.
func Of(install *v1alpha1.MachineInstall, usable, unusable []v1alpha1.MachineDisk) Plan {
	plan := Plan{
		Install: Target{Matches: Matches(install, usable), writable: slices.Concat(usable, unusable), usable: usable},
		System:  single(xslices.Filter(usable, func(disk v1alpha1.MachineDisk) bool { return disk.System })),
	}
	// If Talos is installed, ignore the other disks: the path in spec.install may have passed to one of them.
	if plan.System == nil {
		plan.Install.unusable = Matches(install, unusable)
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

// Disk returns the usable disk that matches, or nil if none or several match.
func (t Target) Disk() *v1alpha1.MachineDisk { return single(t.Matches) }

// Problem returns "" if a target matches exactly one disk, and that disk is usable. Otherwise it returns a message with advice.
func (t Target) Problem() string {
	const maxChoices = 5
	count := len(t.Matches) + len(t.unusable)
	unusable := ""
	if len(t.unusable) > 0 {
		unusable = " (" + Paths(t.unusable) + " cannot be used: install medium or too small)"
	}
	switch {
	case len(t.Matches) == 0:
		return fmt.Sprintf("spec.install matches no usable disk%s. The machine has %s", unusable, Paths(t.usable))
	case count == 1:
		return ""
	}
	choices := xslices.Map(t.Matches, func(disk v1alpha1.MachineDisk) string {
		return fmt.Sprintf("%s for %s (%s)", HowToSelect(disk, t.writable), disk.Path, SizeOf(disk))
	})
	return fmt.Sprintf("spec.install matches %d disks and must match one: %s. Select the one that may be erased: %s",
		count, Paths(t.Matches)+unusable, shortlist.JoinWith(choices, maxChoices, ", or "))
}

func single(disks []v1alpha1.MachineDisk) *v1alpha1.MachineDisk {
	if len(disks) != 1 {
		return nil
	}
	return &disks[0]
}
