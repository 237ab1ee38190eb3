package diskplan_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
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
