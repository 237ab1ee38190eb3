package plant

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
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
		statusCommand: c, display: display, screen: &terminal.Screen{Out: c.Out, Colours: display.Colours}, since: c.Clock.Now(),
	}
	defer view.close()

	type reading struct {
		plant *plant
		err   error
	}
	// Reads run in the background, so that the screen is still redrawn while the server is slow. pendingRead is nil between two reads.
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
				return read.err
			}
			view.read(read.plant, read.err)
		case <-ticks:
			if pendingRead == nil && !c.Clock.Now().Before(nextReadAt) {
				pendingRead = make(chan reading, 1)
				result := pendingRead
				go func() {
					plant, err := c.read(ctx)
					result <- reading{plant, err}
				}()
			}
			if err := view.frame(); err != nil {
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

	plant *plant
	// err is the error of the last read. since is the time of the last successful read.
	err   error
	since time.Time
	// states has the last printed state of each object, by a name such as "Unit site-a/mixer". It is nil before the first read. notes
	// has the last printed notes.
	states map[string]string
	notes  string

	drawn terminal.Frame
	// changes counts the reads, so that each read causes a new frame.
	changes int
}

func (v *statusView) read(plant *plant, err error) {
	v.changes++
	if err != nil {
		if v.err == nil && !v.display.Draws {
			fmt.Fprintf(v.ErrOut, "%s Cannot read the plant: %s. Trying again.\n",
				v.Clock.Now().UTC().Format(terminal.TimeFormat), frontend.FirstLine(err))
		}
		v.err = err
		return
	}
	if v.err != nil && !v.display.Draws {
		fmt.Fprintf(v.ErrOut, "%s Connected again.\n", v.Clock.Now().UTC().Format(terminal.TimeFormat))
	}
	v.plant = plant
	v.err = nil
	v.since = v.Clock.Now()
	if !v.display.Draws {
		v.logChanges()
	}
}

// logChanges writes a line for each object that changed or is no longer listed.
func (v *statusView) logChanges() {
	now := v.Clock.Now().UTC().Format(terminal.TimeFormat)
	if notes := strings.Join(v.plant.notes, "\n"); notes != v.notes {
		v.notes = notes
		if notes != "" {
			fmt.Fprintln(v.ErrOut, notes)
		}
	}
	first := v.states == nil
	if first {
		fmt.Fprintf(v.Out, "%s %s\n", now, v.plant.summary(v.scope()).Render(0, false))
	}
	states := map[string]string{}
	for _, section := range v.plant.sections() {
		for _, row := range section.rows {
			name := row.kind.Kind + " " + row.namespace + "/" + row.title()
			// Two machines can have the same title. Add the name of the object to tell them apart.
			if _, ambiguous := states[name]; ambiguous {
				name += " (" + row.name + ")"
			}
			state := frontend.Clean(row.State)
			states[name] = state
			if old, had := v.states[name]; !had || old != state {
				fmt.Fprintf(v.Out, "%s %s: %s\n", now, frontend.Clean(name), frontend.OrUnknown(state))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.states)) {
		if _, still := states[name]; !still && !v.readFailed(name) {
			fmt.Fprintf(v.Out, "%s %s: no longer listed\n", now, frontend.Clean(name))
		}
	}
	// Objects that could not be read keep their last state.
	for name, state := range v.states {
		if v.readFailed(name) {
			states[name] = state
		}
	}
	v.states = states
}

// readFailed reports whether the last read has failed for the kind of an object. It derives the resource from the first word of the
// name: "Unit site-a/mixer" belongs to "units".
func (v *statusView) readFailed(name string) bool {
	kind, _, _ := strings.Cut(name, " ")
	return v.plant.unread[strings.ToLower(kind)+"s"]
}

func (v *statusView) frame() error {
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
		Text: "Updated " + terminal.Age(now, metav1.NewTime(v.since)) + " ago. Press Ctrl-C to end.", Tone: terminal.Good,
	}}
	switch {
	case v.err != nil && v.plant == nil:
		header = terminal.Line{{Text: "Cannot read the plant yet. Trying again: " + frontend.FirstLine(v.err), Tone: terminal.Alarm}}
	case v.err != nil:
		header = terminal.Line{{
			Text: "OUT OF DATE FOR " + terminal.Age(now, metav1.NewTime(v.since)) + ". Trying again: " + frontend.FirstLine(v.err),
			Tone: terminal.Alarm,
		}}
	case v.plant == nil:
		header = terminal.Line{{Text: "Connecting.", Tone: terminal.Dim}}
	}
	lines := terminal.Fit(width, terminal.LeftAndRight(header[0], now.Format("15:04:05"), width))
	if v.plant == nil {
		return lines
	}
	for _, note := range v.plant.notes {
		lines = append(lines, terminal.Span{Text: note, Tone: terminal.Warning}.Fold(width)...)
	}
	// Update the time, so that the shown ages keep growing even if the server does not answer.
	v.plant.now = now
	lines = append(lines, v.plant.summaryLines(v.scope(), width)...)
	shown := v.tables(v.plant, false, width)
	if len(lines)+len(shown) > height {
		// The screen is too small, so hide the healthy Units.
		shown = v.tables(v.plant, true, width)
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
