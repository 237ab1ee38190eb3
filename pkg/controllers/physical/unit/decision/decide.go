package decision

import (
	"cmp"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Result has the next status of a Unit, and what the controller must do besides storing it.
type Result struct {
	// Status is the new status of the Unit.
	Status v1alpha1.UnitStatus
	// Events are sent after the status is stored.
	Events []Event
	// ReadLive asks for another decision with facts from the store. The status is correct without it.
	ReadLive bool
	// Recheck is the time until the next decision if no fact changes; 0 means never.
	Recheck time.Duration
}

// Event is an Event on the Unit.
type Event struct {
	Type, Reason, Message string
}

// statusBuilder builds the next status of a Unit. The embedded facts are its input, so b.Unit.Status is always the stored status. b.status
// begins as a copy of the stored status, and each step of Decide edits that copy.
type statusBuilder struct {
	Facts
	status  v1alpha1.UnitStatus
	events  []Event
	recheck time.Duration
	// readLive asks for another decision with facts from the store.
	readLive bool
	// moduleNotCached is true if the cache lacks a required IOModule. Only the store can show whether it is missing or just new.
	moduleNotCached bool
	// stateChanged is true once this decision has changed the state. The later steps then leave the state alone, so that each state is
	// stored before the next begins.
	stateChanged bool
}

// Decide returns the next status of a Unit. It changes the state at most once.
//
// The order matters. Commands that make the Unit safe (HOLD, STOP, ABORT) come first, then the end of the run, then faults, then the end
// of transient states, and last the commands that run the Unit.
func Decide(f Facts) Result {
	b := &statusBuilder{Facts: f, status: *f.Unit.Status.DeepCopy()}
	b.status.ObservedGeneration = f.Unit.Generation
	b.status.State = cmp.Or(b.status.State, v1alpha1.UnitIdle)
	b.status.MonitorOnly = f.MonitorOnly
	b.status.RuntimePodName = f.Runtime.pod
	b.status.RuntimePodUID = f.Runtime.uid
	b.recheck = f.Runtime.plan.Recheck

	// Copy what the runtime reports about the current state, before that state changes.
	b.setSequence()
	b.setWrites()
	b.setCount()
	b.setFailedStop()
	b.setOutOfService()
	b.dropTolerated()
	// Change the state.
	b.checkRestore()
	b.executeNonMovingCommand()
	b.checkCompletion()
	b.checkHold()
	b.keepManualAfterCompleting()
	b.endTransientState()
	b.executeMovingCommand()
	// Derive the rest of the status from the new state. setWrites runs again, because its result depends on the state.
	b.setWrites()
	b.setManualRun()
	b.setInterlocks()
	b.expireTimedOverrides()
	b.setEquipmentHealthy()
	b.setRuntimeConditions()
	b.setPublishing()
	b.setStop()
	b.setSafeState()
	b.setReady()
	b.checkTimeout()
	b.setBlockers()

	return Result{Status: b.status, Events: b.events, Recheck: b.recheck, ReadLive: b.needsLiveFacts()}
}

// needsLiveFacts reports whether the decision must be repeated with facts from the store.
func (b *statusBuilder) needsLiveFacts() bool {
	if b.Live {
		return false // The facts are from the store already.
	}
	// A state change, such as a hold, does not wait for the store.
	if b.stateChanged {
		return false
	}
	return b.readLive || b.moduleNotCached
}

func (b *statusBuilder) state() isa88.State { return isa88.State(b.status.State) }

// setState changes the state, and clears the fields that do not apply in the new one.
func (b *statusBuilder) setState(state isa88.State) {
	now := b.Now
	b.status.State = v1alpha1.UnitState(state)
	b.status.LastTransitionTime = &now
	b.stateChanged = true
	// Keep the result of the last sequence visible until the Unit is Idle, or enters a state that can have its own sequence.
	if b.status.State.Sequence() != "" || state == isa88.Idle {
		b.status.Sequence = nil
	}
	// Forget a failed stop that an operator has cleared, when the equipment need no longer stay stopped. A failed stop that still waits for
	// CLEAR (is latched) survives each state change.
	if !isa88.Holds(state) && !b.status.FailedStop.Latched() {
		b.status.FailedStop = nil
	}
	switch state {
	case isa88.Completing:
		b.status.Hold = nil
	case isa88.Running:
		b.status.Hold = nil
		// The warning about a restored backup ends, because only a user's command after the restore can lead to Running.
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionRestored)
	case isa88.Holding:
		// An override of failed devices is valid for one start. RESTART must check the devices again.
		b.status.Overridden = nil
	case isa88.Complete, isa88.Stopped, isa88.Aborted:
		b.finishRun()
	case isa88.Idle:
		b.status.Hold = nil
		b.status.Overridden = nil
		b.status.Run = nil
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionRunFinished)
	}
}

// changeState changes the state and adds an Event.
func (b *statusBuilder) changeState(state isa88.State, why string) {
	b.event(corev1.EventTypeNormal, v1alpha1.ReasonStateChanged, "%s → %s: %s", b.state(), state, why)
	b.setState(state)
}

// recheckIn asks for another decision after a time, or earlier.
func (b *statusBuilder) recheckIn(t time.Duration) {
	if b.recheck == 0 || t < b.recheck {
		b.recheck = t
	}
}

func (b *statusBuilder) event(eventType, reason, format string, args ...any) {
	b.events = append(b.events, Event{eventType, reason, notice.Bounded(fmt.Sprintf(format, args...))})
}
