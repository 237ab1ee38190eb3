package machines

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
)

const revertLong = `Let the server overwrite a configuration that was changed on a machine.
Until then, the server sends the machine nothing.

The command shows the difference. Only this difference is accepted. To keep the change, add it to spec.configPatches instead.`

const revertExample = `  # Show the drift and revert it
  kubectl fieldplane machine revert mixer-1`

func newRevertCommand(env connection.Environment) *cobra.Command {
	yes := false
	cmd := newMachineVerb(env, machineVerb{
		name: "revert", short: "Revert configuration drift on a machine",
		long: revertLong, example: revertExample,
		suggestFor: []string{"accept-drift"},
		completes:  func(machine *v1alpha1.TalosMachine) bool { return machine.Status.Drift != "" },
		run: withMachine(func(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosMachine) error {
			return revert(ctx, env, t, shown, yes)
		}),
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Skip the confirmation prompt")
	return cmd
}

func revert(ctx context.Context, env connection.Environment, t frontend.Target, shown *v1alpha1.TalosMachine, yes bool) error {
	switch shown.Status.Drift {
	case "":
		fmt.Fprintf(env.Out, "The server has seen no drift on %s. Nothing to do.\n", machinename.Of(shown))
		return nil
	case shown.Spec.AcceptedDrift:
		fmt.Fprintf(env.Out, "The difference is already accepted%s\n", upToDateMessage(shown))
		return nil
	}

	if !yes {
		if err := printDrift(ctx, env, t, shown); err != nil {
			return err
		}
	}
	env.Warn(machinerisk.OfRevert)
	if err := env.ConfirmUnless(yes, "Overwrite the configuration?", "accepted"); err != nil {
		return err
	}
	wanted := shown.DeepCopy()
	wanted.Spec.AcceptedDrift = shown.Status.Drift
	if err := frontend.ReplaceApproval(ctx, t, "accept the difference", shown, wanted); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "The drift of %s is accepted.\n", machinename.Of(shown))
	printFollowHint(env.Out, shown)
	return nil
}

func printDrift(ctx context.Context, env connection.Environment, t frontend.Target, machine *v1alpha1.TalosMachine) error {
	printIdentity(env.Out, machine, env.Clock.Now())
	if found := frontend.TrueCondition(machine, v1alpha1.ConditionDrifted); found != nil {
		printParagraph(env.Out, "Drift: "+found.Message+".")
	}
	printParagraph(env.Out, "The machine will lose the lines with - and get the lines with +:")
	return printConfiguration(ctx, env, t, machine.Name, true, terminal.Output{})
}
