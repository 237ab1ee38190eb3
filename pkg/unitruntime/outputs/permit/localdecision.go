package permit

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Findings are what the runtime has observed of a run.
type Findings struct {
	// Goal is the result of GoalOf.
	Goal v1alpha1.SequenceName
	// FaultWouldHold is true during a run, and during a sequence that can move equipment.
	FaultWouldHold bool
	// FailedSequence is a start, restart or reset sequence that has failed, or nil.
	FailedSequence *v1alpha1.SequenceStatus
	// These fields are those of conditions.Verdict: the state of the interlocks and of completeWhen.
	Tripped                    []v1alpha1.TrippedInterlock
	Tolerated                  []string
	CounterProblem, Completion string
	// Failed are the required devices that have failed.
	Failed []string
	// Lost has a cause for each Output that no longer has its expected value, and for each device that a user has taken out of service
	// while its equipment runs.
	Lost []runtimeapi.HoldCause
	// StoppedByOther is true if a previous runtime seems to have stopped the equipment.
	// StopFailed is true if equipment kept moving after the last stop, and no user has sent CLEAR since.
	StoppedByOther, StopFailed bool
}

// Decide returns a local decision for the first reason to end the run, or nil if the run may go on. The caller adds the ID and the time.
//
// The order of the cases is their priority. For example, a tripped interlock holds the Unit even if completeWhen is true as well.
func (r *Role) Decide(found Findings, now time.Time) *runtimeapi.LocalDecision {
	hold := func(cause v1alpha1.HoldCause, object, message string) *runtimeapi.LocalDecision {
		return &runtimeapi.LocalDecision{Causes: []runtimeapi.HoldCause{{Cause: cause, Object: object, Message: message}}}
	}
	// Collect all tripped interlocks now, because some are no longer checked once the Unit holds.
	trips := r.effectiveTrips(found, now)
	switch manual := r.Desired.Manual(); {
	case !found.FaultWouldHold:
		// No run is in progress, or it is already being stopped.
		return nil
	case len(trips) > 0:
		return &runtimeapi.LocalDecision{Causes: trips}
	case found.CounterProblem != "":
		// The counter that measures the batch cannot be trusted, so the run might never complete.
		return hold(v1alpha1.HoldCauseInterlock, v1alpha1.ObjectCompleteWhen, "completeWhen: "+found.CounterProblem)
	case found.FailedSequence != nil:
		return hold(v1alpha1.HoldCauseSequence, string(found.FailedSequence.Name), found.FailedSequence.Describe())
	case r.Unsupervised(now) && len(found.Failed) > 0:
		// Normally the server decides whether a failed device holds the Unit. Without the server, the runtime must.
		decision := &runtimeapi.LocalDecision{}
		for _, name := range found.Failed {
			message := "the runtime held the Unit because " + name + " failed while the server was away"
			decision.Causes = append(decision.Causes, runtimeapi.HoldCause{Cause: v1alpha1.HoldCauseDevice, Object: name, Message: message})
		}
		return decision
	case r.Ending:
		// The pod is terminating, and no other runtime has taken over. Equipment must not keep running without a runtime.
		return hold(v1alpha1.HoldCauseSystem, v1alpha1.ObjectRuntime,
			"the runtime held the Unit because it had to end before a standby runtime took over")
	case found.Completion != "" && manual != nil:
		// Only an automatic run completes. A manual run is held instead.
		return hold(v1alpha1.HoldCauseManual, v1alpha1.ObjectCompleteWhen, "the manual run has reached completeWhen: "+found.Completion)
	case found.Completion != "":
		return &runtimeapi.LocalDecision{Completion: found.Completion}
	case r.Desired.Phase == runtimeapi.PhaseUnwatched:
		// The server has restarted and this runtime is new, so the equipment may have been without supervision for an unknown time.
		return hold(v1alpha1.HoldCauseSystem, v1alpha1.ObjectSupervision,
			"the server and the runtime were both lost, as in a power cut. Check the equipment before RESTART")
	case len(found.Lost) > 0:
		return &runtimeapi.LocalDecision{Causes: found.Lost}
	case manual != nil && !now.Before(manual.Until.Time):
		return hold(v1alpha1.HoldCauseManual, v1alpha1.ObjectUntil, "the time of the manual run is over")
	case found.StoppedByOther:
		return hold(v1alpha1.HoldCauseSystem, v1alpha1.ObjectOutputs, "a previous runtime may have stopped the equipment: safeWhen is true")
	case found.StopFailed && found.Goal != v1alpha1.SequenceComplete:
		// The server has accepted a command such as RESTART before it learned that the previous stop had failed.
		return hold(v1alpha1.HoldCauseSystem, v1alpha1.ObjectOutputs, "the last stop failed just before the command")
	default:
		return nil
	}
}

// effectiveTrips returns a cause for each tripped interlock. It leaves out those that a user has bypassed, and the tolerated ones, which
// only restrict what users may switch on.
func (r *Role) effectiveTrips(found Findings, now time.Time) []runtimeapi.HoldCause {
	var trips []runtimeapi.HoldCause
	for _, trip := range found.Tripped {
		if !r.Desired.Bypassed(trip.Name, now) && !slices.Contains(found.Tolerated, trip.Name) {
			trips = append(trips, runtimeapi.CauseOfTrip(trip))
		}
	}
	return trips
}

// AddHiddenCauses adds a cause of lower priority, such as a power failure, to a local decision whose causes are all failed devices. Users
// can restart in one step all Units that are held only because of devices. A Unit with a further cause must not be among them.
func (r *Role) AddHiddenCauses(decision *runtimeapi.LocalDecision, found Findings, now time.Time) {
	// An interlock with a BadQualityTag has tripped only because that tag cannot be read, so it also counts as caused by a device.
	notByDevice := func(c runtimeapi.HoldCause) bool { return c.Cause != v1alpha1.HoldCauseDevice && c.BadQualityTag == "" }
	if !decision.Holds() || slices.ContainsFunc(decision.Causes, notByDevice) {
		return
	}
	// Decide returns only the first kind of cause. Ask it again without the findings about devices.
	found.Tripped = nil
	found.Failed = nil
	if hidden := r.Decide(found, now); hidden != nil {
		decision.Causes = append(decision.Causes, hidden.Causes...)
	}
}
