// Package installdisk finds the disk on which Talos would be installed, so that an approver sees which disk will be
// erased.
package installdisk

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// Choice shows which disks of a machine match its spec.install.
type Choice struct {
	// Chosen shows for each disk whether it matches.
	Chosen []bool
	// Count is the number of matching disks. The installation is safe only if it is 1.
	Count int
}

// Choose returns the disks that match install. None matches if install is nil.
func Choose(install *v1alpha1.MachineInstall, disks []v1alpha1.MachineDisk) Choice {
	out := Choice{Chosen: make([]bool, len(disks))}
	if install == nil {
		return out
	}
	for i, disk := range disks {
		if install.Disk != "" {
			out.Chosen[i] = disk.Path == install.Disk
		} else if install.DiskSelector != nil {
			out.Chosen[i] = selects(*install.DiskSelector, disk)
		}
		if out.Chosen[i] {
			out.Count++
		}
	}
	return out
}

// Only returns the matching disk, or nil if no disk or several disks match.
func Only(install *v1alpha1.MachineInstall, disks []v1alpha1.MachineDisk) *v1alpha1.MachineDisk {
	choice := Choose(install, disks)
	if choice.Count != 1 {
		return nil
	}
	return &disks[slices.Index(choice.Chosen, true)]
}

// HowToWipe is the advice in messages for removing Talos from a disk. Neither a reset nor the API of the maintenance mode can do that.
const HowToWipe = "boot the machine once with the kernel argument talos.experimental.wipe=system"

// System returns the disk on which Talos is already installed, or nil.
func System(disks []v1alpha1.MachineDisk) *v1alpha1.MachineDisk {
	if i := slices.IndexFunc(disks, func(disk v1alpha1.MachineDisk) bool { return disk.System }); i >= 0 {
		return &disks[i]
	}
	return nil
}

// CheckSystemDisk returns an error if Talos is installed on a disk that install does not match. Talos would ignore install.
func CheckSystemDisk(install *v1alpha1.MachineInstall, disks []v1alpha1.MachineDisk) error {
	system := System(disks)
	if system == nil || Only(install, []v1alpha1.MachineDisk{*system}) != nil {
		return nil
	}
	return fmt.Errorf("the machine already has Talos on %s, and installs nothing. Choose that disk, or erase it: %s",
		system.Path, HowToWipe)
}

// Describe returns the path of a disk, and the properties that identify it. The machine supplies this text, so it is not trusted.
func Describe(disk v1alpha1.MachineDisk) string {
	size := humanize.Bytes(uint64(max(disk.SizeBytes, 0)))
	out := fmt.Sprintf("%s (%s, model %q, serial number %q", disk.Path, size, disk.Model, disk.Serial)
	if disk.WWID != "" {
		out += ", " + disk.WWID
	}
	return out + ")"
}

// Paths lists disks for a message.
func Paths(disks []v1alpha1.MachineDisk) string {
	if len(disks) == 0 {
		return "none"
	}
	return strings.Join(xslices.Map(disks, func(disk v1alpha1.MachineDisk) string { return disk.Path }), ", ")
}

// Same reports whether two reports are about the same disk. It compares paths only if there is no serial number or World
// Wide Identifier, because paths can change at each boot.
func Same(a, b v1alpha1.MachineDisk) bool {
	switch {
	case a.WWID != "" || b.WWID != "":
		return a.WWID == b.WWID
	case a.Serial != "" || b.Serial != "":
		return a.Serial == b.Serial
	default:
		sameProduct := a.Model == b.Model && a.SizeBytes == b.SizeBytes
		return a.Path == b.Path && sameProduct
	}
}

// selects reports whether Talos would select the disk. Like Talos, it ignores devices without a
// transport.
func selects(selector v1alpha1.DiskSelector, disk v1alpha1.MachineDisk) bool {
	return disk.Transport != "" &&
		matches(selector.Model, disk.Model) &&
		matches(selector.Serial, disk.Serial) &&
		matches(selector.WWID, disk.WWID) &&
		matches(selector.BusPath, disk.BusPath) &&
		hasCapacity(selector.Capacity, disk.SizeBytes) &&
		hasType(selector.Type, disk)
}

// matches reports whether a value matches a pattern, in which * matches any text. As in Talos, ? and [ are ordinary
// characters.
func matches(pattern, value string) bool {
	return pattern == "" || wildcard.Patterns{pattern}.Match(value)
}

func hasType(kind v1alpha1.DiskType, disk v1alpha1.MachineDisk) bool {
	switch kind {
	case "":
		return true
	case v1alpha1.DiskTypeNVMe:
		return disk.Transport == "nvme"
	case v1alpha1.DiskTypeSD:
		return disk.Transport == "mmc"
	case v1alpha1.DiskTypeHDD:
		return disk.Rotational
	case v1alpha1.DiskTypeSSD:
		return !disk.Rotational
	default:
		return false
	}
}

func hasCapacity(condition string, size int64) bool {
	if condition == "" {
		return true
	}
	operator, bound, err := ParseCapacity(condition)
	if err != nil || size < 0 {
		return false
	}
	have := uint64(size)
	switch operator {
	case ">=":
		return have >= bound
	case "<=":
		return have <= bound
	case ">":
		return have > bound
	case "<":
		return have < bound
	default:
		return have == bound
	}
}

// ParseCapacity parses a condition such as ">= 100GB" like Talos. Without an operator, the size must be equal.
func ParseCapacity(condition string) (operator string, bytes uint64, err error) {
	size := strings.TrimSpace(condition)
	for _, candidate := range []string{">=", "<=", "==", ">", "<"} {
		if rest, ok := strings.CutPrefix(size, candidate); ok {
			operator = candidate
			size = strings.TrimSpace(rest)
			break
		}
	}
	if bytes, err = humanize.ParseBytes(size); err != nil {
		return "", 0, fmt.Errorf("capacity %q must be a size such as 4GB or >= 100GB", condition)
	}
	return operator, bytes, nil
}
