package restored

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// After the store was restored from a snapshot, it may contain approvals and operations that users no longer want. This file withdraws
// them, so that the server changes no machine until a user asks again.

// machines withdraws the approvals and operations that the snapshot has not completed. It returns the number of changed machines.
func (p *Processor) machines(ctx context.Context, mark Mark) (int, error) {
	incomplete := func(m *v1alpha1.TalosMachine) bool { return hasUnusedApproval(m, mark) || hasOpenOperation(m) }
	names, err := listNames(ctx, p.Client.TalosV1alpha1().TalosMachines(metav1.NamespaceAll).List, incomplete)
	if err != nil {
		return 0, fmt.Errorf("talosmachines: %w", err)
	}
	return changeEach(ctx, names, func(ctx context.Context, name types.NamespacedName) (bool, error) { return p.machine(ctx, name, mark) })
}

// hasUnusedApproval reports whether the server would configure or update the machine because of an approval in the snapshot.
func hasUnusedApproval(m *v1alpha1.TalosMachine, mark Mark) bool {
	approvedAfterRestore := m.Status.Approval != nil && mark.cameBefore(m, &m.Status.Approval.ApprovedAt)
	if !v1alpha1.SpecApproves(m) || approvedAfterRestore {
		return false
	}
	// A machine that has never got a configuration has not used its approval.
	if m.Status.Configuration == nil || m.Status.Configuration.AppliedAt == nil {
		return true
	}
	operation := m.Status.Operation
	// For a configured machine, the approval is unused if a configuration change has not been sent yet.
	return operation.Is(v1alpha1.OperationConfigure) && operation.In(v1alpha1.StepWaiting, v1alpha1.StepChecking)
}

// hasOpenOperation reports whether an operation waits or is underway, or has consent that another attempt could use.
func hasOpenOperation(m *v1alpha1.TalosMachine) bool {
	operation := m.Status.Operation
	if operation == nil {
		return false
	}
	if operation.Step == v1alpha1.StepFailed {
		return operation.Consent != nil
	}
	return true
}

// stopOperation keeps the operation of a machine from continuing, and returns the message for users. A waiting operation is removed, and
// one that is underway fails. In each case the user's consent is withdrawn, because the plant may have changed since it was given.
func stopOperation(status *v1alpha1.TalosMachineStatus, mark Mark, now metav1.Time) string {
	operation := status.Operation
	operation.Consent = nil
	// The assessment lists the blockers and effects at the time of the snapshot, so it is out of date too.
	operation.Assessment = v1alpha1.Assessment{}
	switch {
	case operation.Step == v1alpha1.StepWaiting:
		status.Operation = nil
		return fmt.Sprintf("%s and the operation %s had not begun. It is void, and so is its consent", mark, operation.Type)
	case operation.Underway():
		operation.Message = fmt.Sprintf("%s and the operation %s was in step %s. Check the machine and its Node, which may be cordoned. "+
			"Then request it again, or resume the upgrade", mark, operation.Type, operation.Step)
		operation.Step = v1alpha1.StepFailed
		operation.StepStartedAt = &now
		return operation.Message
	}
	// The operation has already failed, and only its consent was left.
	return fmt.Sprintf("%s, so the consent to the operation %s is void", mark, operation.Type)
}

// machine calls withdraw, and repeats it after a conflict.
func (p *Processor) machine(ctx context.Context, name types.NamespacedName, mark Mark) (changed bool, err error) {
	err = retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		withdrawn, err := p.withdraw(ctx, name, mark)
		changed = changed || withdrawn
		return work.IgnoreNotFound(err)
	})
	if err != nil {
		return changed, fmt.Errorf("TalosMachine %s: %w", name, err)
	}
	return changed, nil
}

// withdraw withdraws the unused approval and the open operation of a machine, and reports whether it had any. It writes the status with the
// explanation first, so that users never see a withdrawn approval without an explanation.
func (p *Processor) withdraw(ctx context.Context, name types.NamespacedName, mark Mark) (bool, error) {
	machines := p.Client.TalosV1alpha1().TalosMachines(name.Namespace)
	stored, err := machines.Get(ctx, name.Name, metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	approvalLapses := hasUnusedApproval(stored, mark)
	if !approvalLapses && !hasOpenOperation(stored) {
		return false, nil
	}

	desired := stored.DeepCopy()
	var message string
	if hasOpenOperation(stored) {
		message = stopOperation(&desired.Status, mark, metav1.NewTime(p.Clock.Now()))
	}
	if approvalLapses {
		// Only one Event is sent, so this message replaces that of the operation.
		message = explainLapse(stored, mark)
	}
	// Keep the cause of an earlier lapse: an approver must know that the machine was erased.
	if approvalLapses && !v1alpha1.HasLapsed(stored) {
		meta.SetStatusCondition(&desired.Status.Conditions, metav1.Condition{
			Type: v1alpha1.ConditionApprovalLapsed, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonRestored, Message: message,
			ObservedGeneration: stored.Generation, LastTransitionTime: metav1.NewTime(p.Clock.Now()),
		})
	}
	if !equality.Semantic.DeepEqual(stored.Status, desired.Status) {
		if desired, err = machines.UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: fieldManager}); err != nil {
			return false, err
		}
	}
	if approvalLapses {
		desired.Spec.Approved = new(false)
		desired, err = machines.UpdateApproval(ctx, desired.Name, desired, metav1.UpdateOptions{FieldManager: fieldManager})
		if err != nil {
			return false, err
		}
	}
	p.sendEvent("TalosMachine", desired, v1alpha1.SchemeGroupVersion.String(), message)
	return true, nil
}

// explainLapse returns the message: what was approved, by whom, and what to do.
func explainLapse(m *v1alpha1.TalosMachine, mark Mark) string {
	notSent := "its configuration had not been sent"
	if v1alpha1.IsConfigured(m) {
		notSent = "a change of its configuration had not been sent"
	}
	whichApproval := "the approval"
	if approval := m.Status.Approval; approval != nil && approval.User != "" {
		whichApproval = "the approval of " + approval.User
	}
	return fmt.Sprintf("%s and %s. So %s is void. Check the machine. %s", mark, notSent, whichApproval, v1alpha1.HowToRenew)
}
