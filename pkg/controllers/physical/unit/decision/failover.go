package decision

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// SetRuntime adds the facts of the active runtime that a plan has chosen. Set Unit, Modules, InState and Now first.
func (f *Facts) SetRuntime(plan failover.Plan, inGracePeriod bool) {
	f.Runtime = runtimeOf(plan, inGracePeriod)
	f.Runtime.stepsExpired = stepsExpired(f.Unit, f.InState, f.Now.Time)
	f.Runtime.bypasses = bypassesOf(f.Unit, f.Now.Time)
	f.addConnections()
}

// runtimeOf returns the facts of the active runtime that a plan has chosen. In the grace period after the controllers have started, an
// unresponsive runtime is not lost yet.
func runtimeOf(plan failover.Plan, inGracePeriod bool) Runtime {
	active := plan.Active
	r := Runtime{
		plan:        plan,
		Reported:    active.Reported,
		pod:         active.Pod,
		uid:         active.UID,
		terminating: active.Terminating,
		InContact:   active.InContact && !active.Reported.SteppedDown,
		awaited:     inGracePeriod && !active.InContact,
	}
	r.adoptLocalDecision()
	return r
}

// adoptLocalDecision copies the local decision of another runtime of the Unit if the active runtime has none. That decision must not get
// lost when one runtime replaces another.
func (r *Runtime) adoptLocalDecision() {
	for _, other := range r.plan.Contacts {
		if r.Reported.LocalDecision != nil {
			return
		}
		if other.Reported.LocalDecision == nil || other.Gone {
			continue
		}
		if unitUIDOf(&r.Reported) == "" {
			// The active runtime has not reported on any Unit yet. Copy the other runtime's description too, because later checks ignore a
			// local decision in a report that names no Unit.
			r.Reported.Runtime = other.Reported.Runtime
		}
		// The UIDs differ if one of the runtimes belongs to a deleted Unit with the same name.
		if unitUIDOf(&other.Reported) == unitUIDOf(&r.Reported) {
			r.Reported.LocalDecision = other.Reported.LocalDecision
		}
	}
}

// unitUIDOf returns the UID of the Unit whose configuration a runtime has loaded, or "".
func unitUIDOf(reported *runtimeapi.ReportedState) string { return reported.Runtime.UID }

// runtimeCauses returns a hold cause if no runtime has responded for spec.unknownHoldAfter.
//
// The time counts from the loss of the runtime or from the Unit's last state change, whichever is later. For example, with a limit of one
// minute, a Unit that loses its runtime at 10:00 and is started with override at 10:05 is held at 10:06.
func (b *statusBuilder) runtimeCauses() []v1alpha1.UnitHoldCause {
	if !b.canBeHeldByFault() || b.Runtime.InContact {
		return nil
	}
	if b.Runtime.awaited {
		b.recheckIn(failover.StartGrace)
		return nil
	}
	limit := b.unknownHoldAfter()
	if limit <= 0 {
		return nil // the spec allows the runtime to be unresponsive forever
	}
	// The outage is measured twice: by this process, and by the stored times, which survive a server restart. The Unit is held as soon as
	// either measurement reaches the limit.
	unresponsiveInState := min(b.Runtime.LostFor, b.InState)
	since := b.storedUnresponsiveSince()
	if !b.elapsed(limit, unresponsiveInState, since) {
		return nil
	}
	return systemCause(v1alpha1.ObjectRuntime, storedTime(since), fmt.Sprintf("no runtime of the Unit responded for %s", limit))
}

// storedUnresponsiveSince returns the later of two stored times: the loss of the runtime, and the Unit's last state change.
// It returns nil if the status does not show the loss yet.
func (b *statusBuilder) storedUnresponsiveSince() *metav1.Time {
	ready := meta.FindStatusCondition(b.status.Conditions, v1alpha1.ConditionRuntimeReady)
	if ready == nil || ready.Reason != v1alpha1.ReasonRuntimeUnreachable {
		return nil
	}
	lostAt := &ready.LastTransitionTime
	stateChangedAt := b.status.LastTransitionTime
	if stateChangedAt == nil || stateChangedAt.Before(lostAt) {
		return lostAt
	}
	return stateChangedAt
}
