package machineconfiguration

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// attemptOutcome defines the status and the retry for a reason.
type attemptOutcome struct {
	// event is the type of the Event for a new reason.
	event string
	// rendered and configured are the values of those conditions. An empty rendered does not change the condition.
	rendered, configured metav1.ConditionStatus
	// phase is the new phase. An empty phase does not change it.
	phase v1alpha1.MachinePhase
	// retry defines the next attempt if neither the machine nor its cluster changes.
	retry work.Again
}

const (
	yes     = metav1.ConditionTrue
	no      = metav1.ConditionFalse
	unknown = metav1.ConditionUnknown

	normal  = corev1.EventTypeNormal
	warning = corev1.EventTypeWarning
)

// outcomes returns the outcome for each reason with which an attempt to configure a machine can end. The phases mean:
//
//   - Approved: the server tries again.
//   - Failed: a user must act.
//   - Configuring: the configuration may have been sent, and the result is not known yet.
//   - Installing: the machine has its configuration.
func outcomes() map[string]attemptOutcome {
	retryNever := work.Again{}
	retryPoll := work.After(pollInterval) // For problems whose end no informer reports, such as a corrected Secret.
	retryBackoff := work.Backoff()
	// The columns are the type of the Event, the conditions Rendered and Configured, the phase, and the retry.
	return map[string]attemptOutcome{
		// Before the cluster was checked.
		v1alpha1.ReasonClusterNotFound: {normal, "", no, v1alpha1.MachineApproved, retryNever},
		v1alpha1.ReasonPaused:          {normal, "", no, "", retryNever},
		// Before the rendering.
		v1alpha1.ReasonSharedHardwareNotAccepted: {warning, "", no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonChangeUnverified:          {normal, "", no, v1alpha1.MachineApproved, retryPoll},
		v1alpha1.ReasonDuplicateValue:            {warning, "", no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonBundleNotFound:            {warning, no, no, v1alpha1.MachineFailed, retryBackoff},
		v1alpha1.ReasonBundleInvalid:             {warning, no, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonBundleNotForThisCluster:   {warning, no, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonRenderFailed:              {warning, no, no, v1alpha1.MachineFailed, retryPoll},
		// Rendered, nothing sent.
		v1alpha1.ReasonEndpointInvalid:     {warning, yes, no, v1alpha1.MachineFailed, retryNever},
		v1alpha1.ReasonFingerprintRequired: {warning, yes, no, v1alpha1.MachineFailed, retryNever},
		v1alpha1.ReasonUnreachable:         {warning, yes, no, v1alpha1.MachineApproved, retryBackoff},
		v1alpha1.ReasonNodeError:           {warning, yes, no, v1alpha1.MachineApproved, retryBackoff},
		v1alpha1.ReasonNotInMaintenance:    {warning, yes, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonIdentityMismatch:    {warning, yes, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonFingerprintMismatch: {warning, yes, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonInstallDiskNotFound: {warning, yes, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonInstallDiskChanged:  {warning, yes, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonRoleDiskNotFound:    {warning, yes, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonBootMediumChanged:   {warning, yes, no, v1alpha1.MachineFailed, retryPoll},
		v1alpha1.ReasonNoMatchingInstaller: {warning, yes, no, v1alpha1.MachineFailed, retryPoll},
		// Sent, and not taken.
		v1alpha1.ReasonMachineBusy: {normal, yes, no, v1alpha1.MachineApproved, retryBackoff},
		v1alpha1.ReasonRefused:     {warning, yes, no, v1alpha1.MachineFailed, retryNever},
		// Perhaps sent. The condition Rendered is left as it is, because the configuration may be rendered differently by now.
		v1alpha1.ReasonOutcomeUnknown: {warning, "", unknown, v1alpha1.MachineConfiguring, retryBackoff},
		// Sent and taken.
		v1alpha1.ReasonApplied: {normal, yes, yes, v1alpha1.MachineInstalling, retryNever},
		// Not sent: the machine already had one.
		v1alpha1.ReasonAdopted: {normal, yes, yes, v1alpha1.MachineInstalling, retryNever},
	}
}

// reportedByMachine reports whether the machine itself shows the problem. That outweighs the unknown result of an earlier attempt.
func reportedByMachine(reason string) bool {
	switch reason {
	case v1alpha1.ReasonIdentityMismatch, v1alpha1.ReasonFingerprintMismatch, v1alpha1.ReasonInstallDiskNotFound,
		v1alpha1.ReasonInstallDiskChanged, v1alpha1.ReasonRoleDiskNotFound, v1alpha1.ReasonBootMediumChanged,
		v1alpha1.ReasonNoMatchingInstaller:
		return true
	}
	return false
}

// reasonForUnreadIdentity returns the reason if the machine's identity cannot be read. Nothing was sent.
func reasonForUnreadIdentity(class nodeerror.Class) string {
	switch class {
	case nodeerror.NotInMaintenance:
		return v1alpha1.ReasonNotInMaintenance
	case nodeerror.NotTalos, nodeerror.IdentityAbsent, nodeerror.NodeError:
		return v1alpha1.ReasonNodeError
	default:
		return v1alpha1.ReasonUnreachable
	}
}

// applyReason returns the reason if sending fails. Unless the error shows that the machine did not take the configuration, the result is
// unknown.
func applyReason(class nodeerror.Class) string {
	switch class {
	case nodeerror.Rejected:
		return v1alpha1.ReasonRefused
	case nodeerror.Busy:
		return v1alpha1.ReasonMachineBusy
	case nodeerror.NotInMaintenance:
		return v1alpha1.ReasonNotInMaintenance
	default:
		return v1alpha1.ReasonOutcomeUnknown
	}
}
