package discovery

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// maxFindings bounds each list in status.discovery.
	maxFindings = 32
	// repeatEvent is the time until the Event of a finding is repeated.
	repeatEvent = time.Hour
	// maxRecordedFindings bounds the recorded findings of a cluster, because a machine may report a new identity each time.
	maxRecordedFindings = 2 * ranges.MaxCandidates
)

// findingKey identifies a finding across sweeps.
type findingKey struct {
	addr     string
	identity string
	// holder is the name of the registered machine that has the same UUID or hardware, or "".
	holder string
}

// finding is a problem with the identity of a discovered machine. Users see it as an Event, and in status.discovery of the cluster.
type finding struct {
	key     findingKey
	addr    netip.Addr
	reason  string
	message string
	// At most one of these is set. It is the entry in the status.
	weak      *v1alpha1.WeakCandidate
	collision *v1alpha1.IdentityCollision
}

func keyFor(addr string, reported v1alpha1.MachineIdentity, holder string) findingKey {
	return findingKey{
		addr:     addr,
		identity: strings.Join(append([]string{reported.UUID, reported.Serial}, reported.MACAddresses...), "|"),
		holder:   holder,
	}
}

// weakFinding is for a machine that lacks a usable UUID, serial number or MAC address.
func weakFinding(r response, id identity.Identity) finding {
	reported := inventory.AsRead(r.hardware)
	missing := xslices.Map(id.Missing(), func(part identity.Part) string { return string(part) })
	hint := identity.Hint(r.hardware.Manufacturer, r.hardware.Product, id.Missing())
	return finding{
		key:    keyFor(r.addr.String(), reported, ""),
		addr:   r.addr,
		reason: v1alpha1.ReasonWeakIdentity,
		message: fmt.Sprintf("the machine at %s has no usable %s, so it is not registered. It reports %s, manufacturer %q, product %q. %s",
			r.addr, strings.Join(missing, ", "), describe(reported), r.hardware.Manufacturer, r.hardware.Product, hint),
		weak: &v1alpha1.WeakCandidate{
			Address:      r.addr.String(),
			Identity:     reported,
			Manufacturer: r.hardware.Manufacturer,
			Missing:      missing,
			Hint:         hint,
		},
	}
}

// collisionFinding is for a machine that has the UUID of the registered machine holder, but other hardware.
func collisionFinding(r response, id identity.Identity, holder *v1alpha1.TalosMachine) finding {
	message := fmt.Sprintf(
		"the machine at %s has the UUID of machine %s, so it is not registered: %s. It reports %s; the registered machine has %s",
		r.addr, machinename.Of(holder), identity.Compare(inventory.FromStored(holder.Spec.Identity), id).Explain(),
		describe(inventory.Stored(id)), describe(holder.Spec.Identity))
	return newCollision(r, id, v1alpha1.ReasonIdentityCollision, holder.Name, message)
}

// replayedFinding is for a machine with the identity of a machine that runs elsewhere.
func replayedFinding(r response, holder *v1alpha1.TalosMachine) finding {
	id := inventory.Identity(r.hardware)
	message := fmt.Sprintf("the machine at %s, in maintenance mode, has the identity of machine %s, which runs elsewhere. "+
		"Check the machine at %s. It reports %s", r.addr, machinename.Of(holder), r.addr, describe(inventory.Stored(id)))
	return newCollision(r, id, v1alpha1.ReasonIdentityCollision, holder.Name, message)
}

// claimedFinding is for a machine whose UUID is registered in another namespace. It reveals nothing about that namespace.
func claimedFinding(r response, id identity.Identity) finding {
	message := fmt.Sprintf("the machine at %s has the UUID of a machine in another namespace, so it is not registered here. "+
		"One namespace declares a wrong address, or two machines have the same UUID. It reports %s",
		r.addr, describe(inventory.Stored(id)))
	return newCollision(r, id, v1alpha1.ReasonIdentityClaimed, id.UUID, message)
}

func newCollision(r response, id identity.Identity, reason, holder, message string) finding {
	reported := inventory.Stored(id)
	return finding{
		key:     keyFor(r.addr.String(), reported, holder),
		addr:    r.addr,
		reason:  reason,
		message: message,
		collision: &v1alpha1.IdentityCollision{
			Address:     r.addr.String(),
			Identity:    reported,
			MachineName: holder,
			Message:     notice.Bounded(message),
			Reason:      v1alpha1.IdentityFinding(reason),
		},
	}
}

// sharingFinding is for a machine that shares hardware with earlier ones. A sweep and reconcileSharing both find that. Their findings have
// the same key, so users get one Event.
func sharingFinding(machine *v1alpha1.TalosMachine, shared []machines.Sharing) finding {
	return finding{
		key:     sharingKey(machine.Name, shared[0].Machine),
		reason:  v1alpha1.ReasonSharesHardware,
		message: fmt.Sprintf("machine %s shares hardware: %s", machine.Name, explainSharing(shared)),
	}
}

// sharingFindingAt is sharingFinding with an entry for the cluster's status, which needs the machine's address.
func sharingFindingAt(addr netip.Addr, machine *v1alpha1.TalosMachine, shared []machines.Sharing) finding {
	f := sharingFinding(machine, shared)
	f.addr = addr
	f.collision = &v1alpha1.IdentityCollision{
		Address:     addr.String(),
		Identity:    machine.Spec.Identity,
		MachineName: shared[0].Machine,
		Message:     notice.Bounded(f.message),
		Reason:      v1alpha1.FindingSharesHardware,
	}
	return f
}

func sharingKey(machine, holder string) findingKey {
	return findingKey{identity: machine, holder: holder}
}

func explainSharing(shared []machines.Sharing) string {
	return machines.ExplainSharing(shared) +
		", registered earlier. Probably its UUID changed, or a part moved. Compare both before you approve one"
}

func describe(id v1alpha1.MachineIdentity) string {
	const shown = 4
	macs := "none"
	if all := id.MACAddresses; len(all) > 0 {
		macs = shortlist.AndMore(strings.Join(all[:min(len(all), shown)], " "), len(all)-shown)
	}
	return fmt.Sprintf("uuid %q, serial %q, MAC addresses %s", id.UUID, id.Serial, macs)
}

// report sends an Event, at most once an hour, and adds the finding to the status of the sweep.
func (s *sweep) report(f finding) {
	s.mu.Lock()
	_, alreadyReported := s.sweepFindings[f.key]
	s.sweepFindings[f.key] = f
	s.mu.Unlock()
	if !alreadyReported {
		s.sendEvent(s.cluster, f)
	}
}

func (c *Controller) sendEvent(cluster *v1alpha1.TalosCluster, f finding) {
	if c.findings.due(cluster, f.key, c.Clock.Now()) {
		c.Recorder.Event(machines.Reference("TalosCluster", cluster), corev1.EventTypeWarning, f.reason, notice.Bounded(f.message))
	}
}

// findings records when each finding of a cluster began and when its last Event was sent.
type findings struct {
	mu       sync.Mutex
	clusters map[types.UID]map[findingKey]*findingTimes
}

type findingTimes struct {
	firstSeen, lastEvent, lastSeen time.Time
}

func newFindings() *findings {
	return &findings{clusters: make(map[types.UID]map[findingKey]*findingTimes)}
}

// remember loads the findings from the status of a cluster after a restart, so that their Events are not repeated at once.
func (f *findings) remember(cluster *v1alpha1.TalosCluster, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.clusters[cluster.UID] != nil {
		return
	}
	known := make(map[findingKey]*findingTimes)
	f.clusters[cluster.UID] = known
	discovery := cluster.Status.Discovery
	if discovery == nil {
		return
	}

	load := func(key findingKey, seenAt *metav1.Time) {
		if seenAt != nil {
			known[key] = &findingTimes{firstSeen: seenAt.Time, lastEvent: now, lastSeen: now}
		}
	}
	for _, w := range discovery.Weak {
		load(keyFor(w.Address, w.Identity, ""), w.SeenAt)
	}

	for _, c := range discovery.Collisions {
		if c.Reason == v1alpha1.FindingSharesHardware {
			load(sharingKey(c.Identity.UUID, c.MachineName), c.SeenAt)
		} else {
			load(keyFor(c.Address, c.Identity, c.MachineName), c.SeenAt)
		}
	}
}

// forget removes old findings. Their next Event is sent at once.
func (f *findings) forget(cluster *v1alpha1.TalosCluster, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.clusters[cluster.UID], func(_ findingKey, s *findingTimes) bool { return now.Sub(s.lastSeen) >= repeatEvent })
}

// drop removes a deleted cluster.
func (f *findings) drop(uid types.UID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.clusters, uid)
}

// due reports whether an Event must be sent now, and records it.
func (f *findings) due(cluster *v1alpha1.TalosCluster, key findingKey, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := f.clusters[cluster.UID]
	if known == nil {
		known = make(map[findingKey]*findingTimes)
		f.clusters[cluster.UID] = known
	}
	s := known[key]
	if s == nil {
		if len(known) >= maxRecordedFindings {
			dropLongestUnseen(known)
		}
		known[key] = &findingTimes{firstSeen: now, lastEvent: now, lastSeen: now}
		return true
	}
	s.lastSeen = now
	if now.Sub(s.lastEvent) < repeatEvent {
		return false
	}
	s.lastEvent = now
	return true
}

func dropLongestUnseen(known map[findingKey]*findingTimes) {
	bySighting := func(a, b findingKey) int { return known[a].lastSeen.Compare(known[b].lastSeen) }
	delete(known, slices.MinFunc(slices.Collect(maps.Keys(known)), bySighting))
}

// lists returns the findings of a sweep for the status: newest first, then by address.
func (f *findings) lists(
	cluster *v1alpha1.TalosCluster, found map[findingKey]finding,
) ([]v1alpha1.WeakCandidate, []v1alpha1.IdentityCollision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	type dated struct {
		finding
		since time.Time
	}
	all := make([]dated, 0, len(found))
	for key, entry := range found {
		// Skip findings without times. Their cluster was deleted during the sweep.
		if times := f.clusters[cluster.UID][key]; times != nil {
			all = append(all, dated{finding: entry, since: times.firstSeen})
		}
	}

	slices.SortFunc(all, func(a, b dated) int {
		return cmp.Or(b.since.Compare(a.since), a.addr.Compare(b.addr), cmp.Compare(a.key.holder, b.key.holder),
			cmp.Compare(a.key.identity, b.key.identity))
	})
	var (
		weak       []v1alpha1.WeakCandidate
		collisions []v1alpha1.IdentityCollision
	)
	for _, entry := range all {
		seenAt := metav1.NewTime(entry.since)
		switch {
		case entry.weak != nil && len(weak) < maxFindings:
			w := *entry.weak
			w.SeenAt = &seenAt
			weak = append(weak, w)
		case entry.collision != nil && len(collisions) < maxFindings:
			c := *entry.collision
			c.SeenAt = &seenAt
			collisions = append(collisions, c)
		}
	}
	return weak, collisions
}
