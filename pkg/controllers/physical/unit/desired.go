package unit

import (
	"cmp"
	"reflect"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
)

// The desired state is the message that the server repeats to a Unit's runtime. It is built from the stored status, so that the runtime
// never acts on a state change that a server crash could lose. Its revision orders the messages: the runtime refuses a lower revision than
// it has, and reports which revision it has applied.

// desiredStateOf returns the desired state for the runtime of a stored Unit. Its revision is the resourceVersion, which grows with every
// change, also when the leader changes.
func desiredStateOf(unit *v1alpha1.Unit, r runtime) runtimeapi.DesiredState {
	desired := runtimeapi.DesiredState{
		UID:           string(unit.UID),
		Revision:      runtimeclient.RevisionOf(unit),
		State:         stateOf(unit),
		ActiveRuntime: string(unit.Status.RuntimePodUID),
		Phase:         r.plan.Phase(stateOf(unit)),
		Run:           unit.Status.Run,
		FailedStop:    unit.Status.FailedStop,
		Written:       writtenOf(unit),
		Steps:         stepPolicyOf(unit, r),
		Bypasses:      r.bypasses,
		Check:         permissiveRequestOf(unit),
		OutOfService:  unit.Status.OutOfService,
		RunFinished:   meta.IsStatusConditionTrue(unit.Status.Conditions, v1alpha1.ConditionRunFinished),
	}
	desired.WrittenIncomplete = plantconfig.WritesIncomplete(unit.Status.Writes)
	desired.CheckEquipment = checksEquipment(&unit.Status)
	if desired.RunFinished {
		desired.RunFinishedAt = meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionRunFinished).LastTransitionTime.UTC()
	}
	if plantconfig.StoppedFromIdle(unit) {
		// The Unit has not run, so it leaves out the safe values of some outputs. See stopfromidle.go.
		desired.Skipped = r.skipped
	}
	if isa88.Holds(desired.State) {
		// The equipment must be stopped in this state. Each new command id makes the runtime send all safe values and stop commands again.
		command := lastStopCommand(&unit.Status)
		desired.Command = command.ID
		desired.Clear = command.Command == v1alpha1.CommandClear
		desired.Stop = plantconfig.StopOf(unit).State
	}
	if hold := unit.Status.Hold; isa88.HoldOf(desired.State) == isa88.Held && hold != nil {
		desired.Episode = hold.Episode
		if len(hold.Causes) > 0 {
			first := hold.Causes[0]
			desired.Cause = runtimeapi.HoldCause{
				Cause: first.Cause, Object: first.Object, Message: first.Message, BadQualityTag: first.BadQualityTag,
			}
		}
	}
	if localDecision := r.localDecision(unit); localDecision != nil && storesLocalDecision(unit, localDecision) {
		desired.AcknowledgedDecision = localDecision.ID
	}
	return desired
}

// desiredStates has the last desired state of each Unit.
type desiredStates struct {
	mu   sync.Mutex
	last map[types.NamespacedName]runtimeapi.DesiredState
}

// next returns the desired state to send, and remembers it. accepted is the desired state that the runtime has, perhaps from another
// leader, or nil.
//
// Each write of the Unit, even of a label, gives a new revision. If nothing else has changed, next keeps the last revision. A state such as
// Holding ends only when the runtime has applied the current revision, so it might otherwise never end in a Unit that is edited all the
// time.
func (s *desiredStates) next(
	unit types.NamespacedName, desired runtimeapi.DesiredState, accepted *runtimeapi.DesiredState,
) runtimeapi.DesiredState {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.last[unit]
	withLastRevision := desired
	withLastRevision.Revision = last.Revision
	// The last revision cannot be kept if the runtime already has a higher one, because the runtime would regard it as outdated.
	runtimeIsAhead := accepted != nil && accepted.Revision > last.Revision
	if reflect.DeepEqual(withLastRevision, last) && !runtimeIsAhead {
		return withLastRevision
	}
	s.last[unit] = desired
	return desired
}

func (s *desiredStates) forget(unit types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.last, unit)
}

// storesLocalDecision reports whether the stored status reflects a local decision, so that the server may acknowledge it. The runtime keeps
// reporting the local decision until it is acknowledged, so its causes cannot get lost.
func storesLocalDecision(unit *v1alpha1.Unit, localDecision *runtimeapi.LocalDecision) bool {
	switch state := stateOf(unit); state {
	case isa88.Holding, isa88.Held:
		return listsLocalDecision(unit.Status.Hold, localDecision)
	case isa88.Completing, isa88.Resetting:
		// A hold interrupts these states only if they have a sequence. Otherwise there is nothing to store.
		mustBecomeHolding := localDecision.Holds() && plantconfig.HasSteps(unit, state)
		return !mustBecomeHolding
	default:
		// A Unit that can still be held, such as a Running one, does not show the local decision yet. In the other states the run is over,
		// so the local decision asks for nothing more.
		return !isa88.Holdable(state)
	}
}

// listsLocalDecision reports whether the causes of a hold include the runtime's local decision.
// A full list counts as complete, because no further cause can be added.
func listsLocalDecision(hold *v1alpha1.UnitHold, localDecision *runtimeapi.LocalDecision) bool {
	if hold == nil {
		return false
	}
	if len(hold.Causes) >= v1alpha1.MaxHoldCauses {
		return true
	}
	for _, cause := range localDecisionCauses(localDecision) {
		if !slices.ContainsFunc(hold.Causes, cause.SameAs) {
			return false
		}
	}
	return true
}

// stateOf returns the state of the Unit; a new Unit is Idle.
func stateOf(unit *v1alpha1.Unit) isa88.State {
	return cmp.Or(isa88.State(unit.Status.State), isa88.Idle)
}
