// Package cli is the kubectl plugin of fieldplane. It connects the commands of the other packages to the terminal and the cluster.
package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	utiluuid "k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/fieldplane/fieldplane/pkg/cli/alarms"
	"github.com/fieldplane/fieldplane/pkg/cli/backups"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/console"
	"github.com/fieldplane/fieldplane/pkg/cli/devices"
	"github.com/fieldplane/fieldplane/pkg/cli/journal"
	"github.com/fieldplane/fieldplane/pkg/cli/machines"
	"github.com/fieldplane/fieldplane/pkg/cli/plant"
	"github.com/fieldplane/fieldplane/pkg/cli/station"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/uninstall"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/version"
)

// Run runs the plugin and returns its exit code.
func Run(streams genericiooptions.IOStreams, args []string) int {
	flags := &connection.Flags{}
	cmd := newCommand(connection.Environment{
		Terminal: terminal.New(streams),
		Connect:  func() (connection.Target, error) { return connection.Open(flags, streams.ErrOut) },
		Contexts: flags.Contexts,
		ConnectTo: func(context string) (connection.Target, error) {
			return connection.Open(flags.In(context), streams.ErrOut)
		},
		ReadTalosCluster: adoption.Read,
		GenerateSecrets:  render.GenerateBundle,
		NewID:            func() string { return string(utiluuid.NewUUID()) },
	})
	flags.Add(cmd.PersistentFlags())
	cmd.SetArgs(args)
	return terminal.Report(streams.ErrOut, cmd.Execute())
}

const long = `Show the state of the plant. Hold, restart, start and stop its Units. Watch and write their tags.
Acknowledge alarms, and read in the journal what happened.

Add field devices: make their channels from the list in a data sheet, find out why a device does not work, and show its values.

Find machines in the address ranges of a TalosCluster. Approve or reject them, show their configuration, and reboot them when a
change requires it. Upgrade Talos and Kubernetes. Reset and replace machines.
The server changes nothing on a machine before you approve it.

` + terminal.ExitCodesHelp

const example = `  # Show the state of the whole plant
  kubectl fieldplane status -A

  # Show what happened in the last 8 hours
  kubectl fieldplane journal

  # Hold a Unit now
  kubectl fieldplane hold mixing

  # Watch the tags of a Unit
  kubectl fieldplane tags mixing -w

  # Find out why a device does not work
  kubectl fieldplane doctor mixer

  # Look for machines now
  kubectl fieldplane discover plant

  # List the machines that wait for approval, in all namespaces
  kubectl fieldplane pending -A

  # Show a machine and approve it as a worker
  kubectl fieldplane approve machine ` + machines.ExampleUUID + ` --role worker --install-disk /dev/sda`

func newCommand(env connection.Environment) *cobra.Command {
	cmd := connection.NewRootCommand(env)
	cmd.Short = "Show the plant, control Units and approve machines"
	cmd.Long = long
	cmd.Example = example
	cmd.Version = version.Version
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return terminal.NewError(fmt.Sprintf("unknown command %q", args[0]),
				"The commands are: "+strings.Join(commandNames(cmd), ", ")+". See "+cmd.CommandPath()+" --help")
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	help := cmd.HelpFunc()
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		// The persistent flags are those of kubectl, which hides them too.
		cmd.Root().PersistentFlags().VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
		help(cmd, args)
		fmt.Fprintln(env.Out, "\nUse \"kubectl options\" for a list of the flags that all commands take, for example --namespace.")
	})
	addGroup(cmd, "Plant", plant.NewStatusCommand(env), alarms.NewCommand(env), journal.NewCommand(env), console.NewCommand(env),
		station.NewCommand(env))
	unitCommands := units.Commands(env)
	for _, command := range unitCommands {
		// Both Units and machines have a reset.
		if command.Name() == "reset" {
			command.AddCommand(machines.NewResetCommand(env))
		}
	}
	addGroup(cmd, "Unit", unitCommands...)
	addGroup(cmd, "Device", devices.Commands(env)...)
	addGroup(cmd, "Machine", machines.Commands(env)...)
	backup := backups.NewCommand(env)
	backup.AddCommand(machines.NewBackupCreateCommand(env))
	addGroup(cmd, "Other", backup, uninstall.NewCommand(env))
	cmd.SetHelpCommandGroupID("Other")
	return cmd
}

// addGroup adds commands that the help shows under one heading.
func addGroup(root *cobra.Command, name string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: name, Title: name + " Commands:"})
	for _, command := range commands {
		command.GroupID = name
		root.AddCommand(command)
	}
}

// commandNames lists the commands that a user may type.
func commandNames(cmd *cobra.Command) []string {
	var names []string
	for _, command := range cmd.Commands() {
		if command.IsAvailableCommand() {
			names = append(names, command.Name())
		}
	}
	return names
}
