package v1alpha1

import "slices"

// MaxHoldCauses is the maximum number of causes that a hold lists. etcd refuses large objects, and a hold that is not stored has no effect.
const MaxHoldCauses = 64

// Cause returns the kind of the cause that began the hold, or "" if the hold is nil or has no cause.
func (h *UnitHold) Cause() HoldCause {
	if h == nil || len(h.Causes) == 0 {
		return ""
	}
	return h.Causes[0].Cause
}

// CausedByInterlock reports whether an interlock is among the causes. The hold may be nil.
func (h *UnitHold) CausedByInterlock(name string) bool {
	matches := func(c UnitHoldCause) bool { return c.Cause == HoldCauseInterlock && c.Object == name }
	return h != nil && slices.ContainsFunc(h.Causes, matches)
}

// Modules returns the sorted names of the IOModules among the causes. The hold may be nil.
func (h *UnitHold) Modules() []string {
	if h == nil {
		return nil
	}
	var names []string
	for _, cause := range h.Causes {
		if cause.Cause == HoldCauseDevice {
			names = append(names, cause.Object)
		}
	}
	slices.Sort(names)
	return names
}

// ByDevice reports whether a device is behind the cause. Either the device has failed, or an interlock has tripped because the device has
// not delivered a value. BadQualityTag then names the tag without a value.
func (c UnitHoldCause) ByDevice() bool { return c.Cause == HoldCauseDevice || c.BadQualityTag != "" }

// Label returns the kind and the object that a summary shows. For an interlock that has tripped on a missing value, they are NoValue and
// the tag, because a name such as "overfill" would claim a state of the plant that no sensor has measured.
func (c UnitHoldCause) Label() (kind, object string) {
	if c.BadQualityTag != "" {
		return "NoValue", c.BadQualityTag
	}
	return string(c.Cause), c.Object
}

// SameAs reports whether two causes are duplicates, so that a hold lists only one of them. It ignores their messages and times. One
// interlock can be two causes: it can trip because its value is missing (ByDevice), and because its condition is true.
func (c UnitHoldCause) SameAs(other UnitHoldCause) bool {
	sameSource := c.Cause == other.Cause && c.Object == other.Object
	return sameSource && c.ByDevice() == other.ByDevice()
}

// Fixed values of UnitHoldCause.Object. That field usually names the device, interlock or user that has caused a hold. These values are for
// causes that have no such name.
const (
	// ObjectCompleteWhen: the cause concerns spec.completeWhen, the condition that ends a run. No interlock can have this name.
	ObjectCompleteWhen = "completeWhen"
	// ObjectUntil: a manual run has expired.
	ObjectUntil = "until"
	// ObjectRuntime: the runtime has failed, or had to exit before a standby runtime took over.
	ObjectRuntime = "runtime"
	// ObjectSupervision: the server and the runtime failed at the same time, as in a power cut.
	ObjectSupervision = "supervision"
	// ObjectOutputs: a previous runtime seems to have stopped the equipment, or a stop failed just before a start.
	ObjectOutputs = "outputs"
	// ObjectHoldPlan: an edit removes one of the outputs that the Unit sets to safe values when it is held.
	ObjectHoldPlan = "holdPlan"
	// ObjectStore: the store was restored from a snapshot.
	ObjectStore = "store"
)

// Latched reports whether the equipment has failed to stop, and no user has acknowledged that with the command CLEAR. f may be nil.
func (f *FailedStop) Latched() bool { return f != nil && f.ClearedAt == nil }
