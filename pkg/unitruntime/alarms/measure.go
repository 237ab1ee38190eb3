package alarms

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file gathers the occurrences of all alarms of a Unit. An occurrence is one period in which an alarm is active. A tag is armed while
// its limits apply, which for some tags is only while the Unit is Running.

// measure returns the active occurrences, and those that have ended since the last call. It first updates the alarms for bad measurements
// from the store, because a tag without a value causes no reading that could do so.
func (l *List) measure(now time.Time) []runtimeapi.Alarm {
	unreadable := map[string]bool{}
	for _, m := range l.options.Connections() {
		unreadable[m.Name] = m.Problem == runtimeapi.DeviceWithoutValues || m.Problem.Holds()
	}
	sensors := l.options.StopSensors()
	all := l.lostValues()
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, t := range l.byTag {
		current := l.options.Store.Current(key)
		deviceFailed := current.Unresponsive || unreadable[t.tag.IOModule]
		// A sensor that proves a stop raises an alarm even if it is not armed, unless its device has failed: that has its own alarm.
		showsStop := slices.Contains(sensors, key) && !deviceFailed
		hasValue := !current.Status.Bad() && current.UncertainReason == ""
		doubted := t.doubts(current.Value)
		if !l.armed(t) {
			// No limit reports an implausible value now.
			doubted = current.Implausible != ""
			t.resetLimits(now)
		}
		switch {
		case !l.armed(t) && !showsStop:
			// Nothing needs the value now, so a missing value is no alarm.
			t.bad.reset(now)
		case current.Waiting:
			// The first read has not ended yet.
		case hasValue && !doubted:
			// The value is Good, or Uncertain only because of its age.
			t.recordDeviceBack(now)
		case l.outOfService(t.tag.IOModule, now):
			// A user has taken the device out of service, so missing values are expected.
			t.bad.reset(now)
		case deviceFailed:
			// Name the device as the cause, so that its alarm suppresses those of its tags.
			t.recordBad(t.tag.IOModule+" does not deliver it", t.tag.IOModule, now)
		case hasValue:
			t.recordBad("it is far outside its range, "+t.tag.Plausibility.Declared.String(), "", now)
		default:
			t.recordBad(current.Status.String(), "", now)
		}
		all = append(all, t.take(current)...)
	}
	return all
}

// lostValues returns an occurrence for each output whose device no longer has the written value.
func (l *List) lostValues() []runtimeapi.Alarm {
	all := l.options.LostValues()
	for i, a := range all {
		all[i].Summary = sentence([]string{a.Path(), a.Name}, "has lost its value")
		if e := l.entries[a.ID()]; e != nil && e.Active() {
			// Keep the known start time, because another time would make this a new occurrence.
			all[i].Since = e.Since
		}
	}
	return all
}

func (l *List) outOfService(device string, now time.Time) bool {
	module := l.config.Load().Module(device)
	return now.Before(module.OutOfServiceUntil)
}
