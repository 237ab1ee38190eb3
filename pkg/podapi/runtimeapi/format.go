package runtimeapi

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Format is the format of reported states and of the runtime's state file. Raise it if a key changes its name or its meaning, but not for a
// new key. A reader may miss a hold or a pending stop in a document with another format, so it assumes both.
const Format = 1

// AssumeWorst completes a reported state that has another format.
func (r *ReportedState) AssumeWorst() {
	if r.IsActiveRuntime {
		r.LocalDecision = AssumedHold(r.Desired, time.Time{}, "the runtime has an incompatible version. Wait for its new pod")
	}
	r.BeforeSafeValues = !r.Applied
	AssumePendingStops(r.OutOfService)
}

// AssumedHold returns a local decision that holds the run of a desired state, or nil if there is no run to hold. desired may be nil.
func AssumedHold(desired *DesiredState, at time.Time, message string) *LocalDecision {
	if desired == nil {
		return nil
	}
	// The complete and reset sequences can move equipment too.
	if !isa88.Holdable(desired.State) && desired.State != isa88.Completing && desired.State != isa88.Resetting {
		return nil
	}
	cause := HoldCause{Cause: v1alpha1.HoldCauseSystem, Object: v1alpha1.ObjectRuntime, Message: message}
	return &LocalDecision{ID: "assumed", At: at, Causes: []HoldCause{cause}}
}

// AssumePendingStops gives each device a pending stop, unless it has one.
func AssumePendingStops(devices []v1alpha1.DeviceOutOfService) {
	for i := range devices {
		devices[i].PendingStop = cmp.Or(devices[i].PendingStop, v1alpha1.PendingStopPending)
	}
}
