package machineapproval

import (
	"maps"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// storeTimeout is how long an admitted write counts as pending. A later webhook may take 30 s, so a write can outlast its record.
const storeTimeout = 5 * time.Second

// pendingWrites records admitted writes that may not be stored yet. An approval and a change of its cluster write different
// objects, so no resourceVersion detects that one happens between the check and the storing of the other. Therefore each
// write is first recorded and then checks for the other kind. If both happen at the same time, at least one sees the other.
// That holds only within storeTimeout and on one replica, because replicas do not share the records. See docs/security.md.
type pendingWrites struct {
	clock clock.PassiveClock

	mu     sync.Mutex
	lastID int
	// writes has the time of each admission, by cluster ("namespace/name") and by the ID of the write.
	writes map[string]map[int]time.Time
}

func newPendingWrites() *pendingWrites {
	return &pendingWrites{clock: clock.RealClock{}, writes: map[string]map[int]time.Time{}}
}

// add records a write that concerns a cluster. The record ends with a call of remove, or after storeTimeout.
func (p *pendingWrites) add(cluster string) (remove func()) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.dropStored()
	p.lastID++
	id := p.lastID

	if p.writes[cluster] == nil {
		p.writes[cluster] = map[int]time.Time{}
	}
	p.writes[cluster][id] = p.clock.Now()

	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		delete(p.writes[cluster], id)
	}
}

// exist reports whether there are pending writes that concern a cluster.
func (p *pendingWrites) exist(cluster string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.dropStored()

	return len(p.writes[cluster]) > 0
}

func (p *pendingWrites) dropStored() {
	for cluster, writes := range p.writes {
		maps.DeleteFunc(writes, func(_ int, at time.Time) bool { return p.clock.Since(at) > storeTimeout })
		if len(writes) == 0 {
			delete(p.writes, cluster)
		}
	}
}
