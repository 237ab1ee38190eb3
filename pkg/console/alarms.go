package console

import (
	"cmp"
	"slices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/client"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	// priorities is the number of values of physical.AlarmPriority.Rank.
	priorities = 3
	// manyEqual is the smallest number of equal alarms that form a group. Their cause is probably common, such as a low voltage.
	manyEqual = 5
	// alarmsInBrief is the number of alarms on the plant and on the page of a Unit. These link to the page with all alarms.
	alarmsInBrief = 5
)

// Alarm is an Alarm of the server, for the page.
type Alarm struct {
	Occurrence `tstype:",extends"`
	State      physical.AlarmState `json:"state"`
	Priority   int                 `json:"priority"`
	// Subject is the tag or the object. Unit is its Unit, if it has one. Tag is the name of the tag if Subject is its label.
	Subject     string `json:"subject"`
	Tag         string `json:"tag,omitempty"`
	Unit        string `json:"unit,omitempty"`
	Description string `json:"description,omitempty"`
	What        string `json:"what"`
	Todo        string `json:"todo,omitempty"`
	// Since and Ended are the times of the last occurrence. Ended is 0 while the alarm is active.
	Since int64 `json:"since,omitempty"`
	Ended int64 `json:"ended,omitempty"`
	Count int32 `json:"count,omitempty"`
	// Acknowledged has the time of the acknowledgement, and Shelved the end of the shelf.
	Acknowledged *Remark `json:"acknowledged,omitempty"`
	Shelved      *Remark `json:"shelved,omitempty"`
	// Group is the name of the alarm under which the page lists this one. It is empty for the first alarm of a group.
	Group string `json:"group,omitempty"`
	// Machine is true if the alarm is about the computers, and not about the process.
	Machine bool `json:"machine,omitempty"`
	// Link is the page that helps: "unit/mixing", "devices", "machines".
	Link           string `json:"link,omitempty"`
	MayAcknowledge bool   `json:"mayAcknowledge,omitempty"`
	MayShelve      bool   `json:"mayShelve,omitempty"`

	source *physical.Alarm
	// cause is the alarm at the end of the chain of status.causedBy, or this one.
	cause *Alarm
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
	// ofUnit has the alarms of each Unit and of its devices, and their causes.
	ofUnit map[string][]*Alarm
	// ofNoUnit has the other alarms, except for shelved ones.
	ofNoUnit []*Alarm
}

// alarmsOf arranges the Alarms of a site. It leaves out only those that have ended and are acknowledged.
func alarmsOf(s *snapshot) *alarms {
	a := &alarms{ofUnit: map[string][]*Alarm{}}
	byName := make(map[string]*Alarm, len(s.alarms))
	for name, source := range s.alarms {
		if !isa18.Normal(source) {
			byName[name] = alarmOf(s, source)
			a.list = append(a.list, byName[name])
		}
	}
	for _, alarm := range a.list {
		alarm.cause = rootCause(alarm, byName)
	}
	slices.SortFunc(a.list, byUrgency)
	group(a.list)

	affected := map[*Alarm][]string{}
	for _, alarm := range a.list {
		if alarm.Unit != "" {
			affected[alarm] = append(affected[alarm], alarm.Unit)
			affected[alarm.cause] = append(affected[alarm.cause], alarm.Unit)
		} else if alarm.source.Spec.Kind == isa18.KindIOModule {
			affected[alarm] = append(affected[alarm], s.neededBy[alarm.source.Spec.Name]...)
		}
	}
	for _, alarm := range a.list {
		units := slices.Compact(slices.Sorted(slices.Values(affected[alarm])))
		units = slices.DeleteFunc(units, func(unit string) bool { return s.units[unit] == nil })
		for _, unit := range units {
			a.ofUnit[unit] = append(a.ofUnit[unit], alarm)
		}
		if len(units) == 0 && !alarm.shelved() {
			a.ofNoUnit = append(a.ofNoUnit, alarm)
		}
	}
	return a
}

func alarmOf(s *snapshot, source *physical.Alarm) *Alarm {
	spec := &source.Spec
	status := &source.Status
	alarm := &Alarm{
		Occurrence:     Occurrence{Name: source.Name, ID: status.OccurrenceID},
		State:          status.State,
		Priority:       status.Priority.Rank(),
		Subject:        cmp.Or(spec.Tag, spec.Name),
		Description:    status.Details,
		What:           withFullStop(status.Summary),
		Todo:           sentence(status.Instruction),
		Since:          milliseconds(status.RaisedAt),
		Ended:          milliseconds(status.ReturnedAt),
		Count:          status.Count,
		Link:           linkTo(spec.Kind, spec.Name),
		MayAcknowledge: source.AwaitsAcknowledgement() && s.permissions.allow(rightAcknowledge, source.Name),
		MayShelve:      s.permissions.allow(rightShelve, source.Name),
		source:         source,
	}
	switch spec.Kind {
	case isa18.KindUnit:
		alarm.Unit = spec.Name
		alarm.What = s.withLabels(spec.Name, alarm.What)
		if spec.Tag != "" {
			alarm.labelTag(s.declarations(spec.Name)[tagReference(spec.Tag)])
		}
	case isa18.KindTalosMachine, isa18.KindTalosCluster, isa18.KindServer:
		alarm.Machine = true
	}
	if machine := s.machines[spec.Name]; spec.Kind == isa18.KindTalosMachine && machine != nil {
		alarm.Subject = client.ShortName(machine)
	}
	if seen := status.Acknowledgement; seen != nil {
		alarm.Acknowledged = &Remark{User: seen.Actor, Reason: seen.Reason, Time: milliseconds(&seen.AcknowledgedAt)}
	}
	if shelf := status.Shelf; shelf != nil {
		alarm.Shelved = &Remark{User: shelf.Actor, Reason: shelf.Reason, Time: milliseconds(&shelf.Until)}
	}
	return alarm
}

// labelTag makes the label of a tag the subject of its alarm, if it has one.
func (a *Alarm) labelTag(declared declaration) {
	if declared.Label != "" {
		a.Tag = a.Subject
		a.Subject = declared.Label
		a.Description = ""
	}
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

// The stages of an alarm, in the order of the list.
const (
	stageActive = iota
	stageEnded
	stageShelved
)

func (a *Alarm) stage() int {
	switch {
	case a.shelved():
		return stageShelved
	case a.source.Active():
		return stageActive
	default:
		return stageEnded
	}
}

// byUrgency sorts alarms. Within a priority, unsafe equipment comes first, then causes, then consequences. An acknowledgement does not
// move an alarm.
func byUrgency(x, y *Alarm) int {
	rank := func(a *Alarm) int {
		switch spec := &a.source.Spec; {
		case spec.Tag == "" && (spec.Reason == physical.ReasonNotSafe || spec.Reason == physical.ReasonSafeStateUnknown):
			return 0
		case a.cause == a:
			return 1
		default:
			return 2
		}
	}
	return cmp.Or(cmp.Compare(x.stage(), y.stage()), cmp.Compare(x.Priority, y.Priority), cmp.Compare(rank(x), rank(y)),
		cmp.Compare(x.Since, y.Since), cmp.Compare(x.Name, y.Name))
}

// rootCause follows status.causedBy. An alarm never hides under one that has ended or is shelved, or in a circle of causes.
func rootCause(alarm *Alarm, byName map[string]*Alarm) *Alarm {
	chain := []*Alarm{alarm}
	for {
		last := chain[len(chain)-1]
		next := byName[""]
		switch {
		case next == nil || alarm.shelved() || next.stage() > last.stage():
			return last
		case slices.Contains(chain, next):
			return alarm
		}
		chain = append(chain, next)
	}
}

// group sets Group: an alarm is listed under its cause, and many equal causes under the first of them.
func group(sorted []*Alarm) {
	type likeness struct {
		kind, reason, tag, interlock string
		limit                        physical.AlarmLimit
		priority, stage              int
	}
	equal := map[likeness][]*Alarm{}
	for _, alarm := range sorted {
		if spec := &alarm.source.Spec; alarm.cause == alarm && !alarm.shelved() {
			key := likeness{
				kind: spec.Kind, reason: spec.Reason, tag: runtimeapi.ParseTagKey(spec.Tag).Name, interlock: spec.Interlock,
				limit: spec.Limit, priority: alarm.Priority, stage: alarm.stage(),
			}
			equal[key] = append(equal[key], alarm)
		}
	}
	for _, all := range equal {
		if len(all) >= manyEqual {
			for _, alarm := range all[1:] {
				alarm.Group = all[0].Name
			}
		}
	}
	for _, alarm := range sorted {
		if alarm.cause != alarm {
			alarm.Group = cmp.Or(alarm.cause.Group, alarm.cause.Name)
		}
	}
}

// active returns the active alarms of a Unit, without shelved ones.
func (a *alarms) active(unit string) []*Alarm {
	return slices.DeleteFunc(slices.Clone(a.ofUnit[unit]), func(alarm *Alarm) bool { return alarm.stage() != stageActive })
}

// markTags gives the values of a Unit the priority of their most urgent active alarm, and the limit that they exceed. A shelved alarm gives
// only the limit.
func (a *alarms) markTags(unit string, values []TagValue) []TagValue {
	words := map[physical.AlarmLimit]string{
		physical.LimitLow: "low", physical.LimitHigh: "high", physical.LimitLowLow: "very low", physical.LimitHighHigh: "very high",
	}
	priority := map[string]int{}
	exceeded := map[string]string{}
	for _, alarm := range slices.Backward(a.ofUnit[unit]) {
		spec := &alarm.source.Spec
		if alarm.Unit != unit || !alarm.source.Active() {
			continue
		}
		if !alarm.shelved() {
			priority[spec.Tag] = alarm.Priority
		}
		if spec.Limit == physical.LimitLowLow || spec.Limit == physical.LimitHighHigh || exceeded[spec.Tag] == "" {
			exceeded[spec.Tag] = words[spec.Limit]
		}
	}
	for i := range values {
		value := &values[i]
		value.Alarm = priority[value.Name]
		if value.Quality == "" {
			value.Outside = cmp.Or(exceeded[value.Name], value.Outside)
		}
	}
	return values
}
