package tagwatch

import (
	"maps"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

const (
	// snapshotTagTime allows a namespace 50,000 tags a second.
	snapshotTagTime = 20 * time.Microsecond
	// snapshotCredit allows it 500,000 tags at once.
	snapshotCredit = 10 * time.Second
)

// snapshotQuota limits how many tags the snapshots of each namespace have. A snapshot is expensive for the server and the runtime, and a
// client can cause one with each new watch.
type snapshotQuota struct {
	mu sync.Mutex
	// usedUntil has the time at which a namespace has its whole credit again.
	usedUntil map[string]time.Time
}

// use counts tags of a snapshot.
func (q *snapshotQuota) use(namespace string, tags int, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.usedUntil, func(_ string, until time.Time) bool { return until.Before(now) })
	used := max(q.usedUntil[namespace].Sub(now), 0) + time.Duration(tags)*snapshotTagTime
	q.usedUntil[namespace] = now.Add(min(used, 2*snapshotCredit))
}

// check returns a 429 if the namespace has no credit left.
func (q *snapshotQuota) check(namespace string, now time.Time) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.usedUntil[namespace].Sub(now) > snapshotCredit {
		return apierrors.NewTooManyRequests(
			"too many watches of tags have begun in this namespace: keep watches open, or select fewer tags", retryAfterSeconds)
	}
	return nil
}
