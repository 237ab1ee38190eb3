package approvals

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Nameplate has the properties that stay with a disk. Only twins have equal nameplates.
type Nameplate struct {
	Serial, WWID, Model string
	// Type is hdd or ssd.
	Type      string
	Gigabytes int64
}

func (n Nameplate) String() string {
	parts := []string{n.Serial, n.WWID, n.Model, n.Type}
	if n.Gigabytes != 0 {
		parts = append(parts, fmt.Sprint(n.Gigabytes, "GB"))
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ",")
}

// Disk is a disk during one boot. The zero value is no disk.
type Disk struct {
	Nameplate
	// Path may change with each boot, and Bus with the cables.
	Path, Bus string
	// System is true if the disk has Talos.
	System bool
}

func (d Disk) String() string {
	if d == (Disk{}) {
		return "none"
	}
	return fmt.Sprintf("%s(%s at %s)", d.Path, d.Nameplate, d.Bus)
}

// Choice selects a disk as a user writes it: by its path, or by some parts of its nameplate.
type Choice struct {
	Nameplate
	Path string
}

func (c Choice) String() string { return c.Path + c.Nameplate.String() }

// Matches returns the disks that a choice selects.
func (c Choice) Matches(disks []Disk) []Disk {
	return slices.DeleteFunc(slices.Clone(disks), func(disk Disk) bool {
		completed := Nameplate{
			Serial: cmp.Or(c.Serial, disk.Serial), WWID: cmp.Or(c.WWID, disk.WWID), Model: cmp.Or(c.Model, disk.Model),
			Type: cmp.Or(c.Type, disk.Type), Gigabytes: cmp.Or(c.Gigabytes, disk.Gigabytes),
		}
		return c == (Choice{}) || completed != disk.Nameplate || cmp.Or(c.Path, disk.Path) != disk.Path
	})
}

// only returns the only matching disk, or no disk.
func (c Choice) only(hardware Hardware) Disk {
	if disks := c.Matches(hardware.Disks); len(disks) == 1 {
		return disks[0]
	}
	return Disk{}
}

// DiskRoles has the selectors of two disk roles. A role without a selector is absent.
type DiskRoles [2]Choice

// DiskRoleName returns the name of the role at an index of DiskRoles.
func DiskRoleName(index int) string { return [...]string{"history", "scratch"}[index] }

// System returns the disk that has Talos, or no disk.
func (h Hardware) System() Disk {
	if i := slices.IndexFunc(h.Disks, func(disk Disk) bool { return disk.System }); i >= 0 {
		return h.Disks[i]
	}
	return Disk{}
}

// like returns the disks with the nameplate of a disk.
func (h Hardware) like(disk Disk) []Disk {
	return slices.DeleteFunc(slices.Clone(h.Disks), func(other Disk) bool { return other.Nameplate != disk.Nameplate })
}

// same reports whether a disk of this hardware may be the one of an earlier report.
func (h Hardware) same(disk, earlier Disk) bool {
	identified := disk.Serial+disk.WWID != "" && len(h.like(disk)) == 1
	return disk.Nameplate == earlier.Nameplate && (identified || disk.Bus == earlier.Bus)
}
