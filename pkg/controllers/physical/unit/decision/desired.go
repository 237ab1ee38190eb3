package decision

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The desired state is the message that the server repeats to a Unit's runtime. It is built from the stored status, so that the runtime
// never acts on a state change that a server crash could lose. Its revision orders the messages: the runtime refuses a lower revision than
// it has, and reports which revision it has applied.

// DesiredStateOf returns the desired state for the runtime of a stored Unit. Its revision is the resourceVersion, which grows with every
// change, also when the leader changes.
func DesiredStateOf(unit *v1alpha1.Unit, r Runtime) runtimeapi.DesiredState {
	desired := runtimeapi.DesiredState{
		UID:           string(unit.UID),
		Revision:      runtimeapi.RevisionOf(unit),
		State:         StateOf(unit),
		ActiveRuntime: string(unit.Status.RuntimePodUID),
		Phase:         r.plan.Phase(StateOf(unit)),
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
		desired.Skipped = r.Skipped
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

// storesLocalDecision reports whether the stored status reflects a local decision, so that the server may acknowledge it. The runtime keeps
// reporting the local decision until it is acknowledged, so its causes cannot get lost.
func storesLocalDecision(unit *v1alpha1.Unit, localDecision *runtimeapi.LocalDecision) bool {
	switch state := StateOf(unit); state {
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

// StateOf returns the state of the Unit; a new Unit is Idle.
func StateOf(unit *v1alpha1.Unit) isa88.State {
	return cmp.Or(isa88.State(unit.Status.State), isa88.Idle)
}
