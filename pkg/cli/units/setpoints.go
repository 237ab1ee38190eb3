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
	"github.com/fieldplane/fieldplane/pkg/client"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const restoreLong = `Write back the values that the tags of a Unit had before a hold. A restarted Unit keeps its hold values until you
change them.

The command shows both values of each tag and asks before it writes. It writes only tags that still have their hold values, and
none that a sequence writes. The Unit must be Running.`

const restoreExample = `  # Show the values, and write them after confirmation
  kubectl fieldplane restore-setpoints mixing

  # Write them without confirmation
  kubectl fieldplane restore-setpoints mixing --yes --reason 'pump 3 is repaired'`

// restoreCommand is one run of restore-setpoints.
type restoreCommand struct {
	writeCommand
	yes bool
}

func newRestoreSetpointsCommand(env connection.Environment) *cobra.Command {
	const form = "restore-setpoints UNIT"
	command := &restoreCommand{writeCommand: writeCommand{Environment: env}}
	cmd := &cobra.Command{
		Use:               form,
		Short:             "Restore the tags of a Unit after a hold",
		Long:              restoreLong + "\n\n" + terminal.ExitCodesHelp,
		Example:           restoreExample,
		ValidArgsFunction: CompleteOneUnit(env, func(unit *v1alpha1.Unit) bool { return unit.Status.State == v1alpha1.UnitRunning }),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if command.unit, err = ParseUnit(form, args); err != nil {
				return err
			}
			command.reason = strings.TrimSpace(command.reason)
			if len(args) > 1 {
				return client.NewError(fmt.Sprintf("restore-setpoints takes one Unit, not %d arguments", len(args)),
					"Write: kubectl fieldplane "+form)
			}
			return env.RunConnected(cmd, &command.Target, command.run)
		},
	}
	cmd.Flags().StringVar(&command.reason, "reason", "setpoints restored after a hold", "Reason, recorded with each value")
	cmd.Flags().BoolVarP(&command.yes, "yes", "y", false, "Do not ask for confirmation")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

func (r *restoreCommand) run(ctx context.Context) error {
	tags, err := tagsAtHoldValues(ctx, r.Target, r.unit)
	if err != nil {
		return client.TagsRequest(r.Namespace, r.unit, "get").Explain(err)
	}
	if len(tags) == 0 {
		fmt.Fprintf(r.Out, "No tag of Unit %s still has its hold value; nothing to restore.\n", r.unit)
		return nil
	}
	table := &terminal.Table{Header: []terminal.Column{
		{Name: "TAG"},
		{Name: "NOW", AlignRight: true, MinWidth: 24},
		{Name: "BEFORE THE HOLD", AlignRight: true, MinWidth: 24},
		{Name: "UNIT"},
	}}
	for i := range tags {
		table.Add(terminal.Cells(tags[i].Tag, terminal.Value(tags[i].Value, tags[i].Text),
			*tags[i].BeforeHold, tags[i].EngineeringUnit)...)
	}
	r.PrintTable(table, false)
	if err := r.ConfirmUnless(r.yes, fmt.Sprintf("Write back %s?", numberOfTags(len(tags))), "written"); err != nil {
		return err
	}
	for part := range slices.Chunk(tags, client.MaxWrites) {
		writes := make([]v1alpha1.TagWrite, len(part))
		for i, tag := range part {
			writes[i] = v1alpha1.TagWrite{Tag: tag.Tag, Value: *tag.BeforeHold}
		}
		if err := r.send(ctx, writes); err != nil {
			return err
		}
	}
	return nil
}

// tagsAtHoldValues returns the tags that still have their hold values and had another value before.
func tagsAtHoldValues(ctx context.Context, t client.Target, unit string) ([]v1alpha1.TagValue, error) {
	ctx, cancel := context.WithTimeout(ctx, client.ReadTimeout)
	defer cancel()
	tags, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).GetTags(ctx, unit, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(tags.Items, func(tag v1alpha1.TagValue) bool { return tag.BeforeHold == nil }), nil
}

func numberOfTags(n int) string {
	if n == 1 {
		return "1 tag"
	}
	return fmt.Sprintf("%d tags", n)
}

// printAtHoldValues lists the tags that still have their hold values after a restart.
func (c *unitCommand) printAtHoldValues(ctx context.Context) {
	tags, err := tagsAtHoldValues(ctx, c.Target, c.unit)
	if err != nil {
		fmt.Fprintf(c.ErrOut, "Warning: tags may still have their hold values. Cannot read them: %s\n", client.Clean(err.Error()))
		return
	}
	if len(tags) == 0 {
		return
	}
	const shown = 8
	var names []string
	for _, tag := range tags {
		names = append(names, fmt.Sprintf("%s (was %s)", tag.Tag, *tag.BeforeHold))
	}
	are := "still have their hold values"
	them := "them"
	if len(tags) == 1 {
		are = "still has its hold value"
		them = "it"
	}
	fmt.Fprintf(c.messages, "%s %s: %s\nWrite %s back: kubectl fieldplane -n %s restore-setpoints %s\n",
		numberOfTags(len(tags)), are, client.Clean(shortlist.JoinWith(names, shown, ", ")), them, c.Namespace, c.unit)
}
