// Package cli is the kubectl plugin of fieldplane. It connects the commands of the other packages to the terminal and the cluster.
package cli

import (
	"github.com/spf13/cobra"
	utiluuid "k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/fieldplane/fieldplane/pkg/cli/alarms"
	"github.com/fieldplane/fieldplane/pkg/cli/backups"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/devices"
	"github.com/fieldplane/fieldplane/pkg/cli/journal"
	"github.com/fieldplane/fieldplane/pkg/cli/machines"
	"github.com/fieldplane/fieldplane/pkg/cli/plant"
	"github.com/fieldplane/fieldplane/pkg/cli/station"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/uninstall"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/cli/validate"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/version"
)

// Run runs the plugin and returns its exit code.
func Run(streams genericiooptions.IOStreams, args []string) int {
	flags := &connection.Flags{}
	term := terminal.New(streams)
	cmd := newCommand(connection.Environment{
		Terminal: term,
		Connect:  func() (frontend.Target, error) { return connection.Open(flags, term) },
		Contexts: flags.Contexts,
		ConnectTo: func(context string) (frontend.Target, error) {
			return connection.Open(flags.In(context), term)
		},
		ReadTalosCluster: adoption.Read,
		GenerateSecrets:  render.GenerateBundle,
		NewID:            func() string { return string(utiluuid.NewUUID()) },
	})
	flags.Add(cmd.PersistentFlags())
	cmd.SetArgs(args)
	return terminal.Report(term.ErrOut, cmd.Execute())
}

const long = `Show plant status, operate its Units, and manage its devices and machines.

Unit commands are verbs: "hold mixing". Other commands are a noun and a verb: "device scan", "machine approve".

` + terminal.ExitCodesHelp

const example = `  # Show plant status across all namespaces
  kubectl fieldplane status -A

  # Show what happened in the last 8 hours
  kubectl fieldplane journal

  # Hold a Unit immediately
  kubectl fieldplane hold mixing

  # Watch the tags of a Unit
  kubectl fieldplane tags mixing -w

  # Diagnose a device
  kubectl fieldplane device doctor mixer

  # Run machine discovery now
  kubectl fieldplane cluster discover plant

  # List the machines pending approval, in all namespaces
  kubectl fieldplane machine list --pending -A

  # Review a machine and approve it as a worker
  kubectl fieldplane machine approve 7MK1J33 --role worker --install-disk /dev/sda`

func newCommand(env connection.Environment) *cobra.Command {
	cmd := connection.NewRootCommand(env)
	cmd.Short = "Show the plant, control Units and approve machines"
	cmd.Long = long
	cmd.Example = example
	cmd.Version = version.Version
	addGroup(cmd, "Plant", plant.NewStatusCommand(env), alarms.NewCommand(env), journal.NewCommand(env), newConsoleCommand(env),
		station.NewCommand(env))
	addGroup(cmd, "Unit", units.Commands(env)...)
	addGroup(cmd, "Device", devices.Commands(env)...)
	addGroup(cmd, "Machine", machines.NewMachineCommand(env), machines.NewClusterCommand(env))
	backup := backups.NewCommand(env)
	backup.AddCommand(machines.NewBackupCreateCommand(env))
	addGroup(cmd, "Other", validate.NewCommand(env), backup, uninstall.NewCommand(env))
	cmd.SetHelpCommand(&cobra.Command{Use: "help", Short: "Help about any command", Hidden: true, RunE: runHelp})
	cmd.SetHelpFunc(printHelp)
	refuseUnknownCommands(cmd)
	connection.AcceptDays(cmd)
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
