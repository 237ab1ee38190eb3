package units

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// tagScreen shows "tags -w" on a terminal, as a table that is redrawn. It must never present old values as current, so it uses three
// facts of the TagBoard, which has the latest value of each tag:
//   - Known: values have arrived at least once.
//   - Live: the stream is connected.
//   - Current: the stream is connected, and the server has confirmed the values recently.
type tagScreen struct {
	*tagsCommand
	display terminal.Display
	screen  *terminal.Screen
	// widths has the column widths of the last frame. They are the minimum for the next one, so that columns do not jump.
	widths []int

	// drawn identifies the last frame.
	drawn terminal.Frame
}

// Changed does nothing, like Lost and Found, because the next frame shows the change.
func (*tagScreen) Changed(*frontend.TagBoard, watch.EventType, *v1alpha1.UnitTags) error { return nil }

func (*tagScreen) Lost(*frontend.TagBoard) {}

func (*tagScreen) Found(*frontend.TagBoard, time.Duration) {}

func (v *tagScreen) Frame(board *frontend.TagBoard) error {
	width, height := v.display.Size()
	now := terminal.Frame{Changes: board.Changes, Second: v.Clock.Now().Unix(), Width: width, Height: height}
	if now == v.drawn {
		return nil
	}
	v.drawn = now
	return v.screen.Draw(v.render(board, v.connectionLine(board, v.Clock.Now()), width, height), width, height)
}

// close prints the last frame as normal lines.
func (v *tagScreen) close(board *frontend.TagBoard) {
	v.screen.Close()
	if !board.Known {
		return
	}
	width, height := v.display.Size()
	connection := v.connectionLine(board, v.Clock.Now())
	if board.Live {
		connection = terminal.Line{{Text: "Ended at the time above. The values are no longer updated.", Tone: terminal.Dim}}
	}
	_ = v.PrintLines(v.render(board, connection, width, height))
}

// render returns the lines for a terminal of this size.
func (v *tagScreen) render(board *frontend.TagBoard, connection terminal.Line, width, height int) []terminal.Line {
	keys := board.Sorted()
	now := v.Clock.Now()
	lines := terminal.Fit(width,
		terminal.LeftAndRight(terminal.Span{
			Text: frontend.Clean(fmt.Sprintf("Unit %s/%s   %s", v.Namespace, v.unit, countTags(board, keys, now))), Tone: terminal.Heading,
		}, now.Format("15:04:05"), width),
		connection,
	)
	switch {
	case !board.Known:
		return lines
	case len(keys) == 0 && len(v.only) > 0:
		return append(lines, nil, terminal.TextLine("The Unit has no such tag."))
	case len(keys) == 0:
		return append(lines, nil, terminal.TextLine("The Unit has no tags. ControlModules with this Unit in unitRef declare them."))
	}
	lines = append(lines, nil)
	// A tag can take several lines, so try fewer and fewer tags until the table fits the screen.
	for count := min(len(keys), height); ; count-- {
		table := v.tagGrid(board.Values(keys[:count]), now, board.Current(now))
		table.MinWidths = v.widths
		table.MaxWidth = width
		body := table.Lines(v.noHeaders)
		if count < len(keys) {
			body = append(body, v.countHidden(board, keys[count:]))
		}
		body = terminal.Fit(width, body...)
		if len(lines)+len(body) <= height || count == 0 {
			v.widths = table.Widths()
			return append(lines, body...)
		}
	}
}

// countHidden describes the tags for which the screen has no room.
func (v *tagScreen) countHidden(board *frontend.TagBoard, hidden []v1alpha1.TagReference) terminal.Line {
	_, uncertain, bad := board.Count(hidden)
	note := fmt.Sprintf("%d more tags do not fit, %d of them not Good. Select some with CONTROLMODULE[/TAG].", len(hidden), uncertain+bad)
	if uncertain+bad > 0 {
		return terminal.Line{{Text: note, Tone: terminal.Warning}}
	}
	return terminal.Line{{Text: note, Tone: terminal.Dim}}
}

// connectionLine describes the state of the connection.
func (v *tagScreen) connectionLine(board *frontend.TagBoard, now time.Time) terminal.Line {
	switch {
	case board.Live && !board.Current(now):
		return terminal.Line{{
			Text: fmt.Sprintf("No news for %s. These are the last known values.", terminal.Age(now, metav1.NewTime(board.ConfirmedAt))),
			Tone: terminal.Warning,
		}}
	case board.Live:
		return terminal.Line{{
			Text: fmt.Sprintf("Live, updated %s ago. Press Ctrl-C to end.", terminal.Age(now, metav1.NewTime(board.ConfirmedAt))),
			Tone: terminal.Good,
		}}
	case board.StreamErr == nil:
		return terminal.Line{{Text: "Connecting.", Tone: terminal.Dim}}
	case board.Known:
		return terminal.Line{{
			Text: frontend.Clean(fmt.Sprintf("CONNECTION LOST %s ago. These are the last known values. Connecting again: %s",
				terminal.Age(now, metav1.NewTime(board.LostAt)), board.StreamErr)),
			Tone: terminal.Alarm,
		}}
	default:
		return terminal.Line{{
			Text: frontend.Clean(fmt.Sprintf("Not connected for %s. Connecting again: %s",
				terminal.Age(now, metav1.NewTime(board.LostAt)), board.StreamErr)),
			Tone: terminal.Alarm,
		}}
	}
}

func countTags(board *frontend.TagBoard, keys []v1alpha1.TagReference, now time.Time) string {
	if !board.Known {
		return ""
	}
	good, uncertain, bad := board.Count(keys)
	if !board.Current(now) {
		return prose.Count(len(keys), "tag")
	}
	return fmt.Sprintf("%s: %d Good, %d Uncertain, %d Bad", prose.Count(len(keys), "tag"), good, uncertain, bad)
}
