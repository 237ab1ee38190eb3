package machines

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

const eraseLong = `Remove a running machine from its cluster, and erase its configuration and its data. The machine returns to
maintenance mode and waits for approval. For an unresponsive machine, use "machine replace". Talos and the API call
this operation Reset.

The command lists what is erased and what is kept, and asks for the machine's name. The server refuses while a Unit,
etcd quorum or the fieldplane store needs the machine.`

const eraseExample = `  # Show what would be erased
  kubectl fieldplane machine erase mixer-1 --dry-run

  # In a script, confirm with the serial number, which no replacement inherits
  kubectl fieldplane machine erase mixer-1 --confirm 7MK1J33 --wait`

func newEraseCommand(env connection.Environment) *cobra.Command {
	r := &removal{Environment: env, kind: v1alpha1.OperationReset}
	cmd := newMachineVerb(env, machineVerb{
		name: "erase", short: "Remove a machine from its cluster and erase it", long: eraseLong, example: eraseExample,
		suggestFor: []string{"reset", "wipe"},
		completes:  v1alpha1.IsConfigured,
		check:      r.check,
		run: withMachine(func(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosMachine) error {
			r.Target = t
			r.machine = shown
			return r.erase(ctx)
		}),
	})
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, "Show the effects and the refusals, but change nothing")
	cmd.Flags().StringVar(&r.confirmation, "confirm", "", "Machine name, to confirm non-interactively")
	r.addWaitFlags(cmd, "the machine is out of its cluster", removalTimeout)
	connection.CompleteFlag(cmd, "confirm")
	return cmd
}

func (r *removal) erase(ctx context.Context) error {
	name := machinename.Of(r.machine)
	result := "The removal of " + name + " from its cluster was requested."
	switch {
	case outsideCluster(r.machine):
		fmt.Fprintf(r.Out, "%s is not in a cluster. Nothing to do.\n", name)
		return nil
	case r.inProgress():
		result = "The removal of " + name + " was already requested."
	default:
		unattended := r.confirmation != "" && !r.dryRun
		if err := r.showAndCheck(ctx, r.Preview(unattended)); err != nil {
			return err
		}
		if r.dryRun {
			fmt.Fprintf(r.Out, "\n%s can be erased (server dry run: nothing was stored)\n", name)
			return nil
		}
		if err := r.confirm("This cannot be undone. To erase the machine", "erased"); err != nil {
			return err
		}
		if err := r.request(ctx); err != nil {
			return err
		}
	}
	if r.wait && !r.dryRun {
		return r.await(ctx)
	}
	fmt.Fprintln(r.Out, result)
	printFollowHint(r.Out, r.machine)
	return nil
}
