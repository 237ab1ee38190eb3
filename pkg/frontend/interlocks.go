package frontend

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// States of an interlock. A bypass does not change them. Bad quality means that it has tripped because its tag has no value.
// A hold disarms an interlock that is armed only in Running, and may end a comparison such as "and the pump is on". So it is unknown
// whether the fault is still present. Such an interlock has the state InterlockHoldCause while the status shows its hold.
const (
	InterlockClear      = "clear"
	InterlockTripped    = "tripped"
	InterlockBadQuality = "bad quality"
	InterlockHoldCause  = "caused the hold"
	InterlockNotArmed   = "not armed"
	InterlockUnknown    = "unknown"
)

// Interlock is an interlock of a Unit with its state.
type Interlock struct {
	physical.Interlock
	State string
	// Trip is the entry in the Unit's status, or nil.
	Trip *physical.TrippedInterlock
	// Bypass is the one that is in effect, or nil.
	Bypass *physical.TimedOverride
	// Tolerated is true if an operator has begun a manual run while the interlock was tripped, for example to drain a full tank. The
	// interlock does not hold that run, unless it clears and trips again.
	Tolerated bool
}

// Urgent reports whether the interlock is tripped, and neither bypassed nor tolerated.
func (i Interlock) Urgent() bool {
	accepted := i.Bypass != nil || i.Tolerated
	return i.Trip != nil && !accepted
}

// Interlocks returns the interlocks of a Unit, in the order of its spec.
func Interlocks(unit *physical.Unit, now time.Time) []Interlock {
	status := &unit.Status
	// The status lists only tripped interlocks. A missing entry means "clear" only while a runtime can evaluate the interlocks.
	observed := meta.IsStatusConditionTrue(status.Conditions, physical.ConditionRuntimeReady) && UnresolvedReferences(unit) == nil
	running := status.State == physical.UnitRunning
	manual := plantconfig.ManualRun(&unit.Status)
	var all []Interlock
	for _, declared := range unit.Spec.Interlocks {
		interlock := Interlock{Interlock: declared, State: InterlockClear, Bypass: unit.BypassAt(declared.Name, now)}
		toleratedByRun := manual != nil && slices.Contains(manual.Tolerated, declared.Name)
		interlock.Tolerated = toleratedByRun && interlock.Bypass == nil
		// An interlock with "armed: Running" applies only while the Unit runs, and not in a manual run that may ignore it.
		ignored := manual != nil && declared.Manual == physical.ManualIgnore
		disarmed := declared.Armed == physical.ArmedRunning && (!running || ignored)
		trip := slices.IndexFunc(status.Interlocks, func(trip physical.TrippedInterlock) bool { return trip.Name == declared.Name })
		switch {
		case trip >= 0:
			interlock.State = InterlockTripped
			interlock.Trip = &status.Interlocks[trip]
			if interlock.Trip.BadQualityTag != "" {
				interlock.State = InterlockBadQuality
			}
		case interlock.Tolerated:
			interlock.State = InterlockTripped
		case status.Hold.CausedByInterlock(declared.Name) && (disarmed || len(declared.And) > 0):
			interlock.State = InterlockHoldCause
		case disarmed:
			interlock.State = InterlockNotArmed
		case !observed:
			interlock.State = InterlockUnknown
		}
		all = append(all, interlock)
	}
	return all
}

// BypassWarnings returns a warning for each bypassed interlock whose condition is, or may be, still true. Users confirm them before START
// and RESTART.
func BypassWarnings(unit *physical.Unit, now time.Time) []string {
	steps := ptr.Deref(unit.Status.Advice, physical.UnitAdvice{}).Steps
	var warnings []string
	reminders := 0
	for _, i := range Interlocks(unit, now) {
		reminded := i.Bypass != nil && slices.ContainsFunc(steps, func(step physical.AdviceStep) bool {
			return step.Action == physical.AdviceCheck && step.Object == i.Name
		})
		if reminded {
			reminders++
		}
		i.For = nil // The warning is about the condition, without its delay.
		switch {
		case i.Bypass == nil:
		case i.Trip != nil && i.Trip.BadQualityTag == "":
			warnings = append(warnings, Clean(plantconfig.BypassWarning(i.Name, "at the trip, "+i.Trip.Message)))
		case reminded:
			// The interlock is not armed yet, or its delay still runs. Only the advice shows that its condition is true.
			warnings = append(warnings, Clean(plantconfig.BypassWarning(i.Name, i.Describe())))
		case i.Trip == nil && reminders >= plantconfig.MaxBypassReminders:
			// The reminders are in the order of the spec, and the advice had no space for this one.
			warnings = append(warnings, Clean(i.Name+" is bypassed too. Check whether "+i.Describe()))
		}
	}
	return warnings
}
