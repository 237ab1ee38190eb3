package alarms

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// groupingDelay is how long a bad measurement or a lost value waits before the runtime publishes it. If many of them begin together, the
// server merges them into one Alarm within this time, and dismisses the single alarms.
const groupingDelay = 8 * time.Second

// needsOwnAlarm reports whether the runtime publishes an alarm that the server has not stored yet. It does not if the alarm is only the
// consequence of another alarm, or if the server has dismissed it, which means decided not to store it.
func (e *entry) needsOwnAlarm(now time.Time) bool {
	if e.IsConsequence() || e.dismissed {
		return false
	}
	mayBeMerged := e.Reason == v1alpha1.ReasonBadMeasurement || e.Reason == v1alpha1.ReasonValueLost
	return !mayBeMerged || now.Sub(e.listedAt) >= groupingDelay
}

// presented returns the alarms that MQTT subscribers should see, by name. The server's Alarms are the base, because only they show
// acknowledgements and shelving. The changes that the server has not stored yet are added.
func (l *List) presented() map[string]runtimeapi.StoredAlarm {
	byName := map[string]runtimeapi.StoredAlarm{}
	for _, s := range l.stored {
		byName[s.AlarmName] = s
	}
	unit := l.config.Load().Unit.Name
	// Add the alarms of the Unit and its devices that an unreachable server could not raise.
	for name, a := range l.updateProvisional(unit) {
		if s, isStored := byName[name]; !isStored || !s.Active() {
			byName[name] = newOccurrence(name, a, s)
		}
	}
	// Add the alarms of tags. Each entry is the last occurrence of an alarm: one period in which that alarm is active.
	for _, e := range l.entries {
		name := isa18.Name(v1alpha1.AlarmSpec{Name: unit, Tag: e.Path(), Reason: e.Reason, Limit: e.Limit})
		s, isStored := byName[name]
		switch {
		case s.Occurrence == e.Occurrence:
			// The server knows this occurrence, but perhaps not yet its end.
			s.Since = e.Since
			s.Until = e.Until
		case e.needsOwnAlarm(l.updatedAt):
			s = newOccurrence(name, e.Alarm, s)
		case isStored:
			// The new occurrence is not published. But it shows that the earlier occurrence, which the server has, is over.
			s.Until = cmp.Or(s.Until, e.Since)
		default:
			continue
		}
		if !s.Active() && s.State == v1alpha1.AlarmUnacknowledged {
			s.State = v1alpha1.AlarmReturned
		}
		byName[name] = s
	}
	// An alarm disappears when it has both ended and been acknowledged.
	maps.DeleteFunc(byName, func(_ string, s runtimeapi.StoredAlarm) bool {
		return !s.Active() && s.State == v1alpha1.AlarmAcknowledged
	})
	return byName
}

// newOccurrence returns an alarm that has just begun. It is Unacknowledged, unless an operator has shelved the alarm, which silences it
// for a time. previous is the alarm that it replaces, or the zero value.
func newOccurrence(name string, a runtimeapi.Alarm, previous runtimeapi.StoredAlarm) runtimeapi.StoredAlarm {
	a.Value = "" // The server's Alarm lacks this field, and must not count as a change.
	if previous.State == v1alpha1.AlarmShelved {
		return runtimeapi.StoredAlarm{Alarm: a, AlarmName: name, State: v1alpha1.AlarmShelved}
	}
	return runtimeapi.StoredAlarm{Alarm: a, AlarmName: name, State: v1alpha1.AlarmUnacknowledged}
}

// publish passes on the differences between the published alarms and the present ones. The caller holds updateMu.
func (l *List) publish() {
	next := l.presented()
	if maps.Equal(next, l.published) {
		return
	}
	var all, changes []runtimeapi.StoredAlarm
	for _, name := range slices.Sorted(maps.Keys(l.published)) {
		if _, stays := next[name]; !stays {
			gone := l.published[name]
			gone.State = runtimeapi.AlarmNormal
			gone.Until = cmp.Or(gone.Until, l.options.Clock.Now())
			changes = append(changes, gone)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(next)) {
		all = append(all, next[name])
		if next[name] != l.published[name] {
			changes = append(changes, next[name])
		}
	}
	l.published = next
	l.options.Publish(all, changes)
}
