package discovery

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Each sweep finds a lasting problem again. This file remembers findings between sweeps, so that each causes only one Event in the time
// repeatEvent, and so that the status can show since when the problem exists.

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

// loadFromStatus loads the findings from the status of a cluster after a restart, so that their Events are not repeated at once.
func (f *findings) loadFromStatus(cluster *v1alpha1.TalosCluster, now time.Time) {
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

// dropExpired removes old findings. Their next Event is sent at once.
func (f *findings) dropExpired(cluster *v1alpha1.TalosCluster, now time.Time) {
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

// recordSighting records that a finding was seen. It returns true if the caller must send an Event, and counts that Event as sent.
func (f *findings) recordSighting(cluster *v1alpha1.TalosCluster, key findingKey, now time.Time) (sendEvent bool) {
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
