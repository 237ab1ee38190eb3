package decision

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// confirmationPause is the time between two checks whether a Unit may run.
const confirmationPause = 500 * time.Millisecond

// endTransientState ends a transient state when the runtime reports that its work is done. For example, Holding becomes Held, and Starting
// becomes Running. No timeout ends such a state, because the status would then claim something that has not happened.
func (b *statusBuilder) endTransientState() {
	if b.stateChanged || !isa88.Transient(b.state()) {
		return
	}
	if !b.Runtime.applied(b.Unit) {
		return
	}
	next, ok := isa88.Completed(b.state())
	if !ok {
		return
	}
	stopsEquipment := isa88.Holds(next)
	if stopsEquipment && !b.mayComeToRest() {
		return
	}
	if next == isa88.Running && !b.mayRun() {
		return
	}
	b.changeState(next, "the runtime is done")
}

// mayComeToRest reports whether a state that stops the equipment, such as Holding, may end.
func (b *statusBuilder) mayComeToRest() bool {
	// After an edit, the runtime needs some time to load the current hold plan. Wait for that only until the state is overdue, because the
	// Unit might otherwise never come to rest. The condition SafeState then stays False.
	overdue := meta.IsStatusConditionTrue(b.status.Conditions, v1alpha1.ConditionTransientStateTimeout)
	if b.awaitsPlan() && !overdue {
		return false
	}
	return b.reportsOnStop()
}

// mayRun reports whether a Unit may go from Starting or Restarting to Running. The Unit waits while its runtime is unresponsive or has
// outdated safe values, and while the state of a device is uncertain. mayRun only delays: if the device turns out to have failed, checkHold
// holds the Unit. Whenever it returns false, it also asks for another decision.
func (b *statusBuilder) mayRun() bool {
	if !b.Live {
		// A cache may lack a new fault. Ask for another decision with facts from the store.
		b.readLive = true
		return false
	}
	runtimeReady := b.Runtime.InContact && !b.awaitsPlan()
	if runtimeReady && !slices.ContainsFunc(b.Modules, b.hasUncertainDevice) {
		return true
	}
	b.recheckIn(confirmationPause)
	return false
}

// hasUncertainDevice reports whether the Unit relies on a device whose state Online is not confirmed, or whose connection has failed.
func (b *statusBuilder) hasUncertainDevice(m Module) bool {
	if b.overridden(m) || b.outOfService(m) {
		return false
	}
	unconfirmed := m.state == v1alpha1.ModuleOnline && !m.ready()
	return unconfirmed || m.connection.failed()
}
