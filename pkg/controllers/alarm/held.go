package alarm

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// When a fault holds a Unit, production stops until an operator acts. The rules in this file raise the Held alarm for that.
//
// A hold is automatic unless an operator's HOLD began it.

// sameHoldWindow is the time after the beginning of a hold in which further trips count as part of the same incident.
const sameHoldWindow = 2 * time.Second

// addHeld adds the Held alarm, which covers both automatic holds and tripped interlocks. The alarm can outlast the hold, because STOP and
// ABORT end a hold, but do not clear an interlock.
func (e *evaluation) addHeld(unit *v1alpha1.Unit) {
	source := ofUnit(unit, isa18.ReasonHeld)
	hold := ptr.Deref(unit.Status.Hold, v1alpha1.UnitHold{})
	trips := e.alarmingTrips(unit)
	f := finding{priority: cmp.Or(unit.Spec.HoldPriority, v1alpha1.AlarmMedium), details: describeCauses(hold.Causes)}
	// An interlock that trips during a hold must get a new acknowledgement. So date the finding from that trip, and let a later date count
	// as a new occurrence. Without such a trip, separateTrip and f.since are zero.
	separateTrip := newestSeparateTrip(&hold, trips)
	f.since = timeOf(separateTrip.TrippedAt)
	f.laterSinceIsNew = true
	f.causes = e.causesOfHeld(unit)
	switch {
	case inAutomaticHold(unit.Status.State, &hold):
		f.since = cmp.Or(f.since, timeOf(hold.StartedAt))
		f.summary = summarizeHold(unit, separateTrip.Name)
		// Keep the first summary, so that it still names a later trip after that has cleared.
		f.keepsSummary = true
		f.immediate = true
		f.instruction = cmp.Or(plantconfig.AdvisedSteps(unit), "Check that the equipment stops.")
		// The hold at the end of a manual run is expected, so it is not urgent unless an interlock has tripped since.
		if hold.Cause() == v1alpha1.HoldCauseManual && separateTrip.Name == "" {
			f.priority = v1alpha1.AlarmLow
		}
	case len(trips) > 0:
		// An interlock has tripped, but the Unit is not in an automatic hold.
		f.summary = summarizeTrip(unit, trips[0])
		f.instruction = cmp.Or(plantconfig.AdvisedSteps(unit), "Remove the cause.")
		f.details = describeTrips(trips)
	case hasAutomaticCause(&hold) && plantconfig.FailedSequence(unit) != nil:
		// A sequence that should bring the Unit to rest has failed. Held suppresses the alarm SequenceFailed, so keep Held active.
		// Otherwise the same incident would raise a second Alarm when the hold ends.
		f.summary = summarize(title(unit), "NAME was held, and may have missed steps")
		f.instruction = checkSteps
	default:
		// The status shows no fault. Do not end an active Alarm yet if the status may only be lagging behind the runtime.
		if e.awaitsInterlocks(unit) {
			e.leaveAsIs(source)
			e.recheckIn(time.Second)
		}
		return
	}
	e.raise(source, f)
}

func hasAutomaticCause(hold *v1alpha1.UnitHold) bool {
	return slices.ContainsFunc(hold.Causes, func(c v1alpha1.UnitHoldCause) bool { return c.Cause != v1alpha1.HoldCauseOperator })
}

func inAutomaticHold(state v1alpha1.UnitState, hold *v1alpha1.UnitHold) bool {
	if state != v1alpha1.UnitHolding && state != v1alpha1.UnitHeld {
		return false
	}
	// hold.Cause returns the first cause, which began the hold.
	return hasAutomaticCause(hold) && hold.Cause() != v1alpha1.HoldCauseOperator
}

// causesOfHeld returns the alarms that suppress the Held alarm. If only failed devices hold the Unit, the operator sees their alarms
// instead, so that one fault has one alarm.
func (e *evaluation) causesOfHeld(unit *v1alpha1.Unit) []v1alpha1.AlarmSpec {
	var causes []v1alpha1.AlarmSpec
	for _, device := range e.holdingDevices(unit) {
		if !e.lacksOnlyProbe(unit, device) {
			causes = append(causes, deviceSource(device))
		}
	}
	return causes
}

// holdingDevices returns the devices that have caused a hold, by failing or by leaving a tag without a value, oldest first. It returns nil
// if the devices do not explain the whole hold, for example because a measured value has tripped an interlock too.
func (e *evaluation) holdingDevices(unit *v1alpha1.Unit) []string {
	byMeasuredValue := func(trip v1alpha1.TrippedInterlock) bool { return trip.BadQualityTag == "" }
	if unit.Status.Hold == nil || slices.ContainsFunc(e.alarmingTrips(unit), byMeasuredValue) {
		return nil
	}
	var devices []string
	for _, cause := range unit.Status.Hold.Causes {
		switch {
		case cause.Cause == v1alpha1.HoldCauseDevice:
			devices = append(devices, cause.Object)
		case cause.BadQualityTag != "":
			devices = append(devices, e.Index.ModuleOfTag(work.Key(unit), cause.BadQualityTag))
		case cause.Cause != v1alpha1.HoldCauseOperator:
			// This fault has nothing to do with a device. An operator's HOLD is skipped, because it is no fault.
			return nil
		}
	}
	return devices
}

// lacksOnlyProbe reports whether an IOModule is Unknown because no probe measures it, while the Unit's runtime gets responses from the
// device. The operator need not repair such a device before RESTART, so its alarm must not hide the Held alarm.
func (e *evaluation) lacksOnlyProbe(unit *v1alpha1.Unit, device string) bool {
	module := e.Modules.Get(e.namespace, device)
	if module == nil || module.Status.State != v1alpha1.ModuleUnknown {
		return false
	}
	works := func(c runtimeapi.ModuleConnection) bool {
		healthy := c.Responds && c.Problem == ""
		return c.Name == device && healthy
	}
	return slices.ContainsFunc(e.Contacts(work.Key(unit)), func(c runtimelink.Contact) bool {
		return hasReliableAlarms(&c, unit) && slices.ContainsFunc(c.Reported.Modules, works)
	})
}

// alarmingTrips returns the trips that need an alarm.
func (e *evaluation) alarmingTrips(unit *v1alpha1.Unit) []v1alpha1.TrippedInterlock {
	return slices.DeleteFunc(slices.Clone(unit.Status.Interlocks), func(trip v1alpha1.TrippedInterlock) bool {
		return !e.tripNeedsAlarm(unit, trip)
	})
}

// tripNeedsAlarm reports whether a trip needs an operator. It is false if the interlock was removed or is bypassed, and for a trip without
// an effect, like an open door in Idle.
func (e *evaluation) tripNeedsAlarm(unit *v1alpha1.Unit, trip v1alpha1.TrippedInterlock) bool {
	declared := slices.ContainsFunc(unit.Spec.Interlocks, func(i v1alpha1.Interlock) bool { return i.Name == trip.Name })
	switch {
	case !declared || unit.BypassAt(trip.Name, e.now) != nil:
		return false
	case inUse(unit) && trip.BadQualityTag == "":
		return true // A measured value has tripped the interlock while the Unit is in use.
	case trip.IdleActivity != "":
		return true // The equipment runs although the Unit is Idle.
	default:
		// Bad quality has caused the trip, or the Unit is at rest. It matters only if it has affected the run.
		return causesHoldOrIsTolerated(unit, trip.Name)
	}
}

// causesHoldOrIsTolerated reports whether an interlock is a cause of the Unit's hold, or is tolerated by a manual run. A manual run
// tolerates a tripped interlock so that the operator can clear it manually.
func causesHoldOrIsTolerated(unit *v1alpha1.Unit, interlock string) bool {
	manual := ptr.Deref(unit.Status.Run, v1alpha1.UnitRun{}).Manual
	if manual != nil && slices.Contains(manual.Tolerated, interlock) {
		return true
	}
	return unit.Status.Hold.CausedByInterlock(interlock)
}

// awaitsInterlocks reports whether the status may lack a trip that holds the Unit or is tolerated. A new runtime may not have evaluated the
// interlock yet, or its report may not be stored yet.
func (e *evaluation) awaitsInterlocks(unit *v1alpha1.Unit) bool {
	return slices.ContainsFunc(unit.Spec.Interlocks, func(i v1alpha1.Interlock) bool {
		mayBeTripped := func(c runtimelink.Contact) bool {
			if !c.InContact {
				return false
			}
			return indexOfTrip(c.Reported.Interlocks, i.Name) >= 0 || slices.Contains(c.Reported.UndecidedInterlocks, i.Name)
		}
		relevant := unit.BypassAt(i.Name, e.now) == nil && causesHoldOrIsTolerated(unit, i.Name)
		return relevant && slices.ContainsFunc(e.Contacts(work.Key(unit)), mayBeTripped)
	})
}

func indexOfTrip(trips []v1alpha1.TrippedInterlock, name string) int {
	return slices.IndexFunc(trips, func(trip v1alpha1.TrippedInterlock) bool { return trip.Name == name })
}

// newestSeparateTrip returns the newest trip that is an incident of its own: a measured value has caused it more than sameHoldWindow after
// the hold began. Without such a trip, the result has an empty name and no time.
func newestSeparateTrip(hold *v1alpha1.UnitHold, trips []v1alpha1.TrippedInterlock) v1alpha1.TrippedInterlock {
	var newest v1alpha1.TrippedInterlock
	after := timeOf(hold.StartedAt).Add(sameHoldWindow)
	for _, trip := range trips {
		// A Simultaneous trip was detected together with the first one, so it belongs to the same incident.
		separate := trip.BadQualityTag == "" && !trip.Simultaneous
		if at := timeOf(trip.TrippedAt); separate && at.After(after) {
			newest = trip
			after = at
		}
	}
	return newest
}
