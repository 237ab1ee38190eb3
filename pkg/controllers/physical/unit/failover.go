package unit

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
)

// runtimeOf returns the facts of the active runtime that a plan has chosen. In the grace period after the controllers have started, a
// silent runtime is not lost yet.
func runtimeOf(plan failover.Plan, inGracePeriod bool) runtime {
	active := plan.Active
	r := runtime{
		plan:        plan,
		reported:    active.Reported,
		pod:         active.Pod,
		uid:         active.UID,
		terminating: active.Terminating,
		inContact:   active.InContact && !active.Reported.SteppedDown,
		awaited:     inGracePeriod && !active.InContact,
	}
	// A latch is a runtime's own decision to hold the Unit. If the active runtime has none, that of any other runtime counts.
	for _, other := range plan.Contacts {
		if r.reported.Latch != nil {
			break
		}
		if other.Reported.Latch == nil || other.Gone {
			continue
		}
		// Runtime.UID identifies the Unit that a report is about. Take over only a latch for the same Unit. If the active runtime has not
		// reported yet, use the identity from the other one.
		if r.reported.Runtime.UID == "" {
			r.reported.Runtime = other.Reported.Runtime
		}
		if other.Reported.Runtime.UID == r.reported.Runtime.UID {
			r.reported.Latch = other.Reported.Latch
		}
	}
	return r
}

// runtimeCauses returns a cause of a hold if no runtime has answered for spec.unknownHoldAfter.
func (d *draft) runtimeCauses() []v1alpha1.UnitHoldCause {
	if !d.holdable() || d.runtime.inContact {
		return nil
	}
	if d.runtime.awaited {
		d.recheckIn(awaitLimit)
		return nil
	}
	limit := d.unknownHoldAfter()
	// The time counts from the stored loss of the runtime, or from the last change of state if that is later.
	since := d.status.LastTransitionTime
	c := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionRuntimeReady)
	if c == nil || c.Reason != v1alpha1.ReasonRuntimeUnreachable {
		// The loss is not stored yet, so only the time that this process has measured counts.
		since = nil
	} else if since == nil || since.Before(&c.LastTransitionTime) {
		since = &c.LastTransitionTime
	}
	if limit <= 0 || !d.elapsed(limit, min(d.runtime.lostFor, d.inState), since) {
		return nil
	}
	return systemCause(v1alpha1.ObjectRuntime, storedTime(since), fmt.Sprintf("no runtime of the Unit answered for %s", limit))
}
