package machines

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const resetLong = `Take a running machine out of its cluster, and erase its configuration and its data. The machine returns to
maintenance mode and waits for approval. For a machine that no longer answers, use replace.

The command lists what is erased and what is kept, and asks for the machine's name. The server refuses the reset while a Unit,
the quorum of etcd or the store of fieldplane needs the machine.`

const resetExample = `  # Show what would be erased
  kubectl fieldplane reset machine ` + ExampleUUID + ` --dry-run

  # Reset a machine from a script
  kubectl fieldplane reset machine mixer-1 --confirm mixer-1 --wait`

// NewResetCommand returns the subcommand machine of the command reset.
func NewResetCommand(env connection.Environment) *cobra.Command {
	r := &removal{Environment: env, kind: v1alpha1.OperationReset}
	cmd := &cobra.Command{
		Use:     "machine UUID",
		Short:   "Take a machine out of its cluster and erase it",
		Long:    resetLong + anyNameHelp(),
		Example: resetExample,
		// The help lists the flags below.
		DisableFlagsInUseLine: true,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return completeMachines(env, v1alpha1.IsConfigured)(cmd, append([]string{"machine"}, args...), toComplete)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return terminal.NewError(fmt.Sprintf("reset machine takes one machine, not %d arguments", len(args)),
					"Write: kubectl fieldplane reset machine UUID. For a Unit, write: kubectl fieldplane reset unit/UNIT")
			}
			err := r.check()
			if err != nil {
				return err
			}
			if r.Target, err = env.Connect(); err != nil {
				return err
			}
			if r.machine, err = getByAnyName(cmd.Context(), r.Target, args[0]); err != nil {
				return err
			}
			return r.reset(cmd.Context())
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, "Show the effects and the refusals, but change nothing")
	cmd.Flags().StringVar(&r.confirmation, "confirm", "", "Name of the machine. It answers the question without a terminal")
	r.add(cmd, "the machine is out of its cluster", removalTimeout)
	connection.CompleteFlag(cmd, "confirm")
	return cmd
}

func (r *removal) reset(ctx context.Context) error {
	printIdentity(r.Out, r.machine, r.Clock.Now())
	switch {
	case removed(r.machine):
		fmt.Fprintf(r.Out, "\n%s is not in a cluster. Nothing to do.\n", resourceName(r.machine.Name))
		return nil
	case r.requested():
		printParagraph(r.Out, "The reset was already requested. "+OperationOf(r.machine).progress().text)
	default:
		if err := r.preview(ctx); err != nil {
			return err
		}
		r.printControllers(ctx, nil)
		if r.dryRun {
			fmt.Fprintf(r.Out, "\n%s can be reset (server dry run: nothing was stored)\n", resourceName(r.machine.Name))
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
	fmt.Fprintf(r.Out, "Follow it with: kubectl -n %s get talosmachine %s --watch\n", r.Namespace, r.machine.Name)
	return nil
}
