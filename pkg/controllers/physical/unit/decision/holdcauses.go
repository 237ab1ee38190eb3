package decision

import (
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file collects the reasons why a Unit must be held.
//
// A failed device does not hold the Unit in two cases: a user has taken it out of service, or has overridden its present problem when
// starting the Unit.

// collectCauses returns everything that holds the Unit now, and asks for another decision about what is still uncertain. Each cause has the
// time of its event, so that a second decision on the same facts has the same result.
func (b *statusBuilder) collectCauses() []v1alpha1.UnitHoldCause {
	// The causes of the runtime's local decision come first, because the runtime has acted before the server could.
	localCauses := localDecisionCauses(b.Runtime.localDecision(b.Unit))
	return slices.Concat(localCauses, b.moduleStateCauses(), b.lostDevices(), b.removedOutputs(), b.interlockCauses(), b.manualCauses(),
		b.countCauses(), b.failedStopCauses(), b.runtimeCauses())
}

// moduleStateCauses returns a cause for each required IOModule that is missing, has failed, or has been Unknown for too long.
func (b *statusBuilder) moduleStateCauses() []v1alpha1.UnitHoldCause {
	var causes []v1alpha1.UnitHoldCause
	for _, m := range b.Modules {
		if b.overridden(m) || b.outOfService(m) {
			continue
		}
		switch {
		case !m.found:
			// Hold the Unit only if the store confirms the absence, because the cache may lack a new IOModule.
			if b.Live {
				causes = append(causes, m.cause())
			} else {
				b.moduleNotCached = true
			}
		case m.Unknown():
			if b.unknownTooLong(m) {
				causes = append(causes, m.cause())
			}
		case HoldsAtOnce(m.state):
			causes = append(causes, m.cause())
		}
	}
	return causes
}

// cause returns the cause of a hold for the state of the device.
func (m Module) cause() v1alpha1.UnitHoldCause {
	return v1alpha1.UnitHoldCause{
		Cause: v1alpha1.HoldCauseDevice, Object: m.Name, DetectedAt: storedTime(m.since), Message: notice.Bounded(m.describePast()),
	}
}

// systemCause returns a cause that is in fieldplane itself.
func systemCause(object string, at *metav1.Time, message string) []v1alpha1.UnitHoldCause {
	return []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseSystem, Object: object, DetectedAt: at, Message: notice.Bounded(message)}}
}

// localDecisionCauses returns the causes of a hold that the runtime began by itself. localDecision may be nil.
func localDecisionCauses(localDecision *runtimeapi.LocalDecision) []v1alpha1.UnitHoldCause {
	if !localDecision.Holds() {
		return nil
	}
	var causes []v1alpha1.UnitHoldCause
	for _, cause := range localDecision.Causes {
		// If the reported time is invalid, addCause uses the current time.
		causes = append(causes, holdCause(cause, reportedTime(localDecision.At)))
	}
	return causes
}

func holdCause(cause runtimeapi.HoldCause, at *metav1.Time) v1alpha1.UnitHoldCause {
	return v1alpha1.UnitHoldCause{
		Cause: cause.Cause, Object: cause.Object, DetectedAt: at, Message: cause.Message, Simultaneous: cause.Simultaneous,
		BadQualityTag: cause.BadQualityTag,
	}
}

// HoldsAtOnce reports whether a state of a device holds the Unit without a delay. The state Unknown does so only after unknownHoldAfter.
func HoldsAtOnce(state v1alpha1.ModuleState) bool {
	return state == v1alpha1.ModuleFault || state == v1alpha1.ModuleOffline
}

// unknownHoldAfter returns how long an IOModule may be Unknown, or the runtime unresponsive; 0 means forever.
func (b *statusBuilder) unknownHoldAfter() time.Duration {
	if after := b.Unit.Spec.UnknownHoldAfter; after != nil {
		return after.Duration
	}
	return defaultUnknownHoldAfter
}

// outOfService reports whether the device is out of service, and asks for another decision when that ends.
func (b *statusBuilder) outOfService(m Module) bool {
	remaining := time.Unix(m.outOfServiceUntil, 0).Sub(b.Now.Time)
	if m.outOfServiceUntil == 0 || remaining <= 0 {
		return false
	}
	b.recheckIn(remaining)
	return true
}

// describe returns a text such as "pump is Fault (Timeout)".
func (m Module) describe() string {
	switch {
	case !m.found:
		return fmt.Sprintf("IOModule %s does not exist", m.Name)
	case m.reason == "":
		return fmt.Sprintf("%s is %s", m.Name, m.state)
	default:
		return fmt.Sprintf("%s is %s (%s)", m.Name, m.state, m.reason)
	}
}

// AllCauseKinds returns all kinds of cause that the API defines.
func AllCauseKinds() []v1alpha1.HoldCause {
	return []v1alpha1.HoldCause{
		v1alpha1.HoldCauseOperator, v1alpha1.HoldCauseInterlock, v1alpha1.HoldCauseDevice, v1alpha1.HoldCauseSequence,
		v1alpha1.HoldCauseOutput, v1alpha1.HoldCauseManual, v1alpha1.HoldCauseSystem,
	}
}

// describePast returns a text such as "pump was Fault (Timeout)". A hold keeps its cause after the device has recovered.
func (m Module) describePast() string {
	switch {
	case !m.found:
		return fmt.Sprintf("IOModule %s did not exist", m.Name)
	case m.reason == "":
		return fmt.Sprintf("%s was %s", m.Name, m.state)
	default:
		return fmt.Sprintf("%s was %s (%s)", m.Name, m.state, m.reason)
	}
}
