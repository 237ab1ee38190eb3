package machines

import (
	"fmt"
	"io"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// printList prints a heading and its items, or nothing if there are no items.
func printList(out io.Writer, heading string, items ...string) {
	if len(items) > 0 {
		printParagraph(out, heading)
		printItems(out, items...)
	}
}

func printParagraph(out io.Writer, text string) {
	fmt.Fprintf(out, "\n%s\n", terminal.Wrap(terminal.Clean(text)))
}

func printItems(out io.Writer, items ...string) {
	for _, item := range items {
		fmt.Fprintln(out, terminal.Wrap("* "+terminal.Clean(item)))
	}
}
