package machines

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
)

// This file gives the volumes of a replaced machine their disks on the new machine.

// diskChoices has the disks that --disk-role chooses for each volume.
type diskChoices map[string][]v1alpha1.MachineDisk

// parseDiskChoices finds the disk of each flag on the new machine.
func parseDiskChoices(flags []string, machine *v1alpha1.TalosMachine) (diskChoices, error) {
	disks := frontend.HardwareOf(machine).Disks
	choices := diskChoices{}
	for _, flag := range flags {
		name, text, _ := strings.Cut(flag, ":")
		choice := &v1alpha1.MachineInstall{Disk: text}
		if !strings.HasPrefix(text, "/dev/") {
			selector, err := parseSelector(text)
			if err != nil {
				return nil, frontend.NewError(
					"--disk-role: "+err.Error(),
					"Use NAME:PATH or NAME:KEY=VALUE,...; the keys are "+selectorKeys,
				)
			}
			choice = &v1alpha1.MachineInstall{DiskSelector: selector}
		}
		matches := diskplan.Matches(choice, disks)
		if install := diskplan.Only(machine.Spec.Install, disks); install != nil && len(matches) > 1 {
			matches = slices.DeleteFunc(matches, func(disk v1alpha1.MachineDisk) bool { return disk == *install })
		}
		if len(matches) != 1 || volumeplan.Naming(matches, disks) == "" {
			return nil, frontend.NewError(
				fmt.Sprintf("--disk-role %q must identify one disk, but matches %s", flag, diskplan.Paths(matches)),
				"Choose the disk that may be erased."+listDisks(disks),
			)
		}
		choices[name] = append(choices[name], matches[0])
	}
	return choices, nil
}

// applyToRoles writes a selector that names the chosen disk into each role, and removes that choice.
func (c diskChoices) applyToRoles(roles []v1alpha1.DiskRole, disks []v1alpha1.MachineDisk) {
	for i, role := range roles {
		if chosen := c[role.Role]; len(chosen) == 1 {
			key, value := diskplan.UniqueProperty(chosen[0], disks)
			roles[i].DiskSelector = v1alpha1.DiskSelector{}
			*propertiesOf(&roles[i].DiskSelector)[key] = value
			delete(c, role.Role)
		}
	}
}

// applyToPatches adds a patch for each chosen disk, which replaces the selector of its volume. The review shows the cluster's volumes.
func (c diskChoices) applyToPatches(machine *v1alpha1.TalosMachine, review *v1alpha1.MachineReview) error {
	disks := frontend.HardwareOf(machine).Disks
	for _, volume := range slices.Concat(volumeplan.List(inlinePatches(machine)), volumeplan.InReview(review)) {
		chosen := c[volume.Name]
		if volume.Kind == kinds.Main || len(chosen) == 0 || len(chosen) > 1 && !volume.HasMembers() {
			continue
		}
		delete(c, volume.Name)
		machine.Spec.ConfigPatches = withOverride(machine.Spec.ConfigPatches, volume, volume.Override(volumeplan.Naming(chosen, disks)))
	}
	for name, chosen := range c {
		return frontend.NewError(fmt.Sprintf("--disk-role: the machine has no disk role or volume %q for %s", name, diskplan.Paths(chosen)),
			"Use a name from spec.diskRoles or from a patch. Only RAID and LVM take several disks.")
	}
	return nil
}

// requireNamedDisks refuses a new machine with a volume that does not name its disk. The server has reviewed the machine without its own
// patches, so the volumes in these are checked here.
func requireNamedDisks(machine *v1alpha1.TalosMachine, review *v1alpha1.MachineReview) error {
	own := inlinePatches(machine)
	decided := xslices.Map(volumeplan.List(own), func(volume volumeplan.Volume) string { return volume.Name })
	settings, _ := setting.List(own)
	deletesEntry := false
	for _, s := range settings {
		field := s.Field()
		deletesEntry = deletesEntry || field.Path == "machine.disks.$patch"
		if field.Path == "$patch" {
			decided = append(decided, field.Name)
		}
	}
	var names []string
	for _, problem := range slices.Concat(review.Blockers, review.Warnings) {
		if problem.Volume != "" && !slices.Contains(decided, problem.Volume) {
			names = append(names, problem.Volume)
		}
	}
	for _, volume := range (volumeplan.Change{Input: render.Input{Machine: machine}, Wanted: own}).Predict() {
		if volume.Problem != "" && (volume.Kind != kinds.Main || !deletesEntry) {
			names = append(names, volume.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	cause := "these disk roles or volumes name no disk of the new machine: " + frontend.Clean(strings.Join(names, ", "))
	// An entry of machine.disks has only the path of its device.
	if slices.ContainsFunc(names, path.IsAbs) {
		return frontend.NewError(
			cause,
			"Replace the old machine without --with. Then approve the new one, which prints a patch for its disk.",
		)
	}
	return frontend.NewError(cause, "Choose each disk with --disk-role NAME:PATH. It may be erased. "+
		"Or remove the volume from the old TalosMachine."+listDisks(frontend.HardwareOf(machine).Disks))
}

// keepOverrides returns the inherited patches with the selectors that an interrupted run, or a user, has since given to the new machine.
func keepOverrides(inherited, stored []v1alpha1.ConfigPatch) []v1alpha1.ConfigPatch {
	for _, patch := range stored {
		if volumes := volumeplan.List([]byte(patch.Inline)); len(volumes) == 1 && volumes[0].IsOverride(patch.Inline) {
			inherited = withOverride(inherited, volumes[0], patch.Inline)
		}
	}
	return inherited
}

// withOverride puts the patch with the selector of a volume at the end, in place of an earlier one.
func withOverride(patches []v1alpha1.ConfigPatch, volume volumeplan.Volume, override string) []v1alpha1.ConfigPatch {
	patches = slices.DeleteFunc(patches, func(patch v1alpha1.ConfigPatch) bool { return volume.IsOverride(patch.Inline) })
	return append(patches, v1alpha1.ConfigPatch{Inline: override})
}

func inlinePatches(machine *v1alpha1.TalosMachine) []byte {
	texts := xslices.Map(machine.Spec.ConfigPatches, func(patch v1alpha1.ConfigPatch) string { return patch.Inline })
	return []byte(strings.Join(texts, "\n---\n"))
}
