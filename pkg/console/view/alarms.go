package view

import (
	"cmp"
	"slices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

const (
	// priorities is the number of values of physical.AlarmPriority.Rank.
	priorities = 3
	// minGroupSize is the smallest number of equal alarms that form a group. They probably share a cause, such as a low voltage.
	minGroupSize = 5
	// alarmsInBrief is the number of alarms on the plant and on the page of a Unit. These link to the page with all alarms.
	alarmsInBrief = 5
)

// Alarm is an Alarm of the server, for the page.
type Alarm struct {
	Occurrence `tstype:",extends"`
	State      physical.AlarmState `json:"state"`
	Priority   int                 `json:"priority"`
	// Subject is the tag or the object. Unit is its Unit, if it has one.
	Subject     string `json:"subject"`
	Unit        string `json:"unit,omitempty"`
	Summary     string `json:"summary"`
	Instruction string `json:"instruction,omitempty"`
	Details     string `json:"details,omitempty"`
	// Consequences are the summaries of the first alarms that this one suppresses. ConsequenceCount counts all.
	Consequences     []string `json:"consequences,omitempty"`
	ConsequenceCount int32    `json:"consequenceCount,omitempty"`
	// Since and Returned are the times of the last occurrence. Returned is 0 while the alarm is active.
	Since    int64 `json:"since,omitempty"`
	Returned int64 `json:"returned,omitempty"`
	Count    int32 `json:"count,omitempty"`
	// Acknowledged has the time of the acknowledgement, and Shelved the end of the shelf.
	Acknowledged *Remark `json:"acknowledged,omitempty"`
	Shelved      *Remark `json:"shelved,omitempty"`
	// Group is the name of the alarm under which the page lists this one. It is empty for the first alarm of a group.
	Group string `json:"group,omitempty"`
	// NotSafe is true while the alarm reports unsafe equipment. Command is then the command that helps, if the user may send it.
	NotSafe bool   `json:"notSafe,omitempty"`
	Command string `json:"command,omitempty"`
	// Link is the page that helps: "unit/mixing", "devices", "machines".
	Link           string `json:"link,omitempty"`
	MayAcknowledge bool   `json:"mayAcknowledge,omitempty"`
	MayShelve      bool   `json:"mayShelve,omitempty"`

	source *physical.Alarm
	// position is the index in the list of all alarms.
	position int
}

// Occurrence names one occurrence of an Alarm.
type Occurrence struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

// Remark is who has acknowledged or shelved an alarm, and why.
type Remark struct {
	User   string `json:"user"`
	Reason string `json:"reason,omitempty"`
	Time   int64  `json:"time"`
}

// AlarmsHead is what the page of alarms shows besides its rows.
type AlarmsHead struct {
	// Suppressed has what cannot raise an alarm now.
	Suppressed []Notice `json:"suppressed,omitempty"`
}

// SomeAlarms are the first alarms of a list.
type SomeAlarms struct {
	Alarms []*Alarm `json:"alarms,omitempty" tstype:"Alarm[]"`
	// MoreAlarms counts the others.
	MoreAlarms int `json:"moreAlarms,omitempty"`
}

func firstOf(all []*Alarm) SomeAlarms {
	shown := min(len(all), alarmsInBrief)
	return SomeAlarms{Alarms: all[:shown], MoreAlarms: len(all) - shown}
}

// alarms are the alarms of a site. Each list has the most urgent first.
type alarms struct {
	list []*Alarm
	// ofUnit has the alarms that affect each Unit: its own, those of its devices, and their root causes. The server suppresses an alarm
	// that is a consequence of another one, so the Unit must show that other alarm.
	ofUnit map[string][]*Alarm
	// ofNoUnit has the other alarms, except for shelved ones.
	ofNoUnit []*Alarm
}

// sortedAlarms returns the result of alarmsOf. It computes it once for all pages.
func sortedAlarms(s *snapshot.Site) *alarms { return snapshot.Derive(s, alarmsOf) }

// alarmsOf arranges the Alarms of a site. It leaves out only those that have returned to normal and are acknowledged.
func alarmsOf(s *snapshot.Site) *alarms {
	a := &alarms{ofUnit: map[string][]*Alarm{}}
	for _, source := range s.Alarms {
		if !isa18.Normal(source) {
			a.list = append(a.list, alarmOf(s, source))
		}
	}
	slices.SortFunc(a.list, byUrgency)
	assignGroups(a.list)
	for i, alarm := range a.list {
		alarm.position = i
		units := affectedUnits(s, alarm.source)
		for _, unit := range units {
			a.ofUnit[unit] = append(a.ofUnit[unit], alarm)
		}
		if len(units) == 0 && !alarm.shelved() {
			a.ofNoUnit = append(a.ofNoUnit, alarm)
		}
	}
	return a
}

// affectedUnits returns the Units that an Alarm or its consequences are about.
func affectedUnits(s *snapshot.Site, alarm *physical.Alarm) []string {
	var units []string
	for _, source := range frontend.AlarmSources(alarm) {
		switch source.Kind {
		case isa18.KindUnit:
			units = append(units, source.Name)
		case isa18.KindIOModule:
			units = append(units, s.NeededBy[source.Name]...)
		}
	}
	slices.Sort(units)
	return slices.DeleteFunc(slices.Compact(units), func(unit string) bool { return s.Units[unit] == nil })
}

func alarmOf(s *snapshot.Site, source *physical.Alarm) *Alarm {
	spec := &source.Spec
	status := &source.Status
	alarm := &Alarm{
		Occurrence:       Occurrence{Name: source.Name, ID: status.OccurrenceID},
		State:            status.State,
		Priority:         status.Priority.Rank(),
		Subject:          cmp.Or(spec.Tag, spec.Name),
		Summary:          status.Summary,
		Instruction:      prose.Sentence(status.Instruction),
		Details:          prose.WithFullStop(status.Details),
		ConsequenceCount: status.ConsequenceCount,
		Since:            milliseconds(status.RaisedAt),
		Returned:         milliseconds(status.ReturnedAt),
		Count:            status.Count,
		Link:             linkTo(spec.Kind, spec.Name),
		MayAcknowledge:   source.AwaitsAcknowledgement() && s.Permissions.Allow(access.Acknowledge, source.Name),
		MayShelve:        source.Shelvable() && s.Permissions.Allow(access.Shelve, source.Name),
		source:           source,
	}
	for _, consequence := range status.Consequences {
		alarm.Consequences = append(alarm.Consequences, consequence.Summary)
	}
	if spec.Kind == isa18.KindUnit {
		alarm.Unit = spec.Name
		alarm.NotSafe = spec.Reason == physical.ReasonNotSafe && source.Active()
		if unit := s.Units[spec.Name]; alarm.NotSafe && unit != nil {
			alarm.Command = commandForUnsafe(s, unit)
		}
	}
	if machine := s.Machines[spec.Name]; spec.Kind == isa18.KindTalosMachine && machine != nil {
		alarm.Subject = machinename.Of(machine)
	}
	if seen := status.Acknowledgement; seen != nil {
		alarm.Acknowledged = &Remark{User: userLabel(seen.Actor), Reason: seen.Reason, Time: milliseconds(&seen.AcknowledgedAt)}
	}
	if shelf := status.Shelf; shelf != nil {
		alarm.Shelved = &Remark{User: userLabel(shelf.Actor), Reason: shelf.Reason, Time: milliseconds(&shelf.Until)}
	}
	return alarm
}

// commandForUnsafe returns the command that the alarm NotSafe of a Unit offers, or "".
func commandForUnsafe(s *snapshot.Site, unit *physical.Unit) string {
	// Offer nothing if the Unit is already safe. The Alarm arrives through another watch, and can be older than the Unit.
	if frontend.Unsafe(unit) == nil {
		return ""
	}
	command := offeredCommand(s, unit)
	// Never offer CLEAR in an alarm. It can start equipment, so its button must not be where users routinely silence alarms.
	if command == string(physical.CommandClear) {
		return ""
	}
	return command
}

// linkTo returns the page that shows an object, or "".
func linkTo(kind, name string) string {
	switch kind {
	case isa18.KindUnit:
		return "unit/" + name
	case isa18.KindIOModule:
		return "devices/" + name
	case isa18.KindTalosMachine:
		return "machines/" + name
	case isa18.KindTalosCluster:
		return "machines"
	default:
		return ""
	}
}

func (a *Alarm) shelved() bool { return a.State == physical.AlarmShelved }

// active returns the active alarms of a Unit, without shelved ones.
func (a *alarms) active(unit string) []*Alarm {
	return slices.DeleteFunc(slices.Clone(a.ofUnit[unit]), func(alarm *Alarm) bool { return alarm.stage() != stageActive })
}
