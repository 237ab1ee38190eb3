package diskplan

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// No property identifies every disk. Paths can change at each boot, SATA disks report no serial number before Talos 1.15, virtual disks may
// lack a World Wide Identifier (WWID) too, and cheap disks and USB adapters share theirs.

// Find returns the disk that an earlier report is about, or nil if it is not among the disks.
func Find(earlier v1alpha1.MachineDisk, disks []v1alpha1.MachineDisk) *v1alpha1.MachineDisk {
	alike := Alike(earlier, disks)
	if len(alike) == 0 && earlier.WWID != "" {
		// The reports may come from different kernels, and only one of them may read the serial number.
		alike = xslices.Filter(disks, func(disk v1alpha1.MachineDisk) bool {
			oneLacksSerial := disk.Serial == "" || earlier.Serial == ""
			return oneLacksSerial && disk.Transport == earlier.Transport && isAlikeButForSerial(earlier, disk)
		})
	}
	hasIdentifier := earlier.WWID != "" || earlier.Serial != ""
	if hasIdentifier && len(alike) == 1 {
		return &alike[0]
	}
	samePlace := func(disk v1alpha1.MachineDisk) bool {
		return disk.Path == earlier.Path && disk.BusPath == earlier.BusPath
	}
	return single(xslices.Filter(alike, samePlace))
}

// Alike returns the disks that have the WWID, the serial number, the model and the size of a disk.
func Alike(disk v1alpha1.MachineDisk, disks []v1alpha1.MachineDisk) []v1alpha1.MachineDisk {
	return xslices.Filter(disks, func(other v1alpha1.MachineDisk) bool {
		return other.Serial == disk.Serial && isAlikeButForSerial(disk, other)
	})
}

func isAlikeButForSerial(a, b v1alpha1.MachineDisk) bool {
	return a.WWID == b.WWID && a.Model == b.Model && a.SizeBytes == b.SizeBytes
}

// UniqueProperty returns the key and the value of a disk selector that names this one of the disks. The bus path is the last choice,
// because it does not move with the disk. Both results are empty if only the path selects the disk.
func UniqueProperty(disk v1alpha1.MachineDisk, disks []v1alpha1.MachineDisk) (key, value string) {
	isUnique := func(selector v1alpha1.DiskSelector) bool { return ptr.Equal(single(selected(selector, disks)), &disk) }
	switch {
	case disk.Serial != "" && isUnique(v1alpha1.DiskSelector{Serial: disk.Serial}):
		return "serial", disk.Serial
	case disk.WWID != "" && isUnique(v1alpha1.DiskSelector{WWID: disk.WWID}):
		return "wwid", disk.WWID
	case disk.BusPath != "" && isUnique(v1alpha1.DiskSelector{BusPath: disk.BusPath}):
		return "busPath", disk.BusPath
	}
	return "", ""
}

// HowToSelect returns the line of a manifest that selects only this one of the disks.
func HowToSelect(disk v1alpha1.MachineDisk, disks []v1alpha1.MachineDisk) string {
	if key, value := UniqueProperty(disk, disks); key != "" {
		return fmt.Sprintf("diskSelector: {%s: %q}", key, value)
	}
	return fmt.Sprintf("disk: %q", disk.Path)
}

// Describe returns the path of a disk, and the properties that identify it. The machine supplies this text, so it is not trusted.
func Describe(disk v1alpha1.MachineDisk) string {
	parts := []string{SizeOf(disk)}
	for _, property := range []struct{ name, value string }{{"model", disk.Model}, {"serial number", disk.Serial}, {"WWID", disk.WWID}} {
		if property.value != "" {
			parts = append(parts, fmt.Sprintf("%s %q", property.name, property.value))
		}
	}
	return fmt.Sprintf("%s (%s)", disk.Path, strings.Join(parts, ", "))
}

// SizeOf returns the size of a disk for a message.
func SizeOf(disk v1alpha1.MachineDisk) string { return humanize.Bytes(uint64(max(disk.SizeBytes, 0))) }

// Paths lists disks for a message.
func Paths(disks []v1alpha1.MachineDisk) string {
	const maxPaths = 16
	if len(disks) == 0 {
		return "none"
	}
	return shortlist.Join(xslices.Map(disks, func(disk v1alpha1.MachineDisk) string { return disk.Path }), maxPaths)
}
