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

// compareTime is the time in which a new runtime reaches or loses its devices, and compares their outputs with the written values.
const compareTime = 15 * time.Second

// entry is the last occurrence of an alarm. An occurrence is one period in which the alarm is active, and has its own ID.
//
// This file keeps the entries in step with the measurements, and records when alarms begin and end. When this runtime replaces
// another one, it continues the other's occurrences, so that operators do not get the same alarm twice. All methods need List.updateMu.
//
//	standby ........ | active, waiting for the server's Alarms | active
//	                 ^ List.standbyAt                          ^ List.resumedAt
//
// Each of the two times is zero until it has happened. An occurrence that begins before standbyAt, and ends between the two, is called
// straddling. Only the server's Alarms show whether the previous runtime has recorded it.
type entry struct {
	runtimeapi.Alarm
	// listedAt is when this runtime has found the occurrence. It is zero for an occurrence of the previous runtime.
	listedAt time.Time
	// recorded is true if the event for the beginning was recorded.
	recorded bool
	// inherited is true for an occurrence of the previous runtime, until this runtime has measured it too.
	inherited bool
	// dismissed is true if the server will not store the occurrence, as long as its cause stays the same.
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
	// End the alarms that were not found. Keep ValueLost while this runtime does not compare its outputs: just after it has taken over,
	// and after it has stepped down.
	steppedDown := !l.resumedAt.IsZero() && !l.options.IsActive()
	for id, e := range l.entries {
		if !e.Active() || found[id] {
			continue
		}
		comparesSoon := e.inherited && now.Sub(l.resumedAt) < compareTime
		outputsUnknown := comparesSoon || steppedDown
		mayStillBeLost := e.Reason == v1alpha1.ReasonValueLost && outputsUnknown
		if !mayStillBeLost {
			l.end(e, now)
		}
	}
}

// observe applies an occurrence. It is a new one if it began at another time than the entry.
func (l *List) observe(a runtimeapi.Alarm) {
	e := l.entries[a.ID()]
	wasActive := e != nil && e.Active()
	if !wasActive || !e.Since.Equal(a.Since) {
		if wasActive {
			l.end(e, a.Since)
		}
		e = &entry{Alarm: runtimeapi.Alarm{Occurrence: l.nextOccurrence(e)}, listedAt: l.updatedAt}
		l.entries[a.ID()] = e
		l.options.Log.Info("Alarm began", "tag", a.Path(), "summary", a.Summary, "priority", a.Priority)
	}
	a.Occurrence = e.Occurrence
	// An edit of the limits that ends an occurrence must not change its texts.
	endsWithTexts := !a.Active() && e.Summary != ""
	if a.Summary == "" || endsWithTexts {
		a.Summary = e.Summary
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

// nextOccurrence returns the ID of the occurrence that replaces an entry, which may be nil. An ID is BOOTID-SERIES.NUMBER.
// It never continues the series of another runtime, which may have used further numbers.
func (l *List) nextOccurrence(replaced *entry) string {
	if replaced != nil && strings.HasPrefix(replaced.Occurrence, l.options.BootID+"-") {
		if series, number := runtimeapi.SplitOccurrence(replaced.Occurrence); number < math.MaxUint16 {
			return fmt.Sprintf("%s.%d", series, number+1)
		}
	}
	l.series++
	return fmt.Sprintf("%s-%d.1", l.options.BootID, l.series)
}

// end ends an occurrence, and records that. It does not record an occurrence from the time as a standby before the server has sent its
// Alarms, because the previous runtime may have recorded the same occurrence under another ID.
func (l *List) end(e *entry, at time.Time) {
	e.Until = times.Later(at, e.Since)
	l.options.Log.Info("Alarm ended", "tag", e.Path(), "summary", e.Summary, "priority", e.Priority)
	if l.resumedAt.IsZero() && !e.Since.After(l.standbyAt) {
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
		return l.options.Record(event)
	}
	if !e.recorded {
		e.recorded = add(v1alpha1.ActionBegan, e.Since)
	}
	if !e.Active() {
		add(v1alpha1.ActionEnded, e.Until)
	}
}

// resume continues the occurrences of the previous runtime. It records them again, because that runtime may have lost its last events.
func (l *List) resume(previous []runtimeapi.Alarm) {
	// Occurrences that have ended by now must not be mistaken for later ones.
	l.collect()
	l.resumedAt = l.updatedAt
	// Inherit the stored Alarms of tags first. The previous runtime's own list then replaces those that it has too.
	inherited := map[runtimeapi.AlarmID]*entry{}
	for _, s := range l.stored {
		if s.TagKey != (runtimeapi.TagKey{}) && s.Active() {
			// The Alarm may belong to a deleted Unit with the same name. The journal must not store its beginning again.
			inherited[s.ID()] = &entry{Alarm: s.Alarm, inherited: true, recorded: true}
		}
	}
	for _, a := range previous {
		if !l.hasRecorded(a) {
			inherited[a.ID()] = &entry{Alarm: a, inherited: true}
		}
	}
	l.settleStraddling(inherited)
	own := maps.Clone(l.entries)
	l.mu.Lock()
	for id, e := range inherited {
		l.entries[id] = e
		l.record(e)
		if t := l.byTag[e.TagKey]; t != nil && e.Reason != v1alpha1.ReasonValueLost {
			neverStandby := l.standbyAt.IsZero()
			t.resume(e.Alarm, neverStandby)
		}
	}
	l.mu.Unlock()
	l.collect()
	for id, e := range own {
		// Restore this runtime's own occurrence: it came after the inherited one, and the server has not stored it yet.
		if e.recorded && !l.entries[id].Active() {
			l.entries[id] = e
		}
	}
}

// settleStraddling completes the occurrences that began before the switchover, and ended before the server sent its Alarms.
func (l *List) settleStraddling(inherited map[runtimeapi.AlarmID]*entry) {
	for _, e := range l.straddling {
		switch previous := inherited[e.ID()]; {
		case previous != nil && previous.Active():
			previous.Until = times.Later(e.Until, previous.Since)
		case previous == nil || previous.Until.Before(e.Since):
			// The previous runtime was still waiting for the delay and has not recorded the occurrence, so record it here.
			l.record(e)
		}
	}
	l.straddling = nil
}

// hasRecorded reports whether both runtimes have read a short occurrence during a switchover, and this one has recorded it as its own.
func (l *List) hasRecorded(previous runtimeapi.Alarm) bool {
	e := l.entries[previous.ID()]
	if e == nil || !e.recorded {
		return false
	}
	wasStandby := !l.standbyAt.IsZero()
	return wasStandby && e.Since.Sub(previous.Since).Abs() < time.Second
}

// dismiss removes the occurrences that have ended and need no further write.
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
