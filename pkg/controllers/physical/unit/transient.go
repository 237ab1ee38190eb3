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

// completeState ends a transient state when the runtime reports that its work is done. Nothing else ends such a state, except a command
// or a fault.
func (d *draft) completeState() {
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
	// Wait for the runtime to load the current hold values, but only until the state has timed out. Otherwise the Unit might never come to
	// rest. The condition SafeState then stays False.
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

// mayRun reports whether a Unit may go from Starting or Restarting to Running. It waits for a runtime that does not answer, for a device
// that the runtime has just lost, and for a new measurement of an Online IOModule. Only checkHold decides what holds the Unit.
func (d *draft) mayRun() bool {
	if !d.live {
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
