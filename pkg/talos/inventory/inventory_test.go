package inventory

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

const uuid = "6f7a1c52-3b1e-4d8f-9a60-0cc47ab01056"

// Req: T-06, T-18
func TestEqualComparesAllPartsOfIdentity(t *testing.T) {
	stored := v1alpha1.MachineIdentity{UUID: uuid, Serial: "S1", MACAddresses: []string{"b4:45:06:00:00:02", "b4:45:06:00:00:01"}}
	macs := []string{"b4:45:06:00:00:01", "b4:45:06:00:00:02"}
	for _, c := range []struct {
		name   string
		stored v1alpha1.MachineIdentity
		read   identity.Identity
		want   bool
	}{
		{"equal, in another order", stored, identity.Identity{UUID: uuid, Serial: "S1", MACs: macs}, true},
		{"another UUID", stored, identity.Identity{UUID: strings.Replace(uuid, "6", "7", 1), Serial: "S1", MACs: macs}, false},
		{"another serial", stored, identity.Identity{UUID: uuid, Serial: "s1", MACs: macs}, false},
		{"no serial", stored, identity.Identity{UUID: uuid, MACs: macs}, false},
		{"missing MAC address", stored, identity.Identity{UUID: uuid, Serial: "S1", MACs: macs[:1]}, false},
		{"registered without a serial", v1alpha1.MachineIdentity{UUID: uuid, MACAddresses: macs},
			identity.Identity{UUID: uuid, MACs: macs}, true},
		{"registered with only a UUID", v1alpha1.MachineIdentity{UUID: uuid}, identity.Identity{UUID: uuid}, false},
		{"nothing", v1alpha1.MachineIdentity{}, identity.Identity{}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			assert.Equal(t, c.want, Equal(c.stored, c.read))
		})
	}
}

// Req: T-03
func TestStoredIdentityIsLimited(t *testing.T) {
	read := maintenance.Hardware{UUID: "x" + strings.Repeat("ü", 120)}
	for n := range 100 {
		read.Links = append(read.Links, maintenance.Link{
			Name: fmt.Sprintf("eth%03d", 99-n), Physical: true, PermanentAddr: fmt.Sprintf("b4:45:06:00:00:%02x", n),
		})
		read.Disks = append(read.Disks, maintenance.Disk{DevPath: fmt.Sprintf("/dev/sd%03d", 99-n), SizeBytes: 1 << 63})
	}
	id := AsRead(read)
	require.LessOrEqual(t, len(id.UUID), 128)
	assert.True(t, utf8.ValidString(id.UUID), id)
	assert.Len(t, id.MACAddresses, 64)
	limited := Identity(read)
	require.Len(t, limited.MACs, 64)
	assert.Equal(t, "b4:45:06:00:00:00", limited.MACs[0])
	got := Describe(read)
	require.Len(t, got.Disks, 64)
	require.Len(t, got.Links, 64)
	assert.Equal(t, "/dev/sd000", got.Disks[0].Path)
	assert.Equal(t, "eth000", got.Links[0].Name)
	assert.GreaterOrEqual(t, got.Disks[0].SizeBytes, int64(0))
}

// Req: T-18
func TestMissingDisksAreReported(t *testing.T) {
	for disks, want := range map[string]string{"": "The machine has none", "/dev/sdb": "The machine has /dev/sdb"} {
		read := maintenance.Hardware{}
		if disks != "" {
			read.Disks = []maintenance.Disk{{DevPath: disks}}
		}
		m := &v1alpha1.TalosMachine{Spec: v1alpha1.TalosMachineSpec{Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"}}}
		mismatch := verifyInstallDisk(m, Plan(m.Spec.Install, read), Disks(read))
		require.NotNil(t, mismatch)
		assert.Equal(t, v1alpha1.ReasonInstallDiskNotFound, mismatch.Reason)
		assert.True(t, strings.HasSuffix(mismatch.Message, want), "%q", mismatch.Message)
	}
}

// Req: T-18
func TestOnlyDisksThatCanHoldTalosAreAccepted(t *testing.T) {
	verify := func(install v1alpha1.MachineInstall, disks ...maintenance.Disk) *Mismatch {
		machine := &v1alpha1.TalosMachine{Spec: v1alpha1.TalosMachineSpec{Install: &install}}
		read := maintenance.Hardware{Disks: disks}
		return verifyInstallDisk(machine, Plan(&install, read), Disks(read))
	}
	good := maintenance.Disk{DevPath: "/dev/sdb", SizeBytes: 64e9, Transport: "sata"}
	anySSD := v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeSSD}}
	for name, tc := range map[string]struct {
		disk maintenance.Disk
		// selected is true if Talos's selectors match the disk.
		selected bool
	}{
		"read-only":      {maintenance.Disk{SizeBytes: 64e9, Transport: "mmc", ReadOnly: true}, false},
		"CD-ROM":         {maintenance.Disk{SizeBytes: 4e9, Transport: "ata", CDROM: true}, false},
		"loop device":    {maintenance.Disk{SizeBytes: 64e9, BusPath: "/virtual"}, false},
		"too small":      {maintenance.Disk{SizeBytes: 4 << 20, Transport: "mmc"}, true},
		"install medium": {maintenance.Disk{SizeBytes: 64e9, Transport: "usb", InstallMedium: true}, true},
	} {
		tc.disk.DevPath = "/dev/sda"
		listed := Disks(maintenance.Hardware{Disks: []maintenance.Disk{tc.disk, good}})
		assert.Equal(t, "/dev/sdb", diskplan.Paths(listed), name)
		assert.NotNil(t, verify(v1alpha1.MachineInstall{Disk: "/dev/sda"}, tc.disk, good), name)
		assert.Nil(t, verify(v1alpha1.MachineInstall{Disk: "/dev/sdb"}, tc.disk, good), name)
		assert.Equal(t, tc.selected, verify(anySSD, tc.disk, good) != nil, name)
	}

	system := maintenance.Disk{DevPath: "/dev/sda", SizeBytes: 64e9, System: true}
	assert.Nil(t, verify(v1alpha1.MachineInstall{Disk: "/dev/sda"}, system, good))
	for _, install := range []v1alpha1.MachineInstall{{Disk: "/dev/sdb"}, anySSD} {
		mismatch := verify(install, system, good)
		require.NotNil(t, mismatch)
		assert.Contains(t, mismatch.Message, v1alpha1.HowToWipe)
	}
}
