package iomodule

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// heartbeats measures the age of the heartbeats of Controllers. A simulation Controller shows that it is alive by writing the time to
// status.lastAlive. Its clock may be wrong: a timestamp that is one hour ahead would keep a dead Controller alive for that hour. So
// heartbeats also records when this process first saw each timestamp.
type heartbeats struct {
	clock clock.PassiveClock

	mu          sync.Mutex
	controllers map[types.NamespacedName]lastHeartbeat
}

type lastHeartbeat struct {
	uid types.UID
	// beat is the last lastAlive, or zero.
	beat time.Time
	// seen is the time at which this process first saw beat.
	seen time.Time
	// witnessed is true if beat arrived while this process ran, and false if it was already stored.
	witnessed bool
}

func newHeartbeats(c clock.PassiveClock) *heartbeats {
	return &heartbeats{clock: c, controllers: map[types.NamespacedName]lastHeartbeat{}}
}

// observe handles an event of the informer. Before or after may be nil.
func (h *heartbeats) observe(before, after *v1alpha1.Controller) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case after != nil:
		h.recordLocked(after)
	case before != nil:
		delete(h.controllers, work.Key(before))
	}
}

// age returns the age of the last heartbeat. known is false if the timestamp is in the future and was already stored when this process
// first saw the Controller. Then neither the timestamp nor the time of arrival shows the real age.
func (h *heartbeats) age(controller *v1alpha1.Controller) (age time.Duration, known bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := h.recordLocked(controller)
	// If the timestamp was in the future when it arrived, count from its arrival instead.
	if last.beat.After(last.seen) {
		return h.clock.Since(last.seen), last.witnessed
	}
	return h.clock.Since(last.beat), true
}

// witnessed reports whether the last heartbeat arrived while this process ran.
func (h *heartbeats) witnessed(controller *v1alpha1.Controller) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.recordLocked(controller).witnessed
}

// recordLocked records the heartbeat of a Controller if it is new, and returns the record. The caller holds mu.
func (h *heartbeats) recordLocked(controller *v1alpha1.Controller) lastHeartbeat {
	key := work.Key(controller)
	var beat time.Time
	if controller.Status.LastAlive != nil {
		beat = controller.Status.LastAlive.Time
	}
	previous, known := h.controllers[key]
	sameController := known && previous.uid == controller.UID
	if sameController && previous.beat.Equal(beat) {
		return previous
	}
	// If the Controller was known with another timestamp, this process has witnessed the heartbeat. The first timestamp can be of any age.
	last := lastHeartbeat{uid: controller.UID, beat: beat, seen: h.clock.Now(), witnessed: sameController}
	h.controllers[key] = last
	return last
}
