package journal

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// Each sender has a budget, so that a client that floods the API cannot push history out of the journal. The budget is a token bucket of
// bytes, kept as a point in time. Beyond its budget, a sender loses no events, but its repeats share one record: see repeats.go.

const (
	// A sender needs at least fillTime to fill the space of its namespace. A single burst may use 1/burstParts of that space.
	fillTime   = 7 * 24 * time.Hour
	burstParts = 8
	// minRate is the lowest rate of a budget, in bytes a second. So a small or full journal still allows the usual work.
	minRate = 1 << 10
)

// sender is a user in a namespace. Without a user, it is the equipment: the runtimes, and what the server records by itself.
type sender struct{ namespace, user string }

// account tracks what a sender has used of its budget. It measures bytes as the time that the budget needs to regain them.
//
// For example, with a rate of 1 KiB a second and a burst of 60 KiB, the credit is 60 s:
//
//	recorded at once   spaceUntil   overdrawn()
//	2 KiB              now + 2 s    -58 s: the budget has capacity
//	70 KiB             now + 70 s   10 s: the budget is used up for the next 10 s
//
// When spaceUntil has passed, the account is balanced: it has the full budget of a new one.
type account struct {
	// spaceUntil is when the budget is full again.
	spaceUntil time.Time
	// credit is the size of the budget: how far spaceUntil may be in the future.
	credit time.Duration
	// queuedBytes is the memory of the sender's records that wait in the queue.
	queuedBytes int
	// bucketFullAt has a token bucket for each series of similar records (see limitRate). It limits how many are stored one by one.
	// counting has the queued record of each series to which further repeats are added.
	bucketFullAt map[series]time.Time
	counting     map[series]*waitingEntry
}

// BusyNamespaces returns the namespaces in which a sender has used nine tenths of its budget.
func (j *Journal) BusyNamespaces() []string {
	j.queue.mu.Lock()
	defer j.queue.mu.Unlock()
	busy := sets.New[string]()
	for from, a := range j.queue.accounts {
		used := time.Until(a.spaceUntil)
		if used > a.credit/10*9 {
			busy.Insert(from.namespace)
		}
	}
	return sets.List(busy)
}

// overdrawn returns how long the budget stays used up. It is negative while the budget has capacity.
func (a *account) overdrawn() time.Duration {
	return time.Until(a.spaceUntil.Add(-a.credit))
}

// spaceOf returns the bytes that a namespace can have without losing records: its own and the free ones, and at least an equal share.
func (u Usage) spaceOf(namespace string) int64 {
	space := u.LimitBytes - u.Bytes
	for _, share := range u.Shares {
		if share.Namespace == namespace {
			space += share.Bytes
		}
	}
	equalShare := u.LimitBytes / int64(max(1, len(u.Shares)))
	return max(space, equalShare)
}

// charge takes bytes from the budget. space is the result of spaceOf, from which the rate and the credit follow. It is 0 until the
// database has reported its size, and nothing is charged until then.
func (a *account) charge(bytes int, space int64) {
	if space == 0 {
		return
	}
	rate := max(float64(space)/fillTime.Seconds(), minRate)
	timeFor := func(bytes int64) time.Duration { return time.Duration(float64(bytes) / rate * float64(time.Second)) }
	a.credit = timeFor(space / burstParts)
	// Count from now if spaceUntil is in the past, so that an idle sender cannot save up more than its credit.
	a.spaceUntil = times.Later(a.spaceUntil, time.Now()).Add(timeFor(int64(bytes)))
}

// forgetBalanced deletes the accounts that do not differ from new ones.
func (q *queue) forgetBalanced() {
	maps.DeleteFunc(q.accounts, func(_ sender, a *account) bool {
		maps.DeleteFunc(a.bucketFullAt, func(_ series, until time.Time) bool { return time.Until(until) <= 0 })
		idle := a.queuedBytes == 0 && len(a.bucketFullAt) == 0
		return idle && time.Until(a.spaceUntil) <= 0
	})
}
