package plant

import (
	"context"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// statusEvery is the time between two reads of the plant.
const statusEvery = 2 * time.Second

// watch shows the plant until it is interrupted or the server refuses a read.
func (c *statusCommand) watch(ctx context.Context) error {
	ticks, stop := c.Ticks(terminal.FrameInterval)
	defer stop()
	display := c.Display()
	view := &statusView{
		statusCommand: c, display: display, screen: &terminal.Screen{Out: c.Out, Colours: display.Colours}, updatedAt: c.Clock.Now(),
	}
	defer view.close()

	type reading struct {
		plant *plant
		err   error
	}
	// Reads run in the background, so that the screen is still redrawn while the server is slow. pendingRead delivers the result of the
	// running read. It is nil while no read runs, which disables its case in the select.
	var pendingRead chan reading
	nextReadAt := c.Clock.Now()
	for {
		select {
		case <-ctx.Done():
			return nil
		case read := <-pendingRead:
			pendingRead = nil
			nextReadAt = c.Clock.Now().Add(statusEvery)
			switch {
			case ctx.Err() != nil:
				return nil
			case read.err != nil && !frontend.Retriable(errors.Unwrap(read.err)):
				// The error wraps that of the server, and another attempt would fail in the same way.
				return read.err
			}
			view.update(read.plant, read.err)
		case <-ticks:
			if pendingRead == nil && !c.Clock.Now().Before(nextReadAt) {
				pendingRead = make(chan reading, 1)
				result := pendingRead
				go func() {
					plant, err := c.read(ctx)
					result <- reading{plant, err}
				}()
			}
			if err := view.redraw(); err != nil {
				return err
			}
		}
	}
}

// statusView shows the plant on the whole screen of a terminal, and elsewhere as a line for each change.
type statusView struct {
	*statusCommand
	display terminal.Display
	screen  *terminal.Screen

	// plant is the result of the last successful read, and nil until then.
	plant *plant
	// err is the error of the last read. updatedAt is the time of the last successful read.
	err       error
	updatedAt time.Time
	// states has the last printed state of each object, by a name such as "Unit site-a/mixer". It is nil before the first read. notes
	// has the last printed notes.
	states map[string]string
	notes  string

	drawn terminal.Frame
	// changes counts the reads, so that each read causes a new frame.
	changes int
}

// update stores the result of a read. After an error it keeps the previous plant. Without a terminal, it also prints the changes.
func (v *statusView) update(plant *plant, err error) {
	v.changes++
	if err != nil {
		if v.err == nil && !v.display.Draws {
			fmt.Fprintf(v.ErrOut, "%s Cannot read the plant: %s. Retrying.\n",
				v.Clock.Now().UTC().Format(terminal.TimeFormat), frontend.FirstLine(err))
		}
		v.err = err
		return
	}
	if v.err != nil && !v.display.Draws {
		fmt.Fprintf(v.ErrOut, "%s Reconnected.\n", v.Clock.Now().UTC().Format(terminal.TimeFormat))
	}
	v.plant = plant
	v.err = nil
	v.updatedAt = v.Clock.Now()
	if !v.display.Draws {
		v.logChanges()
	}
}

func (v *statusView) redraw() error {
	if !v.display.Draws {
		return nil
	}
	width, height := v.display.Size()
	now := terminal.Frame{Changes: v.changes, Second: v.Clock.Now().Unix(), Width: width, Height: height}
	if now == v.drawn {
		return nil
	}
	v.drawn = now
	return v.screen.Draw(v.render(width, height), width, height)
}

// render returns the lines for a terminal of this size, with the most urgent objects first.
func (v *statusView) render(width, height int) []terminal.Line {
	now := v.Clock.Now()
	header := terminal.Line{{
		Text: "Updated " + terminal.Age(now, metav1.NewTime(v.updatedAt)) + " ago. Press Ctrl-C to exit.", Severity: terminal.Good,
	}}
	switch {
	case v.err != nil && v.plant == nil:
		header = terminal.Line{{Text: "Cannot read the plant yet. Retrying: " + frontend.FirstLine(v.err), Severity: terminal.Alarm}}
	case v.err != nil:
		header = terminal.Line{{
			Text:     "OUT OF DATE FOR " + terminal.Age(now, metav1.NewTime(v.updatedAt)) + ". Retrying: " + frontend.FirstLine(v.err),
			Severity: terminal.Alarm,
		}}
	case v.plant == nil:
		header = terminal.Line{{Text: "Connecting.", Severity: terminal.Dim}}
	}
	lines := terminal.Fit(width, terminal.LeftAndRight(header[0], now.Format("15:04:05"), width))
	if v.plant == nil {
		return lines
	}
	for _, note := range v.plant.notes {
		lines = append(lines, terminal.Span{Text: note, Severity: terminal.Warning}.Fold(width)...)
	}
	// Update the time, so that the shown ages keep growing even if the server does not respond.
	v.plant.now = now
	lines = append(lines, v.plant.summaryLines(v.scope(), width)...)
	shown := v.tables(v.plant, showAllUnits, width)
	if len(lines)+len(shown) > height {
		// The screen is too small, so hide the healthy Units.
		shown = v.tables(v.plant, hideHealthyUnits, width)
	}
	return terminal.Clip(append(lines, shown...), width, height, "Without -w, the command shows all")
}

// close prints the last frame as normal lines.
func (v *statusView) close() {
	v.screen.Close()
	if !v.display.Draws || v.plant == nil {
		return
	}
	_ = v.PrintLines(v.render(v.display.Size()))
}
