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

// watch shows the values until it is interrupted. A terminal shows the current table. Elsewhere there is a line for each changed value. It
// returns an error only if the server refuses the first read.
func (c channelsCommand) watch(ctx context.Context) error {
	display := c.Display()
	screen := &terminal.Screen{Out: c.Out, Colours: display.Colours}
	var last *v1alpha1.IOModuleChannels
	render := func(note terminal.Span) []terminal.Line {
		width, _ := display.Size()
		lines := []terminal.Line{terminal.LeftAndRight(note, c.Clock.Now().Format("15:04:05"), width)}
		table := c.table(last.Items)
		table.MaxWidth = width
		return append(lines, table.Lines(c.noHeaders)...)
	}
	// Closing the screen removes the table, so print the last values again as ordinary output.
	defer func() {
		screen.Close()
		if display.Draws && last != nil {
			_ = c.PrintLines(render(terminal.Span{Text: "Ended at the time on the right."}))
		}
	}()
	for {
		read, err := frontend.Channels(ctx, c.Target, c.module, c.filter, c.values)
		note := terminal.Span{Text: fmt.Sprintf("Read every %s. Press Ctrl-C to end.", valuesEvery), Tone: terminal.Good}
		canRetry := last != nil && frontend.Retriable(err)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !canRetry:
			return frontend.ExplainChannels(err, c.Namespace, c.module)
		case err != nil:
			note = terminal.Span{Text: "OUT OF DATE. Trying again: " + frontend.FirstLine(err), Tone: terminal.Alarm}
			if !display.Draws {
				fmt.Fprintln(c.ErrOut, note.Text)
			}
		case !display.Draws:
			c.printChanges(last, read)
			last = read
		default:
			last = read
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

// printChanges writes the channels whose value or status changed since the last read, which is nil at first.
func (c channelsCommand) printChanges(last, now *v1alpha1.IOModuleChannels) {
	known := map[string]v1alpha1.ModuleChannel{}
	if last != nil {
		for _, channel := range last.Items {
			known[channel.Address] = channel
		}
	} else if len(now.Items) == 0 {
		fmt.Fprintln(c.ErrOut, c.explainEmpty())
	}
	var changed []v1alpha1.ModuleChannel
	for _, channel := range now.Items {
		before, had := known[channel.Address]
		differs := terminal.Value(before.Value, "") != terminal.Value(channel.Value, "") || before.Status != channel.Status
		if !had || differs {
			changed = append(changed, channel)
		}
	}
	if len(changed) == 0 {
		return
	}
	// Use the column widths of the table of all channels, so that the changed lines align with earlier ones.
	table := c.table(changed)
	table.MinWidths = c.table(now.Items).Widths()
	stamp := c.Clock.Now().UTC().Format(terminal.TimeFormat)
	withHeader := !c.noHeaders && last == nil
	for i, line := range table.Lines(!withHeader) {
		if i == 0 && withHeader {
			fmt.Fprintf(c.Out, "%-*s %s\n", len(stamp), "TIME", line.Render(0, false))
			continue
		}
		fmt.Fprintf(c.Out, "%s %s\n", stamp, line.Render(0, false))
	}
}
