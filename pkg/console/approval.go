package console

import (
	"context"
	"fmt"
	"strings"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// fingerprintStart is the number of characters of a fingerprint that an approver has to type.
const fingerprintStart = 8

// Approval is the approval of a machine that a page showed.
type Approval struct {
	Machine string `json:"machine"`
	// Review is the hash of the review on the page. Without it, the page only asks for the review.
	Review   string            `json:"review,omitempty"`
	Role     talos.MachineRole `json:"role"`
	Disk     string            `json:"disk"`
	Hostname string            `json:"hostname"`
	// Fingerprint is its beginning, as the user typed it from the machine's own screen.
	Fingerprint string `json:"fingerprint"`
	// AcceptShared accepts hardware that another machine has too. Renew accepts the renewal of an earlier approval.
	AcceptShared bool `json:"acceptShared"`
	Renew        bool `json:"renew,omitempty"`
	// KeepUnverified keeps the declared trust mode Unverified. A fingerprint is then compared, but not stored.
	KeepUnverified bool `json:"keepUnverified,omitempty"`
}

// approve is called twice for each approval. Without approval.Review, it only returns the review: what the approval would do to the
// machine. When the page sends the hash of that review back, it approves the machine.
func approve(ctx context.Context, t frontend.Target, approval Approval) (*talos.MachineReview, error) {
	machine, err := frontend.GetMachine(ctx, t, approval.Machine)
	if err != nil {
		return nil, err
	}
	values, err := valuesOf(machine, approval)
	if err != nil {
		return nil, err
	}
	approver := frontend.Approver{Target: t}
	reviewed, err := approver.Review(ctx, machine, values, approval.Review, approval.Renew)
	switch {
	case err != nil:
		return nil, err
	case approval.Review == "":
		return reviewed.Review, nil
	case reviewed.Review.Renewal != nil && !approval.Renew:
		return nil, frontend.NewError("the approval needs a renewal, which erases the install disk unless Talos is still on it. "+
			"Review it again", "")
	}
	return reviewed.Review, approver.Write(ctx, reviewed)
}

// valuesOf returns the values that the user has chosen in the form.
func valuesOf(machine *talos.TalosMachine, approval Approval) (frontend.ApprovalValues, error) {
	if view.IsInstalled(machine) {
		// Keep its settings. The machine proves its identity with the cluster's keys, and no longer shows a fingerprint.
		return frontend.ApprovalValues{
			Role: machine.Spec.Role, AcceptUnverified: machine.Spec.Trust.HasMode(talos.TrustUnverified),
			AcceptShared: approval.AcceptShared || machine.Spec.AcceptSharedHardware && frontend.SharedWith(machine) == "",
		}, nil
	}
	fingerprint, err := verifiedFingerprint(machine, approval)
	if err != nil {
		return frontend.ApprovalValues{}, err
	}
	values := frontend.ApprovalValues{
		Role: approval.Role, Hostname: strings.TrimSpace(approval.Hostname), Fingerprint: fingerprint, AcceptShared: approval.AcceptShared,
	}
	if approval.KeepUnverified {
		values.Fingerprint = ""
		values.AcceptUnverified = true
	}
	// Keep a selector that names the chosen disk. A path in its place would make the server refuse the machine's manifest.
	if approval.Disk != "" && approval.Disk != view.DeclaredDisk(machine) {
		values.Install = &talos.MachineInstall{Disk: approval.Disk}
	}
	return values, values.Check()
}

// withdrawRejection lets a rejected machine wait for approval again.
func withdrawRejection(ctx context.Context, t frontend.Target, name string) error {
	machine, err := frontend.GetMachine(ctx, t, name)
	if err != nil || machine.Spec.Rejected == nil {
		return err
	}
	return frontend.WithdrawRejection(ctx, t, machine)
}

// verifiedFingerprint returns the whole fingerprint that the user has begun to type. A worker needs none, and the result is then empty.
func verifiedFingerprint(machine *talos.TalosMachine, approval Approval) (string, error) {
	typed := strings.TrimSpace(approval.Fingerprint)
	reported := frontend.HardwareOf(machine).Fingerprint
	switch {
	case typed == "" && approval.Role == talos.RoleWorker:
		return "", nil
	case len(typed) < fingerprintStart:
		return "", frontend.NewError(fmt.Sprintf("type the first %d characters of the fingerprint", fingerprintStart), "")
	case reported == "":
		return "", frontend.NewError("the fingerprint of the machine is not known yet. Wait for the next search", "")
	case !strings.HasPrefix(reported, typed):
		return "", frontend.NewError("DO NOT APPROVE: the machine at this address has another fingerprint than its screen shows. "+
			"Read the last line \"server certificate issued\" again, and wait a minute for the next search. "+
			"If they still differ, find out which machine responds", "")
	}
	return reported, nil
}
