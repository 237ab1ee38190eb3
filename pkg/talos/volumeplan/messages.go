package volumeplan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	hiddenName = "***"
	maxChoices = 5
)

// Title returns the name of a volume for messages.
func (v Volume) Title(machine *v1alpha1.TalosMachine) string {
	title := v.Kind + " " + v.Name
	switch {
	case v.IsRole(machine):
		return "disk role " + v.Name
	case v.Kind == kinds.Main:
		title = "machine.disks entry " + v.Name
	}
	if v.Name == hiddenName {
		return title + " from a Secret"
	}
	return title
}

// Override returns a patch that replaces only the selector of a volume.
func (v Volume) Override(selector string) string {
	return v.patch(fmt.Sprintf("provisioning: {%s: {match: %s}}", v.field, selector))
}

// IsOverride reports whether Override has written a patch.
func (v Volume) IsOverride(patch string) bool {
	prefix, suffix, _ := strings.Cut(v.Override("\n"), "\n")
	return strings.HasPrefix(patch, prefix) && strings.HasSuffix(patch, "'"+suffix)
}

func (v Volume) patch(fields string) string {
	return fmt.Sprintf("{apiVersion: v1alpha1, kind: %s, name: %s, %s}", v.Kind, v.Name, fields)
}

// Naming returns a selector that names each of the chosen disks, quoted for YAML. It is "" if no property identifies one of them.
func Naming(chosen, disks []v1alpha1.MachineDisk) string {
	var terms []string
	for _, disk := range chosen {
		key, value := diskplan.UniqueProperty(disk, disks)
		if key == "" {
			return ""
		}
		terms = append(terms, "disk."+strings.Replace(key, "busPath", "bus_path", 1)+" == "+strconv.Quote(value))
	}
	return "'" + strings.ReplaceAll(strings.Join(terms, " || "), "'", "''") + "'"
}

// explain returns the cause of a finding, and the way out. That is never an edit of a shared patch, because other machines may already run
// its volume, and the selector of such a volume cannot change. v is the volume as the reader may see it.
func (f finding) explain(v Volume, machine *v1alpha1.TalosMachine) string {
	isRole := v.IsRole(machine)
	matches := diskplan.Paths(disksOf(f.matches))
	cause := "does not name its disk, so Talos could erase any that matches. Now these match: " + matches
	switch {
	case f.failed:
		cause = "has a selector that fails, or takes too long"
	case len(f.matches) == 0 && isRole:
		cause = "matches no disk besides the install disk. If the machine needs no such volume, remove the role"
	case len(f.matches) == 0:
		cause = "matches no disk. If the machine needs no such volume, narrow its patch with role or machineSelector"
	case isRole && !slices.ContainsFunc(f.matches, func(d device) bool { return d.usable }):
		cause = "matches only " + matches + ", which cannot be used: install medium, too small, or iSCSI"
	}
	message := v.Title(machine) + " " + cause

	choices := f.choices(f.matches, isRole)
	if len(choices) == 0 {
		choices = f.choices(xslices.Filter(f.all, func(d device) bool { return !d.System }), isRole)
	}
	if len(choices) == 0 {
		return message
	}
	action := "Give the TalosMachine this inline patch in spec.configPatches: " + v.Override("SELECTOR")
	switch {
	case isRole && f.running:
		action = v1alpha1.HowToMoveRole
	case isRole:
		action = "Set its diskSelector"
	case v.Kind == kinds.Main:
		action = fmt.Sprintf("Give the TalosMachine this inline patch in spec.configPatches, and a second one with the new entry: "+
			"{machine: {disks: [{device: %s, $patch: delete}]}}", v.Name)
	case v.HasMembers():
		action += ". For several disks, join their selectors with || in one pair of quotes"
	case f.running && v.Kind != systemKind:
		action = fmt.Sprintf("Give the TalosMachine the inline patch %s, reboot, and replace that patch by %s",
			v.patch("$patch: delete"), v.Override("SELECTOR"))
	}
	if v.Name == hiddenName {
		action += ". Replace " + hiddenName + " by the value in the Secret"
	}
	if len(f.matches) == 0 && !f.failed {
		action = "Otherwise " + strings.ToLower(action[:1]) + action[1:]
	}
	return fmt.Sprintf("%s. %s. Choose the disk that the volume may erase: %s",
		message, action, shortlist.JoinWith(choices, maxChoices, ", or "))
}

// choices returns the value that names each usable device.
func (f finding) choices(devices []device, isRole bool) []string {
	var choices []string
	for _, d := range devices {
		value := Naming([]v1alpha1.MachineDisk{d.MachineDisk}, disksOf(f.all))
		switch {
		case d.isPartition && d.volumeID == "" && !d.System && f.HasMembers():
			value = "'volume.partition_uuid == " + strconv.Quote(d.volume.GetPartitionUuid()) + "'"
		case !d.usable || value == "":
			continue
		case isRole:
			value = diskplan.HowToSelect(d.MachineDisk, disksOf(f.all))
		case f.Kind == kinds.Main:
			value = "device: " + f.namingLink(d)
		}
		choices = append(choices, fmt.Sprintf("%s for %s (%s)", value, d.Path, diskplan.SizeOf(d.MachineDisk)))
	}
	return choices
}

// namingLink returns a link that no lookalike of a disk has. The status has no links, so a prediction can only describe it.
func (f finding) namingLink(d device) string {
	for _, link := range d.disk.GetSymlinks() {
		if !slices.Contains(d.lookalikes(f.all)[0].disk.GetSymlinks(), link) {
			return link
		}
	}
	return "its link in " + byID
}

// disksOf leaves out the partitions that do not exist yet.
func disksOf(devices []device) []v1alpha1.MachineDisk {
	existing := xslices.Filter(devices, func(d device) bool { return d.Path != "" })
	return xslices.Map(existing, func(d device) v1alpha1.MachineDisk { return d.MachineDisk })
}

// Failures returns a message for each volume of a configuration that Talos cannot provide. errors has Talos's errors by the ID of their
// volume. The messages have nothing from a Secret.
func Failures(in render.Input, config []byte, errors map[string]string) []string {
	if len(errors) == 0 {
		return nil
	}
	hasSecret := slices.ContainsFunc(render.PatchesOf(in.Cluster, in.Machine), func(p render.Patch) bool { return p.SecretRef != nil })
	var messages []string
	for _, volume := range List(config) {
		id := volume.id()
		if volume.Kind == kinds.Main {
			id = volume.Name + "-1" // its first partition
		}
		cause, failed := errors[id]
		switch {
		case !failed:
			continue
		case volume.IsRole(in.Machine):
			cause += ". " + v1alpha1.HowToMoveRole
		// Other errors can quote the configuration.
		case hasSecret && !strings.HasPrefix(cause, "no disks matched"):
			cause = "see its error with talosctl get volumestatus"
		}
		messages = append(messages, fmt.Sprintf("Talos cannot provide the volume of the %s: %s", volume.shown(in).Title(in.Machine), cause))
	}
	return slices.Compact(messages)
}
