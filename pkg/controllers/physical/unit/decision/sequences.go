package decision

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file decides whether the runtime may begin a sequence.
//
// The start, restart and reset sequences set equipment in motion. They must begin within commandLifetime, because a later start would
// surprise people at the equipment. The other sequences bring it to rest (isa88.Holds is true for their states, such as Holding and
// Stopping), and never expire.

// SetsInMotion reports whether a command may move equipment. Such a command needs healthy devices, and expires.
func SetsInMotion(unit *v1alpha1.Unit, c *v1alpha1.UnitCommandRecord) bool {
	if c.Command == v1alpha1.CommandReset {
		return !c.Manual && plantconfig.HasSteps(unit, isa88.Resetting)
	}
	return beginsRun(c.Command)
}

// canBeHeldByFault reports whether a fault would hold the Unit in its current state. It does not check whether there is a fault. In
// Completing and Resetting, a fault holds the Unit only if there is a sequence to interrupt.
func (b *statusBuilder) canBeHeldByFault() bool {
	state := b.state()
	if state != isa88.Completing && state != isa88.Resetting {
		return isa88.Holdable(state)
	}
	if !plantconfig.HasSteps(b.Unit, state) {
		return false
	}
	ended := b.status.Sequence != nil && b.status.Sequence.Phase != v1alpha1.SequenceRunning
	// After the last step, there is nothing left to interrupt. But if the runtime has already held the Unit by itself, for example because
	// a step has failed, the status must follow.
	return !ended || b.Runtime.localDecision(b.Unit).Holds()
}

// hasStartingSteps reports whether the Unit executes a start, restart or reset sequence in a state.
func hasStartingSteps(unit *v1alpha1.Unit, state isa88.State) bool {
	return plantconfig.HasSteps(unit, state) && !isa88.Holds(state)
}

// startingStepsNotBegun reports whether a start, restart or reset sequence has not begun yet, as far as the server knows.
func startingStepsNotBegun(unit *v1alpha1.Unit) bool {
	return hasStartingSteps(unit, StateOf(unit)) && unit.Status.Sequence == nil
}

// stepPolicyOf returns whether the runtime must skip the sequence of the stored state (StepsNone), or may no longer begin it
// (StepsExpired). The empty policy sets no restriction.
func stepPolicyOf(unit *v1alpha1.Unit, r Runtime) runtimeapi.StepPolicy {
	state := StateOf(unit)
	startsEquipment := !isa88.Holds(state)
	switch {
	case unit.Status.State.Sequence() == "":
		// A state such as Running has no sequence.
		return ""
	case plantconfig.StoppedFromIdle(unit):
		// A Unit that was never started needs no steps to stop.
		return runtimeapi.StepsNone
	case startsEquipment && !plantconfig.HasSteps(unit, state):
		// The spec has no steps for this state, so the runtime must not execute any from an older configuration.
		return runtimeapi.StepsNone
	case r.stepsExpired && startingStepsNotBegun(unit):
		return runtimeapi.StepsExpired
	default:
		return ""
	}
}

// stepsExpired reports whether it is too late to begin the sequence of a command. inState is how long this process has seen the state.
func stepsExpired(unit *v1alpha1.Unit, inState time.Duration, now time.Time) bool {
	if !startingStepsNotBegun(unit) {
		return false
	}
	if inState >= commandLifetime {
		return true
	}
	since := unit.Status.LastTransitionTime
	// Allow one more second, because the stored time is rounded down to whole seconds.
	return since == nil || now.Sub(since.Time) >= commandLifetime+time.Second
}

// declaredWaits returns how long the steps that can run in the current state may wait in total, according to the spec.
func (b *statusBuilder) declaredWaits() time.Duration {
	sequences := b.Unit.Spec.Sequences
	total := sequences.TotalWait(b.status.State.Sequence())
	switch b.state() {
	case isa88.Stopping:
		// If STOP arrives during the hold sequence, the runtime finishes that sequence first.
		return total + sequences.TotalWait(v1alpha1.SequenceHold)
	case isa88.Completing:
		// If the equipment does not show its safe state after the complete sequence, the runtime executes the stop sequence too.
		return total + sequences.TotalWait(v1alpha1.SequenceStop)
	default:
		return total
	}
}

// sequenceKeepsSafeStatePending reports whether the condition SafeState stays pending because a sequence still runs. observed is the safe
// state that the runtime sees now. "Not safe" is normal during a short sequence. A long sequence would hide a missing safe value for too
// long, so then "not safe" is shown at once.
func (b *statusBuilder) sequenceKeepsSafeStatePending(observed metav1.ConditionStatus) bool {
	sequence := b.Runtime.Reported.Sequence
	if sequence == nil || sequence.Phase != v1alpha1.SequenceRunning {
		return false
	}
	if observed != metav1.ConditionFalse {
		return true
	}
	return b.Unit.Spec.Sequences.TotalWait(sequence.Name) <= physicalrules.MaxStopTime
}

// checkCompletion ends the run if the runtime has found completeWhen true. It leaves a manual run to manualCauses, which holds the Unit
// instead.
func (b *statusBuilder) checkCompletion() {
	if b.manual() != nil || b.stateChanged {
		return
	}
	localDecision := b.Runtime.localDecision(b.Unit)
	completed := localDecision != nil && !localDecision.Holds()
	if completed && isa88.Holdable(b.state()) {
		b.changeState(isa88.Completing, localDecision.Completion)
	}
}

// awaitsRuntime reports whether a command that leads to the state next must wait until the runtime is prepared. It does not wait for an
// unresponsive runtime, because that is a blocker, which refuses the command.
func (b *statusBuilder) awaitsRuntime(next isa88.State) bool {
	if !b.Runtime.InContact {
		return false
	}
	if plantconfig.HasSteps(b.Unit, next) && !b.Runtime.mayExecuteSteps() {
		return true
	}
	// Wait until the runtime has loaded the current safe values, and has evaluated each interlock that is not bypassed.
	return b.awaitsPlan() || slices.ContainsFunc(b.Runtime.Reported.UndecidedInterlocks, b.inEffect)
}

// mayExecuteSteps reports whether the runtime can begin and finish a sequence. It needs the lease for that.
func (r Runtime) mayExecuteSteps() bool {
	// A runtime whose pod is being deleted may end before the last step.
	if r.terminating || !r.Reported.IsActiveRuntime {
		return false
	}
	return r.Reported.Desired != nil && r.Reported.Desired.Phase.GrantsLease()
}
