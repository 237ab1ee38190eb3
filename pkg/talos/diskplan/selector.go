package diskplan

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// Matches returns the disks that match install. None matches if install is nil.
func Matches(install *v1alpha1.MachineInstall, disks []v1alpha1.MachineDisk) []v1alpha1.MachineDisk {
	switch {
	case install == nil:
	case install.Disk != "":
		return xslices.Filter(disks, func(disk v1alpha1.MachineDisk) bool { return disk.Path == install.Disk })
	case install.DiskSelector != nil:
		return selected(*install.DiskSelector, disks)
	}
	return nil
}

// Only returns the disk that matches install, or nil if no disk or several disks match.
func Only(install *v1alpha1.MachineInstall, disks []v1alpha1.MachineDisk) *v1alpha1.MachineDisk {
	return single(Matches(install, disks))
}

func selected(selector v1alpha1.DiskSelector, disks []v1alpha1.MachineDisk) []v1alpha1.MachineDisk {
	return xslices.Filter(disks, func(disk v1alpha1.MachineDisk) bool { return selects(selector, disk) })
}

// selects reports whether Talos would select the disk. Like Talos, it ignores devices without a
// transport.
func selects(selector v1alpha1.DiskSelector, disk v1alpha1.MachineDisk) bool {
	return disk.Transport != "" &&
		hasText(selector.Model, disk.Model) &&
		hasText(selector.Serial, disk.Serial) &&
		hasText(selector.WWID, disk.WWID) &&
		hasText(selector.BusPath, disk.BusPath) &&
		hasCapacity(selector.Capacity, disk.SizeBytes) &&
		hasType(selector.Type, disk)
}

// hasText reports whether a value matches a pattern, in which * matches any text. As in Talos, ? and [ are ordinary
// characters.
func hasText(pattern, value string) bool {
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
