package journal

import (
	"cmp"
	"math"
	"reflect"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// This file keeps a flood of similar records, called a series, from filling the journal. The first records of a series are stored one by
// one. Later records are merged into one record with a count.
//
// The limit applies to failed requests, and to senders that have used up their budget of database space. Each sender has an account
// (budget.go).

const (
	// The first burstRecords records of a series are stored one by one. After that, the repeats of each mergeInterval become one record.
	burstRecords  = 20
	mergeInterval = 10 * time.Second
	// maxSeries limits how many narrow series a user has (see seriesOf), and maxNarrowBytes the size of a record in a narrow series.
	// Without these limits, a client could fill the journal with new names or with large edits.
	maxSeries      = 1000
	maxNarrowBytes = 2 << 10
)

// series identifies the records of a sender that one record can stand for.
type series struct {
	recordType         v1alpha1.RecordType
	action, outcome    string
	override           bool
	unit, run, subject string
	object             v1alpha1.RecordObject
}

// seriesOf returns the series of an entry of this account.
func (a *account) seriesOf(entry *waitingEntry) series {
	r := entry.JournalRecord
	if failed(r) {
		// Group failed requests only by type. A user could vary every other field, and so escape the limit with ever new series.
		return series{recordType: r.Type}
	}
	// Records without a user come from the equipment. They have one series for each action in a Unit and its run.
	if entry.sender.user == "" {
		return series{recordType: r.Type, action: r.Action, unit: r.Unit, run: r.RunID}
	}
	// A user's record normally gets a narrow series, for one object and tag, so that a merged record still names them. Beyond maxSeries or
	// maxNarrowBytes, the record gets a broad series, which all objects share.
	broad := series{recordType: r.Type, action: r.Action, outcome: r.Outcome, override: r.Override}
	narrow := broad
	narrow.unit = r.Unit
	narrow.run = r.RunID
	narrow.subject = r.Subject
	if r.Object != nil {
		narrow.object = *r.Object
	}
	_, known := a.bucketFullAt[narrow]
	hasCapacity := known || len(a.bucketFullAt) < maxSeries
	if hasCapacity && r.Size() <= maxNarrowBytes {
		return narrow
	}
	return broad
}

// limitRate decides whether an entry is stored at once as a single record, or waits in the queue and counts the repeats that follow.
//
// Each series has a token bucket, which is stored as the time at which the bucket will be full again. An entry takes a token by moving that
// time ahead by one interval, normally 10 s. So a burst of 20 records moves the time 200 s ahead, and the bucket is empty. The 21st record
// then waits in the queue for 10 s, and the repeats in that time only raise its count.
func (a *account) limitRate(entry *waitingEntry, key series) {
	// Each further series adds a second to the interval. So the sender's total rate has a limit, even with many Units.
	otherSeries := max(len(a.bucketFullAt)-1, 0)
	interval := mergeInterval + time.Duration(otherSeries)*time.Second
	bucketEmpty := time.Until(a.bucketFullAt[key]) > (burstRecords-1)*mergeInterval
	if bucketEmpty {
		a.counting[key] = entry
		entry.series = key
		entry.due = entry.added.Add(interval)
	}
	a.bucketFullAt[key] = times.Later(a.bucketFullAt[key], entry.added).Add(interval)
}

// failed reports whether a record is about a user's request that has no known effect. That includes a command with an uncertain outcome:
// if it takes effect after all, it gets a second record.
func failed(r *v1alpha1.JournalRecord) bool {
	if r.Actor == "" {
		return false
	}
	switch r.Type {
	case v1alpha1.RecordCommand:
		return r.Outcome != records.OutcomeDone
	case v1alpha1.RecordGap:
		// A gap with an actor reports a change that the store did not confirm.
		return true
	default:
		return r.Outcome == records.OutcomeRefused
	}
}

// countInto merges r into the record merged, which then has the count and the time range of both. Fields that differ are cleared, with two
// exceptions below: the message, and the value of a tag.
func countInto(merged, r *v1alpha1.JournalRecord) {
	// A single record has no Count and no Until. It counts as 1, and ends when it occurred.
	count := int64(max(merged.Count, 1)) + int64(max(r.Count, 1))
	mergedEnd := cmp.Or(merged.Until, &merged.OccurredAt).Time
	recordEnd := cmp.Or(r.Until, &r.OccurredAt).Time

	merged.Count = int32(min(count, math.MaxInt32))
	merged.Until = new(microTime(times.Later(mergedEnd, recordEnd)))
	merged.OccurredAt = microTime(times.Earlier(merged.OccurredAt.Time, r.OccurredAt.Time))
	// For the equipment and for failed requests, the first message stays as an example. For a user's successful changes it stays only if
	// all have the same message, because it would otherwise misreport what the user did.
	if r.Actor != "" && !failed(r) {
		keepCommon(&merged.Message, r.Message)
	}
	keepCommon(&merged.Action, r.Action)
	keepCommon(&merged.Object, r.Object)
	keepCommon(&merged.Subject, r.Subject)
	keepCommon(&merged.Unit, r.Unit)
	keepCommon(&merged.RunID, r.RunID)
	keepCommon(&merged.Reason, r.Reason)
	keepCommon(&merged.Outcome, r.Outcome)
	keepCommon(&merged.Actor, r.Actor)
	keepCommon(&merged.CorrelationID, r.CorrelationID)
	// Writes of one tag from 1 to 2 and from 2 to 3 become one write from 1 to 3. For two different tags, the lines above have cleared the
	// Subject or Unit of merged, so writesOneTag(merged) is false.
	if writesOneTag(merged) && writesOneTag(r) {
		merged.Changes[0].To = r.Changes[0].To
	} else {
		keepCommon(&merged.Changes, r.Changes)
	}
}

// writesOneTag reports whether a record stands only for accepted writes to one tag.
func writesOneTag(r *v1alpha1.JournalRecord) bool {
	if r.Type != v1alpha1.RecordWrite || r.Outcome != records.OutcomeDone {
		return false
	}
	namesTag := r.Unit != "" && r.Subject != ""
	return namesTag && len(r.Changes) == 1
}

// keepCommon clears a field unless it equals other.
func keepCommon[T any](field *T, other T) {
	if !reflect.DeepEqual(*field, other) {
		*field = *new(T)
	}
}
