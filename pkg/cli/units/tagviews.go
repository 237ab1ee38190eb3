package units

import (
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// closingView shows the stream of "tags -w", and ends its output with close. There are three views: tagScreen for a terminal, tagLines for
// a pipe, and tagObjects for -o. The TagBoard that they get has the latest value of each tag, and the state of the connection.
type closingView interface {
	frontend.TagView
	close(board *frontend.TagBoard)
}

// watch shows the tags until it is interrupted or the server refuses the stream.
func (c *tagsCommand) watch(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	board := frontend.NewTagBoard(c.Clock.Now())
	view := c.view()
	err := frontend.FollowTags(ctx, c.Timers, c.Target, c.unit, c.only, board, view)
	view.close(board)
	return err
}

// view returns the view for the output format and the display.
func (c *tagsCommand) view() closingView {
	display := c.Display()
	switch {
	case c.output.Structured():
		return &tagObjects{tagRemarks{c}}
	case display.Draws:
		return &tagScreen{tagsCommand: c, display: display, screen: &terminal.Screen{Out: c.Out, Colours: display.Colours}}
	default:
		return &tagLines{tagRemarks: tagRemarks{c}}
	}
}

// tagRemarks reports lost connections on ErrOut, so that Out has only values.
type tagRemarks struct{ *tagsCommand }

func (r tagRemarks) Lost(board *frontend.TagBoard) {
	fmt.Fprintf(r.ErrOut, "%s Connection lost: %s. The values above may be out of date. Connecting again.\n",
		r.stamp(), frontend.Clean(board.StreamErr.Error()))
}

func (r tagRemarks) Found(_ *frontend.TagBoard, after time.Duration) {
	fmt.Fprintf(r.ErrOut,
		"%s Connected again after %s.\n", r.stamp(), terminal.Age(r.Clock.Now(), metav1.NewTime(r.Clock.Now().Add(-after))))
}

func (tagRemarks) Frame(*frontend.TagBoard) error { return nil }

func (tagRemarks) close(*frontend.TagBoard) {}

func (r tagRemarks) stamp() string { return r.Clock.Now().UTC().Format(terminal.TimeFormat) }

// tagObjects writes every event as an object.
type tagObjects struct{ tagRemarks }

func (v *tagObjects) Changed(_ *frontend.TagBoard, event watch.EventType, tags *v1alpha1.UnitTags) error {
	if event == watch.Bookmark {
		return nil
	}
	shown := tags.DeepCopy()
	shown.Items = slices.DeleteFunc(shown.Items, func(tag v1alpha1.TagValue) bool { return !v.only.Selects(tag.Tag) })
	shown.Removed = slices.DeleteFunc(shown.Removed, func(tag v1alpha1.TagReference) bool { return !v.only.Selects(tag.Tag) })
	if len(shown.Items)+len(shown.Removed) == 0 && event != watch.Added {
		return nil
	}
	return v.output.Print(v.Out, shown)
}

// tagLines writes a line for each changed value, quality or status.
type tagLines struct {
	tagRemarks
	// widths has the column widths of the last lines. It is nil until the header is printed.
	widths []int
	// started is true after the first event.
	started bool
}

func (v *tagLines) Changed(board *frontend.TagBoard, event watch.EventType, tags *v1alpha1.UnitTags) error {
	if event == watch.Bookmark {
		return nil
	}
	table := &terminal.Table{MinWidths: v.widths, Wide: v.output.Wide()}
	table.Header = slices.Concat(terminal.Columns("TIME"), valueColumns(), terminal.Columns("ENG UNIT", "QUALITY", "REASON"),
		terminal.WideColumns("IOMODULE", "ADDRESS", "MESSAGE"))
	for i := range tags.Items {
		tag := &tags.Items[i]
		if !v.only.Selects(tag.Tag) {
			continue
		}
		old, exists := board.PreviousValues[v1alpha1.TagReference{Tag: tag.Tag}]
		if exists && sameReading(&old, tag) {
			continue
		}
		table.Add(terminal.Cells(v.stamp(), tag.Tag, terminal.Value(tag.Value, tag.Text), tag.EngineeringUnit, string(tag.Quality),
			tag.Status, tag.IOModule, tag.Address, tag.Message)...)
	}
	for _, tag := range board.RemovedTags {
		table.Add(terminal.Cells(v.stamp(), tag.Tag, "", "", "removed")...)
	}
	if len(table.Rows) == 0 {
		if !v.started {
			v.explainEmpty()
		}
		v.started = true
		return nil
	}
	if err := v.PrintLines(table.Lines(v.noHeaders || v.widths != nil)); err != nil {
		return err
	}
	v.widths = table.Widths()
	v.started = true
	return nil
}

// sameReading reports whether two readings differ only in time.
func sameReading(a, b *v1alpha1.TagValue) bool {
	sameValue := ptr.Equal(a.Value, b.Value) && a.Quality == b.Quality
	sameStatus := a.Status == b.Status && a.StatusCode == b.StatusCode
	return sameValue && sameStatus
}

// tagScreen redraws a table of the tags.
type tagScreen struct {
	*tagsCommand
	display terminal.Display
	screen  *terminal.Screen
	widths  []int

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
	return v.screen.Draw(v.render(board, v.stream(board, v.Clock.Now()), width, height), width, height)
}

// close prints the last frame as normal lines.
func (v *tagScreen) close(board *frontend.TagBoard) {
	v.screen.Close()
	if !board.Known {
		return
	}
	width, height := v.display.Size()
	stream := v.stream(board, v.Clock.Now())
	if board.Live {
		stream = terminal.Line{{Text: "Ended at the time above. The values are no longer updated.", Tone: terminal.Dim}}
	}
	_ = v.PrintLines(v.render(board, stream, width, height))
}

// render returns the lines for a terminal of this size.
func (v *tagScreen) render(board *frontend.TagBoard, stream terminal.Line, width, height int) []terminal.Line {
	keys := board.Sorted()
	now := v.Clock.Now()
	lines := terminal.Fit(width,
		terminal.LeftAndRight(terminal.Span{
			Text: frontend.Clean(fmt.Sprintf("Unit %s/%s   %s", v.Namespace, v.unit, countTags(board, keys, now))), Tone: terminal.Heading,
		}, now.Format("15:04:05"), width),
		stream,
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

// stream describes the state of the connection.
func (v *tagScreen) stream(board *frontend.TagBoard, now time.Time) terminal.Line {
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
		return fmt.Sprintf("%d tags", len(keys))
	}
	return fmt.Sprintf("%d tags: %d Good, %d Uncertain, %d Bad", len(keys), good, uncertain, bad)
}
