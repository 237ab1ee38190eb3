package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// Sweep is the last search of a TalosCluster for machines.
type Sweep struct {
	Cluster string `json:"cluster"`
	What    string `json:"what,omitempty"`
	// Ended is 0 during a sweep.
	Ended int64 `json:"ended,omitempty"`
	// Problem is the reason why the server does not sweep, or cannot register what it finds.
	Problem string `json:"problem,omitempty"`
}

// sweepsOf returns the sweeps of the clusters that declare addresses.
func sweepsOf(s *snapshot.Site) []Sweep {
	var sweeps []Sweep
	for _, name := range slices.Sorted(maps.Keys(s.TalosClusters)) {
		status := &s.TalosClusters[name].Status
		sweep := Sweep{Cluster: name}
		ready := meta.FindStatusCondition(status.Conditions, talos.ConditionDiscoveryReady)
		notReady := ready != nil && ready.Status == metav1.ConditionFalse
		if notReady && ready.Reason != talos.ReasonNoRanges {
			sweep.Problem = "The search failed: " + cmp.Or(ready.Message, ready.Reason) + "."
		}
		if found := status.Discovery; found != nil && found.CompletedAt != nil {
			sweep.What = fmt.Sprintf("%d of %d addresses responded in maintenance mode.", found.Answered, found.Candidates)
			sweep.Ended = milliseconds(found.CompletedAt)
		} else if found != nil && found.StartedAt != nil {
			sweep.What = fmt.Sprintf("A search has probed %d of %d addresses.", found.Asked, found.Candidates)
		}
		if sweep.What != "" || sweep.Problem != "" {
			sweeps = append(sweeps, sweep)
		}
	}
	return sweeps
}

// withFindings adds what the sweeps of a cluster have found. A finding about a registered machine is in the row of that machine.
func withFindings(rows []MachineRow, s *snapshot.Site, cluster *talos.TalosCluster) []MachineRow {
	found := cluster.Status.Discovery
	if found == nil {
		return rows
	}
	rowOf := func(address string, identity talos.MachineIdentity, seenAt *metav1.Time) MachineRow {
		// Rows need unique names, but one address can have several findings. Append -2, -3 and so on.
		name := address
		for i := 2; slices.ContainsFunc(rows, func(row MachineRow) bool { return row.Name == name }); i++ {
			name = fmt.Sprintf("%s-%d", address, i)
		}
		return MachineRow{
			Name:      name,
			Title:     cmp.Or(identity.Serial, "no serial number"),
			Serial:    identity.Serial,
			Address:   address,
			Cluster:   cluster.Name,
			Since:     milliseconds(seenAt),
			NeedsUser: true,
		}
	}
	for _, weak := range found.Weak {
		row := rowOf(weak.Address, weak.Identity, weak.SeenAt)
		row.State = talos.ReasonWeakIdentity
		row.Hardware = weak.Manufacturer
		row.Finding = weakIdentity(weak.Missing)
		row.Problem = prose.Sentence(weak.Hint)
		rows = append(rows, row)
	}
	for _, collision := range found.Collisions {
		registered := slices.IndexFunc(rows, func(row MachineRow) bool { return row.Name == collision.Identity.UUID })
		if collision.Reason == talos.FindingSharesHardware && registered >= 0 {
			rows[registered].Finding = collidingIdentity(s, collision)
			continue
		}
		row := rowOf(collision.Address, collision.Identity, collision.SeenAt)
		row.State = cmp.Or(string(collision.Reason), talos.ReasonIdentityCollision)
		row.Finding = collidingIdentity(s, collision)
		row.Problem = prose.Sentence(collision.Message)
		rows = append(rows, row)
	}
	return rows
}

// weakIdentity returns the finding for a machine that lacks parts of its identity.
func weakIdentity(missing []string) string {
	words := map[string]string{"uuid": "UUID", "serial": "serial number", "macAddresses": "MAC address"}
	parts := xslices.Map(missing, func(part string) string { return cmp.Or(words[part], part) })
	return "It has no usable " + cmp.Or(strings.Join(parts, " or "), "identity") + "."
}

// collidingIdentity returns the finding for a machine that shares parts of its identity with another one.
func collidingIdentity(s *snapshot.Site, collision talos.IdentityCollision) string {
	other := "another machine"
	if machine := s.Machines[collision.MachineName]; machine != nil {
		other = machinename.Of(machine)
		if machine.Spec.Endpoint != "" {
			other += " at " + machine.Spec.Endpoint
		}
	}
	switch collision.Reason {
	case talos.FindingSharesHardware:
		return "It has the serial number or a MAC address of " + other + "."
	case talos.FindingIdentityClaimed:
		return "It belongs to another cluster."
	default:
		return "It has the UUID of " + other + "."
	}
}
