package machines

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
)

const withdrawLong = `Withdraw the approval or the rejection of a machine. It then waits for approval, and the server
sends it no configuration and no changes.

A machine that already has its configuration keeps it: the node keeps running in its cluster. Reject a machine or delete its
TalosMachine only after you withdrew the approval. You can approve the machine again.

To take a machine out of its cluster, keep its approval, and use "machine erase" or "machine replace".`

const withdrawExample = `  # Withdraw the approval before the configuration is sent
  kubectl fieldplane machine withdraw 7MK1J33`

// withdrawCommand is one run of the command.
type withdrawCommand struct {
	connection.Environment
	client.Target

	machine string
	yes     bool
}

func newWithdrawCommand(env connection.Environment) *cobra.Command {
	yes := false
	cmd := newMachineVerb(env, machineVerb{
		name: "withdraw", short: "Withdraw the approval or the rejection of a machine", long: withdrawLong, example: withdrawExample,
		suggestFor: []string{"unapprove", "unreject"},
		completes: func(machine *v1alpha1.TalosMachine) bool {
			return v1alpha1.IsApproved(machine) || machine.Spec.Rejected != nil
		},
		run: func(ctx context.Context, t client.Target, machine string) error {
			return withdrawCommand{Environment: env, Target: t, machine: machine, yes: yes}.run(ctx)
		},
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation")
	return cmd
}

func (w withdrawCommand) run(ctx context.Context) error {
	shown, err := client.GetMachine(ctx, w.Target, w.machine)
	if err != nil {
		return err
	}
	printIdentity(w.Out, shown, w.Clock.Now())
	if shown.Spec.Rejected != nil {
		return w.withdrawRejection(ctx, shown)
	}
	if !v1alpha1.IsApproved(shown) {
		fmt.Fprintf(w.Out, "\n%s is neither approved nor rejected. Nothing to do.\n", resourceName(w.machine))
		return nil
	}
	printConsequences(w.Out, shown)
	if !w.yes {
		if err := w.Confirm(terminal.Question{Text: "Withdraw the approval?", Done: "withdrawn", Flag: "--yes"}); err != nil {
			return err
		}
	}
	wanted := shown.DeepCopy()
	wanted.Spec.Approved = ptr.To(false)
	// The resourceVersion is that of the machine that was shown.
	if _, err := client.UpdateApproval(ctx, w.Target, "withdraw the approval", wanted, metav1.UpdateOptions{}); err != nil {
		return err
	}
	fmt.Fprintf(w.Out, "%s is no longer approved\n", resourceName(w.machine))
	return nil
}

func (w withdrawCommand) withdrawRejection(ctx context.Context, shown *v1alpha1.TalosMachine) error {
	wanted := shown.DeepCopy()
	wanted.Spec.Rejected = nil
	if _, err := client.UpdateApproval(ctx, w.Target, "withdraw the rejection", wanted, metav1.UpdateOptions{}); err != nil {
		return err
	}
	fmt.Fprintf(w.Out, "\n%s is no longer rejected and waits for approval\n", resourceName(w.machine))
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
