package journal

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// A sender can fill the space of a namespace once in fillTime. It can use one of burstParts parts of that space at once.
	fillTime   = 7 * 24 * time.Hour
	burstParts = 8
	// minRate is the lowest rate of a budget, in bytes a second. So a small or full journal still allows the usual work.
	minRate = 1 << 10
	// A series has singleRecords records, and one more for each countTime. Further ones are counted for that time.
	singleRecords = 20
	countTime     = 10 * time.Second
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

// series identifies the records of a sender that one record can stand for.
type series struct {
	recordType        v1alpha1.RecordType
	action, unit, run string
}

func seriesOf(r *v1alpha1.JournalRecord) series {
	if r.Actor != "" {
		// A user can vary all other fields.
		return series{recordType: r.Type}
	}
	return series{r.Type, r.Action, r.Unit, r.RunID}
}

// CheckBudget returns an error if a user has caused too many records in a namespace. The caller then refuses further changes: records of
// accepted ones are never left out, so they would push out the history.
func (j *Journal) CheckBudget(namespace, user string) error {
	// A database that is away must not keep users from operating the plant.
	working := j.Health().Err == nil
	j.queue.mu.Lock()
	defer j.queue.mu.Unlock()
	switch a := j.queue.accounts[sender{namespace, records.Actor(user)}]; {
	case a == nil:
	case a.overdrawn() > 0:
		return fmt.Errorf("you have used up your share of the journal: try again in %s, or ask for a higher --journal-max-bytes",
			a.overdrawn().Truncate(time.Second)+time.Second)
	case working && a.queuedBytes > j.queue.limitBytes/burstParts:
		return errors.New("too many of your changes wait for the database of the journal: try again later")
	}
	return nil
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

// count limits the rate of an entry's series. It reports whether a waiting record has counted the entry.
func (a *account) count(entry *waitingEntry) bool {
	key := seriesOf(entry.JournalRecord)
	if open := a.counting[key]; open != nil {
		countInto(open.JournalRecord, entry.JournalRecord)
		return true
	}
	// The interval grows with the number of series. So the total rate has a limit, even with many Units.
	interval := countTime + time.Duration(max(len(a.singlesUntil)-1, 0))*time.Second
	if time.Until(a.singlesUntil[key]) <= (singleRecords-1)*countTime {
		a.singlesUntil[key] = times.Later(a.singlesUntil[key], entry.added).Add(interval)
		return false
	}
	a.counting[key] = entry
	entry.series = key
	entry.due = entry.added.Add(interval)
	return false
}

// failed reports whether a record is about a user's request that has no known effect. If an uncertain command has one, it gets a second
// record.
func failed(r *v1alpha1.JournalRecord) bool {
	undone := r.Type == v1alpha1.RecordCommand && r.Outcome != records.OutcomeDone
	return r.Actor != "" && (undone || r.Outcome == records.OutcomeRefused || r.Type == v1alpha1.RecordGap)
}

// countInto makes a record stand for another one too. It keeps its message, and what both have in common.
func countInto(sum, r *v1alpha1.JournalRecord) {
	sum.Count = int32(min(int64(max(sum.Count, 1))+int64(max(r.Count, 1)), math.MaxInt32))
	sum.Until = new(microTime(times.Later(cmp.Or(sum.Until, &sum.OccurredAt).Time, cmp.Or(r.Until, &r.OccurredAt).Time)))
	sum.OccurredAt = microTime(times.Earlier(sum.OccurredAt.Time, r.OccurredAt.Time))
	keepCommon(&sum.Action, r.Action)
	keepCommon(&sum.Object, r.Object)
	keepCommon(&sum.Subject, r.Subject)
	keepCommon(&sum.Unit, r.Unit)
	keepCommon(&sum.RunID, r.RunID)
	keepCommon(&sum.Reason, r.Reason)
	keepCommon(&sum.Outcome, r.Outcome)
	keepCommon(&sum.Changes, r.Changes)
	keepCommon(&sum.CorrelationID, r.CorrelationID)
}

func keepCommon[T any](field *T, other T) {
	if !reflect.DeepEqual(*field, other) {
		*field = *new(T)
	}
}

// forgetBalanced deletes the accounts that do not differ from new ones.
func (q *queue) forgetBalanced() {
	maps.DeleteFunc(q.accounts, func(_ sender, a *account) bool {
		maps.DeleteFunc(a.singlesUntil, func(_ series, until time.Time) bool { return time.Until(until) <= 0 })
		return a.queuedBytes == 0 && len(a.singlesUntil) == 0 && time.Until(a.spaceUntil) <= 0
	})
}
