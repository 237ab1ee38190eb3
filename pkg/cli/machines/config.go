package machines

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const configLong = `Show the Talos configuration that the server would send to a machine now. Values from Secrets are replaced by ***.

With --diff, show a diff against the running configuration. The server reads it from the machine, so the
machine must be reachable. A value that only the machine has is hidden too, unless its field cannot contain a secret.

-o prints a List with the configuration documents. With --diff, it prints an object with the field "diff".`

const configExample = `  # Show the configuration
  kubectl fieldplane machine config mixer-1

  # Show a diff against the running configuration
  kubectl fieldplane machine config mixer-1 --diff`

func newConfigCommand(env connection.Environment) *cobra.Command {
	diff := false
	var output terminal.Output
	cmd := newMachineVerb(env, machineVerb{
		name: "config", short: "Show a machine's configuration without its secrets", long: configLong, example: configExample,
		completes: func(machine *v1alpha1.TalosMachine) bool { return machine.Spec.Role != "" },
		run: func(ctx context.Context, t frontend.Target, machine string) error {
			return printConfiguration(ctx, env, t, machine, diff, output)
		},
	})
	cmd.Flags().BoolVar(&diff, "diff", false, "Show a diff against the running configuration")
	output.AddFlag(cmd)
	return cmd
}

func printConfiguration(
	ctx context.Context, env connection.Environment, t frontend.Target, machine string, diff bool, output terminal.Output,
) error {
	text, err := t.ReadConfiguration(ctx, t.Namespace, machine, diff)
	if err != nil {
		return frontend.MachineRequest{
			Operation: "read the configuration", Namespace: t.Namespace, Machine: machine,
			Permission: frontend.OperatorPermission("get", "talosmachines", "config"),
		}.Explain(err)
	}
	switch {
	case output.Structured() && diff:
		return output.Print(env.Out, map[string]string{"diff": string(text)})
	case output.Structured():
		return printDocuments(env.Out, output, text)
	case diff && strings.TrimSpace(string(text)) == "":
		fmt.Fprintln(env.ErrOut, "No difference: the machine runs what it would be sent.")
		return nil
	}
	for line := range strings.Lines(string(text)) {
		// Remove control characters, because the text may come from the machine.
		fmt.Fprintln(terminal.Verbatim(env.Out), frontend.Clean(strings.TrimRight(line, "\r\n")))
	}
	return nil
}

func printDocuments(out io.Writer, output terminal.Output, text []byte) error {
	decoder := yaml.NewYAMLToJSONDecoder(bytes.NewReader(text))
	var documents []any
	for {
		var document any
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return output.Print(out, terminal.List(documents))
		case err != nil:
			return frontend.NewError("cannot convert the configuration: "+frontend.FirstLine(err), "Run the command without -o.")
		case document != nil:
			documents = append(documents, document)
		}
	}
}
