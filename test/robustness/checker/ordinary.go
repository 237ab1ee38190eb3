package checker

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// The rules of an ordinary day.
const (
	Held    = "Ordinary/held"
	Latched = "Ordinary/latched"
	Bumped  = "Ordinary/bumped"
	Expired = "Ordinary/expired"
	Refused = "Ordinary/refused"
)

// CheckOrdinary returns the first violation of each rule of an ordinary day, oldest first. No fault or disturbance excuses anything.
func CheckOrdinary(h *history.History, slack time.Duration) []Violation {
	d := &day{moment: newMoment(h, slack)}
	for _, version := range h.Versions {
		d.apply(version)
		d.nothingHoldsOrLatches(version)
	}
	for _, u := range d.units {
		u.past[len(u.past)-1].To = h.To
		d.commandsAreExecuted(u)
		d.writesAreExecuted(u)
		for _, t := range u.declared.tags {
			d.onlyUsersChange(u, t)
		}
	}
	for i, device := range h.Devices {
		for _, point := range device.Watchdogs {
			d.watchdogIsFed(devicePoint{i, point})
		}
	}
	slices.SortStableFunc(d.violations, func(a, b Violation) int { return a.At.Compare(b.At) })
	var first []Violation
	for _, v := range d.violations {
		if !slices.ContainsFunc(first, func(earlier Violation) bool { return earlier.Rule == v.Rule }) {
			first = append(first, v)
		}
	}
	return first
}

// day is a history without edits, so each Unit has one plan.
type day struct {
	*moment
	violations []Violation
}

// report ignores what comes after the end, which cancels requests and switches the devices off.
func (d *day) report(at time.Time, rule, format string, args ...any) {
	if at.Before(d.To) {
		d.violations = append(d.violations, Violation{At: at, Rule: rule, Message: fmt.Sprintf(format, args...)})
	}
}

func (d *day) nothingHoldsOrLatches(version history.Version) {
	u, ok := version.Object.(*v1alpha1.Unit)
	if !ok {
		return
	}
	if state := u.Status.State; state == v1alpha1.UnitHolding || state == v1alpha1.UnitHeld {
		d.report(version.At, Held, "%s is %s", u.Name, state)
	}
	if u.Status.FailedStop.Latched() {
		d.report(version.At, Latched, "%s has latched: %s", u.Name, u.Status.FailedStop.Message)
	}
}

func (d *day) commandsAreExecuted(u *unit) {
	goals := map[v1alpha1.UnitCommandName]v1alpha1.UnitState{
		v1alpha1.CommandStart:   v1alpha1.UnitRunning,
		v1alpha1.CommandRestart: v1alpha1.UnitRunning,
		v1alpha1.CommandStop:    v1alpha1.UnitStopped,
		v1alpha1.CommandReset:   v1alpha1.UnitIdle,
	}
	for _, command := range d.Commands {
		goal := goals[command.Event.Name]
		allowed := history.Span{From: command.From, To: command.To.Add(commandTime + d.slack)}
		switch {
		case command.Event.Unit != u.Name:
		case command.Err != nil:
			d.report(command.To, Refused, "%s: %v", command.Event, command.Err)
		case !u.wasIn(allowed, goal):
			d.report(allowed.To, Refused, "%s has not led to %s", command.Event, goal)
		}
	}
}

func (d *day) writesAreExecuted(u *unit) {
	for _, request := range d.Writes {
		// A shrunk scenario can lack the START before a write.
		if request.Event.Unit != u.Name || !u.wasIn(request.Span, v1alpha1.UnitRunning) {
			continue
		}
		t := u.declared.tagNamed(request.Event.Tag.Tag)
		arrived := slices.ContainsFunc(d.Devices[t.device].Record, func(e devices.Entry) bool {
			return e.Point == t.point && e.Value == t.raw(request.Event.Tag.Value) && request.Overlaps(instant(e.At))
		})
		switch {
		case request.Err != nil:
			d.report(request.To, Refused, "%s: %v", request.Event, request.Err)
		case !arrived:
			d.report(request.To, Refused, "%s has not reached the device", request.Event)
		}
	}
}

func (d *day) onlyUsersChange(u *unit, t *tag) {
	for _, change := range d.writtenChanges(t.devicePoint) {
		if change.Value != d.lastAsked(u, t, change.At) {
			d.report(change.At, Bumped, "%s becomes %v, which no user has asked for", t, change.Value)
		}
	}
}

// lastAsked returns the value that the last write or command before a time gives to a tag, or NaN.
func (d *day) lastAsked(u *unit, t *tag, before time.Time) float64 {
	asked := math.NaN()
	var askedAt time.Time
	ask := func(at time.Time, value float64, err error) {
		isLatest := !at.Before(askedAt) && !at.After(before)
		if isLatest && !math.IsNaN(value) && !history.IsRefusal(err) {
			asked = value
			askedAt = at
		}
	}
	for _, command := range d.Commands {
		if command.Event.Unit == u.Name {
			ask(command.From, u.declared.valueAfter(command.Event, t), command.Err)
		}
	}
	for _, request := range d.Writes {
		if request.Event.Tag.Tag == t.name {
			ask(request.From, t.raw(request.Event.Tag.Value), request.Err)
		}
	}
	return asked
}

// valueAfter returns the value that START or STOP gives to a tag, or NaN.
func (p *plan) valueAfter(command history.Command, t *tag) float64 {
	startStep := find(p.sequences[v1alpha1.SequenceStart], func(a action) bool { return a.tag == t })
	switch {
	case command.Name == v1alpha1.CommandStop && t.spec.SafeValue != nil:
		return t.hold
	case command.Name != v1alpha1.CommandStart || startStep.tag == nil:
		return math.NaN()
	case startStep.Write.ValueParameter != "":
		return find(command.Parameters, func(v v1alpha1.ParameterValue) bool { return v.Name == startStep.Write.ValueParameter }).Value
	default:
		return startStep.value
	}
}

func (d *day) watchdogIsFed(at devicePoint) {
	// Each Unit of a day uses all devices.
	required := find(d.units[0].declared.modules, func(m *module) bool { return m.device == at.device })
	timeout := devices.WatchdogTime(required.spec.FaultTime.Duration)
	fed := d.From
	for _, change := range d.writtenChanges(at) {
		if change.At.Sub(fed) > timeout {
			break
		}
		fed = latest(fed, change.At)
	}
	d.report(fed.Add(timeout), Expired, "the watchdog at point %d of device%d has expired", at.point, at.device)
}

// writtenChanges returns the writes that have changed a point.
func (d *day) writtenChanges(at devicePoint) (changes []devices.Entry) {
	var value float64
	for _, entry := range d.Devices[at.device].Record {
		if entry.Point != at.point {
			continue
		}
		if entry.Kind == devices.Write && entry.Value != value {
			changes = append(changes, entry)
		}
		value = entry.Value
	}
	return changes
}
