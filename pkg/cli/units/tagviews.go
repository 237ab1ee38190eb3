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
// a pipe, and tagObjects for -o. The TagCache that they get has the latest value of each tag, and the state of the connection.
type closingView interface {
	frontend.TagView
	close(cache *frontend.TagCache)
}

// watch shows the tags until it is interrupted or the server refuses the stream.
func (c *tagsCommand) watch(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cache := frontend.NewTagCache(c.Clock.Now())
	view := c.view()
	err := frontend.FollowTags(ctx, c.Timers, c.Target, c.unit, c.only, cache, view)
	view.close(cache)
	return err
}

// view returns the view for the output format and the display.
func (c *tagsCommand) view() closingView {
	display := c.Display()
	switch {
	case c.output.Structured():
		return &tagObjects{connectionLog{c}}
	case display.Draws:
		return &tagScreen{tagsCommand: c, display: display, screen: &terminal.Screen{Out: c.Out, Colours: display.Colours}}
	default:
		return &tagLines{connectionLog: connectionLog{c}}
	}
}

// connectionLog is the common part of tagObjects and tagLines. It reports a lost connection (Lost) and a restored one (Found) on ErrOut,
// so that Out has only values. Frame and close do nothing, because these views have no screen to redraw.
type connectionLog struct{ *tagsCommand }

func (r connectionLog) Lost(cache *frontend.TagCache) {
	fmt.Fprintf(r.ErrOut, "%s Connection lost: %s. The values above may be out of date. Reconnecting.\n",
		r.timestamp(), frontend.Clean(cache.StreamErr.Error()))
}

func (r connectionLog) Found(_ *frontend.TagCache, after time.Duration) {
	fmt.Fprintf(r.ErrOut,
		"%s Reconnected after %s.\n", r.timestamp(), terminal.Age(r.Clock.Now(), metav1.NewTime(r.Clock.Now().Add(-after))))
}

func (connectionLog) Frame(*frontend.TagCache) error { return nil }

func (connectionLog) close(*frontend.TagCache) {}

func (r connectionLog) timestamp() string { return r.Clock.Now().UTC().Format(terminal.TimeFormat) }

// tagObjects writes every event as an object.
type tagObjects struct{ connectionLog }

func (v *tagObjects) Changed(_ *frontend.TagCache, event watch.EventType, tags *v1alpha1.UnitTags) error {
	if event == watch.Bookmark {
		return nil
	}
	shown := tags.DeepCopy()
	shown.Items = slices.DeleteFunc(shown.Items, func(tag v1alpha1.TagValue) bool { return !v.only.Selects(tag.Tag) })
	shown.Removed = slices.DeleteFunc(shown.Removed, func(tag v1alpha1.TagReference) bool { return !v.only.Selects(tag.Tag) })
	// Skip an event that concerns no selected tag. Added is the initial list of all values, so it is printed even if it is empty.
	if len(shown.Items)+len(shown.Removed) == 0 && event != watch.Added {
		return nil
	}
	return v.output.Print(v.Out, shown)
}

// tagLines writes a line for each changed value, quality or status.
type tagLines struct {
	connectionLog
	// widths has the column widths of the last lines. It is nil until the header is printed.
	widths []int
	// started is true after the first event.
	started bool
}

func (v *tagLines) Changed(cache *frontend.TagCache, event watch.EventType, tags *v1alpha1.UnitTags) error {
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
		old, exists := cache.PreviousValues[v1alpha1.TagReference{Tag: tag.Tag}]
		if exists && sameReading(&old, tag) {
			continue
		}
		table.Add(terminal.Cells(v.timestamp(), tag.Tag, terminal.Value(tag.Value, tag.Text), tag.EngineeringUnit, string(tag.Quality),
			reasonOf(tag), tag.IOModule, tag.Address, tag.Message)...)
	}
	for _, tag := range cache.RemovedTags {
		table.Add(terminal.Cells(v.timestamp(), tag.Tag, "", "", "removed")...)
	}
	if len(table.Rows) == 0 {
		// If even the first event has no rows, there are no tags to show. Later, no rows just mean that nothing has changed.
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
	sameStatus := a.Status == b.Status && a.StatusCode == b.StatusCode && a.Implausible == b.Implausible
	return sameValue && sameStatus
}
