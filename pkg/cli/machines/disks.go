package machines

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/cli-runtime/pkg/printers"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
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
			if _, _, err := diskplan.ParseCapacity(value); err != nil {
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
			frontend.Clean(disk.Model), frontend.Clean(selectorOf(disk, disks)))
	}
	_ = table.Flush()
	return " The machine reports:\n" + strings.TrimRight(lines.String(), "\n")
}

// selectorOf returns a value of --install-disk-selector that matches only this disk, quoted for a shell. It returns "" if there is none.
func selectorOf(disk v1alpha1.MachineDisk, disks []v1alpha1.MachineDisk) string {
	switch key, value := diskplan.UniqueProperty(disk, disks); {
	case key == "":
		return ""
	case strings.Contains(value, " "):
		return key + "='" + value + "'"
	default:
		return key + "=" + value
	}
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
	if problem := diskplan.Of(install, disks, nil).Install.Problem(); problem != "" && len(disks) > 0 {
		return frontend.NewError(frontend.Clean(problem), "Use --install-disk or --install-disk-selector."+listDisks(disks))
	}
	return nil
}
