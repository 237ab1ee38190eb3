package volumeplan

import (
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"

	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Some volumes get their disk only at the next boot, when it is too late to react. This file predicts the result. Its messages have
// nothing from a Secret.

// defaultMinSize is the smallest partition that Talos creates for a volume without minSize.
const defaultMinSize = 100 << 20

// CheckEncrypted returns why Talos could not create one of the new encrypted volumes with these IDs, or "". It reports only certain
// failures: free space may be in several pieces, and a volume may take more than its minimum.
func (c Change) CheckEncrypted(read maintenance.Hardware, secureBoot bool, ids []string) string {
	present := c.devices(read)
	// used has the bytes of each disk that partitions have, or will have.
	used := map[string]uint64{}
	for _, partition := range read.Volumes {
		used[partition.GetParentDevPath()] += partition.GetSize()
	}
	for _, volume := range List(c.Wanted) {
		if !slices.Contains(ids, volume.id()) {
			continue
		}
		if cause := c.whyNotEncrypted(volume, present, used, secureBoot); cause != "" {
			return "the " + volume.shown(c.Input).Title(c.Machine) + " " + cause
		}
	}
	return ""
}

func (c Change) whyNotEncrypted(volume Volume, present []device, used map[string]uint64, secureBoot bool) string {
	const otherFormat = "finds other data on its disk. Wipe that, or choose another disk"
	candidates := xslices.Filter(present, func(d device) bool { return d.isPartition && d.volume.GetPartitionLabel() == volume.id() })
	needsPartition := !volume.wholeDisk && len(candidates) == 0
	if volume.wholeDisk || needsPartition {
		candidates = xslices.Filter(present, newSelector(volume, nil).matches)
	}
	// Check reports a selector that does not name its disk.
	if len(candidates) != 1 {
		return ""
	}
	target := candidates[0]
	switch format := target.volume.GetName(); {
	case format == "luks" && !needsPartition:
		return "" // The volume exists already.
	case format != "" && (format != "gpt" || !needsPartition):
		return otherFormat
	case !secureBoot && c.checksSecureBoot(volume):
		return "has checkSecurebootStatusOnEnroll, but Secure Boot is off. Enable it first, or remove that setting"
	case !needsPartition:
		return ""
	}
	used[target.Path] += volume.minBytes()
	if used[target.Path] > target.disk.GetSize() {
		return "does not fit on its disk. Lower its minSize, or choose another disk"
	}
	return ""
}

func (c Change) checksSecureBoot(volume Volume) bool {
	settings, _ := setting.List(c.Wanted) // List has read the same text.
	return slices.ContainsFunc(settings, func(s setting.Setting) bool {
		field := s.Field()
		isCheck := strings.HasSuffix(field.Path, ".checkSecurebootStatusOnEnroll") && s.Value == "true"
		return isCheck && volume.Is(Volume{Kind: field.Kind, Name: field.Name})
	})
}

func (v Volume) minBytes() uint64 {
	var size block.ByteSize
	if v.minSize == "" || size.UnmarshalText([]byte(v.minSize)) != nil {
		return defaultMinSize
	}
	return size.Value()
}

// CheckUpgrade returns why an upgrade of Talos could format a disk that no user has named, or "". Before Talos 1.15, a volume of the type
// disk fails if its selector has system_disk. So the machine may have that volume, and still have other data on the matching disk.
func (c Change) CheckUpgrade(read maintenance.Hardware, from, to string) string {
	const knowsSystemDisk = "v1.15.0"
	if !render.IsBefore(from, knowsSystemDisk) || !render.IsAtLeast(to, knowsSystemDisk) {
		return ""
	}
	for _, volume := range slices.Concat(List(c.Running), List(c.Wanted)) {
		if !volume.wholeDisk || !strings.Contains(volume.selector, "system_disk") {
			continue
		}
		present := c.devices(read)
		s := newSelector(volume, nil)
		namesDisk := len(xslices.Filter(present, s.matches)) == 1 && !slices.ContainsFunc(lookalikesOf(present), s.matches)
		if !namesDisk || s.failed {
			return "Talos 1.15 could format a disk for the " + volume.shown(c.Input).Title(c.Machine) + ", whose selector has " +
				"system_disk and does not name its disk. Remove the volume, and reboot the machine if the change needs that"
		}
	}
	return ""
}
