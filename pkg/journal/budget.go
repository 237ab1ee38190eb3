package journal

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// A user can fill the space of a namespace once in fillTime. One of userParts parts of that space, and of the queue, is free at once.
	fillTime  = 7 * 24 * time.Hour
	userParts = 8
	// A user has singleFailures records for requests without effect, and one more for each countTime. Further ones are counted that long.
	singleFailures = 20
	countTime      = 10 * time.Second
)

// sender is a user in a namespace, or the server.
type sender struct{ namespace, user string }

// account has what a sender has used. Each use moves a time ahead, and the account is balanced when that time has come.
type account struct {
	spaceUntil, failuresUntil time.Time
	queuedBytes               int
	// counting has the waiting records that count further failures.
	counting map[v1alpha1.RecordType]*waitingEntry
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
	case working && a.queuedBytes > j.queue.limitBytes/userParts:
		return errors.New("too many of your changes wait for the database of the journal: try again later")
	}
	return nil
}

func (a *account) overdrawn() time.Duration {
	return time.Until(a.spaceUntil.Add(-fillTime / userParts))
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

// charge charges a user's record to the account. It returns false if another record has counted it.
func (a *account) charge(entry *waitingEntry, space int64) bool {
	if open := a.counting[entry.Type]; failed(entry.JournalRecord) {
		switch {
		case open != nil:
			countInto(open.JournalRecord, entry.JournalRecord)
			return false
		case time.Until(a.failuresUntil) >= (singleFailures-1)*countTime || a.overdrawn() > 0:
			a.counting[entry.Type] = entry
			entry.due = entry.added.Add(countTime)
			// Otherwise a client that keeps trying would never be let in again.
			return true
		}
		a.failuresUntil = times.Later(a.failuresUntil, entry.added).Add(countTime)
	}
	if space > 0 {
		cost := time.Duration(float64(fillTime) * float64(entry.bytes) / float64(space))
		a.spaceUntil = times.Later(a.spaceUntil, entry.added).Add(cost)
	}
	return true
}

// failed reports whether a record is about a user's request that has no known effect. If an uncertain command has one, it gets a second
// record.
func failed(r *v1alpha1.JournalRecord) bool {
	undone := r.Type == v1alpha1.RecordCommand && r.Outcome != records.OutcomeDone
	return r.Actor != "" && (undone || r.Outcome == records.OutcomeRefused || r.Type == v1alpha1.RecordGap)
}

// countInto makes a record stand for another one too. It keeps its message, and what both have in common.
func countInto(sum, r *v1alpha1.JournalRecord) {
	sum.Count = max(sum.Count, 1) + 1
	sum.Until = new(microTime(times.Later(End(sum), End(r))))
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
		return a.queuedBytes == 0 && time.Until(times.Later(a.spaceUntil, a.failuresUntil)) <= 0
	})
}
