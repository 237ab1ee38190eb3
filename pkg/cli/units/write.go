package units

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const writeLong = `Write values to tags of a running Unit, in engineering units. The access of a tag must be Write or ReadWrite. The journal
records each value with user and reason. You can write parameters also while the Unit is Idle or Held.

Commands and bools that a sequence writes belong to the Unit's sequences. --override writes them anyway. It needs a reason and the
verb override on units/command.

Each value is sent once. If no answer comes, the journal shows the result.`

const writeExample = `  # Write one value
  kubectl fieldplane write mixing mixer-drive/speed=1450

  # Write several values with a reason
  kubectl fieldplane write mixing dosing/pump-speed=0 dosing/valve-position=0 --reason 'change of the gasket'

  # Write a bool that belongs to the Unit's sequences
  kubectl fieldplane write mixing dosing/pump=false --override --reason 'test of the flow switch'`

const (
	// maxWrites is the number of values that the server takes in one request.
	maxWrites = 32
	// writeTimeout allows for several timeouts of a device.
	writeTimeout = 30 * time.Second
)

// writeCommand is one run of write.
type writeCommand struct {
	connection.Environment
	connection.Target

	unit, reason string
	assignments  []string
	override     bool
}

func newWriteCommand(env connection.Environment) *cobra.Command {
	const form = "write UNIT MODULE/TAG=VALUE..."
	command := &writeCommand{Environment: env}
	cmd := &cobra.Command{
		Use:                   form,
		Short:                 "Write tags of a Unit",
		Long:                  writeLong + "\n\n" + terminal.ExitCodesHelp,
		Example:               writeExample,
		DisableFlagsInUseLine: true,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return CompleteUnits(env, cmd, toComplete, func(unit *v1alpha1.Unit) bool {
					return unit.Status.State == v1alpha1.UnitRunning || isa88.AcceptsParameters(isa88.State(unit.Status.State))
				})
			}
			return completeTags(env, cmd, args[0], toComplete, "=", writableIn)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if command.unit, err = ParseUnit(form, args); err != nil {
				return err
			}
			command.assignments = args[1:]
			command.reason = strings.TrimSpace(command.reason)
			if len(command.assignments) == 0 {
				return terminal.NewError("the values are missing", "Write: kubectl fieldplane "+form)
			}
			for _, assignment := range command.assignments {
				if _, err := parseAssignment(assignment, nil); err != nil {
					return err
				}
			}
			if command.Target, err = env.Connect(); err != nil {
				return err
			}
			ctx, cancel := env.Interruptible(cmd.Context())
			defer cancel()
			return command.run(ctx)
		},
	}
	cmd.Flags().StringVar(&command.reason, "reason", "", "Reason, recorded with each value")
	cmd.Flags().BoolVar(&command.override, "override", false, "Write also commands and bools that sequences write. Needs --reason")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

// writableIn reports whether users can write a tag in a state.
func writableIn(state v1alpha1.UnitState, tag v1alpha1.Tag) bool {
	if isa88.AcceptsParameters(isa88.State(state)) {
		return tag.Role == v1alpha1.TagRoleParameter
	}
	return tag.Access == v1alpha1.AccessWrite || tag.Access == v1alpha1.AccessReadWrite
}

// parseAssignment reads MODULE/TAG=VALUE. A tag name may contain =, so declared names win.
func parseAssignment(assignment string, declared []v1alpha1.Tag) (v1alpha1.TagWrite, error) {
	controlModule, rest, ok := strings.Cut(assignment, "/")
	name, value, assigned := strings.Cut(rest, "=")
	for _, tag := range declared {
		after, fits := strings.CutPrefix(rest, tag.Name+"=")
		if fits && (!slices.ContainsFunc(declared, func(t v1alpha1.Tag) bool { return t.Name == name }) || tag.Name == name) {
			name = tag.Name
			value = after
		}
	}
	if !ok || !assigned || controlModule == "" || name == "" {
		return v1alpha1.TagWrite{}, terminal.NewError(fmt.Sprintf("%q is not MODULE/TAG=VALUE", assignment),
			"Name the ControlModule, its tag and the value, for example: pump-3/speed=1450")
	}
	return v1alpha1.TagWrite{Tag: tagName(controlModule, name), Value: value}, nil
}

func (w *writeCommand) run(ctx context.Context) error {
	var writes []v1alpha1.TagWrite
	for _, assignment := range w.assignments {
		write, err := w.parse(ctx, assignment)
		if err != nil {
			return err
		}
		writes = append(writes, write)
	}
	return w.send(ctx, writes)
}

// send writes all values in one request.
func (w *writeCommand) send(ctx context.Context, writes []v1alpha1.TagWrite) error {
	request := &v1alpha1.UnitTags{
		ObjectMeta: metav1.ObjectMeta{Name: w.unit, Namespace: w.Namespace}, Reason: w.reason, Override: w.override, Writes: writes,
	}
	sending, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err := w.Client.PhysicalV1alpha1().Units(w.Namespace).WriteTags(sending, w.unit, request, metav1.UpdateOptions{})
	switch {
	case err == nil:
		for _, write := range request.Writes {
			fmt.Fprintf(w.Out, "%s = %s\n", terminal.Clean(write.Tag), terminal.Clean(write.Value))
		}
		return nil
	case writeOutcomeUnknown(err):
		return terminal.NewUnfinished("it is unknown whether all values were written: "+terminal.Clean(err.Error()), w.recordsAdvice())
	case apierrors.IsConflict(err):
		// Some values may have been written.
		return &terminal.Error{Problem: "the server refuses: " + connection.Refusal(err, nil), Advice: w.recordsAdvice(), Cause: err}
	case apierrors.IsInvalid(err):
		named := func(field string) string {
			for i, write := range writes {
				if strings.HasPrefix(field, fmt.Sprintf("writes[%d]", i)) {
					return write.Tag
				}
			}
			return field
		}
		return &terminal.Error{
			Problem: "the server refuses: " + connection.Refusal(err, named),
			Advice: fmt.Sprintf("Nothing was written. List the tags with their values: kubectl fieldplane -n %s tags %s",
				w.Namespace, w.unit),
			Cause: err,
		}
	default:
		return unitAttempt{
			operation: "write the tags", namespace: w.Namespace, unit: w.unit, verb: "update", subresource: "tags", role: unitOperatorRole,
			override: w.override,
		}.explain(err)
	}
}

func (w *writeCommand) recordsAdvice() string {
	return fmt.Sprintf("Check the record of each value: kubectl fieldplane -n %s journal %s --type Write", w.Namespace, w.unit)
}

// writeOutcomeUnknown reports whether it is unknown what was written. If the server itself answers "unavailable", it wrote nothing.
func writeOutcomeUnknown(err error) bool {
	if apierrors.IsServiceUnavailable(err) && !apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse) {
		return false
	}
	return connection.OutcomeUnknown(err)
}

// parse reads an assignment. If it has several =, the ControlModule shows which is the tag name.
func (w *writeCommand) parse(ctx context.Context, assignment string) (v1alpha1.TagWrite, error) {
	write, err := parseAssignment(assignment, nil)
	if err != nil || strings.Count(assignment, "=") == 1 {
		return write, err
	}
	reading, cancel := context.WithTimeout(ctx, connection.ReadTimeout)
	defer cancel()
	name := runtimeapi.ParseTagKey(write.Tag).ControlModule
	controlModule, err := w.Client.PhysicalV1alpha1().ControlModules(w.Namespace).Get(reading, name, metav1.GetOptions{})
	if err != nil {
		// The server reports the problem.
		return write, nil
	}
	return parseAssignment(assignment, controlModule.Spec.Tags)
}

// Write writes values to tags of a Unit, in requests of the size that the server takes.
func Write(
	ctx context.Context, env connection.Environment, t connection.Target, unit string, writes []v1alpha1.TagWrite, reason string,
) error {
	env.Terminal = env.Silent()
	w := writeCommand{Environment: env, Target: t, unit: unit, reason: reason}
	for part := range slices.Chunk(writes, maxWrites) {
		if err := w.send(ctx, part); err != nil {
			return err
		}
	}
	return nil
}
