package machines

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/client"
)

const withdrawLong = `Withdraw the approval or the rejection of a machine. It then waits for approval, and the server
sends it no configuration and no changes.

A machine that already has its configuration keeps it: the node keeps running in its cluster. Reject a machine or delete its
TalosMachine only after you withdrew the approval. You can approve the machine again.

To take a machine out of its cluster, keep its approval, and use "machine erase" or "machine replace".`

const withdrawExample = `  # Withdraw the approval before the configuration is sent
  kubectl fieldplane machine withdraw 7MK1J33`

func newWithdrawCommand(env connection.Environment) *cobra.Command {
	yes := false
	cmd := newMachineVerb(env, machineVerb{
		name: "withdraw", short: "Withdraw the approval or the rejection of a machine", long: withdrawLong, example: withdrawExample,
		suggestFor: []string{"unapprove", "unreject"},
		completes: func(machine *v1alpha1.TalosMachine) bool {
			return v1alpha1.IsApproved(machine) || machine.Spec.Rejected != nil
		},
		run: withMachine(func(ctx context.Context, t client.Target, shown *v1alpha1.TalosMachine) error {
			return withdraw(ctx, env, t, shown, yes)
		}),
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation")
	return cmd
}

func withdraw(ctx context.Context, env connection.Environment, t client.Target, shown *v1alpha1.TalosMachine, yes bool) error {
	printIdentity(env.Out, shown, env.Clock.Now())
	if shown.Spec.Rejected != nil {
		return withdrawRejection(ctx, env, t, shown)
	}
	if !v1alpha1.IsApproved(shown) {
		fmt.Fprintf(env.Out, "\n%s is neither approved nor rejected. Nothing to do.\n", resourceName(shown.Name))
		return nil
	}
	printConsequences(env.Out, shown)
	if err := env.ConfirmUnless(yes, "Withdraw the approval?", "withdrawn"); err != nil {
		return err
	}
	wanted := client.WithoutApproval(shown)
	// The resourceVersion is that of the machine that was shown.
	if _, err := client.UpdateApproval(ctx, t, "withdraw the approval", wanted, metav1.UpdateOptions{}); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "%s is no longer approved\n", resourceName(shown.Name))
	return nil
}

func withdrawRejection(ctx context.Context, env connection.Environment, t client.Target, shown *v1alpha1.TalosMachine) error {
	wanted := shown.DeepCopy()
	wanted.Spec.Rejected = nil
	if _, err := client.UpdateApproval(ctx, t, "withdraw the rejection", wanted, metav1.UpdateOptions{}); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "\n%s is no longer rejected and waits for approval\n", resourceName(shown.Name))
	return nil
}

// printConsequences explains what the withdrawal stops.
func printConsequences(out io.Writer, machine *v1alpha1.TalosMachine) {
	sent := machine.Status.Configuration
	switch {
	case v1alpha1.IsConfigured(machine):
		fmt.Fprint(out, "\nThis stops configuration changes, a waiting reboot and the monitoring of the node.\n")
		node := "It"
		if machine.Status.NodeName != "" {
			node = "Node " + client.Clean(machine.Status.NodeName)
		}
		fmt.Fprintf(out,
			"It does not stop the machine. %s keeps running in the cluster, with the cluster's secrets, until you drain and wipe it.\n",
			node)
	case sent != nil && sent.IntendedAt != nil:
		fmt.Fprint(out, "\nThis stops further attempts to send the configuration.\n"+
			"An attempt has already begun: the machine may have its configuration, install it and join the cluster.\n")
	default:
		fmt.Fprint(out, "\nNo configuration was sent. The machine stays unchanged and waits for approval.\n")
	}
}
