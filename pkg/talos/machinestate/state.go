// Package machinestate derives the state of a TalosMachine: its name, its start time and the next step for a user. kubectl's table, the
// plugin, the console and the alarms all show this state, and the controllers end their messages with this next step.
package machinestate

import (
	"cmp"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// ReasonNotApproved is the reason of a configured machine whose approval was withdrawn. No condition has it.
const ReasonNotApproved = "NotApproved"

// Need is what a machine needs from a user.
type Need int

// The needs of a machine.
const (
	NeedsNothing Need = iota
	NeedsApproval
	NeedsReboot
	NeedsConsent
	NeedsRepair
)

// State is the most important fact about a machine.
type State struct {
	Phase talos.MachinePhase
	// Reason is the reason or the type of a condition, or an operation with its step. It is empty if the phase is the whole state.
	Reason string
	// Message explains the state. If a user must act, it ends with the next step.
	Message string
	// Since is nil if the time is not recorded, as for a withdrawal.
	Since *metav1.Time
	Need  Need
	// LostContact is true if a machine that has run no longer proves its identity. A wrong response counts as no response.
	LostContact bool
	// FromOperation is true if the state describes status.operation.
	FromOperation bool
}

// Name returns the phase and the reason, such as "Failed: BackInMaintenance".
func (s State) Name() string {
	if s.Reason == "" {
		return string(s.Phase)
	}
	return string(s.Phase) + ": " + s.Reason
}

// Of returns the state of a machine.
func Of(machine *talos.TalosMachine) State {
	state := WithoutOperation(machine)
	if operationComesFirst(machine, state) {
		return ofOperation(machine, state.Phase)
	}
	return state
}

// WithoutOperation returns the state that a machine has apart from its operation.
func WithoutOperation(machine *talos.TalosMachine) State {
	var state State
	if talos.IsApproved(machine) {
		state = ofApproved(machine)
	} else {
		state = ofUnapproved(machine)
	}
	state.Phase = phaseOf(machine)
	return state
}

// AwaitsApproval reports whether a machine needs an approver, for its first approval or for another one.
func AwaitsApproval(machine *talos.TalosMachine) bool {
	return WithoutOperation(machine).Need == NeedsApproval
}

// PlannedOutage reports whether an operation explains why a machine does not respond.
func PlannedOutage(machine *talos.TalosMachine) bool {
	return machine.Status.Operation.In(talos.StepRebooting, talos.StepRemoving, talos.StepErasing)
}

func phaseOf(machine *talos.TalosMachine) talos.MachinePhase {
	switch {
	// Discovery sets the condition before the cluster's controller sets the phase.
	case talos.IsWiped(machine):
		return talos.MachineFailed
	case talos.IsApproved(machine) || talos.IsConfigured(machine):
		return machine.Status.Phase
	case machine.Spec.Rejected != nil:
		return talos.MachineRejected
	default:
		return talos.MachinePending
	}
}

func ofUnapproved(machine *talos.TalosMachine) State {
	const toApprove = "Compare it with its console, then approve it with a role and an install disk"
	switch {
	case machine.Spec.Rejected != nil:
		state := State{Message: "it was rejected: " + prose.WithFullStop(machine.Spec.Rejected.Reason) + " " + toUnreject}
		if phaseOf(machine) != talos.MachineRejected {
			state.Reason = string(talos.MachineRejected)
		}
		return state
	case talos.HasLapsed(machine):
		return ofType(condition(machine, talos.ConditionApprovalLapsed), NeedsApproval)
	case talos.IsWiped(machine):
		return ofWiped(machine)
	case talos.IsConfigured(machine):
		const toManage = "To manage, erase or replace it, approve it"
		return State{Reason: ReasonNotApproved, Message: "it keeps its configuration, and gets no changes. " + toManage}
	case sharesHardware(machine):
		return ofSharing(machine, NeedsApproval)
	case hasMoved(machine):
		return State{Reason: talos.WarningOtherAddress, Message: "it waits for approval. " + toFollowMove(machine), Need: NeedsApproval}
	}
	state := State{Message: "it waits for approval. " + toApprove, Need: NeedsApproval}
	// Only a change of the spec can approve or reject a machine. So a machine with its first spec has waited since its creation.
	if machine.Generation <= 1 {
		state.Since = &machine.CreationTimestamp
	}
	return state
}

// ofApproved checks the conditions in the order in which they block a machine.
func ofApproved(machine *talos.TalosMachine) State {
	configured := condition(machine, talos.ConditionConfigured)
	ready := condition(machine, talos.ConditionReady)
	blocker := machine.BlockerForApprover()
	switch {
	case talos.IsWiped(machine):
		return ofWiped(machine)
	case machine.Status.Phase == talos.MachineRunning && isContactProblem(ready.Reason):
		state := ofReason(ready, NeedsRepair)
		state.LostContact = true
		return state
	case blocker != nil:
		state := State{Reason: blocker.Reason, Message: blocker.Message, Need: NeedsApproval}
		if isNotTrue(configured) {
			state.Since = &configured.LastTransitionTime
		}
		return state
	case isNotTrue(configured):
		return ofReason(configured, needFor(configured.Reason))
	case isNotTrue(ready) && machine.Status.Phase == talos.MachineInstalling:
		return ofInstallation(machine, ready)
	case isNotTrue(ready):
		return ofReason(ready, needFor(ready.Reason))
	}
	return ofHealthy(machine)
}

// ofHealthy returns the state of an approved machine whose conditions Configured and Ready show no problem.
func ofHealthy(machine *talos.TalosMachine) State {
	upToDate := condition(machine, talos.ConditionUpToDate)
	taints := condition(machine, talos.ConditionTaintsApplied)
	switch {
	case isTrue(machine, talos.ConditionPaused):
		return ofType(condition(machine, talos.ConditionPaused), NeedsNothing)
	case isTrue(machine, talos.ConditionRebootRequired):
		return ofType(condition(machine, talos.ConditionRebootRequired), NeedsReboot)
	case upToDate.Status == metav1.ConditionFalse:
		return ofReason(upToDate, needFor(upToDate.Reason))
	case isTrue(machine, talos.ConditionDrifted):
		return ofType(condition(machine, talos.ConditionDrifted), NeedsRepair)
	case taints.Status == metav1.ConditionFalse:
		return ofReason(taints, NeedsRepair)
	case sharesHardware(machine):
		return ofSharing(machine, NeedsNothing)
	}
	return State{Since: phaseStart(machine)}
}

// ofInstallation returns the state of a machine that installs Talos. It is normal that such a machine is not ready, or does not respond.
func ofInstallation(machine *talos.TalosMachine, ready metav1.Condition) State {
	state := ofReason(ready, needFor(ready.Reason))
	state.Since = phaseStart(machine)
	if isExpectedAtStart(ready.Reason) {
		state.Need = NeedsNothing
	}
	return state
}

func ofWiped(machine *talos.TalosMachine) State {
	state := ofType(condition(machine, talos.ConditionBackInMaintenance), NeedsApproval)
	if ready := condition(machine, talos.ConditionReady); ready.Reason == talos.ReasonInstallationFailed {
		state.Reason = ready.Reason
		state.Message = ready.Message
	}
	return state
}

func ofSharing(machine *talos.TalosMachine, need Need) State {
	state := ofType(condition(machine, talos.ConditionSharesHardware), need)
	state.Message = WithNextStep(machine, talos.ReasonSharesHardware, state.Message)
	return state
}

// operationComesFirst reports whether the operation of a machine is more important than its other state.
func operationComesFirst(machine *talos.TalosMachine, other State) bool {
	operation := machine.Status.Operation
	switch {
	case operation == nil || !talos.IsApproved(machine):
		return false
	case operation.Removes():
		return true
	// A wiped machine needs a new approval, which also ends its operation.
	case talos.IsWiped(machine):
		return false
	case operation.In(talos.StepFailed) || PlannedOutage(machine):
		return true
	case other.LostContact:
		return false
	case operation.Underway() || len(operation.OverridableBlockers()) > 0:
		return true
	case other.Need == NeedsReboot:
		// A requested reboot counts only if it applies the configuration that waits.
		pending := machine.Status.PendingConfigHash
		return operation.Requested() && (pending == "" || pending == operation.ConfigHash())
	default:
		return operation.Requested() || other.Reason == ""
	}
}

func ofOperation(machine *talos.TalosMachine, phase talos.MachinePhase) State {
	operation := machine.Status.Operation
	state := State{
		Phase:         phase,
		Reason:        fmt.Sprintf("%s:%s", operation.Type, operation.Step),
		Message:       operation.Message,
		Since:         cmp.Or(operation.StepStartedAt, &operation.CreatedAt),
		FromOperation: true,
	}
	switch {
	case operation.In(talos.StepFailed):
		state.Need = NeedsRepair
	case len(operation.OverridableBlockers()) > 0:
		state.Need = NeedsConsent
	}
	return state
}

// phaseStart returns when an approved machine has reached its phase, or nil. For a running machine, that is when it last became ready.
func phaseStart(machine *talos.TalosMachine) *metav1.Time {
	configuration := ptr.Deref(machine.Status.Configuration, talos.MachineConfiguration{})
	switch ready := condition(machine, talos.ConditionReady); {
	case ready.Status == metav1.ConditionTrue:
		return &ready.LastTransitionTime
	case machine.Status.Phase == talos.MachineApproved && machine.Status.Approval != nil:
		return &machine.Status.Approval.ApprovedAt
	default:
		return cmp.Or(configuration.AppliedAt, configuration.IntendedAt)
	}
}

// needFor returns NeedsNothing for the reasons that the server ends by itself, and for a pause, which a user has chosen.
func needFor(reason string) Need {
	switch reason {
	case talos.ReasonApplied, talos.ReasonAdopted, talos.ReasonMachineBusy, talos.ReasonPaused,
		talos.ReasonUpdating, talos.ReasonWaitingForLock, talos.ReasonWaitingForUpgrade:
		return NeedsNothing
	}
	return NeedsRepair
}

func isContactProblem(readyReason string) bool {
	switch readyReason {
	case talos.ReasonUnreachable, talos.ReasonNodeError, talos.ReasonUntrusted, talos.ReasonIdentityMismatch, talos.ReasonClockSkew,
		talos.ReasonEndpointInvalid, talos.ReasonLeavingMaintenance:
		return true
	}
	return false
}

func isExpectedAtStart(readyReason string) bool {
	switch readyReason {
	case talos.ReasonUnreachable, talos.ReasonNodeError, talos.ReasonLeavingMaintenance, talos.ReasonNotRunning:
		return true
	}
	return false
}

func sharesHardware(machine *talos.TalosMachine) bool {
	return isTrue(machine, talos.ConditionSharesHardware) && !machine.Spec.AcceptSharedHardware
}

// hasMoved reports whether discovery has found a machine without a configuration at another address than spec.endpoint.
func hasMoved(machine *talos.TalosMachine) bool {
	observed := machine.Status.ObservedEndpoint
	return !talos.IsConfigured(machine) && observed != "" && observed != machine.Spec.Endpoint
}

// condition returns a condition of a machine. It is empty if the machine does not have it.
func condition(machine *talos.TalosMachine, conditionType string) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(machine.Status.Conditions, conditionType), metav1.Condition{})
}

func isTrue(machine *talos.TalosMachine, conditionType string) bool {
	return meta.IsStatusConditionTrue(machine.Status.Conditions, conditionType)
}

func isNotTrue(c metav1.Condition) bool {
	return c.Status == metav1.ConditionFalse || c.Status == metav1.ConditionUnknown
}

func ofReason(c metav1.Condition, need Need) State {
	return State{Reason: c.Reason, Message: c.Message, Since: &c.LastTransitionTime, Need: need}
}

func ofType(c metav1.Condition, need Need) State {
	return State{Reason: c.Type, Message: c.Message, Since: &c.LastTransitionTime, Need: need}
}
