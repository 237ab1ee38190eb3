package devices

import (
	"context"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// valuesEvery is the time between two reads of the values.
const valuesEvery = 2 * time.Second

// watch shows the values until it is interrupted. On a terminal that can be redrawn (display.Draws), it keeps one table up to date. In a
// pipe or a file, it prints a line for each changed value.
//
// An error of the first read ends the command. After that, watch reports temporary errors and keeps trying.
func (c channelsCommand) watch(ctx context.Context) error {
	display := c.Display()
	screen := &terminal.Screen{Out: c.Out, Colours: display.Colours}
	// lastRead is the result of the last successful read, or nil before the first one.
	var lastRead *v1alpha1.IOModuleChannels
	// render returns the table of lastRead, below a line with the note and the time.
	render := func(note terminal.Span) []terminal.Line {
		width, _ := display.Size()
		lines := []terminal.Line{terminal.LeftAndRight(note, c.Clock.Now().Format("15:04:05"), width)}
		table := c.table(lastRead.Items)
		table.MaxWidth = width
		return append(lines, table.Lines(c.noHeaders)...)
	}
	// Closing the screen removes the table, so print the last values again as ordinary output.
	defer func() {
		screen.Close()
		if display.Draws && lastRead != nil {
			_ = c.PrintLines(render(terminal.Span{Text: "Ended at the time on the right."}))
		}
	}()
	for {
		current, err := frontend.Channels(ctx, c.Target, c.module, c.filter, c.values)
		note := terminal.Span{Text: fmt.Sprintf("Read every %s. Press Ctrl-C to exit.", valuesEvery), Severity: terminal.Good}
		canRetry := lastRead != nil && frontend.Retriable(err)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !canRetry:
			return frontend.ExplainChannels(err, c.Namespace, c.module)
		case err != nil:
			note = terminal.Span{Text: "OUT OF DATE. Retrying: " + frontend.FirstLine(err), Severity: terminal.Alarm}
			if !display.Draws {
				fmt.Fprintln(c.ErrOut, note.Text)
			}
		case !display.Draws:
			c.printChanges(lastRead, current)
			lastRead = current
		default:
			lastRead = current
		}
		if display.Draws {
			width, height := display.Size()
			if err := screen.Draw(terminal.Clip(render(note), width, height, "Select channels with --filter"), width, height); err != nil {
				return err
			}
		}
		if c.Pause(ctx, valuesEvery) != nil {
			return nil
		}
	}
}

// printChanges prints the channels whose value or status differs between two reads. For the first read, previous is nil, and it prints all
// channels.
func (c channelsCommand) printChanges(previous, current *v1alpha1.IOModuleChannels) {
	known := map[string]v1alpha1.ModuleChannel{}
	if previous != nil {
		for _, channel := range previous.Items {
			known[channel.Address] = channel
		}
	} else if len(current.Items) == 0 {
		fmt.Fprintln(c.ErrOut, c.explainEmpty())
	}
	const noText = "" // Compare a value without the text that explains it, such as "Running" for 1.
	var changed []v1alpha1.ModuleChannel
	for _, channel := range current.Items {
		before, existed := known[channel.Address]
		differs := terminal.Value(before.Value, noText) != terminal.Value(channel.Value, noText) || before.Status != channel.Status
		if !existed || differs {
			changed = append(changed, channel)
		}
	}
	if len(changed) == 0 {
		return
	}
	// Use the column widths of the table of all channels, so that the changed lines align with earlier ones.
	table := c.table(changed)
	table.MinWidths = c.table(current.Items).Widths()
	stamp := c.Clock.Now().UTC().Format(terminal.TimeFormat)
	withHeader := !c.noHeaders && previous == nil
	const unlimitedWidth, colours = 0, false
	for i, line := range table.Lines(!withHeader) {
		if i == 0 && withHeader {
			fmt.Fprintf(c.Out, "%-*s %s\n", len(stamp), "TIME", line.Render(unlimitedWidth, colours))
			continue
		}
		fmt.Fprintf(c.Out, "%s %s\n", stamp, line.Render(unlimitedWidth, colours))
	}
}

// isWholeArray reports whether the server has not read a channel because it is an array.
func isWholeArray(channel v1alpha1.ModuleChannel) bool {
	return channel.Quality == "" && frontend.Dimensions(channel) != nil
}
