package taloscluster

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
)

const (
	yes     = metav1.ConditionTrue
	no      = metav1.ConditionFalse
	unknown = metav1.ConditionUnknown
)

// setCondition sets a condition of a machine. Call it once for each type. A new reason may cause an Event, and a sooner observation.
func (d *decision) setCondition(m *member, kind string, status metav1.ConditionStatus, reason, message string) {
	if kind == v1alpha1.ConditionReady || kind == v1alpha1.ConditionBackInMaintenance {
		message = machinestate.WithNextStep(m.TalosMachine, reason, message)
	}
	d.writeCondition(&m.Status.Conditions, m.Generation, metav1.Condition{Type: kind, Status: status, Reason: reason, Message: message})
	previous := meta.FindStatusCondition(m.stored.Status.Conditions, kind)
	if previous != nil && previous.Reason == reason {
		return
	}
	d.busy = true
	if eventType := eventTypeOf(m, kind, reason, previous); eventType != "" {
		m.report(eventType, reason, message)
	}
}

func (d *decision) writeCondition(conditions *[]metav1.Condition, generation int64, condition metav1.Condition) {
	condition.Message = notice.Bounded(condition.Message)
	condition.ObservedGeneration = generation
	condition.LastTransitionTime = d.stamp()
	meta.SetStatusCondition(conditions, condition)
}

// eventTypeOf returns the type of the Event for a new reason, or "" for none. previous may be nil.
func eventTypeOf(m *member, kind, reason string, previous *metav1.Condition) string {
	withEvents := []string{v1alpha1.ConditionReady, v1alpha1.ConditionUpToDate, v1alpha1.ConditionDrifted}
	if !slices.Contains(withEvents, kind) {
		return ""
	}
	switch reason {
	case v1alpha1.ReasonUpToDate:
		if previous == nil || previous.Status == unknown {
			return "" // The machine was not out of date before, so there is no finished change to report.
		}
		return corev1.EventTypeNormal
	case v1alpha1.ReasonUnreachable, v1alpha1.ReasonNodeError, v1alpha1.ReasonNotReady:
		if kind != v1alpha1.ConditionReady || m.stored.Status.Phase != v1alpha1.MachineRunning {
			return "" // Only the condition Ready causes this Event, and not during an installation, where the problem is expected.
		}
		return corev1.EventTypeWarning
	case v1alpha1.ReasonReady, v1alpha1.ReasonUpdating, v1alpha1.ReasonRebootRequired, v1alpha1.ReasonRenderingChanged:
		return corev1.EventTypeNormal
	case v1alpha1.ReasonInstallationFailed, v1alpha1.ReasonBackInMaintenance, v1alpha1.ReasonIdentityMismatch, v1alpha1.ReasonUntrusted,
		v1alpha1.ReasonClockSkew, v1alpha1.ReasonEndpointInvalid, v1alpha1.ReasonClusterNotFound, v1alpha1.ReasonNoControlPlane,
		v1alpha1.ReasonBundleNotFound, v1alpha1.ReasonBundleInvalid, v1alpha1.ReasonBundleNotForThisCluster, v1alpha1.ReasonBundleRotated,
		v1alpha1.ReasonRenderFailed, v1alpha1.ReasonRefused, v1alpha1.ReasonChangeRefused, v1alpha1.ReasonImagePullFailed,
		v1alpha1.ReasonTalosDiffers, v1alpha1.ReasonManifestsNotApplied, v1alpha1.ReasonChangedOnTheMachine,
		v1alpha1.ReasonRoleDiskNotFound:
		return corev1.EventTypeWarning
	}
	return ""
}

// warn adds a warning to the status of the machine. A new one causes an Event.
func (m *member) warn(reason, message string) {
	warning := newBlocker(reason, nil, message)
	m.Status.Warnings = append(m.Status.Warnings, warning)
	if !slices.Contains(m.stored.Status.Warnings, warning) {
		m.report(corev1.EventTypeWarning, reason, message)
	}
}

// warnOfFailedVolumes reports the volumes that Talos could not provide. Only those with a TPM key block anything, so that
// other dead data disks hold up no upgrade.
func (d *decision) warnOfFailedVolumes(m *member) {
	in := render.Input{Cluster: d.cluster, Machine: m.TalosMachine}
	for _, message := range volumeplan.Failures(in, m.desired.config, m.reported.VolumeErrors) {
		m.warn(v1alpha1.ReasonRoleVolumeFailed, notice.Redacted(message, d.bundle))
	}
	// A power failure reboots the machine too, so do not wait for a request.
	if cause := d.whyNoPodStarts(m, m.version(), false /* with change */); cause != "" {
		m.warn(v1alpha1.ReasonRoleVolumeFailed, cause)
	}
}
