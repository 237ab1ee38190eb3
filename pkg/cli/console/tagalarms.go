package console

import (
	"maps"
	"slices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// entriesOfUnit is the number of alarms of tags for which a Unit can have entries of their own. Alarms with high priority always have one.
const entriesOfUnit = 3

// addTags adds the alarms of tags. While a device is lost or a Unit is held, most of its alarms are consequences: they are grouped under
// the entry of the cause. An alarm with priority High is never grouped.
func (a *alarms) addTags(s *snapshot) {
	names := slices.Sorted(maps.Keys(s.units))
	units := unitsWithSameAlarm(s, names)
	shared := map[string]*Alarm{}
	for _, name := range names {
		unit := s.units[name]
		state := isa88.State(unit.Status.State)
		held := state == isa88.Holding || state == isa88.Held
		entries := 0
		for i := range unit.Status.Alarms {
			active := &unit.Status.Alarms[i]
			alarm := tagAlarm(name, active)
			tag := s.declarations(name)[tagReference(active.Tag)]
			if repeatsSafeState(unit, active) {
				continue
			}
			lost := a.ofModule[tag.IOModule] != nil
			canWait := alarm.Priority > priorityHigh && (held || lost || entries >= entriesOfUnit)
			if cause := a.mostUrgent(name); canWait && cause != nil && alarm.Priority >= cause.Priority {
				cause.Grouped++
				a.grouped[name] = append(a.grouped[name], alarm)
				continue
			}
			entries++
			if key := commonKey(active); units[key] < commonCause {
				a.add(alarm)
			} else {
				if shared[key] == nil {
					shared[key] = a.add(&Alarm{
						key:      "tags/" + key,
						Priority: alarm.Priority,
						Subject:  runtimeapi.ParseTagKey(active.Tag).Name,
						What:     alarm.What,
						Todo:     alarm.Todo,
						Link:     "plant",
					})
				}
				alarm = shared[key]
			}
			alarm.since(active.RaisedAt)
			a.affects(alarm, name, alarm.Priority)
		}
		if cause := a.mostUrgent(name); cause != nil {
			cause.Grouped += unlisted(unit)
		}
	}
}

// unitsWithSameAlarm counts the Units that have the same alarm. Many have it if the cause is common, such as a low voltage.
func unitsWithSameAlarm(s *snapshot, names []string) map[string]int {
	units := map[string]int{}
	last := map[string]string{}
	for _, name := range names {
		for i := range s.units[name].Status.Alarms {
			if key := commonKey(&s.units[name].Status.Alarms[i]); last[key] != name {
				last[key] = name
				units[key]++
			}
		}
	}
	return units
}

// commonKey returns a key that alarms with the same tag, limit, response and priority share.
func commonKey(active *physical.UnitAlarm) string {
	name := runtimeapi.ParseTagKey(active.Tag).Name
	return name + "/" + active.Message + "/" + active.Response + "/" + string(active.Priority)
}

func tagAlarm(unit string, active *physical.UnitAlarm) *Alarm {
	return &Alarm{
		key:      "tag/" + unit + "/" + active.Tag + "/" + active.Message,
		Priority: active.Priority.Rank(),
		Subject:  active.Tag,
		What:     predicate(active),
		Todo:     sentence(active.Response),
		Since:    milliseconds(active.RaisedAt),
		Link:     "unit/" + unit,
	}
}

// predicate returns an alarm as the end of a sentence about its tag.
func predicate(active *physical.UnitAlarm) string {
	if active.Reason == physical.ReasonOutsideLimits {
		return "is " + active.Message + "."
	}
	return "has an alarm: " + active.Message + "."
}

// mostUrgent returns the most urgent alarm of a Unit so far, or nil.
func (a *alarms) mostUrgent(unit string) *Alarm {
	var first *Alarm
	for _, alarm := range a.ofUnit[unit] {
		if first == nil || alarm.Priority < first.Priority {
			first = alarm
		}
	}
	return first
}

// groupedOf returns the number of a Unit's alarms without an entry of their own.
func (a *alarms) groupedOf(unit *physical.Unit) int {
	return len(a.grouped[unit.Name]) + unlisted(unit)
}

// unlisted returns the number of active alarms that the status of a Unit only counts.
func unlisted(unit *physical.Unit) int {
	return max(0, int(unit.Status.AlarmCount)-len(unit.Status.Alarms))
}
