package bootstrap

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// bootstrapOutcome defines the condition, the Event and the next reconcile for a reason.
type bootstrapOutcome struct {
	status metav1.ConditionStatus
	// event is the type of the Event for a new reason, or "" for none.
	event string
	// retryAfter is the time until the next reconcile, or 0 to wait for a change.
	retryAfter time.Duration
}

// outcomes returns the outcome for each reason of the condition Bootstrapped.
func outcomes() map[string]bootstrapOutcome {
	const (
		yes = metav1.ConditionTrue
		no  = metav1.ConditionFalse
	)
	// The columns are the status of the condition, the type of the Event, and the time until the next reconcile.
	return map[string]bootstrapOutcome{
		// Before any machine was queried.
		v1alpha1.ReasonNoControlPlane: {no, "", 0},
		v1alpha1.ReasonPaused:         {no, "", 0},
		// These need no Event, because the condition BundleReady reports the problem.
		v1alpha1.ReasonBundleNotFound:          {no, "", 30 * time.Second},
		v1alpha1.ReasonBundleInvalid:           {no, "", 30 * time.Second},
		v1alpha1.ReasonBundleNotForThisCluster: {no, "", 30 * time.Second},
		// Queried, but no request sent.
		v1alpha1.ReasonAwaitingControlPlane: {no, "", 15 * time.Second},
		v1alpha1.ReasonBundleRotated:        {no, corev1.EventTypeWarning, 30 * time.Second},
		v1alpha1.ReasonUnreachable:          {no, corev1.EventTypeWarning, 15 * time.Second},
		v1alpha1.ReasonBackInMaintenance:    {no, corev1.EventTypeWarning, 30 * time.Second},
		v1alpha1.ReasonUntrusted:            {no, corev1.EventTypeWarning, 30 * time.Second},
		v1alpha1.ReasonIdentityMismatch:     {no, corev1.EventTypeWarning, 30 * time.Second},
		v1alpha1.ReasonEtcdUnknown:          {no, "", 15 * time.Second},
		// Sent. An Event reports the request when it is recorded.
		v1alpha1.ReasonMachineBusy:    {no, "", 10 * time.Second},
		v1alpha1.ReasonBootstrapping:  {no, "", 5 * time.Second},
		v1alpha1.ReasonOutcomeUnknown: {no, corev1.EventTypeWarning, 5 * time.Second},
		v1alpha1.ReasonRefused:        {no, corev1.EventTypeWarning, settleTime},
		// Done.
		v1alpha1.ReasonBootstrapped: {yes, corev1.EventTypeNormal, 0},
		v1alpha1.ReasonAdopted:      {yes, corev1.EventTypeNormal, 0},
	}
}
