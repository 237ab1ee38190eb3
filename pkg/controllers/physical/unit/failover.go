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
		plan: plan, reported: active.Reported, pod: active.Pod, uid: active.UID, terminating: active.Terminating,
		inContact: active.InContact && !active.Reported.SteppedDown, awaited: inGracePeriod && !active.InContact,
	}
	for _, other := range plan.Contacts {
		if r.reported.Latch != nil || other.Reported.Latch == nil || other.Gone {
			continue
		}
		// The latch of any runtime holds the Unit.
		if r.reported.Runtime.UID == "" {
			r.reported.Runtime = other.Reported.Runtime
		}
		if other.Reported.Runtime.UID == r.reported.Runtime.UID {
			r.reported.Latch = other.Reported.Latch
		}
	}
	return r
}

// runtimeCauses returns the causes of a hold that come from the Unit's runtimes.
func (d *draft) runtimeCauses() []v1alpha1.UnitHoldCause {
	if !d.holdable() || d.runtime.inContact {
		return nil
	}
	if d.runtime.awaited {
		d.recheckIn(awaitLimit)
		return nil
	}
	limit := d.unknownHoldAfter()
	since := d.status.LastTransitionTime
	c := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionRuntimeReady)
	if c == nil || c.Reason != v1alpha1.ReasonRuntimeUnreachable {
		since = nil
	} else if since == nil || since.Before(&c.LastTransitionTime) {
		since = &c.LastTransitionTime
	}
	if limit <= 0 || !d.elapsed(limit, min(d.runtime.lostFor, d.inState), since) {
		return nil
	}
	return systemCause(v1alpha1.ObjectRuntime, storedTime(since), fmt.Sprintf("no runtime of the Unit answered for %s", limit))
}
