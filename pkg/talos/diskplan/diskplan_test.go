package diskplan_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
)

type disk = v1alpha1.MachineDisk

func hdd(name, wwid string) disk {
	return disk{Path: "/dev/" + name, SizeBytes: 4e12, WWID: wwid, BusPath: "/ata/" + name, Transport: "sata", Rotational: true}
}

// randomDisks returns disks that often share their properties, or lack them.
func randomDisks(random *rand.Rand) []disk {
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	var disks []disk
	for i := range 1 + random.IntN(4) {
		d := hdd(fmt.Sprintf("sd%c", 'a'+i), pick("", "naa.1", `t10.ATA   "QEMU"\0`))
		d.Serial = pick("", "", "S1", "S2")
		d.Model = pick("A", "B")
		d.Transport = pick("sata", "sata", "")
		d.SizeBytes += random.Int64N(2) * 512
		disks = append(disks, d)
	}
	return disks
}

// Req: T-18, T-22
func TestFindNeverTakesADistinguishableDisk(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		before := randomDisks(random)
		// The disks move to other ports. The first one is now at moved[0].
		moved := random.Perm(len(before))
		after := make([]disk, len(before))
		for from, to := range moved {
			after[to] = before[from]
			after[to].Path = before[to].Path
			after[to].BusPath = before[to].BusPath
		}
		found := diskplan.Find(before[0], after)
		hasTwin := slices.ContainsFunc(before[1:], func(d disk) bool {
			d.Path = before[0].Path
			d.BusPath = before[0].BusPath
			d.Transport = before[0].Transport
			return d == before[0]
		})
		switch hasIdentifier := before[0].WWID+before[0].Serial != ""; {
		case moved[0] == 0, hasIdentifier && !hasTwin:
			require.Equal(t, &after[moved[0]], found, before)
		case !hasTwin:
			require.Nil(t, found, before)
		case found != nil:
			require.Equal(t, before[0].Path, found.Path, "only a twin at the same place may be mistaken")
		}
	}
}

// Req: T-22
func TestAdvisedSelectorMatchesOnlyItsDisk(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 2))
	for range 500 {
		disks := randomDisks(random)
		var install v1alpha1.MachineInstall
		require.NoError(t, yaml.UnmarshalStrict([]byte(diskplan.HowToSelect(disks[0], disks)), &install))
		require.Equal(t, disks[:1], diskplan.Matches(&install, disks))
	}
}

// Req: T-18, T-22
func TestFindAcceptsASerialThatOneKernelLacks(t *testing.T) {
	sata := func(name, wwid, serial string) disk {
		d := hdd(name, wwid)
		d.Serial = serial
		return d
	}
	for name, test := range map[string]struct {
		earlier disk
		now     []disk
		want    string
	}{
		"newer kernel":    {sata("sda", "naa.1", ""), []disk{sata("sda", "naa.2", "S2"), sata("sdb", "naa.1", "S1")}, "/dev/sdb"},
		"older kernel":    {sata("sda", "naa.1", "S1"), []disk{sata("sda", "naa.2", ""), sata("sdb", "naa.1", "")}, "/dev/sdb"},
		"twins":           {sata("sdb", "naa.1", ""), []disk{sata("sda", "naa.1", "S1"), sata("sdb", "naa.1", "S2")}, "/dev/sdb"},
		"twins that move": {sata("sdc", "naa.1", ""), []disk{sata("sda", "naa.1", "S1"), sata("sdb", "naa.1", "S2")}, ""},
		"other serial":    {sata("sda", "naa.1", "S1"), []disk{sata("sda", "naa.1", "S2")}, ""},
		"other WWID":      {sata("sda", "naa.1", ""), []disk{sata("sda", "naa.2", "S1")}, ""},
		"no WWID":         {sata("sda", "", ""), []disk{sata("sda", "", "S1")}, ""},
	} {
		require.Equal(t, test.want, ptr.Deref(diskplan.Find(test.earlier, test.now), disk{}).Path, name)
	}
}
