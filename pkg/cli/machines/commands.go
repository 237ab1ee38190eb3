// Package machines has the commands about Talos machines and TalosClusters.
package machines

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
)

// machineCommand describes a command about one machine.
type machineCommand struct {
	// usage follows the machine in the usage line.
	name, usage, short, long, example string
	// completes selects the machines for completion.
	completes func(*v1alpha1.TalosMachine) bool
	// check validates the flags before the command connects; it may be nil.
	check func() error
	run   func(ctx context.Context, t connection.Target, machine string) error
}

func newMachineCommand(env connection.Environment, c machineCommand) *cobra.Command {
	use := c.name + " machine UUID"
	if c.usage != "" {
		use += " " + c.usage
	}
	cmd := &cobra.Command{
		Use:     use,
		Short:   c.short,
		Long:    c.long,
		Example: c.example,
		// The help lists the flags below.
		DisableFlagsInUseLine: true,
		ValidArgsFunction:     completeMachines(env, c.completes),
		RunE: func(cmd *cobra.Command, args []string) error {
			machine, err := parseMachine(c.name, args)
			if err != nil {
				return err
			}
			if c.check != nil {
				if err := c.check(); err != nil {
					return err
				}
			}
			t, err := env.Connect()
			if err != nil {
				return err
			}
			return c.run(cmd.Context(), t, machine)
		},
	}
	cmd.Flags().SortFlags = false
	return cmd
}

// Commands returns the commands about machines and their clusters.
func Commands(env connection.Environment) []*cobra.Command {
	return []*cobra.Command{
		newInitCommand(env),
		newDiscoverCommand(env), newPendingCommand(env), newGenSecretsCommand(env), newAdoptCommand(env),
		acceptAnyName(env, newApproveCommand(env)), acceptAnyName(env, newUnapproveCommand(env)),
		acceptAnyName(env, newRejectCommand(env)), acceptAnyName(env, newUnrejectCommand(env)),
		acceptAnyName(env, newConfigCommand(env)), acceptAnyName(env, newAcceptDriftCommand(env)),
		acceptAnyName(env, newRebootCommand(env)), acceptAnyName(env, newConsentCommand(env)),
		newUpgradeCommand(env), newReplaceCommand(env),
		newKubeconfigCommand(env), newTalosconfigCommand(env),
	}
}
