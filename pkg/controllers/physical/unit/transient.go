package unit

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
func (d *draft) endTransientState() {
	if d.stateChanged || !isa88.Transient(d.state()) {
		return
	}
	if !d.runtime.applied(d.unit) {
		return
	}
	next, ok := isa88.Completed(d.state())
	if !ok {
		return
	}
	// A state that stops the equipment (isa88.Holds) needs two more things. The report must be about the present stop. And the runtime must
	// have used the current hold values (its "plan"), which it loads some time after an edit. The wait for the plan ends when the state is
	// overdue, because the Unit might otherwise never come to rest. The condition SafeState then stays False.
	overdue := meta.IsStatusConditionTrue(d.status.Conditions, v1alpha1.ConditionTransientStateTimeout)
	waitsForPlan := d.awaitsPlan() && !overdue
	holdUnconfirmed := waitsForPlan || !d.reportsOnHold()
	if isa88.Holds(next) && holdUnconfirmed {
		return
	}
	if next == isa88.Running && !d.mayRun() {
		return
	}
	d.changeState(next, "the runtime is done")
}

// mayRun reports whether a Unit may go from Starting or Restarting to Running. The Unit waits while its runtime is silent or has outdated
// hold values, and while a device is in doubt. mayRun only delays: if a doubt turns out to be a fault, checkHold holds the Unit.
func (d *draft) mayRun() bool {
	if !d.live {
		// A cache may lack a new fault. Ask for another decision with facts from the store.
		d.readLive = true
		return false
	}
	inDoubt := func(m module) bool {
		if d.overridden(m) || d.outOfService(m) {
			return false
		}
		unconfirmed := m.state == v1alpha1.ModuleOnline && !m.ready()
		return unconfirmed || m.connection.failed()
	}
	runtimeReady := d.runtime.inContact && !d.awaitsPlan()
	wait := !runtimeReady || slices.ContainsFunc(d.modules, inDoubt)
	if wait {
		d.recheckIn(confirmationPause)
	}
	return !wait
}
