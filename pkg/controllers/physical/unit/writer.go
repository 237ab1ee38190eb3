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

// Only one runtime of a Unit, the writer, may write users' values. The status and each order name its pod. When the writer is lost or
// has to move, a younger runtime starts. It takes over when it can replace the writer without a gap, or when the writer is silent.
// Then it waits until the former writer can no longer write users' values: that one has stood down, has ended, or its last order is too
// old.

// writesEnd is the time after its last report in which a runtime can still write users' values.
// An order is valid for runtimeapi.Contact, and a write takes up to 4 s.
const writesEnd = runtimeapi.Contact + 5*time.Second

// former is a runtime that was the writer, and is not known to have ended.
type former struct {
	pod string
	uid types.UID
}

// runtimeOf returns the facts of a Unit's writer. young: the controllers have just started, so a silent runtime is not lost yet.
func runtimeOf(contacts []runtimelink.Contact, unit *v1alpha1.Unit, young bool) runtime {
	writer := pickWriter(contacts, unit, young)
	r := runtime{awaited: young}
	if writer != nil {
		r = runtime{
			report: writer.Report, pod: writer.Pod, uid: writer.UID, inContact: writer.InContact && !writer.Report.StoodDown,
			awaited: young && !writer.InContact, terminating: writer.Terminating,
		}
	}
	for i := range contacts {
		other := &contacts[i]
		if other.UID == r.uid {
			continue
		}
		if r.report.Latch == nil && other.Report.Latch != nil && !other.Gone {
			// The latch of any runtime holds the Unit.
			if r.report.Runtime.UID == "" {
				r.report.Runtime = other.Report.Runtime
			}
			if other.Report.Runtime.UID == r.report.Runtime.UID {
				r.report.Latch = other.Report.Latch
			}
		}
		if other.UID == unit.Status.RuntimePodUID {
			r.handover = operates(other)
		}
		cutOff := mayWrite(other, writer) && other.Silent >= runtimeapi.Contact
		mayHaveHeld := other.Report.Latch != nil || cutOff
		unchecked := mayHaveHeld && !wasChecked(other, contacts, writer, unit)
		r.doubtful = r.doubtful || unchecked
		// A former writer that answers gets the new order and stands down.
		if !other.Gone && !other.InContact && mayWrite(other, writer) {
			r.formers = append(r.formers, former{other.Pod, other.UID})
		}
	}
	if o := r.report.Order; o == nil || r.uid == "" || o.Writer != string(r.uid) || o.Contested {
		r.contestedFor = contestedFor(contacts, writer)
	} else {
		r.established = true
	}
	return r
}

// wasChecked reports whether a later runtime has already looked for the hold values of a lost one, and then handed over to the writer.
// Another look could only find what a device has changed since, and the planned move would hold the Unit.
func wasChecked(lost *runtimelink.Contact, contacts []runtimelink.Contact, writer *runtimelink.Contact, unit *v1alpha1.Unit) bool {
	return writer != nil && !lost.InContact && slices.ContainsFunc(contacts, func(c runtimelink.Contact) bool {
		handedOver := c.Report.StoodDown || (c.UID == unit.Status.RuntimePodUID && operates(&c))
		hadTime := lost.Created.Before(c.Created) && writer.Created.Sub(c.Created) >= runtimeapi.Contact
		return handedOver && hadTime && len(c.Report.Overwritten) == 0
	})
}

// pickWriter returns the writer, or nil if the Unit has no runtime.
func pickWriter(contacts []runtimelink.Contact, unit *v1alpha1.Unit, young bool) *runtimelink.Contact {
	var writer *runtimelink.Contact
	for i := range contacts {
		c := &contacts[i]
		switch {
		case c.Gone:
		case c.UID == unit.Status.RuntimePodUID:
			// It has replaced all older ones.
			writer = c
		case c.Report.StoodDown:
		case writer == nil || follows(c, writer, unit, young):
			writer = c
		}
	}
	return writer
}

// follows reports whether a younger runtime takes over from the writer.
// An older runtime never takes over. So an older one may have been the writer, and a younger one has not.
func follows(c, writer *runtimelink.Contact, unit *v1alpha1.Unit, young bool) bool {
	switch named := writer.UID == unit.Status.RuntimePodUID; {
	case named && young && !writer.InContact:
		return false
	case !operates(writer):
		return c.InContact || !named
	default:
		return c.InContact && c.Report.CanReplace(writer.Report) && betweenSequences(unit, writer.Report, c.Report)
	}
}

// operates reports whether a runtime answers and has not stood down.
func operates(c *runtimelink.Contact) bool { return c.InContact && !c.Gone && !c.Report.StoodDown }

// betweenSequences reports whether the writer can change without the loss of a step. The reports are not enough: the writer may be about
// to begin a sequence, or the status may not have its result yet.
func betweenSequences(unit *v1alpha1.Unit, writer, successor runtimeapi.Report) bool {
	if unit.Spec.Sequences == nil {
		return true
	}
	state := stateOf(unit)
	knowsState := func(r runtimeapi.Report) bool { return r.Order != nil && r.Order.State == state }
	if !knowsState(writer) || !knowsState(successor) || writer.Latch != nil {
		return false
	}
	return !effective.HasSteps(unit, state) || stoppedFromIdle(unit) || stepsEnded(unit)
}

// mayWrite reports whether a runtime may still act as the writer.
func mayWrite(c, writer *runtimelink.Contact) bool {
	isSuccessor := writer != nil && !c.Gone && !c.Created.Before(writer.Created)
	if c.Report.StoodDown || isSuccessor {
		return false
	}
	order := c.Report.Order
	return order == nil || order.Writer == "" || order.Writer == string(c.UID)
}

// contestedFor returns how long another runtime can still write users' values.
func contestedFor(contacts []runtimelink.Contact, writer *runtimelink.Contact) time.Duration {
	remaining := time.Duration(0)
	for i := range contacts {
		if c := &contacts[i]; (writer == nil || c.UID != writer.UID) && mayWrite(c, writer) {
			remaining = max(remaining, writesEnd-c.Silent)
		}
	}
	return remaining
}

// contested reports whether the writer has to wait. With spec.onRuntimeLost Hold it waits until the former runtime has ended, or a user
// overrides that.
func (r runtime) contested(unit *v1alpha1.Unit) bool {
	return !r.established && (r.contestedFor > 0 || len(r.awaitedEnd(unit)) > 0)
}

// awaitedEnd returns the former runtimes that must end before the Unit runs again.
func (r runtime) awaitedEnd(unit *v1alpha1.Unit) []former {
	if unit.Spec.OnRuntimeLost != v1alpha1.RuntimeLostHold || r.established {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.formers), func(f former) bool {
		return slices.ContainsFunc(unit.Status.Overridden, func(o v1alpha1.OverriddenObject) bool {
			return o.Kind == v1alpha1.OverriddenPod && o.Name == f.pod && o.UID == f.uid
		})
	})
}

func (f former) describe() string {
	return fmt.Sprintf("the former runtime %s may still run", f.pod)
}

// runtimeCauses returns the causes of a hold that come from the Unit's runtimes.
func (d *draft) runtimeCauses() []v1alpha1.UnitHoldCause {
	if !d.holdable() {
		return nil
	}
	if d.runtime.contestedFor > 0 && !d.runtime.established {
		d.recheckIn(d.runtime.contestedFor)
	}
	if formers := d.runtime.awaitedEnd(d.unit); len(formers) > 0 {
		return systemCause(v1alpha1.ObjectRuntime, nil, formers[0].describe())
	}
	if d.runtime.inContact {
		if over := d.runtime.report.Overwritten; len(over) > 0 && d.runtime.reportsOn(d.unit) {
			return systemCause(v1alpha1.ObjectOutputs, nil,
				"a former runtime may have stopped the equipment. These tags show the safe state: "+tagNames(over))
		}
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

func tagNames(keys []runtimeapi.TagKey) string { return joinSome(qualifiedNames(keys)) }
