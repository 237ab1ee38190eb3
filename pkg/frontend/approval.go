package frontend

import (
	"cmp"
	"context"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// Approver approves Talos machines in two steps. A dry run returns the review: what the server would do to the machine. The real request
// has the hash of that review, so the server does only what the user has seen. A renewal is a new approval for a machine that has
// lost its configuration.
type Approver struct {
	Target
	// Advice is added to the objections of the server. It may be nil.
	Advice AdviceByCause
	// Tolerated is the reason of the blockers that the caller handles itself.
	Tolerated string
}

// ReviewedApproval is an approval that the server has checked.
type ReviewedApproval struct {
	// Shown is the stored machine. Wanted has the approval and the hash of its review.
	Shown, Wanted *talos.TalosMachine
	Review        *talos.MachineReview
}

// Unchanged reports whether the approval would change nothing.
func (r *ReviewedApproval) Unchanged() bool {
	inEffect := talos.IsApproved(r.Shown) && r.Review.Renewal == nil
	return inEffect && equality.Semantic.DeepEqual(r.Shown.Spec, r.Wanted.Spec)
}

// Review sends an approval as a dry run. hash is that of a review that the user has seen, or "". renew is true if the user expects a
// renewal.
func (a Approver) Review(
	ctx context.Context, shown *talos.TalosMachine, values ApprovalValues, hash string, renew bool,
) (*ReviewedApproval, error) {
	// Keep the role of an approved machine. Otherwise the approver must choose it, because any editor may have set the stored one.
	if values.Role == "" && !talos.IsApproved(shown) {
		return nil, NewError("the role is missing",
			"Add --role worker, or --role controlplane for a machine that runs etcd and the Kubernetes control plane.")
	}
	wanted := values.ApplyTo(shown)
	// For a machine that is already approved, an extra dry run first finds out whether this is a change or a renewal.
	if talos.IsApproved(shown) {
		const anyReview = ""
		review, err := a.sendDryRun(ctx, wanted, anyReview)
		if err != nil {
			return nil, err
		}
		// Apply the values again as for a first approval. That drops the risks that the old approval has accepted, such as an
		// unverified fingerprint, so the approver must accept them again.
		if review.Renewal != nil {
			wanted = values.ApplyTo(WithoutApproval(shown))
		}
	}
	review, err := a.RequestUnblocked(ctx, wanted, hash)
	if err != nil {
		return nil, err
	}
	if renew && review.Renewal == nil && !talos.HasLapsed(shown) {
		return nil, NewError("the approval needs no renewal", "Remove --renew.")
	}
	wanted.Status.Review = &talos.MachineReview{Hash: review.Hash}
	return &ReviewedApproval{Shown: shown, Wanted: wanted, Review: review}, nil
}

const toApprove = "approve the machine"

// RequestUnblocked returns the review of an approval, or an error if it has a blocker.
func (a Approver) RequestUnblocked(ctx context.Context, wanted *talos.TalosMachine, hash string) (*talos.MachineReview, error) {
	review, err := a.sendDryRun(ctx, wanted, hash)
	if err != nil {
		return nil, err
	}
	for _, blocker := range review.Blockers {
		if blocker.Reason != a.Tolerated {
			return nil, explainBlocker(blocker, a.Advice)
		}
	}
	return review, nil
}

// sendDryRun returns the review of an approval. With a hash, the server refuses any other review.
func (a Approver) sendDryRun(ctx context.Context, wanted *talos.TalosMachine, hash string) (*talos.MachineReview, error) {
	sent := wanted.DeepCopy()
	sent.Status.Review = &talos.MachineReview{Hash: hash}
	checked, err := UpdateApproval(ctx, a.Target, toApprove, sent, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
	if err != nil {
		return nil, withAdvice(err, a.Advice)
	}
	if checked.Status.Review == nil {
		return nil, NewError("the server sent no review; nothing was written",
			"Compare the versions: kubectl fieldplane --version")
	}
	return checked.Status.Review, nil
}

// SameSpecAndHardware reports whether two versions of a machine are equal for its approver.
func SameSpecAndHardware(a, b *talos.TalosMachine) bool {
	return equality.Semantic.DeepEqual(a.Spec, b.Spec) && equality.Semantic.DeepEqual(a.Status.Hardware, b.Status.Hardware)
}

// Write stores the approval, against the resourceVersion and the review that were shown.
func (a Approver) Write(ctx context.Context, approval *ReviewedApproval) error {
	_, err := UpdateApproval(ctx, a.Target, toApprove, approval.Wanted, metav1.UpdateOptions{})
	return err
}

// WithoutApproval returns the machine without its approval.
func WithoutApproval(machine *talos.TalosMachine) *talos.TalosMachine {
	out := machine.DeepCopy()
	out.Spec.Approved = new(false)
	return out
}

// ReplaceApproval is UpdateApproval with retries after conflicts, which occur because controllers update the status at any time. read
// is the version on which the user has decided. The function retries only while the machine has the same spec, hardware and drift
// (changes made directly on the machine). Otherwise it returns the conflict.
func ReplaceApproval(ctx context.Context, t Target, operation string, read, wanted *talos.TalosMachine) (err error) {
	const attempts = 5
	for range attempts {
		wanted.ResourceVersion = read.ResourceVersion
		if _, err = UpdateApproval(ctx, t, operation, wanted, metav1.UpdateOptions{}); !apierrors.IsConflict(err) {
			break
		}
		current, readErr := GetMachine(ctx, t, read.Name)
		if readErr != nil {
			break
		}
		if !SameSpecAndHardware(current, read) || current.Status.Drift != read.Status.Drift {
			break
		}
		read = current
	}
	return err
}

// explainBlocker returns the error for a blocker in the review of a machine.
func explainBlocker(blocker talos.ReviewWarning, advice AdviceByCause) error {
	problem := Clean(blocker.Message)
	if blocker.Reason == talos.ReasonFingerprintMismatch {
		problem = "DO NOT APPROVE: " + problem
	}
	return NewError(problem, cmp.Or(advice[blocker.Reason], "Fix the problem and run the command again."))
}

// RequireRejectionReason refuses an empty reason.
func RequireRejectionReason(reason string) error {
	if reason == "" {
		return NewError("the reason is missing", "Add --reason. All users who can read the machine see it.")
	}
	return nil
}

// Reject rejects a machine, unless it has changed since it was shown.
func Reject(ctx context.Context, t Target, shown *talos.TalosMachine, reason string) error {
	wanted := shown.DeepCopy()
	wanted.Spec.Rejected = &talos.MachineRejection{Reason: reason}
	_, err := UpdateApproval(ctx, t, "reject the machine", wanted, metav1.UpdateOptions{})
	return withAdvice(err, AdviceByCause{
		"spec.approved": "Withdraw the approval first: " + prose.PluginCommand(t.Namespace, "machine withdraw", machinename.Of(shown)),
	})
}

// WithdrawRejection ends the rejection of a machine, unless it has changed since it was shown.
func WithdrawRejection(ctx context.Context, t Target, shown *talos.TalosMachine) error {
	wanted := shown.DeepCopy()
	wanted.Spec.Rejected = nil
	_, err := UpdateApproval(ctx, t, "withdraw the rejection", wanted, metav1.UpdateOptions{})
	return err
}

// UpdateApproval writes the approval of a machine, against the resourceVersion that it carries.
func UpdateApproval(
	ctx context.Context, t Target, operation string, machine *talos.TalosMachine, options metav1.UpdateOptions,
) (*talos.TalosMachine, error) {
	stored, err := t.Client.TalosV1alpha1().TalosMachines(t.Namespace).UpdateApproval(ctx, machine.Name, machine, options)
	if err != nil {
		return nil, MachineRequest{
			Operation: operation, Namespace: t.Namespace, Machine: machine.Name, Permission: approvePermission(),
			Writes: len(options.DryRun) == 0 || !OutcomeUnknown(err), // A dry run cannot have stored anything.
		}.Explain(err)
	}
	return stored, nil
}
