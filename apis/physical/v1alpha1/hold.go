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

// ByDevice reports whether the cause is a failed device, or a value that a device has not delivered.
func (c UnitHoldCause) ByDevice() bool { return c.Cause == HoldCauseDevice || c.BlindTag != "" }

// SameAs reports whether two causes are duplicates, so that a hold lists only one of them. It ignores their messages and times.
func (c UnitHoldCause) SameAs(other UnitHoldCause) bool {
	sameSource := c.Cause == other.Cause && c.Object == other.Object
	return sameSource && c.ByDevice() == other.ByDevice()
}
