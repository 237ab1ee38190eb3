package alarms

import (
	"maps"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// All methods in this file need List.updateMu.
//
// When this runtime replaces another runtime pod, it continues that pod's occurrences, so that operators do not get the same alarm twice.
// It often begins as a standby, which measures but records nothing:
//
//	standby ........ | active, waiting for the server's Alarms    | active
//	                 ^ List.standbyAt                             ^ List.resumedAt
//
// Each of the two times is zero until it has happened. An occurrence that begins before standbyAt, and ends between the two, is called
// straddling. Only the server's Alarms show whether the previous runtime has recorded such an occurrence.

// resume continues the occurrences of the previous runtime. It records them again, because that runtime may have lost its last events.
// If an alarm is in previous twice, the later entry wins.
func (l *List) resume(previous []runtimeapi.Alarm) {
	// First complete the occurrences that have already ended, while resumedAt is still zero. Otherwise end would record those from the time
	// as a standby.
	l.collect()
	l.resumedAt = l.updatedAt
	inherited := l.inheritedEntries(previous)
	l.settleStraddling(inherited)
	// Replace this runtime's entries by the inherited entries, and pass these to the tags. The following collect then ends each inherited
	// occurrence that the measurements show to be over.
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
		// If the inherited occurrence is over, put back the later occurrence that this runtime has recorded itself. The server still has to
		// store that later occurrence.
		if e.recorded && !l.entries[id].Active() {
			l.entries[id] = e
		}
	}
}

// inheritedEntries returns the occurrences of the previous runtime.
func (l *List) inheritedEntries(previous []runtimeapi.Alarm) map[runtimeapi.AlarmID]*entry {
	// There are two sources: the server's Alarm objects, and the last list of the previous runtime. The list wins if an alarm is in both.
	// Skip Alarms without a tag, which belong to the Unit or to a device.
	inherited := map[runtimeapi.AlarmID]*entry{}
	for _, s := range l.stored {
		if s.TagKey != (runtimeapi.TagKey{}) && s.Active() {
			// Mark the beginning as recorded. The Alarm may be left from a deleted Unit with the same name, and the journal must not get
			// its beginning a second time.
			inherited[s.ID()] = &entry{Alarm: s.Alarm, inherited: true, recorded: true}
		}
	}
	for _, a := range previous {
		if !l.hasRecorded(a) {
			inherited[a.ID()] = &entry{Alarm: a, inherited: true}
		}
	}
	return inherited
}

// settleStraddling completes the occurrences that began before the switchover, and ended before the server sent its Alarms.
func (l *List) settleStraddling(inherited map[runtimeapi.AlarmID]*entry) {
	for _, e := range l.straddling {
		switch previous := inherited[e.ID()]; {
		case previous != nil && previous.Active():
			// Both runtimes saw the same occurrence, but only this runtime saw its end.
			previous.Until = times.Later(e.Until, previous.Since)
		case previous == nil || previous.Until.Before(e.Since):
			// The previous runtime was still waiting for the delay and has not recorded the occurrence, so record it here.
			l.record(e)
		}
	}
	l.straddling = nil
}

// hasRecorded reports whether this runtime has already recorded an occurrence of the previous runtime under its own ID. That happens if
// both measure a short occurrence just as one takes over. They read at different times, so beginnings within a second count as the same.
func (l *List) hasRecorded(previous runtimeapi.Alarm) bool {
	e := l.entries[previous.ID()]
	if e == nil || !e.recorded {
		return false
	}
	wasStandby := !l.standbyAt.IsZero()
	return wasStandby && e.Since.Sub(previous.Since).Abs() < time.Second
}
