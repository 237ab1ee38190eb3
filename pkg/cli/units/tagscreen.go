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
// facts of the TagCache, which has the latest value of each tag:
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
func (*tagScreen) Changed(*frontend.TagCache, watch.EventType, *v1alpha1.UnitTags) error { return nil }

func (*tagScreen) Lost(*frontend.TagCache) {}

func (*tagScreen) Found(*frontend.TagCache, time.Duration) {}

func (v *tagScreen) Frame(cache *frontend.TagCache) error {
	width, height := v.display.Size()
	now := terminal.Frame{Changes: cache.Changes, Second: v.Clock.Now().Unix(), Width: width, Height: height}
	if now == v.drawn {
		return nil
	}
	v.drawn = now
	return v.screen.Draw(v.render(cache, v.connectionLine(cache, v.Clock.Now()), width, height), width, height)
}

// close prints the last frame as normal lines.
func (v *tagScreen) close(cache *frontend.TagCache) {
	v.screen.Close()
	if !cache.Known {
		return
	}
	width, height := v.display.Size()
	connection := v.connectionLine(cache, v.Clock.Now())
	if cache.Live {
		connection = terminal.Line{{Text: "Ended at the time above. The values are no longer updated.", Severity: terminal.Dim}}
	}
	_ = v.PrintLines(v.render(cache, connection, width, height))
}

// render returns the lines for a terminal of this size.
func (v *tagScreen) render(cache *frontend.TagCache, connection terminal.Line, width, height int) []terminal.Line {
	keys := cache.Sorted()
	now := v.Clock.Now()
	lines := terminal.Fit(width,
		terminal.LeftAndRight(terminal.Span{
			Text:     frontend.Clean(fmt.Sprintf("Unit %s/%s   %s", v.Namespace, v.unit, countTags(cache, keys, now))),
			Severity: terminal.Heading,
		}, now.Format("15:04:05"), width),
		connection,
	)
	switch {
	case !cache.Known:
		return lines
	case len(keys) == 0 && len(v.only) > 0:
		return append(lines, nil, terminal.TextLine("The Unit has no such tag."))
	case len(keys) == 0:
		return append(lines, nil, terminal.TextLine("The Unit has no tags. ControlModules with this Unit in unitRef declare them."))
	}
	lines = append(lines, nil)
	// A tag can take several lines, so try fewer and fewer tags until the table fits the screen.
	for count := min(len(keys), height); ; count-- {
		table := v.tagGrid(cache.Values(keys[:count]), now, cache.Current(now))
		table.MinWidths = v.widths
		table.MaxWidth = width
		body := table.Lines(v.noHeaders)
		if count < len(keys) {
			body = append(body, v.countHidden(cache, keys[count:]))
		}
		body = terminal.Fit(width, body...)
		if len(lines)+len(body) <= height || count == 0 {
			v.widths = table.Widths()
			return append(lines, body...)
		}
	}
}

// countHidden describes the tags for which the screen has no space.
func (v *tagScreen) countHidden(cache *frontend.TagCache, hidden []v1alpha1.TagReference) terminal.Line {
	_, uncertain, bad := cache.Count(hidden)
	note := fmt.Sprintf("%d more tags do not fit, %d of them not Good. Select some with CONTROLMODULE[/TAG].", len(hidden), uncertain+bad)
	if uncertain+bad > 0 {
		return terminal.Line{{Text: note, Severity: terminal.Warning}}
	}
	return terminal.Line{{Text: note, Severity: terminal.Dim}}
}

// connectionLine describes the state of the connection.
func (v *tagScreen) connectionLine(cache *frontend.TagCache, now time.Time) terminal.Line {
	switch {
	case cache.Live && !cache.Current(now):
		return terminal.Line{{
			Text: fmt.Sprintf("No updates for %s. These are the last known values.",
				terminal.Age(now, metav1.NewTime(cache.ConfirmedAt))),
			Severity: terminal.Warning,
		}}
	case cache.Live:
		return terminal.Line{{
			Text:     fmt.Sprintf("Live, updated %s ago. Press Ctrl-C to exit.", terminal.Age(now, metav1.NewTime(cache.ConfirmedAt))),
			Severity: terminal.Good,
		}}
	case cache.StreamErr == nil:
		return terminal.Line{{Text: "Connecting.", Severity: terminal.Dim}}
	case cache.Known:
		return terminal.Line{{
			Text: frontend.Clean(fmt.Sprintf("CONNECTION LOST %s ago. These are the last known values. Reconnecting: %s",
				terminal.Age(now, metav1.NewTime(cache.LostAt)), cache.StreamErr)),
			Severity: terminal.Alarm,
		}}
	default:
		return terminal.Line{{
			Text: frontend.Clean(fmt.Sprintf("Not connected for %s. Reconnecting: %s",
				terminal.Age(now, metav1.NewTime(cache.LostAt)), cache.StreamErr)),
			Severity: terminal.Alarm,
		}}
	}
}

func countTags(cache *frontend.TagCache, keys []v1alpha1.TagReference, now time.Time) string {
	if !cache.Known {
		return ""
	}
	good, uncertain, bad := cache.Count(keys)
	if !cache.Current(now) {
		return prose.Count(len(keys), "tag")
	}
	return fmt.Sprintf("%s: %d Good, %d Uncertain, %d Bad", prose.Count(len(keys), "tag"), good, uncertain, bad)
}
