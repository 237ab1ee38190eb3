package machines

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

const rejectLong = `Reject a machine. It stays visible with the reason, and no user can approve it until you run "machine withdraw".

Withdraw the approval of an approved machine first.`

const rejectExample = `  # Reject a machine that must not join
  kubectl fieldplane machine reject 7MK1J33 --reason 'returned to the supplier'

  # List rejected machines with the reason
  kubectl fieldplane machine list`

func newRejectCommand(env connection.Environment) *cobra.Command {
	reason := ""
	cmd := newMachineVerb(env, machineVerb{
		name: "reject", usage: "--reason TEXT", short: "Reject a machine, with a reason", long: rejectLong, example: rejectExample,
		completes: func(machine *v1alpha1.TalosMachine) bool {
			return !v1alpha1.IsApproved(machine) && machine.Spec.Rejected == nil
		},
		check: func() error {
			reason = strings.TrimSpace(reason)
			return frontend.RequireRejectionReason(reason)
		},
		run: withMachine(func(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosMachine) error {
			return reject(ctx, env, t, shown, reason)
		}),
	})
	cmd.Flags().StringVar(&reason, "reason", "", "Reason, visible to all users who can read the machine")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

func reject(ctx context.Context, env connection.Environment, t frontend.Target, shown *v1alpha1.TalosMachine, reason string) error {
	if shown.Spec.Rejected != nil && shown.Spec.Rejected.Reason == reason {
		fmt.Fprintf(env.Out, "%s is already rejected for this reason. Nothing to do.\n", machinename.Of(shown))
		return nil
	}
	if err := frontend.Reject(ctx, t, shown, reason); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "%s is rejected\n", machinename.Of(shown))
	return nil
}
