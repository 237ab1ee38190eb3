package checker

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules compare the records of steps and stops with the writes that the devices have got.

// writesAreRecorded checks the stop commands, and all other steps whose write cannot be a safe value or a refresh.
func writesAreRecorded(a audit, report finding) {
	type target struct {
		tag   *tag
		value float64
	}
	checked := map[target]bool{}
	for _, name := range v1alpha1.SequenceNames() {
		for _, step := range a.plan.sequences[name] {
			t := step.tag
			if t == nil || step.Write.ValueParameter != "" || t.refreshPeriod() > 0 || checked[target{t, step.value}] {
				continue
			}
			checked[target{t, step.value}] = true
			if (t.spec.SafeValue == nil || step.value != t.hold) && !a.rebound(t.device) {
				a.compareWrites(t, step.value, report)
			}
		}
	}
}

// compareWrites gives each record of a successful write its own write at the device. Other acknowledged writes need a record of a failure.
func (a audit) compareWrites(t *tag, value float64, report finding) {
	writes := slices.DeleteFunc(slices.Clone(a.Devices[t.device].Record), func(e devices.Entry) bool {
		return !isWrite(e) || e.Point != t.point || e.Requested != value || e.Fate == devices.IgnoreWrites
	})
	var failures []history.Span
	var done []history.During[v1alpha1.JournalRecord]
	for _, r := range a.records {
		isWritten := func(c v1alpha1.RecordChange) bool { return c.Field == t.name && t.raw(c.To) == value }
		repeats := r.Type == v1alpha1.RecordStop && r.Action == v1alpha1.ActionCommand
		if (r.Type != v1alpha1.RecordStep && !repeats) || !slices.ContainsFunc(r.Changes, isWritten) {
			continue
		}
		span := pad(spanOf(r), recordTime)
		if !a.readable(t, span) {
			span = pad(span, 2*t.module.requestTime())
		} else if a.isShared(t) {
			// The write waits for the line after it was sent.
			span.To = span.To.Add(t.module.requestTime())
		}
		if r.Outcome != string(v1alpha1.WriteDone) {
			failures = append(failures, span)
			continue
		}
		for range max(r.Count, 1) {
			done = append(done, history.During[v1alpha1.JournalRecord]{Span: span, Event: r})
		}
	}
	// Check each direction separately. If both pass, one matching satisfies both (the Mendelsohn-Dulmage theorem).
	needRecords := slices.DeleteFunc(slices.Clone(writes), func(e devices.Entry) bool {
		return !a.needsRecord(t, e) || slices.ContainsFunc(failures, instant(e.At).Overlaps)
	})
	_, unrecorded := unmatched(done, needRecords)
	for _, entry := range unrecorded {
		report(entry.At, "this is not in the journal, and in no gap: %s", entry)
	}
	// In a group, the device records only changes.
	needWrites := slices.DeleteFunc(done, func(r history.During[v1alpha1.JournalRecord]) bool { return t.group != nil || !a.known(r.Span) })
	invented, _ := unmatched(needWrites, writes)
	for _, r := range invented {
		report(r.OccurredAt.Time, "the device has not taken this write: %s", history.Describe(r))
	}
}

// unmatched pairs as many records as possible with accepted writes in their spans, and returns the rest of both.
func unmatched(records []history.During[v1alpha1.JournalRecord], writes []devices.Entry) ([]v1alpha1.JournalRecord, []devices.Entry) {
	var remaining []v1alpha1.JournalRecord
	writes = slices.Clone(writes)
	byEnd := func(x, y history.During[v1alpha1.JournalRecord]) int { return x.To.Compare(y.To) }
	for _, r := range slices.SortedFunc(slices.Values(records), byEnd) {
		i := slices.IndexFunc(writes, func(e devices.Entry) bool { return !isRefused(e) && r.Overlaps(instant(e.At)) })
		if i < 0 {
			remaining = append(remaining, r.Event)
			continue
		}
		writes = slices.Delete(writes, i, i+1)
	}
	return remaining, writes
}

func (a audit) needsRecord(t *tag, entry devices.Entry) bool {
	at := instant(entry.At)
	byUser := requested(a.Writes, a.before(entry.At, t.module.requestTime()), func(w history.Write) bool { return w.Tag.Tag == t.name })
	// The runtime makes the record when it has the response.
	untilResponse := history.Span{From: entry.At, To: entry.At.Add(readingTime)}
	excused := byUser || a.lostRace(t.device, entry) || a.inGap(untilResponse) || a.mayBeReplaced(entry.At) || a.inRefusedRetry(t, entry)
	return !excused && a.known(pad(at, deliveryTime))
}

// inRefusedRetry reports whether a write can belong to a retry of the stop commands that the device has refused again.
func (a audit) inRefusedRetry(t *tag, entry devices.Entry) bool {
	longest := a.unit.sequenceTime(v1alpha1.SequenceHold, v1alpha1.SequenceStop, v1alpha1.SequenceAbort)
	attempt := history.Span{From: entry.At, To: entry.At.Add(longest)}
	return slices.ContainsFunc(a.Devices[t.device].Record, func(e devices.Entry) bool {
		return isRefused(e) && attempt.Overlaps(instant(e.At)) && a.isRetry(t.device, e)
	})
}

// mayBeReplaced reports whether a runtime that was replaced after a gap can write at a time, while no server can hear it.
func (a audit) mayBeReplaced(at time.Time) bool {
	return slices.ContainsFunc(a.Disturbances, func(d history.During[history.Disturbance]) bool {
		silent := slices.Contains([]history.DisturbanceKind{history.Frozen, history.Hangs, history.CutOff}, d.Event.Kind)
		remaining := history.Span{From: d.From, To: d.To.Add(endLimit)}
		unheard := d.Event.Kind == history.CutOff || a.disturbed(pad(instant(at), deliveryTime), history.Server)
		return silent && d.Event.Program == history.Runtime && a.inGap(d.Span) && remaining.Overlaps(instant(at)) && unheard
	})
}

// safeValuesAreRecorded checks the first safe value that a device accepts after each run.
func safeValuesAreRecorded(a audit, report finding) {
	for n, state := range a.unit.past[1:] {
		if phaseOf(state.Event) != holding || phaseOf(a.unit.past[n].Event) != active {
			continue
		}
		span := history.Span{From: a.causesOf(state.From, 0).From, To: a.To}
		var first time.Time
		for _, t := range a.plan.outputs {
			unmistakable := t.refreshPeriod() == 0 && !a.contested(a.unit, t) && !a.plan.hasStepFor(t)
			written := find(a.Devices[t.device].Record, func(e devices.Entry) bool {
				return isWrite(e) && e.Fate == devices.TakeWrites && e.Point == t.point && e.Requested == t.hold && !e.At.Before(span.From)
			})
			if unmistakable && span.Overlaps(instant(written.At)) {
				span.To = written.At
				first = written.At
			}
		}
		// The record waits for the other outputs.
		span = history.Span{From: span.From, To: first.Add(aftermath)}
		if a.disturbed(a.before(state.From, leaseTime), history.Runtime) {
			// A runtime without contact begins the record before the API shows the hold.
			span.From = span.From.Add(-minRequestTime)
		}
		isRecord := func(r v1alpha1.JournalRecord) bool {
			return r.Action == v1alpha1.ActionSafeValues && r.Outcome == "" && span.Overlaps(spanOf(r))
		}
		if !first.IsZero() && a.known(span) && !a.inGap(span) && !slices.ContainsFunc(a.records, isRecord) {
			report(first, "the safe values are not in the journal, and in no gap")
		}
	}
}
