package kubernetesupgrade

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// An upgrade releases one Kubernetes component at a time. Package taloscluster then changes the machines, one at a time. This file only
// watches that rollout. Each check returns an empty Outcome if it has passed, and otherwise the state that the upgrade should show.

// rollout returns what the machines still need until they run the new version of all components up to and including upTo. The outcome is
// empty when they do. The components of earlier steps are checked again, because a machine may have joined since.
func (in Input) rollout(upTo render.Component) Outcome {
	members, check := membersAmong(in.Machines, in.Cluster.Spec.KubernetesVersion)
	if !check.passed() {
		return check
	}
	released := render.Components()[:slices.Index(render.Components(), upTo)+1]
	behind := slices.DeleteFunc(slices.Clone(members), func(m Machine) bool { return m.remainingWork(released) == "" })
	// A pause or a closed maintenance window matters only while a machine still needs a change.
	var paused Outcome
	if len(behind) > 0 {
		paused = blockedBy(in.Cluster.UpgradeBlocker(in.Now))
	}
	// Report the first check that has not passed.
	for _, result := range []Outcome{
		firstOf(members, Machine.checkOperation),
		firstOf(members, Machine.checkRendered),
		paused,
		firstOf(members, Machine.checkReady),
		firstOf(behind, func(m Machine) Outcome { return m.checkBlockers(m.remainingWork(released)) }),
	} {
		if !result.passed() {
			return result
		}
	}
	if len(behind) > 0 {
		return running(noMachine, "%d of %d machines still need %s", len(behind), len(members), behind[0].remainingWork(released))
	}
	return Outcome{}
}

// firstOf returns the first outcome of a check that is not empty.
func firstOf(members []Machine, check func(Machine) Outcome) Outcome {
	for _, m := range members {
		if result := check(m); !result.passed() {
			return result
		}
	}
	return Outcome{}
}

// remainingWork describes what a machine still has to get, or returns "". An unfinished change of the configuration counts even if all
// versions look right. For example, a new API server never starts, and a user cancels the upgrade. The status then shows the old version,
// as wanted, but the configuration must still be changed back.
func (m Machine) remainingWork(components []render.Component) string {
	if m.Target.Components == nil {
		return "a configuration that can be rendered"
	}
	if m.Status.Operation.Is(v1alpha1.OperationConfigure) {
		return cmp.Or(m.missingVersion(components), "a changed configuration")
	}
	return m.missingVersion(components)
}

// missingVersion returns the first component that the machine was not seen to run in its target version, with that version. It is "" for
// none.
func (m Machine) missingVersion(components []render.Component) string {
	seen := ptr.Deref(m.Status.Components, v1alpha1.KubernetesComponents{})
	for _, component := range components {
		if wanted := m.Target.Version(component); wanted != "" && *component.In(&seen) != wanted {
			return fmt.Sprintf("%s %s", component, wanted)
		}
	}
	return ""
}

// checkOperation returns the outcome for a machine whose operation is underway, or whose change has failed.
func (m Machine) checkOperation() Outcome {
	op := m.Status.Operation
	isConfigure := op.Is(v1alpha1.OperationConfigure)
	switch {
	case isConfigure && op.Step == v1alpha1.StepFailed:
		return failed(m.Name, "TalosMachine "+m.title()+" has failed: "+op.Message, "You can also go back to the previous version")
	case isConfigure && op.Underway():
		return running(m.Name, "TalosMachine %s: %s", m.title(), op.Message)
	case op.Underway():
		return waiting(v1alpha1.ReasonWaitingForLock, m.Name,
			"TalosMachine %s holds the lock for its operation %s. See its status.operation", m.title(), op.Type)
	}
	return Outcome{}
}

// checkRendered returns a waiting outcome if the machine's configuration cannot be rendered, and otherwise an empty one.
func (m Machine) checkRendered() Outcome {
	if blocker := v1alpha1.FindBlocker(m.Status.Blockers, v1alpha1.ReasonRenderFailed); blocker != nil {
		return waiting(blocker.Reason, m.Name, "the configuration of TalosMachine %s cannot be rendered: %s", m.title(), blocker.Message)
	}
	return Outcome{}
}

// checkReady returns a waiting outcome if the machine is not ready, and otherwise an empty one.
func (m Machine) checkReady() Outcome {
	unknown := metav1.Condition{Message: "its state is unknown"}
	ready := ptr.Deref(meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionReady), unknown)
	if ready.Status != metav1.ConditionTrue {
		return waiting(v1alpha1.ReasonWaitingForHealth, m.Name,
			"TalosMachine %s is not ready: %s. Wait for it, repair it, or replace it", m.title(), ready.Message)
	}
	return Outcome{}
}

// checkBlockers returns why a ready machine does not get its change. remainingWork describes that change, such as "kubelet v1.34.1". The
// outcome is empty if the machine only waits for its turn, which is the cluster's lock.
func (m Machine) checkBlockers(remainingWork string) Outcome {
	if blocker := v1alpha1.FindBlocker(m.Status.Blockers, v1alpha1.ReasonRefused, v1alpha1.ReasonImagePullFailed); blocker != nil {
		return failed(m.Name, fmt.Sprintf("TalosMachine %s does not get %s: %s", m.title(), remainingWork, blocker.Message),
			"Correct the cause")
	}
	var cause v1alpha1.Blocker
	switch op := m.Status.Operation; {
	case len(m.Status.Blockers) > 0:
		cause = m.Status.Blockers[0]
	case op.Is(v1alpha1.OperationConfigure) && len(op.Blockers) > 0:
		cause = v1alpha1.Blocker{Reason: op.Blockers[0].Reason, Message: op.Message}
	}
	switch cause.Reason {
	case "", v1alpha1.ReasonWaitingForLock, v1alpha1.ReasonUpdating:
		return Outcome{}
	}
	return waiting(cause.Reason, m.Name, "TalosMachine %s needs %s: %s", m.title(), remainingWork, cause.Message)
}
