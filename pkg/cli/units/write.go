package units

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const writeLong = `Write values to tags of a Unit, in engineering units. The journal records each value with user and reason.

You can write a Setpoint while the Unit is Idle, Held or Running, and other tags only while it is Running.
If a step takes a Setpoint from a parameter, your value also becomes that parameter of the automatic run, so RESTART keeps it.
In an automatic run, you can write a tag of a step only if it is a Setpoint.
To move such equipment manually, use start --manual or restart --manual.
A tag with a pulse returns to 0 or false automatically.

Each value is sent once. If there is no response, the journal shows the result.`

const writeExample = `  # Write one value
  kubectl fieldplane write mixing dosing/pump-speed=60

  # Write several values with a reason
  kubectl fieldplane write mixing dosing/pump-speed=0 dosing/valve-position=0 --reason 'change of the gasket'

  # Open a valve in a manual run
  kubectl fieldplane write mixing tank/drain=true`

// writeCommand is one run of write.
type writeCommand struct {
	connection.Environment
	frontend.Target

	unit, reason string
	assignments  []string
}

func newWriteCommand(env connection.Environment) *cobra.Command {
	const form = "write UNIT CONTROLMODULE/TAG=VALUE..."
	command := &writeCommand{Environment: env}
	cmd := &cobra.Command{
		Use:     form,
		Short:   "Write tag values to a Unit",
		Long:    writeLong + "\n\n" + terminal.ExitCodesHelp,
		Example: writeExample,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return CompleteUnits(env, cmd, toComplete, func(unit *v1alpha1.Unit) bool {
					return len(frontend.WritableRoles(unit.Status.State)) > 0
				})
			}
			return completeTags(env, cmd, args[0], toComplete, "=", isWritable)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if command.unit, err = ParseUnit(form, args); err != nil {
				return err
			}
			command.assignments = args[1:]
			command.reason = strings.TrimSpace(command.reason)
			if len(command.assignments) == 0 {
				return frontend.NewError("the values are missing", "Usage: kubectl fieldplane "+form)
			}
			for _, assignment := range command.assignments {
				if _, err := parseAssignment(assignment, nil); err != nil {
					return err
				}
			}
			return env.RunConnected(cmd, &command.Target, command.run)
		},
	}
	cmd.Flags().StringVar(&command.reason, "reason", "", "Reason, recorded with each value")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

// isWritable reports whether users can write a tag now. The Unit is nil if the user may not read it.
func isWritable(unit *v1alpha1.Unit, name string, role v1alpha1.TagRole) bool {
	if unit == nil {
		return slices.Contains(frontend.WritableRoles(v1alpha1.UnitRunning), role)
	}
	// During an automatic run, the Outputs and Commands that a sequence writes are reserved for that sequence.
	reserved := role != v1alpha1.TagRoleSetpoint && slices.Contains(frontend.ReservedTags(unit), name)
	return slices.Contains(frontend.WritableRoles(unit.Status.State), role) && !reserved
}

// parseAssignment reads CONTROLMODULE/TAG=VALUE. Both a tag's name and a value may contain "=", so "pump/a=b=1" is ambiguous. It
// normally writes "b=1" to the tag "a". But if the ControlModule declares a tag "a=b" and no tag "a", it writes 1 to "a=b". With nil for
// the declared tags, it always splits at the first "=".
func parseAssignment(assignment string, declared []v1alpha1.Tag) (v1alpha1.TagWrite, error) {
	controlModule, rest, ok := strings.Cut(assignment, "/")
	name, value, assigned := strings.Cut(rest, "=")
	isDeclared := slices.ContainsFunc(declared, func(tag v1alpha1.Tag) bool { return tag.Name == name })
	if !isDeclared {
		for _, tag := range declared {
			if after, fits := strings.CutPrefix(rest, tag.Name+"="); fits {
				name = tag.Name
				value = after
				break
			}
		}
	}
	hasSeparators := ok && assigned
	hasNames := controlModule != "" && name != ""
	if !hasSeparators || !hasNames {
		return v1alpha1.TagWrite{}, frontend.NewError(fmt.Sprintf("%q is not CONTROLMODULE/TAG=VALUE", assignment),
			"Name the ControlModule, its tag and the value, for example: pump-3/speed=1450")
	}
	return v1alpha1.TagWrite{Tag: tagName(controlModule, name), Value: value}, nil
}

func (w *writeCommand) run(ctx context.Context) error {
	var writes []v1alpha1.TagWrite
	var names []string
	for _, assignment := range w.assignments {
		write, err := w.resolveAssignment(ctx, assignment)
		if err != nil {
			return err
		}
		if err := frontend.CheckTypedValue(ctx, w.Target, w.unit, write); err != nil {
			return err
		}
		writes = append(writes, write)
		names = append(names, write.Tag)
	}
	if err := frontend.WriteTags(ctx, w.Target, w.unit, w.reason, writes); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, frontend.LookupTimeout)
	defer cancel()
	tags := frontend.ReadTags(ctx, w.Target, w.unit, names...)
	var written []string
	for _, write := range writes {
		written = append(written, strings.TrimSuffix(write.Tag+" = "+write.Value+" "+tags[write.Tag].EngineeringUnit, " "))
	}
	fmt.Fprintln(w.Out, frontend.Clean(strings.Join(written, ", ")))
	return nil
}

// resolveAssignment parses an assignment. If there are several "=", it reads the declared tags from the server to find the right one.
func (w *writeCommand) resolveAssignment(ctx context.Context, assignment string) (v1alpha1.TagWrite, error) {
	write, err := parseAssignment(assignment, nil)
	if err != nil || strings.Count(assignment, "=") == 1 {
		return write, err
	}
	name := runtimeapi.ParseTagKey(write.Tag).ControlModule
	controlModule, err := w.Client.PhysicalV1alpha1().ControlModules(w.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		// Keep the split at the first "=". If that tag does not exist, the server refuses the write.
		return write, nil
	}
	return parseAssignment(assignment, controlModule.Spec.Tags)
}
