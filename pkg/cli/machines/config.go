package machines

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const configLong = `Show the Talos configuration that the server would send to a machine now. Values from Secrets are replaced by ***.

With --diff, show the difference to the configuration that the machine runs. The server reads it from the machine, so the
machine must answer. A value that only the machine has is hidden too, unless its field cannot contain a secret.`

const configExample = `  # Show the configuration
  kubectl fieldplane config machine ` + ExampleUUID + `

  # Show the difference to the running configuration
  kubectl fieldplane config machine ` + ExampleUUID + ` --diff`

func newConfigCommand(env connection.Environment) *cobra.Command {
	diff := false
	cmd := newMachineCommand(env, machineCommand{
		name: "config", short: "Show a machine's configuration without its secrets", long: configLong, example: configExample,
		completes: func(machine *v1alpha1.TalosMachine) bool { return machine.Spec.Role != "" },
		run: func(ctx context.Context, t connection.Target, machine string) error {
			return printConfiguration(ctx, env, t, machine, diff)
		},
	})
	cmd.Flags().BoolVar(&diff, "diff", false, "Show the difference to what the machine runs")
	return cmd
}

func printConfiguration(ctx context.Context, env connection.Environment, t connection.Target, machine string, diff bool) error {
	text, err := t.ReadConfiguration(ctx, t.Namespace, machine, diff)
	if err != nil {
		return request{
			operation: "read the configuration", namespace: t.Namespace, machine: machine,
			permission: operatorRight("get", "talosmachines", "config"),
		}.explain(err)
	}
	if diff && strings.TrimSpace(string(text)) == "" {
		fmt.Fprintln(env.ErrOut, "No difference: the machine runs what it would be sent.")
		return nil
	}
	for line := range strings.Lines(string(text)) {
		// The text may come from the machine.
		fmt.Fprintln(env.Out, terminal.Clean(strings.TrimRight(line, "\r\n")))
	}
	return nil
}
