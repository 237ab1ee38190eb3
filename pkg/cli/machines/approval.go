package machines

import (
	"context"
	"fmt"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// fingerprintStart is the number of characters of a fingerprint that an approver has to type.
const fingerprintStart = 8

// Approval is the approval of a machine that a page showed.
type Approval struct {
	Machine string `json:"machine"`
	// Review is the hash of the review on the page. Without it, the page only asks for the review.
	Review   string               `json:"review,omitempty"`
	Role     v1alpha1.MachineRole `json:"role"`
	Disk     string               `json:"disk"`
	Hostname string               `json:"hostname"`
	// Fingerprint is its beginning, as the user typed it from the machine's own screen.
	Fingerprint string `json:"fingerprint"`
	// AcceptShared accepts hardware that another machine has too. Renew accepts that the disk is erased again.
	AcceptShared bool `json:"acceptShared"`
	Renew        bool `json:"renew,omitempty"`
}

// Approve returns the review of an approval. If the approval has the hash of this review, it also approves the machine.
func Approve(ctx context.Context, env connection.Environment, t connection.Target, approval Approval) (*v1alpha1.MachineReview, error) {
	machine, err := getMachine(ctx, t, approval.Machine)
	if err != nil {
		return nil, err
	}
	typed := strings.TrimSpace(approval.Fingerprint)
	seen := hardwareOf(machine).Fingerprint
	switch {
	case len(typed) < fingerprintStart:
		return nil, terminal.NewError(fmt.Sprintf("the first %d characters of the fingerprint are missing", fingerprintStart),
			"Read them on the machine's own screen.")
	case seen == "":
		return nil, terminal.NewError("the fingerprint of the machine is not known yet", "Wait for the next search.")
	case !strings.HasPrefix(seen, typed):
		return nil, terminal.NewError("DO NOT APPROVE: the machine at this address has another fingerprint than its screen shows",
			"Read the last line \"server certificate issued\" again, and wait a minute for the next search. "+
				"If they still differ, find out which machine answers.")
	}
	flags := approveFlags{
		role:         string(approval.Role),
		hostname:     approval.Hostname,
		disk:         approval.Disk,
		fingerprint:  seen,
		acceptShared: approval.AcceptShared,
	}
	values, err := flags.parse()
	if err != nil {
		return nil, err
	}
	env.Terminal = env.Silent()
	command := approveCommand{
		Environment: env, Target: t, machine: approval.Machine, values: values,
		yes: true, renew: approval.Renew, reviewHash: approval.Review,
	}
	reviewed, err := command.requestReview(ctx)
	if err != nil {
		return nil, err
	}
	if approval.Review == "" {
		return reviewed.review, nil
	}
	if err := command.confirm(reviewed); err != nil {
		return nil, err
	}
	return reviewed.review, command.write(ctx, reviewed)
}
