// Package volumeplan checks that each new volume of a configuration names its disk (requirement T-22). It contains only pure functions.
//
// Talos formats any matching disk that it takes for empty, also one with an MBR and files, and also one that appears later. The server
// cannot prove that a disk is empty, so it judges the selector: it must match its disk, but no other disk of the same model.
package volumeplan

import (
	"regexp"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

const (
	userKind   = "UserVolumeConfig"
	systemKind = "VolumeConfig"
)

// Volume is a document, or an entry of machine.disks, that can make Talos format a disk.
type Volume struct {
	// Kind is kinds.Main for an entry of machine.disks. Name is then its device.
	Kind, Name string
	// field is the key of the selector in provisioning, and selector its CEL expression.
	field, selector string
	// placement has all values that decide whether Talos finds a disk.
	placement string
	wholeDisk bool
	minSize   string
}

// List returns the volumes of a configuration or a patch that have a selector.
func List(text []byte) []Volume {
	settings, _ := setting.List(text) // An unreadable text reaches no machine.
	var volumes []Volume
	device := -1
	for _, s := range settings {
		field := s.Field()
		if !field.CanFormat() {
			continue
		}
		i := slices.IndexFunc(volumes, Volume{Kind: field.Kind, Name: field.Name}.Is)
		switch {
		case field.Path == "machine.disks.device":
			device = len(volumes)
			volumes = append(volumes, Volume{Kind: kinds.Main, Name: s.Value, selector: render.PathExpression(s.Value)})
			continue
		// In a rendered configuration, the partitions follow their device.
		case field.Kind == kinds.Main && device >= 0:
			i = device
		case i < 0:
			i = len(volumes)
			volumes = append(volumes, Volume{Kind: field.Kind, Name: field.Name})
		}
		volume := &volumes[i]
		volume.placement += field.Path + "=" + s.Value + "\n"
		volume.wholeDisk = volume.wholeDisk || field.Path == "volumeType" && s.Value == "disk"
		if field.Path == "provisioning.minSize" {
			volume.minSize = s.Value
		}
		if key, isSelector := strings.CutSuffix(strings.TrimPrefix(field.Path, "provisioning."), ".match"); isSelector {
			volume.field = key
			volume.selector = s.Value
		}
	}
	return slices.DeleteFunc(volumes, func(volume Volume) bool { return volume.selector == "" })
}

// selectorPath matches the path of a selector in a review.
var selectorPath = regexp.MustCompile(`^(\w+)/(.+)\.provisioning\.(\w+)\.match$`)

// InReview returns the volumes in the patches of a review, without their selectors.
func InReview(review *v1alpha1.MachineReview) []Volume {
	var volumes []Volume
	for _, patch := range review.Patches {
		for _, s := range patch.Settings {
			if parts := selectorPath.FindStringSubmatch(s.Path); parts != nil {
				volumes = append(volumes, Volume{Kind: parts[1], Name: parts[2], field: parts[3]})
			}
		}
	}
	return volumes
}

// Is reports whether two volumes have the same kind and name.
func (v Volume) Is(other Volume) bool { return v.Kind == other.Kind && v.Name == other.Name }

// HasMembers reports whether a volume takes all disks and partitions that match, as RAID and LVM do.
func (v Volume) HasMembers() bool { return v.field == "volumeSelector" }

// IsRole reports whether a volume is a disk role of a machine.
func (v Volume) IsRole(machine *v1alpha1.TalosMachine) bool {
	hasName := func(role v1alpha1.DiskRole) bool { return role.Role == v.Name }
	return v.Kind == userKind && slices.ContainsFunc(machine.Spec.DiskRoles, hasName)
}

// id returns Talos's name for a volume, which is also the label of its partition. It is "" if Talos has none.
func (v Volume) id() string {
	if v.field != "diskSelector" {
		return ""
	}
	return render.VolumeID(v.Kind, v.Name)
}

// shown returns a volume as all viewers may see it: without a name that only a Secret has.
func (v Volume) shown(in render.Input) Volume {
	isPublic := v.Kind == systemKind || v.IsRole(in.Machine)
	for _, patch := range render.PatchesOf(in.Cluster, in.Machine) {
		settings, _ := setting.List([]byte(patch.Inline))
		isPublic = isPublic || slices.ContainsFunc(settings, func(s setting.Setting) bool { return s.Name == v.Name || s.Value == v.Name })
	}
	if !isPublic {
		v.Name = hiddenName
	}
	return v
}
