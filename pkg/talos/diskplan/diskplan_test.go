package diskplan_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
)

type disk = v1alpha1.MachineDisk

func hdd(name, wwid string) disk {
	return disk{Path: "/dev/" + name, SizeBytes: 4e12, WWID: wwid, BusPath: "/ata/" + name, Transport: "sata", Rotational: true}
}

func withTalos(d disk) disk {
	d.System = true
	return d
}

// Req: T-22
func TestRoleNeedsExactlyOneUsableDisk(t *testing.T) {
	a := hdd("sda", "naa.1")
	b := hdd("sdb", "naa.2")
	c := hdd("sdc", "naa.3")
	for name, test := range map[string]struct {
		usable, unusable []disk
		matches          []disk
		problem          string
	}{
		"one besides the install disk": {usable: []disk{a, b}, matches: []disk{b}},
		"one besides the system disk":  {usable: []disk{withTalos(a), b}, matches: []disk{b}},
		"only the install disk":        {usable: []disk{a}, problem: "remove the role, or declare a volume in a patch"},
		"only the install medium":      {usable: []disk{a}, unusable: []disk{c}, problem: "no usable disk"},
		"two disks": {
			usable: []disk{a, b, c}, matches: []disk{b, c},
			problem: `{wwid: "naa.2"} for /dev/sdb (4.0 TB), or diskSelector: {wwid: "naa.3"} for /dev/sdc`,
		},
		"a disk and the install medium": {usable: []disk{a, b}, unusable: []disk{c}, matches: []disk{b}, problem: "install medium"},
		"the install path has passed to a data disk": {
			usable: []disk{a, withTalos(b), c}, matches: []disk{a, c}, problem: "/dev/sda, /dev/sdc",
		},
	} {
		t.Run(name, func(t *testing.T) {
			roles := []v1alpha1.DiskRole{
				{Role: "history", DiskSelector: v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}},
				{Role: "shares-its-disk", DiskSelector: v1alpha1.DiskSelector{Capacity: "4TB"}},
			}
			plan := diskplan.Of(&v1alpha1.MachineInstall{Disk: a.Path}, roles, test.usable, test.unusable)
			assert.Equal(t, test.matches, plan.Roles[0].Matches)
			assert.Contains(t, plan.RoleProblem(), test.problem)
			assert.Equal(t, test.problem == "", plan.RoleProblem() == "")
		})
	}
}

// Req: T-22
func TestVolumesOfPodsAreNeverOfferedToRoles(t *testing.T) {
	system := withTalos(hdd("sda", "naa.1"))
	hardDisk := hdd("sdh", "naa.2")
	disks := []disk{system}
	for _, letter := range "bcdefg" {
		volume := hdd("sd"+string(letter), "naa.6"+string(letter))
		volume.Transport = "iscsi"
		disks = append(disks, volume)
	}
	planFor := func(selector v1alpha1.DiskSelector, disks ...disk) diskplan.Plan {
		return diskplan.Of(nil, []v1alpha1.DiskRole{{Role: "history", DiskSelector: selector}}, disks, nil)
	}
	all := append(slices.Clone(disks), hardDisk)
	anyHDD := v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}

	problem := planFor(anyHDD, all...).RoleProblem()
	assert.Contains(t, problem, "matches 7 disks")
	assert.True(t, strings.HasSuffix(problem, `may be erased: diskSelector: {wwid: "naa.2"} for /dev/sdh (4.0 TB)`), problem)
	assert.Empty(t, planFor(v1alpha1.DiskSelector{WWID: "naa.2"}, all...).RoleProblem())
	assert.Contains(t, planFor(v1alpha1.DiskSelector{WWID: "naa.6b"}, all...).RoleProblem(), "the machine has /dev/sdh.")
	assert.Contains(t, planFor(v1alpha1.DiskSelector{WWID: "naa.6b"}, all...).RoleProblem(), "/dev/sdb cannot be used")
	assert.Contains(t, planFor(anyHDD, disks[:2]...).RoleProblem(), "no usable disk")
	assert.Empty(t, diskplan.Of(&v1alpha1.MachineInstall{Disk: "/dev/sdb"}, nil, disks[1:], nil).Install.Problem(), "the install disk")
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
