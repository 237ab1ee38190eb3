package journal

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// A sender can fill the space of a namespace once in fillTime. It can use one of burstParts parts of that space at once.
	fillTime   = 7 * 24 * time.Hour
	burstParts = 8
	// minRate is the lowest rate of a budget, in bytes a second. So a small or full journal still allows the usual work.
	minRate = 1 << 10
)

// sender is a user in a namespace. Without a user, it is the equipment: the runtimes, and what the server records by itself.
type sender struct{ namespace, user string }

// account has what a sender has used. Each use moves a time ahead, and the account is balanced when that time has come.
type account struct {
	// The budget is used up while spaceUntil is more than credit ahead.
	spaceUntil  time.Time
	credit      time.Duration
	queuedBytes int
	// singlesUntil limits the single records of each series, and counting has the waiting records that count further ones.
	singlesUntil map[series]time.Time
	counting     map[series]*waitingEntry
}

// BusyNamespaces returns the namespaces in which a sender has used nine tenths of its budget.
func (j *Journal) BusyNamespaces() []string {
	j.queue.mu.Lock()
	defer j.queue.mu.Unlock()
	busy := sets.New[string]()
	for from, a := range j.queue.accounts {
		if a.overdrawn() > -a.credit/10 {
			busy.Insert(from.namespace)
		}
	}
	return sets.List(busy)
}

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
	return max(space, u.LimitBytes/int64(max(1, len(u.Shares))))
}

// charge takes bytes from the budget. space is that of the namespace, or 0 before the database has answered.
func (a *account) charge(bytes int, space int64) {
	if space == 0 {
		return
	}
	rate := max(float64(space)/fillTime.Seconds(), minRate)
	timeFor := func(bytes int64) time.Duration { return time.Duration(float64(bytes) / rate * float64(time.Second)) }
	a.credit = timeFor(space / burstParts)
	a.spaceUntil = times.Later(a.spaceUntil, time.Now()).Add(timeFor(int64(bytes)))
}

// forgetBalanced deletes the accounts that do not differ from new ones.
func (q *queue) forgetBalanced() {
	maps.DeleteFunc(q.accounts, func(_ sender, a *account) bool {
		maps.DeleteFunc(a.singlesUntil, func(_ series, until time.Time) bool { return time.Until(until) <= 0 })
		return a.queuedBytes == 0 && len(a.singlesUntil) == 0 && time.Until(a.spaceUntil) <= 0
	})
}
