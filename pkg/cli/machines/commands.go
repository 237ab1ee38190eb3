// Package machines has the commands about Talos machines and TalosClusters.
package machines

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// machineVerb describes a command about one machine.
type machineVerb struct {
	// usage follows the machine in the usage line.
	name, usage, short, long, example string
	// suggestFor has other words that users try for this command.
	suggestFor []string
	// completes selects the machines for completion.
	completes func(*v1alpha1.TalosMachine) bool
	// check validates the flags before the command connects; it may be nil.
	check func() error
	run   machineRun
}

// machineRun runs a command for the TalosMachine with this name.
type machineRun func(ctx context.Context, t frontend.Target, name string) error

func newMachineVerb(env connection.Environment, c machineVerb) *cobra.Command {
	use := c.name + " MACHINE"
	if c.usage != "" {
		use += " " + c.usage
	}
	cmd := &cobra.Command{
		Use:               use,
		Short:             c.short,
		Long:              c.long + nameHelp,
		Example:           c.example,
		SuggestFor:        c.suggestFor,
		ValidArgsFunction: connection.FirstArgument(completeMachines(env, c.completes)),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := parseMachine(c.name, args)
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
			machine, err := resolveMachine(cmd.Context(), t, name)
			if err != nil {
				return err
			}
			return c.run(cmd.Context(), t, machine)
		},
	}
	cmd.Flags().SortFlags = false
	return cmd
}

// withMachine reads the machine, and runs a command with it.
func withMachine(run func(context.Context, frontend.Target, *v1alpha1.TalosMachine) error) machineRun {
	return func(ctx context.Context, t frontend.Target, name string) error {
		machine, err := frontend.GetMachine(ctx, t, name)
		if err != nil {
			return err
		}
		return run(ctx, t, machine)
	}
}

// clusterCommand is one run of a command whose only argument is a TalosCluster.
type clusterCommand struct {
	connection.Environment
	frontend.Target

	cluster string
}

// bind makes cmd read the argument, check the flags, connect and run. name is the command with its parent; check may be nil.
func (c *clusterCommand) bind(cmd *cobra.Command, name string, check func() error, run func(context.Context) error) {
	cmd.ValidArgsFunction = completeClusters(c.Environment)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if c.cluster, err = parseCluster(name, args); err != nil {
			return err
		}
		if check != nil {
			if err := check(); err != nil {
				return err
			}
		}
		if c.Target, err = c.Connect(); err != nil {
			return err
		}
		return run(cmd.Context())
	}
}

// NewMachineCommand returns the command machine with its verbs.
func NewMachineCommand(env connection.Environment) *cobra.Command {
	cmd := &cobra.Command{Use: "machine", Short: "List, approve, reboot and remove Talos machines"}
	cmd.AddCommand(newListCommand(env), newApproveCommand(env), newRejectCommand(env), newWithdrawCommand(env), newConfigCommand(env),
		newRevertCommand(env), newRebootCommand(env), newConsentCommand(env), newEraseCommand(env), newReplaceCommand(env))
	return cmd
}

// NewClusterCommand returns the command cluster with its verbs.
func NewClusterCommand(env connection.Environment) *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Create, access and upgrade Talos clusters"}
	cmd.AddCommand(newInitCommand(env), newAdoptCommand(env), newDiscoverCommand(env), newGenSecretsCommand(env),
		newKubeconfigCommand(env), newTalosconfigCommand(env))
	cmd.AddCommand(newUpgradeCommands(env)...)
	return cmd
}
