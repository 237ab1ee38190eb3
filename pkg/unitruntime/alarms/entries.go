package alarms

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// firstComparisonWindow is the time in which a new runtime reaches or loses its devices, and compares their outputs with the written
// values.
const firstComparisonWindow = 15 * time.Second

// entry is the last occurrence of an alarm. Each occurrence has its own ID.
//
// This file keeps the entries in step with the measurements. An occurrence goes to two places: the runtime records its beginning and end as
// events for the journal, and the server stores it as an Alarm object for operators. When the server has stored the end, it dismisses the
// occurrence, and the entry is deleted. All methods need List.updateMu.
//
// This runtime is a standby until List.standbyAt, and continues the previous runtime's occurrences from List.resumedAt, when the server
// first sends its Alarms (takeover.go).
type entry struct {
	runtimeapi.Alarm
	// listedAt is when this runtime has found the occurrence. It is zero for an occurrence of the previous runtime.
	listedAt time.Time
	// recorded is true if the event for the beginning was recorded.
	recorded bool
	// inherited is true for an occurrence of the previous runtime, until this runtime has measured it too.
	inherited bool
	// dismissed is true if the server will not store the occurrence, for example because the alarm of its cause suppresses it. A new cause
	// clears the flag.
	dismissed bool
}

// collect brings the entries up to date with the measurements.
func (l *List) collect() {
	now := l.options.Clock.Now()
	l.updatedAt = now
	found := map[runtimeapi.AlarmID]bool{}
	for _, a := range l.measure(now) {
		found[a.ID()] = true
		l.observe(a)
	}
	// End the alarms that the measurements no longer show.
	steppedDown := !l.resumedAt.IsZero() && !l.options.IsActive()
	for id, e := range l.entries {
		if !e.Active() || found[id] {
			continue
		}
		if !l.mayStillBeLost(e, steppedDown, now) {
			l.end(e, now)
		}
	}
}

// mayStillBeLost reports whether an entry is a ValueLost that this runtime cannot evaluate now. ValueLost means that a device no longer has
// a written value, and only the active runtime compares these values. So the absence of the alarm proves nothing just after this runtime
// has taken over, or after it has stepped down in favour of the next runtime.
func (l *List) mayStillBeLost(e *entry, steppedDown bool, now time.Time) bool {
	if e.Reason != v1alpha1.ReasonValueLost {
		return false
	}
	justTakenOver := e.inherited && now.Sub(l.resumedAt) < firstComparisonWindow
	return justTakenOver || steppedDown
}

// observe updates the entry of an alarm with a measured occurrence.
func (l *List) observe(a runtimeapi.Alarm) {
	e := l.continueOrBegin(a)
	a.Occurrence = e.Occurrence
	// Keep the entry's texts in two cases. An occurrence that only the previous runtime has measured comes without texts. And if an edit of
	// the limit has ended the occurrence, the new texts would name a limit that was never exceeded.
	endsWithTexts := !a.Active() && e.Summary != ""
	if a.Summary == "" || endsWithTexts {
		a.Summary = e.Summary
		a.Details = e.Details
	}
	// The details of a limit describe the beginning, which an edit or a new runtime must not replace.
	if a.Reason == v1alpha1.ReasonOutsideLimits && e.Summary != "" {
		a.Value = e.Value
		a.Details = e.Details
	}
	e.dismissed = e.dismissed && a.Cause == e.Cause
	e.inherited = false
	e.Alarm = a
	if !a.Active() {
		l.end(e, a.Until)
	} else if !l.resumedAt.IsZero() {
		// Record only after the server has sent its Alarms. Before that, this may be an occurrence that the previous runtime has
		// recorded.
		l.record(e)
	}
}

// continueOrBegin returns the active entry that has the start time of an occurrence. If there is none, it begins an entry with a new ID.
func (l *List) continueOrBegin(a runtimeapi.Alarm) *entry {
	last := l.entries[a.ID()]
	if last != nil && last.Active() {
		if last.Since.Equal(a.Since) {
			return last
		}
		l.end(last, a.Since)
	}
	e := &entry{Alarm: runtimeapi.Alarm{Occurrence: l.nextOccurrence(last)}, listedAt: l.updatedAt}
	l.entries[a.ID()] = e
	l.options.Log.Info("Alarm began", "tag", a.Path(), "summary", a.Summary, "priority", a.Priority)
	return e
}

// nextOccurrence returns the ID of a new occurrence. replaced is the alarm's previous entry, or nil. An ID is BOOTID-SERIES.NUMBER, and an
// alarm that returns gets the next number: "b7-3.2" follows "b7-3.1". The series of another runtime is never continued, because that
// runtime may already have used the next number.
func (l *List) nextOccurrence(replaced *entry) string {
	if replaced != nil && strings.HasPrefix(replaced.Occurrence, l.options.BootID+"-") {
		if series, number := runtimeapi.SplitOccurrence(replaced.Occurrence); number < math.MaxUint16 {
			return fmt.Sprintf("%s.%d", series, number+1)
		}
	}
	l.series++
	return fmt.Sprintf("%s-%d.1", l.options.BootID, l.series)
}

// end ends an occurrence, and records the end in the journal.
func (l *List) end(e *entry, at time.Time) {
	e.Until = times.Later(at, e.Since)
	l.options.Log.Info("Alarm ended", "tag", e.Path(), "summary", e.Summary, "priority", e.Priority)
	if l.resumedAt.IsZero() && !e.Since.After(l.standbyAt) {
		// The occurrence began while this runtime was a standby, so the previous runtime may have recorded it under another ID. Drop it if
		// it also ended in that time. Otherwise settleStraddling decides, when the server has sent its Alarms.
		delete(l.entries, e.ID())
		if e.Until.After(l.standbyAt) {
			l.straddling = append(l.straddling, e)
		}
		return
	}
	l.record(e)
}

// record adds the events of an occurrence. Their ids are the same in each runtime, so the journal stores them once.
func (l *List) record(e *entry) {
	add := func(action string, at time.Time) bool {
		event := runtimeapi.Event{
			ID: e.Occurrence + action, At: at, Type: v1alpha1.RecordAlarm, Action: action, CorrelationID: e.Occurrence,
			Subject: e.Path() + " " + cmp.Or(string(e.Limit), e.Reason), Message: e.Summary, Priority: v1alpha1.AlarmPriority(e.Priority),
		}
		if e.IsConsequence() {
			event.Outcome = v1alpha1.ActionSuppressed
		}
		if action == v1alpha1.ActionBegan && e.Value != "" {
			event.Changes = []v1alpha1.RecordChange{{Field: e.Path(), To: e.Value}}
		}
		return l.options.Record(event)
	}
	if !e.recorded {
		e.recorded = add(v1alpha1.ActionBegan, e.Since)
	}
	if !e.Active() {
		add(v1alpha1.ActionEnded, e.Until)
	}
}

// dismiss takes the IDs of the occurrences for which the server has nothing more to store. It marks their entries, and deletes those that
// have ended.
func (l *List) dismiss(occurrences []string) {
	dismissed := sets.New(occurrences...)
	for _, s := range l.stored {
		// Keep an entry that the server's cache still shows as active. Without the entry, the alarm would be published as active again.
		if s.Active() {
			dismissed.Delete(s.Occurrence)
		}
	}
	maps.DeleteFunc(l.entries, func(_ runtimeapi.AlarmID, e *entry) bool {
		e.dismissed = dismissed.Has(e.Occurrence)
		return e.dismissed && !e.Active()
	})
}
