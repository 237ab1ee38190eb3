package machines

import (
	"fmt"
	"io"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// printList prints a heading and its items, or nothing if there are no items.
func printList(out io.Writer, heading string, items ...string) {
	if len(items) > 0 {
		printParagraph(out, heading)
		printItems(out, items...)
	}
}

// warnOfEach prints a warning for each item.
func warnOfEach(t terminal.Terminal, items []string) {
	for _, item := range items {
		t.Warn("%s", item)
	}
}

func printParagraph(out io.Writer, text string) {
	fmt.Fprintf(out, "\n%s\n", frontend.Clean(text))
}

func printItems(out io.Writer, items ...string) {
	for _, item := range items {
		fmt.Fprintln(out, "* "+frontend.Clean(item))
	}
}

// resultOutput is the flag -o of a command that also has texts for the user, such as a plan before a question.
type resultOutput struct {
	terminal.Output

	out io.Writer
}

// reserve keeps standard output for the result if -o is set. The texts of the command then go to standard error.
func (r *resultOutput) reserve(t *terminal.Terminal) {
	if r.Structured() {
		r.out = t.Out
		t.Out = t.ErrOut
	}
}

// print prints the result if -o is set.
func (r *resultOutput) print(result any) error {
	if !r.Structured() {
		return nil
	}
	return r.Print(r.out, result)
}

// printFollowHint prints the command that shows what a machine does.
func printFollowHint(out io.Writer, machine *v1alpha1.TalosMachine) {
	fmt.Fprintln(out, "Follow it with:", prose.PluginCommand(machine.Namespace, "machine list", machinename.Of(machine)))
}
