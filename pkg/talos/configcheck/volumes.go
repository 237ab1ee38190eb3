package configcheck

import (
	"cmp"
	"fmt"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// warnOfUnnamedDisks sends one warning for all machines to which the server will not send a write, because a volume does not name its disk.
func (c Checker) warnOfUnnamedDisks(changes ...configChange) {
	const maxNamed = 10
	var names []string
	first := ""
	for _, change := range changes {
		if change.before.Config == nil {
			continue // It is unknown which volumes are new.
		}
		machine := change.newInput.Machine
		sent := volumeplan.Change{Input: change.newInput, Running: change.before.Config, Wanted: change.after.Config}
		for _, volume := range sent.Predict() {
			// The status of a running machine lacks the disks that were connected after its installation.
			mayHaveDisk := len(volume.Matches) == 0 && v1alpha1.KeepsConfiguration(machine)
			// A volume that the machine has is on its disk, unless the status reports a failure.
			exists := volume.Changed && v1alpha1.FindBlocker(machine.Status.Warnings, v1alpha1.ReasonRoleVolumeFailed) == nil
			if volume.Problem == "" || mayHaveDisk || exists {
				continue
			}
			// The way out would remove a changed volume first. Only the machine knows whether that one has failed.
			if volume.Changed {
				volume.Problem = volume.Title(machine) + " does not name its disk. The machine's status will have the way out"
			}
			names = append(names, machinename.Of(machine))
			first = cmp.Or(first, fmt.Sprintf("On %s, %s", names[0], volume.Problem))
			break
		}
	}
	if first != "" {
		c.Warn(fmt.Sprintf("nothing is sent to %s, unless a disk already has the volume. %s", shortlist.Join(names, maxNamed), first))
	}
}
