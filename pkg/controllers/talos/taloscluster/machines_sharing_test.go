package taloscluster_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const uuid = "6f7a1c52-3b1e-4d8f-9a60-0cc47ab01056"

const (
	swappedUUID = "521c7a6f-1e3b-8f4d-9a60-0cc47ab01056" // uuid in the other byte order
	otherUUID   = "0c1d2e3f-8899-4aab-bccd-ddeeff001122"
)

// registeredAt returns a machine that was created in this second after the epoch.
func registeredAt(second int64, name, serial string, macs ...string) *v1alpha1.TalosMachine {
	return &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: name, CreationTimestamp: metav1.NewTime(time.Unix(second, 0))},
		Spec:       v1alpha1.TalosMachineSpec{Identity: v1alpha1.MachineIdentity{UUID: name, Serial: serial, MACAddresses: macs}},
	}
}

// Req: T-05, T-09
func TestOnlyLaterMachineSharesHardware(t *testing.T) {
	const (
		macA = "b4:45:06:00:00:01"
		macB = "b4:45:06:00:00:02"
	)
	elsewhere := registeredAt(1, otherUUID, "S1", macA)
	elsewhere.Namespace = "site-b"
	for _, c := range []struct {
		name    string
		machine *v1alpha1.TalosMachine
		others  []*v1alpha1.TalosMachine
		shares  bool
	}{
		{"nothing in common", registeredAt(9, uuid, "S1", macA), []*v1alpha1.TalosMachine{registeredAt(1, otherUUID, "T1", macB)}, false},
		{
			"serial of an earlier machine", registeredAt(9, uuid, "S1", macA),
			[]*v1alpha1.TalosMachine{registeredAt(1, otherUUID, "S1", macB)}, true,
		},
		{
			"MAC address of an earlier machine", registeredAt(9, uuid, "S1", macA, macB),
			[]*v1alpha1.TalosMachine{registeredAt(1, otherUUID, "T1", macB)}, true,
		},
		{
			"serial and MACs", registeredAt(9, uuid, "S1", macA, macB),
			[]*v1alpha1.TalosMachine{registeredAt(1, otherUUID, "S1", macB, macA)}, true,
		},
		{
			"UUID in the other byte order", registeredAt(9, uuid, "S1", macA),
			[]*v1alpha1.TalosMachine{registeredAt(1, swappedUUID, "T1", macB)}, true,
		},
		{"other machine later", registeredAt(1, uuid, "S1", macA), []*v1alpha1.TalosMachine{registeredAt(9, otherUUID, "S1", macA)}, false},
		{
			"same second: name decides", registeredAt(1, uuid, "S1", macA),
			[]*v1alpha1.TalosMachine{registeredAt(1, otherUUID, "S1", macB)}, true,
		},
		{
			"same second: earlier name", registeredAt(1, otherUUID, "S1", macA),
			[]*v1alpha1.TalosMachine{registeredAt(1, uuid, "S1", macB)}, false,
		},
		{"same machine", registeredAt(1, uuid, "S1", macA), []*v1alpha1.TalosMachine{registeredAt(1, uuid, "S1", macA)}, false},
		{"machine in another namespace", registeredAt(9, uuid, "S1", macA), []*v1alpha1.TalosMachine{elsewhere}, false},
		{"no serial on both", registeredAt(9, uuid, "", macA), []*v1alpha1.TalosMachine{registeredAt(1, otherUUID, "", macB)}, false},
		{
			"placeholder serial on both", registeredAt(9, uuid, "Default string", macA),
			[]*v1alpha1.TalosMachine{registeredAt(1, otherUUID, "Default string", macB)}, false,
		},
		{
			"several machines, earliest first", registeredAt(9, uuid, "S1", macA),
			[]*v1alpha1.TalosMachine{registeredAt(3, swappedUUID, "S1"), registeredAt(2, otherUUID, "T1", macA)}, true,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			sharers := machines.EarlierSharers(c.machine, c.others)
			assert.Equal(t, c.shares, len(sharers) > 0)
			for _, one := range sharers {
				golden.Record(t, one.String())
			}
		})
	}
}

func TestMessageNamesFirstSharers(t *testing.T) {
	var with []machines.Sharing
	for n := range 40 {
		with = append(with, machines.Sharing{Machine: fmt.Sprintf("m%02d", n), Serial: "S1"})
	}
	got := machines.ExplainSharing(with)
	assert.Contains(t, got, "m07")
	assert.NotContains(t, got, "m08")
	assert.True(t, strings.HasSuffix(got, "; and parts of others"), got)
	many := machines.Sharing{Machine: "m", MACs: []string{"a", "b", "c", "d", "e"}}
	assert.Equal(t, "5 MAC addresses, such as a, of machine m", many.String())
}

// Machines share hardware if and only if they have a common key, so the index and the comparison have the same result.
// Exactly one machine of each pair is reported.
// Req: T-09
func TestIndexMatchesComparison(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	for range 5000 {
		var pair [2]*v1alpha1.TalosMachine
		for i := range pair {
			pair[i] = registeredAt(random.Int64N(2), pick(uuid, swappedUUID, otherUUID), pick("", "S1", "s1", "None"))
			for range random.IntN(3) {
				pair[i].Spec.Identity.MACAddresses = append(pair[i].Spec.Identity.MACAddresses,
					pick("b4:45:06:00:00:01", "b4:45:06:00:00:02", "b4:45:06:00:00:03"))
			}
		}
		a := pair[0]
		b := pair[1]
		if a.Name == b.Name {
			continue
		}
		common := slices.ContainsFunc(machines.SharedParts(a), func(key string) bool {
			return slices.Contains(machines.SharedParts(b), key)
		})
		reports := len(machines.EarlierSharers(a, pair[:])) + len(machines.EarlierSharers(b, pair[:]))
		require.Equal(t, map[bool]int{true: 1, false: 0}[common], reports, "%t, %+v, %+v", common, a, b)
	}
}
