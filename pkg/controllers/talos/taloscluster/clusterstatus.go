package taloscluster

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// reportRotation adds an Event if the cluster's secrets bundle was replaced, and some machines still have other secrets.
func (d *decision) reportRotation() {
	if d.bundle == nil || d.bundleHash == d.cluster.Status.BundleHash {
		return
	}
	if rotation := d.rotation(); rotation != "" {
		d.events = append(d.events, newEvent(corev1.EventTypeWarning, v1alpha1.ReasonBundleRotated, rotation))
	}
}

// applyTo writes the fields that the plan owns into the latest version of the cluster.
func (d *decision) applyTo(latest *v1alpha1.TalosCluster) {
	status := &latest.Status
	status.ObservedGeneration = d.cluster.Generation
	if d.bundle != nil {
		status.BundleHash = d.bundleHash
	}
	status.Lock = d.cluster.Status.Lock
	status.UnverifiedChange = d.cluster.Status.UnverifiedChange
	status.Upgrade = d.cluster.Status.Upgrade
	d.writeCondition(&status.Conditions, latest.Generation, d.bundleCondition())
	d.writeReadiness(&status.Conditions)
}

func (s *observedState) bundleCondition() metav1.Condition {
	condition := func(status metav1.ConditionStatus, reason, message string) metav1.Condition {
		return metav1.Condition{Type: v1alpha1.ConditionBundleReady, Status: status, Reason: reason, Message: message}
	}
	switch found := s.bundleProblem; {
	case found != nil && found.Reason == v1alpha1.ReasonBundleUnreadable:
		return condition(unknown, found.Reason, found.Message)
	case found != nil:
		return condition(no, found.Reason, found.Message)
	case s.rotation() != "":
		return condition(yes, v1alpha1.ReasonBundleRotated, s.rotation())
	}
	return condition(yes, v1alpha1.ReasonAsExpected, "the bundle in Secret "+s.cluster.Spec.SecretsRef.Name+" is complete")
}

// writeReadiness sets the condition Ready, and Reconciling or Stalled. kstatus, which Flux uses, expects these two only while they are
// True, and reads only the first one that it finds.
func (d *decision) writeReadiness(conditions *[]metav1.Condition) {
	set := func(kind string, status metav1.ConditionStatus, reason, message string) {
		d.writeCondition(conditions, d.cluster.Generation, metav1.Condition{Type: kind, Status: status, Reason: reason, Message: message})
	}
	var found finding
	if !d.cluster.Spec.Paused {
		found = d.clusterFinding(*conditions)
	}
	switch {
	case d.cluster.Spec.Paused:
		set(v1alpha1.ConditionReady, yes, v1alpha1.ReasonPaused, "spec.paused is true, so the server does not change the cluster")
	case found.state != converged:
		set(v1alpha1.ConditionReady, no, found.reason, found.message)
	case !d.bootstrapped() && !d.hasControlPlane():
		set(v1alpha1.ConditionReady, yes, v1alpha1.ReasonAwaitingApproval, "approve a control plane to create the cluster")
	default:
		set(v1alpha1.ConditionReady, yes, v1alpha1.ReasonReady, "the approved machines have what the specs declare")
	}

	switch found.state {
	case progressing:
		set(v1alpha1.ConditionReconciling, yes, v1alpha1.ReasonProgressing, found.message)
	case suspended:
		set(v1alpha1.ConditionReconciling, yes, v1alpha1.ReasonSuspended, found.message)
	default:
		meta.RemoveStatusCondition(conditions, v1alpha1.ConditionReconciling)
	}
	if found.state == stalled {
		set(v1alpha1.ConditionStalled, yes, found.reason, found.message)
	} else {
		meta.RemoveStatusCondition(conditions, v1alpha1.ConditionStalled)
	}
}

func (s *observedState) hasControlPlane() bool {
	return s.first(func(m *member) bool { return m.controlPlane() && isApproved(m) }) != nil
}
