package machinestate

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// retry defines the next reconcile if neither the machine nor its cluster changes.
type retry int

// Smaller values are sooner.
const (
	// retryBackoff tries again at once, with growing delays.
	retryBackoff retry = iota
	// retrySoon waits for shortInterval.
	retrySoon
	// retryLater waits for longInterval.
	retryLater
	// retryNever waits for a change.
	retryNever
)

// work returns the retry for the queue.
func (r retry) work() work.Again {
	switch r {
	case retryBackoff:
		return work.Backoff()
	case retrySoon:
		return work.After(shortInterval)
	case retryLater:
		return work.After(longInterval)
	default:
		return work.Again{}
	}
}

// meaning defines the condition, the Event and the retry for a reason.
type meaning struct {
	condition string
	status    metav1.ConditionStatus
	// event is the type of the Event, or "" for none.
	event string
	retry retry
}

const (
	yes     = metav1.ConditionTrue
	no      = metav1.ConditionFalse
	unknown = metav1.ConditionUnknown

	normal  = corev1.EventTypeNormal
	warning = corev1.EventTypeWarning
)

// meanings has all reasons.
func meanings() map[string]meaning {
	return map[string]meaning{
		v1alpha1.ReasonReady:             {v1alpha1.ConditionReady, yes, normal, retryLater},
		v1alpha1.ReasonNotReady:          {v1alpha1.ConditionReady, no, warning, retryLater},
		v1alpha1.ReasonNotRunning:        {v1alpha1.ConditionReady, no, "", retrySoon},
		v1alpha1.ReasonAwaitingBootstrap: {v1alpha1.ConditionReady, no, "", retrySoon},
		v1alpha1.ReasonInstallTimedOut:   {v1alpha1.ConditionReady, no, warning, retryLater},
		// The server tries again.
		v1alpha1.ReasonUnreachable:        {v1alpha1.ConditionReady, unknown, warning, retryBackoff},
		v1alpha1.ReasonNotTalos:           {v1alpha1.ConditionReady, unknown, warning, retryBackoff},
		v1alpha1.ReasonNodeError:          {v1alpha1.ConditionReady, unknown, "", retryBackoff},
		v1alpha1.ReasonIdentityAbsent:     {v1alpha1.ConditionReady, unknown, "", retryBackoff},
		v1alpha1.ReasonLeavingMaintenance: {v1alpha1.ConditionReady, unknown, "", retrySoon},
		// A user must act.
		v1alpha1.ReasonBackInMaintenance:       {v1alpha1.ConditionReady, no, warning, retryLater},
		v1alpha1.ReasonAnotherMachine:          {v1alpha1.ConditionReady, unknown, warning, retryLater},
		v1alpha1.ReasonUntrusted:               {v1alpha1.ConditionReady, unknown, warning, retryLater},
		v1alpha1.ReasonClockWrong:              {v1alpha1.ConditionReady, unknown, warning, retryLater},
		v1alpha1.ReasonInstallationFailed:      {v1alpha1.ConditionReady, no, warning, retryLater},
		v1alpha1.ReasonDenied:                  {v1alpha1.ConditionReady, unknown, warning, retryLater},
		v1alpha1.ReasonIdentityMismatch:        {v1alpha1.ConditionReady, unknown, warning, retryLater},
		v1alpha1.ReasonBundleNotFound:          {v1alpha1.ConditionReady, unknown, warning, retrySoon},
		v1alpha1.ReasonBundleInvalid:           {v1alpha1.ConditionReady, unknown, warning, retryLater},
		v1alpha1.ReasonBundleNotForThisCluster: {v1alpha1.ConditionReady, unknown, warning, retryLater},
		v1alpha1.ReasonEndpointNotSet:          {v1alpha1.ConditionReady, unknown, warning, retryNever},
		v1alpha1.ReasonClusterNotFound:         {v1alpha1.ConditionReady, unknown, warning, retryNever},

		v1alpha1.ReasonUpToDate:    {v1alpha1.ConditionUpToDate, yes, normal, retryLater},
		v1alpha1.ReasonNotObserved: {v1alpha1.ConditionUpToDate, unknown, "", retryLater},
		// A user must act.
		v1alpha1.ReasonRenderFailed:     {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		v1alpha1.ReasonBundleRotated:    {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		v1alpha1.ReasonAnswersElsewhere: {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		v1alpha1.ReasonNoControlPlane:   {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		v1alpha1.ReasonRefused:          {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		v1alpha1.ReasonRebootRequired:   {v1alpha1.ConditionUpToDate, no, normal, retryLater},
		v1alpha1.ReasonRebootFailed:     {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		v1alpha1.ReasonDriftNotAccepted: {v1alpha1.ConditionUpToDate, no, "", retryLater},
		v1alpha1.ReasonNetworkChanged:   {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		v1alpha1.ReasonImagePullFailed:  {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		v1alpha1.ReasonTalosDiffers:     {v1alpha1.ConditionUpToDate, no, warning, retryLater},
		// The server holds the change back.
		v1alpha1.ReasonRenderingChanged:  {v1alpha1.ConditionUpToDate, yes, normal, retryLater},
		v1alpha1.ReasonWaitingForUpgrade: {v1alpha1.ConditionUpToDate, no, "", retryLater},
		// The update waits.
		v1alpha1.ReasonNotAnswering:     {v1alpha1.ConditionUpToDate, no, "", retryLater},
		v1alpha1.ReasonMachineBusy:      {v1alpha1.ConditionUpToDate, no, "", retrySoon},
		v1alpha1.ReasonWaitingForUnits:  {v1alpha1.ConditionUpToDate, no, "", retrySoon},
		v1alpha1.ReasonWaitingForDrain:  {v1alpha1.ConditionUpToDate, no, "", retrySoon},
		v1alpha1.ReasonWaitingForLock:   {v1alpha1.ConditionUpToDate, no, "", retrySoon},
		v1alpha1.ReasonWaitingForHealth: {v1alpha1.ConditionUpToDate, no, "", retrySoon},
		v1alpha1.ReasonUpdating:         {v1alpha1.ConditionUpToDate, no, normal, retrySoon},
		v1alpha1.ReasonRebooting:        {v1alpha1.ConditionUpToDate, no, normal, retrySoon},

		v1alpha1.ReasonPaused: {v1alpha1.ConditionPaused, yes, "", retryNever},

		v1alpha1.ReasonAsSent:              {v1alpha1.ConditionDrifted, no, "", retryLater},
		v1alpha1.ReasonChangedOnTheMachine: {v1alpha1.ConditionDrifted, yes, warning, retryLater},
		v1alpha1.ReasonUnreadable:          {v1alpha1.ConditionDrifted, unknown, "", retryLater},
		v1alpha1.ReasonNotRequired:         {v1alpha1.ConditionRebootRequired, no, "", retryLater},
	}
}

// readReason returns the reason for an error of reading a machine.
func readReason(class nodeerror.Class) string {
	switch class {
	case nodeerror.Unreachable, nodeerror.OutcomeUnknown:
		return v1alpha1.ReasonUnreachable
	case nodeerror.NotTalos:
		return v1alpha1.ReasonNotTalos
	case nodeerror.InMaintenance:
		return v1alpha1.ReasonBackInMaintenance
	case nodeerror.Untrusted:
		return v1alpha1.ReasonUntrusted
	case nodeerror.ClockWrong:
		return v1alpha1.ReasonClockWrong
	case nodeerror.Denied:
		return v1alpha1.ReasonDenied
	case nodeerror.IdentityAbsent:
		return v1alpha1.ReasonIdentityAbsent
	case nodeerror.InvalidAccess:
		return v1alpha1.ReasonBundleInvalid
	default:
		return v1alpha1.ReasonNodeError
	}
}

// changeFailure is the meaning of an error of changing a machine.
type changeFailure int

const (
	// changeRefused: the machine refuses the change.
	changeRefused changeFailure = iota
	// changeNotMade: the machine did not make the change, but may do so later.
	changeNotMade
	// changeUnknown: the result is unknown.
	changeUnknown
)

// changeFailureOf returns the changeFailure for an error. Unless the error shows that nothing changed, the result is unknown.
func changeFailureOf(class nodeerror.Class) changeFailure {
	switch class {
	case nodeerror.Rejected:
		return changeRefused
	case nodeerror.Busy, nodeerror.Denied, nodeerror.InvalidAccess:
		return changeNotMade
	default:
		return changeUnknown
	}
}

// hadLeftMaintenance reports whether a machine had left maintenance mode at the last reconcile.
// After a failed installation it reboots and comes back without its configuration.
func hadLeftMaintenance(m *v1alpha1.TalosMachine) bool {
	switch reason := reasonOf(&m.Status, v1alpha1.ConditionReady); reason {
	case v1alpha1.ReasonLeavingMaintenance, v1alpha1.ReasonAnotherMachine, v1alpha1.ReasonClusterNotFound, v1alpha1.ReasonEndpointNotSet,
		v1alpha1.ReasonBundleNotFound, v1alpha1.ReasonBundleInvalid, v1alpha1.ReasonBundleNotForThisCluster:
		return false
	default:
		// Before the first reconcile, Ready has a reason of package machineconfiguration.
		return meanings()[reason].condition == v1alpha1.ConditionReady
	}
}
