package inventory_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/installdisk"
)

// Req: T-18
func TestSameComparesStableProperties(t *testing.T) {
	for _, test := range []struct {
		name string
		a, b v1alpha1.MachineDisk
		want bool
	}{
		{"same WWID, another path", v1alpha1.MachineDisk{Path: "/dev/sda", WWID: "naa.1"},
			v1alpha1.MachineDisk{Path: "/dev/sdb", WWID: "naa.1"}, true},
		{"same serial number, another path", v1alpha1.MachineDisk{Path: "/dev/sda", Serial: "1"},
			v1alpha1.MachineDisk{Path: "/dev/sdb", Serial: "1"}, true},
		{"another serial number, same path", v1alpha1.MachineDisk{Path: "/dev/sda", Serial: "1"},
			v1alpha1.MachineDisk{Path: "/dev/sda", Serial: "2"}, false},
		{"new WWID", v1alpha1.MachineDisk{Path: "/dev/sda", Serial: "1"},
			v1alpha1.MachineDisk{Path: "/dev/sda", Serial: "1", WWID: "naa.1"}, false},
		{"neither, same size", v1alpha1.MachineDisk{Path: "/dev/vda", SizeBytes: 5}, v1alpha1.MachineDisk{Path: "/dev/vda", SizeBytes: 5},
			true},
		{"neither, another size", v1alpha1.MachineDisk{Path: "/dev/vda", SizeBytes: 5},
			v1alpha1.MachineDisk{Path: "/dev/vda", SizeBytes: 6}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			assert.Equal(t, test.want, installdisk.Same(test.a, test.b))
		})
	}
}

func TestOnlyNeedsUniqueMatch(t *testing.T) {
	disks := []v1alpha1.MachineDisk{{Path: "/dev/sda", Transport: "sata"}, {Path: "/dev/sdb", Transport: "sata", Model: "M"}}
	for _, test := range []struct {
		name    string
		install *v1alpha1.MachineInstall
		want    string
	}{
		{"no installation", nil, ""},
		{"disk path", &v1alpha1.MachineInstall{Disk: "/dev/sda"}, "/dev/sda"},
		{"unknown disk path", &v1alpha1.MachineInstall{Disk: "/dev/sdc"}, ""},
		{"selector with one match", &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Model: "M"}}, "/dev/sdb"},
		{"selector with two matches", &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeSSD}}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			have := ""
			if disk := installdisk.Only(test.install, disks); disk != nil {
				have = disk.Path
			}
			assert.Equal(t, test.want, have)
		})
	}
}
