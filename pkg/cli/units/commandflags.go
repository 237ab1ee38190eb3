package units

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

func newUnitCommands(env connection.Environment) []*cobra.Command {
	var commands []*cobra.Command
	for _, verb := range unitVerbs() {
		command := &unitCommand{Environment: env, unitVerb: verb, readEvery: frontend.FollowEvery}
		cmd := &cobra.Command{
			Use:               verb.name() + " UNIT",
			Short:             verb.short,
			Long:              verb.long + unitCommandLong + "\n\n" + terminal.ExitCodesHelp,
			Example:           verb.example,
			ValidArgsFunction: command.complete,
			RunE: func(cmd *cobra.Command, args []string) error {
				if err := command.readArguments(cmd, args); err != nil {
					return err
				}
				if err := command.runOptions.parse(cmd); err != nil {
					return err
				}
				command.timeoutGiven = cmd.Flags().Changed("timeout")
				return command.start(cmd.Context())
			},
		}
		if verb.command.Stops() {
			cmd.Use = verb.name() + " (UNIT... | -l SELECTOR | --all)"
			command.selection.addFlags(cmd)
		}
		if verb.command == v1alpha1.CommandRestart {
			cmd.Use = "restart (UNIT... | --held-by-devices)"
			command.addRestartFlags(cmd)
		}
		command.addFlags(cmd)
		commands = append(commands, cmd)
	}
	return commands
}

// complete offers the Units that allow the command.
func (c *unitCommand) complete(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 && !c.takesSeveral() {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return CompleteUnits(c.Environment, cmd, toComplete, func(unit *v1alpha1.Unit) bool {
		if c.manual {
			// The server lists the commands that are available with --manual in the status of the Unit.
			return unit.Status.Advice.Available(c.command, c.manual) != nil
		}
		allowed := plantconfig.AllowedCommands(unit.Status.State, unit)
		return !slices.Contains(args, unit.Name) && slices.Contains(allowed, isa88.Command(c.command))
	})
}

func (c *unitCommand) addFlags(cmd *cobra.Command) {
	cmd.Flags().SortFlags = false
	cmd.Flags().StringVar(&c.reason, "reason", "", "Reason, recorded in the journal")
	if c.command == v1alpha1.CommandStart {
		cmd.Flags().StringVar(&c.batchID, "batch", "", "Id of the batch that the run belongs to. Several runs may have the same one")
		connection.CompleteFlag(cmd, "batch")
	}
	if c.starts {
		c.addRunFlags(cmd)
		cmd.Flags().BoolVar(&c.override, "override", false, "Ignore blockers such as an IOModule that is not Online. Needs --reason")
	}
	if c.command == v1alpha1.CommandReset {
		cmd.Flags().BoolVar(&c.manual, "manual", false, "Go to Idle without the reset sequence")
		cmd.Flags().BoolVar(&c.override, "override", false, "Reset although the equipment does not show its safe state. Needs --reason")
	}
	if c.command == v1alpha1.CommandClear {
		cmd.Flags().BoolVar(&c.override, "override", false, "Let the watchdogs run although the equipment may still move. Needs --reason")
	}
	if c.starts || c.command == v1alpha1.CommandClear {
		cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "Do not ask for confirmation")
	}
	cmd.Flags().StringVar(&c.id, "id", "", "Id of the command. The server executes an id only once. The default is a new id")
	cmd.Flags().BoolVar(&c.noWait, "no-wait", false, "Do not wait until the Unit reaches the new state")
	cmd.Flags().DurationVar(&c.timeout, "timeout", frontend.CommandTimeout,
		"Longest time to wait for an answer, and then for the new state. The default grows by the sequence and safeWithin")
	c.output.AddFlag(cmd, "name")
	connection.CompleteFlag(cmd, "reason")
	connection.CompleteFlag(cmd, "id")
}
