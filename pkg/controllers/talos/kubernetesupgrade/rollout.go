package kubernetesupgrade

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// machineTime is the time in which a machine must be ready with its new configuration.
const machineTime = 10 * time.Minute

// rollout decides from the status of the machines whether all run a released component. It is pure. It also checks the components of
// earlier steps, because a machine may have joined since. elapsed is the time for which the step runs.
func (s *subject) rollout(last render.Component, now time.Time, elapsed time.Duration) outcome {
	released := render.Components()[:slices.Index(render.Components(), last)+1]
	var behind []member
	for _, m := range s.members {
		if update := m.Status.Update; update != nil && update.IntendedAt != nil {
			return m.whileUpdating(min(elapsed, now.Sub(update.IntendedAt.Time)))
		}
		if operation := m.Status.Operation; operation.Underway() {
			return waiting(v1alpha1.ReasonWaitingForLock, m.Name,
				"TalosMachine %s has the lock for its operation %s. See its status.operation", m.Name, operation.Type)
		}
		if m.lacks(released) != "" {
			behind = append(behind, m)
		}
	}
	if blocked := blockedBy(s.cluster.UpgradeBlocker(now)); len(behind) > 0 && !blocked.done() {
		return blocked
	}
	for _, m := range s.members {
		if result := m.unready(); !result.done() {
			return result
		}
	}
	for _, m := range behind {
		if result := m.blocked(m.lacks(released)); !result.done() {
			return result
		}
	}
	if len(behind) > 0 {
		return running("", "%d of %d machines still need %s", len(behind), len(s.members), behind[0].lacks(released))
	}
	return outcome{}
}

// lacks returns the first component that the machine was not seen to run in its target version, with that version. It is "" for none.
func (m member) lacks(components []render.Component) string {
	seen := ptr.Deref(m.Status.Components, v1alpha1.KubernetesComponents{})
	for _, component := range components {
		if wanted := m.target.Version(component); wanted != "" && *component.In(&seen) != wanted {
			return fmt.Sprintf("%s %s", component, wanted)
		}
	}
	return ""
}

// unready returns the outcome for a machine that is not ready. It is empty otherwise.
func (m member) unready() outcome {
	if ready := m.condition(v1alpha1.ConditionReady); ready.Status != metav1.ConditionTrue {
		return waiting(v1alpha1.ReasonWaitingForHealth, m.Name,
			"TalosMachine %s is not ready: %s. Wait for it, repair it, or replace it", m.Name, ready.Message)
	}
	return outcome{}
}

// whileUpdating returns the outcome for the machine that has the lock of the cluster.
func (m member) whileUpdating(elapsed time.Duration) outcome {
	state := m.condition(v1alpha1.ConditionUpToDate).Message
	if ready := m.condition(v1alpha1.ConditionReady); ready.Status != metav1.ConditionTrue {
		state += "; " + ready.Message
	}
	if elapsed < machineTime {
		return running(m.Name, "TalosMachine %s: %s", m.Name, state)
	}
	return failed(m.Name, fmt.Sprintf("TalosMachine %s is not ready after %s: %s", m.Name, machineTime, state),
		"Read its logs with talosctl, and repair it or correct the patches")
}

// blocked returns why a ready machine does not get a component. It is empty if the machine only waits for the cluster's lock.
func (m member) blocked(component string) outcome {
	switch upToDate := m.condition(v1alpha1.ConditionUpToDate); upToDate.Reason {
	case v1alpha1.ReasonRefused, v1alpha1.ReasonImagePullFailed:
		return failed(m.Name, fmt.Sprintf("TalosMachine %s does not get %s: %s", m.Name, component, upToDate.Message), "Correct the cause")
	case v1alpha1.ReasonWaitingForLock, v1alpha1.ReasonUpdating:
		return outcome{}
	case "", v1alpha1.ReasonUpToDate, v1alpha1.ReasonRenderingChanged, v1alpha1.ReasonTalosDiffers, v1alpha1.ReasonWaitingForUpgrade:
		// The condition is older than the release.
		return outcome{}
	default:
		return waiting(upToDate.Reason, m.Name, "TalosMachine %s needs %s: %s", m.Name, component, upToDate.Message)
	}
}

func (m member) condition(kind string) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(m.Status.Conditions, kind), metav1.Condition{Message: "its state is unknown"})
}
