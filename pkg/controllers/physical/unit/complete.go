package unit

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// confirmationPause is the time between two checks whether a Unit may run.
const confirmationPause = 500 * time.Millisecond

// completeState ends a transient state when the runtime reports that its work is done. Nothing else ends such a state, except a command
// or a fault.
func (d *draft) completeState() {
	if d.stateChanged || !isa88.Transient(d.state()) || !d.runtime.applied(d.unit) {
		return
	}
	next, ok := isa88.Completed(d.state())
	if !ok {
		return
	}
	// A runtime that never gets its plan must not keep the Unit from coming to rest. SafeState stays False.
	overdue := meta.IsStatusConditionTrue(d.status.Conditions, v1alpha1.ConditionTransientStateTimeout)
	if isa88.Holds(next) && (d.awaitsPlan() && !overdue || !d.reportsOnHold()) {
		return
	}
	if next == isa88.Running && !d.mayRun() {
		return
	}
	d.changeState(next, "the runtime is done")
}

// mayRun reports whether a Unit may go from Starting or Restarting to Running. It holds the Unit if a module is not Online. It waits for
// modules that are not measured yet, and for a runtime that does not answer.
func (d *draft) mayRun() bool {
	if !d.live {
		d.readLive = true
		return false
	}
	var causes []v1alpha1.UnitHoldCause
	wait := !d.runtime.inContact || d.awaitsPlan()
	for _, m := range d.modules {
		switch {
		case d.overridden(m) || d.outOfService(m) || m.obstacle() == "":
		case m.state != v1alpha1.ModuleOnline:
			// checkHold has handled missing modules and the states of spec.holdOn.
			causes = append(causes, m.cause())
		default:
			wait = true
		}
	}
	if len(causes) > 0 {
		d.hold(causes, corev1.EventTypeWarning)
		return false
	}
	if wait {
		d.recheckIn(confirmationPause)
	}
	return !wait
}
