package machines

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const rejectLong = `Reject a machine. It stays visible with the reason, and no user can approve it until you run "machine withdraw".

Withdraw the approval of an approved machine first. If the machine changes after it was shown, nothing is written.`

const rejectExample = `  # Reject a machine that must not join
  kubectl fieldplane machine reject 7MK1J33 --reason 'returned to the supplier'

  # List rejected machines with the reason
  kubectl fieldplane machine list`

// rejection is one run of reject.
type rejection struct {
	connection.Environment
	connection.Target

	machine string
	reason  string
}

func newRejectCommand(env connection.Environment) *cobra.Command {
	reason := ""
	cmd := newMachineVerb(env, machineVerb{
		name: "reject", usage: "--reason TEXT", short: "Reject a machine, with a reason", long: rejectLong, example: rejectExample,
		completes: func(machine *v1alpha1.TalosMachine) bool {
			return !v1alpha1.IsApproved(machine) && machine.Spec.Rejected == nil
		},
		check: func() error {
			reason = strings.TrimSpace(reason)
			return requireReason(reason)
		},
		run: func(ctx context.Context, t connection.Target, machine string) error {
			return rejection{Environment: env, Target: t, machine: machine, reason: reason}.run(ctx)
		},
	})
	cmd.Flags().StringVar(&reason, "reason", "", "Reason, visible to all users who can read the machine")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

func requireReason(reason string) error {
	if reason == "" {
		return terminal.NewError("the reason is missing", "Add --reason. All users who can read the machine see it.")
	}
	return nil
}

func (r rejection) run(ctx context.Context) error {
	shown, err := getMachine(ctx, r.Target, r.machine)
	if err != nil {
		return err
	}
	printIdentity(r.Out, shown, r.Clock.Now())

	if shown.Spec.Rejected != nil && shown.Spec.Rejected.Reason == r.reason {
		fmt.Fprintf(r.Out, "\n%s is already rejected for this reason. Nothing to do.\n", resourceName(r.machine))
		return nil
	}
	wanted := shown.DeepCopy()
	wanted.Spec.Rejected = &v1alpha1.MachineRejection{Reason: r.reason}
	// The resourceVersion is that of the machine that was shown.
	if _, err := updateApproval(ctx, r.Target, "reject the machine", wanted, metav1.UpdateOptions{}); err != nil {
		return withAdvice(err, adviceByCause{
			"spec.approved": "Withdraw the approval first: " + pluginCommand(r.Namespace, "machine withdraw", r.machine),
		})
	}
	fmt.Fprintf(r.Out, "\n%s rejected\n", resourceName(r.machine))
	return nil
}

// Reject rejects a machine as the command does.
func Reject(ctx context.Context, env connection.Environment, t connection.Target, machine, reason string) error {
	reason = strings.TrimSpace(reason)
	if err := requireReason(reason); err != nil {
		return err
	}
	env.Terminal = env.Silent()
	return rejection{Environment: env, Target: t, machine: machine, reason: reason}.run(ctx)
}
