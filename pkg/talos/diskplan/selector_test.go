package diskplan_test

import (
	"testing"

	"github.com/siderolabs/gen/xslices"
	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
)

// Req: T-18
func TestSelectorMatchesLikeTalos(t *testing.T) {
	disks := []v1alpha1.MachineDisk{
		{Path: "/dev/nvme0n1", SizeBytes: 960e9, Model: "PM9A3 [U.2]", Serial: "S64G", WWID: "eui.1", Transport: "nvme"},
		{Path: "/dev/sda", SizeBytes: 4e12, Model: "ST4000NM", Serial: "ZC1A", WWID: "naa.1", Transport: "sata", Rotational: true},
		{Path: "/dev/sdb", SizeBytes: 480e9, Model: "MZ7L3", Serial: "S665", WWID: "naa.2", Transport: "sata"},
		{Path: "/dev/mmcblk0", SizeBytes: 32e9, Model: "SD32G", Serial: "0x1", Transport: "mmc"},
		{Path: "/dev/dm-0", SizeBytes: 480e9, Model: "MZ7L3"},
	}
	for _, test := range []struct {
		name     string
		selector v1alpha1.DiskSelector
		want     []string
	}{
		{"nvme", v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeNVMe}, []string{"/dev/nvme0n1"}},
		{"SSDs and other disks that do not rotate", v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeSSD},
			[]string{"/dev/nvme0n1", "/dev/sdb", "/dev/mmcblk0"}},
		{"hdd", v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}, []string{"/dev/sda"}},
		{"sd", v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeSD}, []string{"/dev/mmcblk0"}},
		{"device without a transport", v1alpha1.DiskSelector{Model: "MZ7L3"}, []string{"/dev/sdb"}},
		{"start of a serial number", v1alpha1.DiskSelector{Serial: "S66"}, nil},
		{"wildcard at the end", v1alpha1.DiskSelector{Serial: "S6*"}, []string{"/dev/nvme0n1", "/dev/sdb"}},
		{"wildcard in the middle", v1alpha1.DiskSelector{WWID: "n*.1"}, []string{"/dev/sda"}},
		{"brackets and dots", v1alpha1.DiskSelector{Model: "PM9A3 [U.2]"}, []string{"/dev/nvme0n1"}},
		{"question mark", v1alpha1.DiskSelector{Serial: "S6?5"}, nil},
		{"at least", v1alpha1.DiskSelector{Capacity: ">= 960GB"}, []string{"/dev/nvme0n1", "/dev/sda"}},
		{"more than", v1alpha1.DiskSelector{Capacity: ">960GB"}, []string{"/dev/sda"}},
		{"at most", v1alpha1.DiskSelector{Capacity: "<= 32GB"}, []string{"/dev/mmcblk0"}},
		{"less than", v1alpha1.DiskSelector{Capacity: "< 32GB"}, nil},
		{"exactly", v1alpha1.DiskSelector{Capacity: "480 GB"}, []string{"/dev/sdb"}},
		{"exact capacity with an operator", v1alpha1.DiskSelector{Capacity: "== 480GB"}, []string{"/dev/sdb"}},
		{"binary units", v1alpha1.DiskSelector{Capacity: "> 3TiB"}, []string{"/dev/sda"}},
		{"several properties", v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeSSD, Capacity: "< 500GB", Model: "MZ*"}, []string{"/dev/sdb"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			matches := diskplan.Matches(&v1alpha1.MachineInstall{DiskSelector: &test.selector}, disks)
			assert.Equal(t, test.want, xslices.Map(matches, func(disk v1alpha1.MachineDisk) string { return disk.Path }))
		})
	}
}
