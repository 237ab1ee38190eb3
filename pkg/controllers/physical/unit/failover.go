package unit

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// Only one runtime of a Unit, the active runtime, may write users' values. The status and each desired state name its pod. When it is lost
// or has to move, a standby runtime starts. That one takes over when it can replace the active runtime without a gap, or when the active
// runtime is silent. Then it waits until the previous runtime can no longer write users' values: that one has stepped down, has ended, or
// its lease has expired.

// writesEnd is the time after its last reported state in which a runtime can still write users' values.
// A desired state is valid for runtimeapi.Lease, and a write takes up to 4 s.
const writesEnd = runtimeapi.Lease + 5*time.Second

// previousRuntime is a runtime that was the active runtime, and is not known to have ended.
type previousRuntime struct {
	pod string
	uid types.UID
}

// runtimeOf returns the facts of a Unit's active runtime. In the grace period after the controllers have started, a silent runtime is not
// lost yet.
func runtimeOf(contacts []runtimelink.Contact, unit *v1alpha1.Unit, inGracePeriod bool) runtime {
	active := pickActiveRuntime(contacts, unit, inGracePeriod)
	r := runtime{awaited: inGracePeriod}
	if active != nil {
		r = runtime{
			reported: active.Reported, pod: active.Pod, uid: active.UID, inContact: active.InContact && !active.Reported.SteppedDown,
			awaited: inGracePeriod && !active.InContact, terminating: active.Terminating,
		}
	}
	for i := range contacts {
		other := &contacts[i]
		if other.UID == r.uid {
			continue
		}
		if r.reported.Latch == nil && other.Reported.Latch != nil && !other.Gone {
			// The latch of any runtime holds the Unit.
			if r.reported.Runtime.UID == "" {
				r.reported.Runtime = other.Reported.Runtime
			}
			if other.Reported.Runtime.UID == r.reported.Runtime.UID {
				r.reported.Latch = other.Reported.Latch
			}
		}
		if other.UID == unit.Status.RuntimePodUID {
			r.switchover = operates(other)
		}
		cutOff := mayWrite(other, active) && other.Silent >= runtimeapi.Lease
		mayHaveHeld := other.Reported.Latch != nil || cutOff
		unchecked := mayHaveHeld && !wasChecked(other, contacts, active, unit)
		r.doubtful = r.doubtful || unchecked
		// A previous active runtime that answers gets the new desired state and steps down.
		if !other.Gone && !other.InContact && mayWrite(other, active) {
			r.previousRuntimes = append(r.previousRuntimes, previousRuntime{other.Pod, other.UID})
		}
	}
	if desired := r.reported.Desired; desired == nil || r.uid == "" || desired.ActiveRuntime != string(r.uid) || !desired.Phase.GrantsLease() {
		r.contestedFor = contestedFor(contacts, active)
	} else {
		r.established = true
	}
	return r
}

// wasChecked reports whether a later runtime has already looked for the hold values of a lost one, and then switched over to the active
// runtime. Another look could only find what a device has changed since, and the planned move would hold the Unit.
func wasChecked(lost *runtimelink.Contact, contacts []runtimelink.Contact, active *runtimelink.Contact, unit *v1alpha1.Unit) bool {
	return active != nil && !lost.InContact && slices.ContainsFunc(contacts, func(c runtimelink.Contact) bool {
		switchedOver := c.Reported.SteppedDown || (c.UID == unit.Status.RuntimePodUID && operates(&c))
		hadTime := lost.Created.Before(c.Created) && active.Created.Sub(c.Created) >= runtimeapi.Lease
		return switchedOver && hadTime
	})
}

// pickActiveRuntime returns the active runtime, or nil if the Unit has no runtime.
func pickActiveRuntime(contacts []runtimelink.Contact, unit *v1alpha1.Unit, inGracePeriod bool) *runtimelink.Contact {
	var active *runtimelink.Contact
	for i := range contacts {
		c := &contacts[i]
		switch {
		case c.Gone:
		case c.UID == unit.Status.RuntimePodUID:
			// It has replaced all older ones.
			active = c
		case c.Reported.SteppedDown:
		case active == nil || follows(c, active, unit, inGracePeriod):
			active = c
		}
	}
	return active
}

// follows reports whether a newer runtime takes over from the active runtime.
// An older runtime never takes over. So an older one may have been the active runtime, and a newer one has not.
func follows(c, active *runtimelink.Contact, unit *v1alpha1.Unit, inGracePeriod bool) bool {
	switch named := active.UID == unit.Status.RuntimePodUID; {
	case named && inGracePeriod && !active.InContact:
		return false
	case !operates(active):
		return c.InContact || !named
	default:
		return c.InContact && c.Reported.CanReplace(active.Reported) && betweenSequences(unit, active.Reported, c.Reported)
	}
}

// operates reports whether a runtime answers and has not stepped down.
func operates(c *runtimelink.Contact) bool { return c.InContact && !c.Gone && !c.Reported.SteppedDown }

// betweenSequences reports whether the active runtime can change without the loss of a step. The reported states are not enough: it may be
// about to begin a sequence, or the status may not have its result yet.
func betweenSequences(unit *v1alpha1.Unit, active, standby runtimeapi.ReportedState) bool {
	if unit.Spec.Sequences == nil {
		return true
	}
	state := stateOf(unit)
	knowsState := func(r runtimeapi.ReportedState) bool { return r.Desired != nil && r.Desired.State == state }
	if !knowsState(active) || !knowsState(standby) || active.Latch != nil {
		return false
	}
	return len(effective.StepsIn(unit, state)) == 0 || stepsEnded(unit)
}

// mayWrite reports whether a runtime may still act as the active runtime.
func mayWrite(c, active *runtimelink.Contact) bool {
	isStandby := active != nil && !c.Gone && !c.Created.Before(active.Created)
	if c.Reported.SteppedDown || isStandby {
		return false
	}
	desired := c.Reported.Desired
	return desired == nil || desired.ActiveRuntime == "" || desired.ActiveRuntime == string(c.UID)
}

// contestedFor returns how long another runtime can still write users' values.
func contestedFor(contacts []runtimelink.Contact, active *runtimelink.Contact) time.Duration {
	remaining := time.Duration(0)
	for i := range contacts {
		if c := &contacts[i]; (active == nil || c.UID != active.UID) && mayWrite(c, active) {
			remaining = max(remaining, writesEnd-c.Silent)
		}
	}
	return remaining
}

// phase returns the phase of the desired state.
func (r runtime) phase() runtimeapi.Phase {
	switch {
	case r.unwatched:
		return runtimeapi.PhaseUnwatched
	case r.switchover:
		return runtimeapi.PhaseSwitchover
	case !r.established && r.contestedFor > 0:
		return runtimeapi.PhaseFencing
	case len(r.previousRuntimes) > 0 || (r.doubtful && !r.established):
		return runtimeapi.PhaseFailover
	default:
		return runtimeapi.PhaseSteady
	}
}

// runtimeCauses returns the causes of a hold that come from the Unit's runtimes.
func (d *draft) runtimeCauses() []v1alpha1.UnitHoldCause {
	if !d.holdable() {
		return nil
	}
	if d.runtime.contestedFor > 0 && !d.runtime.established {
		d.recheckIn(d.runtime.contestedFor)
	}
	if d.runtime.inContact {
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
