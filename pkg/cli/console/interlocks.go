package console

import (
	"fmt"
	"strings"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Interlock is an interlock on the page of its Unit.
type Interlock struct {
	Name string `json:"name"`
	// Tag is MODULE/TAG, and Condition is when the interlock trips.
	Tag       string `json:"tag"`
	Condition string `json:"condition"`
	// State is clear, tripped, not armed or unknown.
	State       string `json:"state"`
	OnlyRunning bool   `json:"onlyRunning,omitempty"`
	// BypassedUntil is 0 without a bypass.
	BypassedUntil int64  `json:"bypassedUntil,omitempty"`
	BypassReason  string `json:"bypassReason,omitempty"`
}

// Condition is completeWhen, or a part of safeWhen.
type Condition struct {
	// Tag is MODULE/TAG.
	Tag       string `json:"tag"`
	Condition string `json:"condition"`
}

func interlocksOf(unit *physical.Unit, now time.Time) []Interlock {
	var all []Interlock
	for _, found := range units.Interlocks(unit, now) {
		interlock := Interlock{
			Name: found.Name, Tag: found.Tag, Condition: found.Describe(), State: found.State,
			OnlyRunning: found.Armed == physical.ArmedRunning,
		}
		if found.Bypass != nil {
			interlock.BypassedUntil = milliseconds(&found.Bypass.Until)
			interlock.BypassReason = found.Bypass.Reason
		}
		all = append(all, interlock)
	}
	return all
}

func completionOf(unit *physical.Unit) *Condition {
	when := unit.Spec.CompleteWhen
	if when == nil {
		return nil
	}
	return &Condition{Tag: when.Tag, Condition: when.Describe()}
}

// addInterlocks adds an alarm for each interlock that holds a held Unit, or has held it. completeWhen counts as one.
func (a *alarms) addInterlocks(s *snapshot, unit *physical.Unit, now time.Time) {
	for _, interlock := range units.Interlocks(unit, now) {
		cause := causeOfInterlock(unit, interlock.Name)
		if cause == nil && !interlock.Urgent() {
			continue
		}
		if a.ofDevice(s, unit, interlock.Tag) != nil {
			continue // The tag has no value, and the alarm of its device names the cause.
		}
		alarm := Alarm{Priority: priorityHigh, Todo: "Remove the cause, then " + restartAdvice(unit)}
		if cause != nil {
			alarm.What = "Held by " + cause.Message + "."
			alarm.Since = milliseconds(cause.DetectedAt)
		} else {
			alarm.What = fmt.Sprintf("Held by interlock %s: %s.", interlock.Name, interlock.Trip.Message)
			alarm.Since = milliseconds(interlock.Trip.TrippedAt)
		}
		// An interlock that is not armed does not show whether its cause is gone.
		if cause != nil && (interlock.State == units.InterlockClear || interlock.Bypass != nil) {
			alarm.Priority = priorityMedium
			alarm.Todo = "It no longer prevents a restart. Check the equipment, then " + restartAdvice(unit)
		}
		a.addOfUnit(unit, "interlock/"+interlock.Name, alarm)
	}
	cause := causeOfInterlock(unit, physical.ObjectCompleteWhen)
	if when := unit.Spec.CompleteWhen; cause != nil && when != nil && a.ofDevice(s, unit, when.Tag) == nil {
		a.addOfUnit(unit, "interlock/"+cause.Object, Alarm{
			Priority: priorityHigh, What: "Held by " + cause.Message + ".", Since: milliseconds(cause.DetectedAt),
			Todo: "Check the measurement of " + when.Tag + ", then " + restartAdvice(unit),
		})
	}
}

func causeOfInterlock(unit *physical.Unit, name string) *physical.UnitHoldCause {
	if hold := unit.Status.Hold; hold != nil {
		for i := range hold.Causes {
			if hold.Causes[i].Cause == physical.HoldCauseInterlock && hold.Causes[i].Object == name {
				return &hold.Causes[i]
			}
		}
	}
	return nil
}

// addBypasses adds an alarm for each bypass. It is more urgent if the Unit is not at rest.
func (a *alarms) addBypasses(unit *physical.Unit, now time.Time) {
	priority := priorityLow
	if isa88.Active(isa88.State(unit.Status.State)) {
		priority = priorityMedium
	}
	for _, interlock := range units.Interlocks(unit, now) {
		if interlock.Bypass == nil {
			continue
		}
		// The browser is on the same computer, so it has the same time zone.
		until := interlock.Bypass.Until.Local().Format("2006-01-02 15:04")
		reason := strings.TrimSuffix(interlock.Bypass.Reason, ".")
		a.addOfUnit(unit, "bypass/"+interlock.Name, Alarm{
			Priority: priority,
			What:     fmt.Sprintf("Interlock %s is bypassed until %s: %s.", interlock.Name, until, reason),
			Todo:     "Watch the equipment, and end the bypass when the work is done.",
		})
	}
}
