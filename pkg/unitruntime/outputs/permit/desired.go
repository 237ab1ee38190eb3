package permit

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// CheckDesiredState returns why a desired state may not follow the current one, or nil.
func CheckDesiredState(desired runtimeapi.DesiredState, current *runtimeapi.DesiredState) *wire.Error {
	switch {
	case !slices.Contains(isa88.States(), desired.State):
		return wire.Invalid(fmt.Sprintf("unknown state %q", desired.State))
	case current == nil || desired.Revision > current.Revision:
		return nil
	case desired.Revision < current.Revision:
		return Conflict("the desired state has revision %d, but the current one has revision %d", desired.Revision, current.Revision)
	case desired.State != current.State || desired.Episode != current.Episode:
		return Conflict("the current desired state has the same revision %d but another state or episode: %s",
			desired.Revision, current.State)
	default:
		return nil
	}
}

// Conflict returns a refusal with the HTTP status 409.
func Conflict(format string, args ...any) *wire.Error {
	return &wire.Error{Code: http.StatusConflict, Message: fmt.Sprintf(format, args...)}
}

// Normalized returns a desired state as the runtime stores and applies it.
func Normalized(desired runtimeapi.DesiredState, previous *Role) runtimeapi.DesiredState {
	hasWatched := previous.FromServer && previous.Desired.Phase != runtimeapi.PhaseUnwatched
	if desired.Phase == runtimeapi.PhaseUnwatched && hasWatched {
		// A restarted server sends PhaseUnwatched if it must assume that no runtime has supervised the Unit, as after a power failure. That
		// would hold the Unit, but this runtime has supervised it. So use PhaseFencing, which only withholds the lease.
		desired.Phase = runtimeapi.PhaseFencing
	}
	// Clear the fields that change often. Otherwise each request would count as a change and be written to the disk.
	desired.LeaseStart = 0
	desired.Previous = nil
	desired.Probes = nil
	return desired
}

// RemainingDecision returns the local decision that stays in effect under a desired state, or nil.
func RemainingDecision(decision *runtimeapi.LocalDecision, desired *runtimeapi.DesiredState) *runtimeapi.LocalDecision {
	// Drop the local decision only when the server has acknowledged it and has ended the run too (the state is not Holdable).
	// Otherwise the desired state would let the equipment run again.
	acknowledged := decision != nil && desired.AcknowledgedDecision == decision.ID
	if acknowledged && !isa88.Holdable(desired.State) {
		return nil
	}
	return decision
}

// GoalOf returns the required sequence. byDecision is true if it comes from the local decision, and not from the server. Both arguments may
// be nil. The order of priority is abort, stop, hold, complete, and then the rest.
func GoalOf(desired *runtimeapi.DesiredState, decision *runtimeapi.LocalDecision) (goal v1alpha1.SequenceName, byDecision bool) {
	if desired == nil {
		return "", false
	}
	// HoldOf maps both Holding and Held to Held, and so on.
	switch final := isa88.HoldOf(desired.State); {
	case final == isa88.Aborted:
		return v1alpha1.SequenceAbort, false
	case final == isa88.Stopped:
		return v1alpha1.SequenceStop, false
	case final == isa88.Held:
		return v1alpha1.SequenceHold, false
	case decision.Holds():
		return v1alpha1.SequenceHold, true
	case final == isa88.Complete:
		return v1alpha1.SequenceComplete, false
	case decision != nil:
		// A local decision that does not hold the run completes it.
		return v1alpha1.SequenceComplete, true
	default:
		return v1alpha1.UnitState(desired.State).Sequence(), false
	}
}
