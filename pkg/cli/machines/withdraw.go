package machines

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
)

const withdrawLong = `Withdraw a machine's approval or rejection. It then waits for approval, and the server
sends it no configuration and no changes.

A machine that already has its configuration keeps it: the node keeps running in its cluster. Reject a machine or delete its
TalosMachine only after withdrawing the approval. You can approve the machine again.

To remove a machine from its cluster, keep its approval, and use "machine erase" or "machine replace".`

const withdrawExample = `  # Withdraw the approval before the configuration is sent
  kubectl fieldplane machine withdraw 7MK1J33`

func newWithdrawCommand(env connection.Environment) *cobra.Command {
	yes := false
	cmd := newMachineVerb(env, machineVerb{
		name: "withdraw", short: "Withdraw a machine's approval or rejection", long: withdrawLong, example: withdrawExample,
		suggestFor: []string{"unapprove", "unreject"},
		completes: func(machine *v1alpha1.TalosMachine) bool {
			return v1alpha1.SpecApproves(machine) || machine.Spec.Rejected != nil
		},
		run: withMachine(func(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosMachine) error {
			return withdraw(ctx, env, t, shown, yes)
		}),
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Skip the confirmation prompt")
	return cmd
}

func withdraw(ctx context.Context, env connection.Environment, t frontend.Target, shown *v1alpha1.TalosMachine, yes bool) error {
	if shown.Spec.Rejected != nil {
		return withdrawRejection(ctx, env, t, shown)
	}
	if !v1alpha1.SpecApproves(shown) {
		fmt.Fprintf(env.Out, "%s is neither approved nor rejected. Nothing to do.\n", machinename.Of(shown))
		return nil
	}
	printIdentity(env.Preview(yes), shown, env.Clock.Now())
	warnOfEach(env.Terminal, machinerisk.OfWithdrawal(shown))
	if err := env.ConfirmUnless(yes, "Withdraw the approval?", "withdrawn"); err != nil {
		return err
	}
	wanted := frontend.WithoutApproval(shown)
	// wanted keeps the resourceVersion of the machine that was shown, so the update fails if the machine has changed since then.
	if _, err := frontend.UpdateApproval(ctx, t, "withdraw the approval", wanted, metav1.UpdateOptions{}); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "%s is no longer approved\n", machinename.Of(shown))
	return nil
}

func withdrawRejection(ctx context.Context, env connection.Environment, t frontend.Target, shown *v1alpha1.TalosMachine) error {
	if err := frontend.WithdrawRejection(ctx, t, shown); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "%s is no longer rejected and waits for approval\n", machinename.Of(shown))
	return nil
}
