package machines

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/cli-runtime/pkg/printers"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/installdisk"
)

const selectorKeys = "capacity, model, serial, wwid, busPath, type"

// parseSelector reads type=ssd,serial=X.
func parseSelector(text string) (*v1alpha1.DiskSelector, error) {
	selector := &v1alpha1.DiskSelector{}
	for pair := range strings.SplitSeq(text, ",") {
		key, value, ok := strings.Cut(pair, "=")
		key = strings.TrimSpace(key)
		value = strings.TrimSpace(value)
		if !ok || value == "" {
			return nil, fmt.Errorf("%q is not KEY=VALUE", pair)
		}
		into := propertiesOf(selector)[key]
		switch {
		case into == nil:
			return nil, fmt.Errorf("%q is not one of %s", key, selectorKeys)
		case key == "type" && !slices.Contains([]string{"hdd", "ssd", "nvme", "sd"}, value):
			return nil, fmt.Errorf("type %q is not one of hdd, ssd, nvme, sd", value)
		case key == "capacity":
			if _, _, err := installdisk.ParseCapacity(value); err != nil {
				return nil, err
			}
		}
		if *into != "" {
			return nil, fmt.Errorf("%s is given twice", key)
		}
		*into = value
	}
	return selector, nil
}

// diskType returns the type for a disk selector.
func diskType(disk v1alpha1.MachineDisk) string {
	switch {
	case disk.Transport == "nvme":
		return "nvme"
	case disk.Transport == "mmc":
		return "sd"
	case disk.Rotational:
		return "hdd"
	default:
		return "ssd"
	}
}

func listDisks(disks []v1alpha1.MachineDisk) string {
	if len(disks) == 0 {
		return " The machine's disks are not known."
	}
	var lines strings.Builder
	table := printers.GetNewTabWriter(&lines)
	for _, disk := range disks {
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%s\n",
			frontend.Clean(disk.Path), frontend.DiskSize(disk.SizeBytes), diskType(disk),
			frontend.Clean(disk.Model), frontend.Clean(disk.Serial))
	}
	_ = table.Flush()
	return " The machine reports:\n" + strings.TrimRight(lines.String(), "\n")
}

// describeErasure returns what a first configuration does to the install disk, as part of a sentence: "erases /dev/sda".
func describeErasure(install *v1alpha1.MachineInstall, disk *v1alpha1.MachineDisk) string {
	if disk != nil && disk.System {
		return "uses the installation on " + frontend.DescribeDisk(disk)
	}
	return "erases " + describeInstall(install, disk)
}

// describeInstall describes the install disk. disk is nil if it is not known which one install selects.
func describeInstall(install *v1alpha1.MachineInstall, disk *v1alpha1.MachineDisk) string {
	if disk != nil {
		return frontend.DescribeDisk(disk)
	}
	if install == nil {
		return "its current disk" // The machine was adopted.
	}
	if install.Disk != "" {
		return frontend.Clean(install.Disk)
	}
	return "the disk with " + describeSelector(install.DiskSelector)
}

func describeSelector(selector *v1alpha1.DiskSelector) string {
	if selector == nil {
		return ""
	}
	var parts []string
	for key := range strings.SplitSeq(selectorKeys, ", ") {
		if value := *propertiesOf(selector)[key]; value != "" {
			parts = append(parts, key+"="+frontend.Clean(value))
		}
	}
	return strings.Join(parts, ",")
}

// propertiesOf returns the fields of a selector by their keys.
func propertiesOf(s *v1alpha1.DiskSelector) map[string]*string {
	return map[string]*string{
		"capacity": &s.Capacity, "model": &s.Model, "serial": &s.Serial, "wwid": &s.WWID, "busPath": &s.BusPath, "type": (*string)(&s.Type),
	}
}

func choosesDisk(install *v1alpha1.MachineInstall) bool {
	return install.Disk != "" || install.DiskSelector != nil
}

// validateDisk explains a wrong choice of the install disk. init has no server that could do that.
func validateDisk(install *v1alpha1.MachineInstall, disks []v1alpha1.MachineDisk) error {
	if install == nil || !choosesDisk(install) {
		return frontend.NewError("the install disk is missing",
			"Choose it with --install-disk or --install-disk-selector. It will be erased."+listDisks(disks))
	}
	if len(disks) == 0 {
		return nil
	}
	picked := installdisk.Choose(install, disks)
	switch {
	case install.Disk != "" && picked.Count == 0:
		return frontend.NewError("the machine has no disk "+frontend.Clean(install.Disk), "Choose one of its disks."+listDisks(disks))
	case install.Disk == "" && picked.Count == 0:
		return frontend.NewError("the machine has no disk with "+describeSelector(install.DiskSelector),
			"Choose one of its disks."+listDisks(disks))
	case install.Disk == "" && picked.Count > 1:
		return frontend.NewError(
			fmt.Sprintf("%d disks have %s, but exactly one must", picked.Count, describeSelector(install.DiskSelector)),
			"Add a property that only one disk has, for example the serial number."+listDisks(disks))
	}
	return nil
}
