package alarms

import (
	"context"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// watchEvery is the time between two reads of the alarms.
const watchEvery = 2 * time.Second

// watch prints the alarms and then their changes, until it is interrupted or the server refuses a read.
func (c *listCommand) watch(ctx context.Context) error {
	if err := checkUnit(ctx, c.Target, c.unit); err != nil {
		return err
	}
	var previous []v1alpha1.Alarm
	// widths has the column widths of the last printed table, so that later lines align with it. It is nil before the first table.
	var widths []int
	disconnected := false
	for {
		current, err := list(ctx, c.Target, c.unit)
		now := c.Clock.Now().Format(frontend.RecordTimeFormat)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !frontend.Retriable(err):
			return err
		case err != nil && !disconnected:
			fmt.Fprintf(c.ErrOut, "%s The alarms above may be out of date: %s. Retrying.\n", now, frontend.FirstLine(err))
		case err == nil && disconnected:
			fmt.Fprintln(c.ErrOut, now, "Reconnected.")
		}
		disconnected = err != nil
		if err == nil {
			if changed := changes(previous, current, c.hides); len(changed) > 0 {
				table := c.table(changed)
				table.MinWidths = widths
				headerPrinted := widths != nil
				if err := c.PrintLines(table.Lines(c.noHeaders || headerPrinted)); err != nil {
					return err
				}
				widths = table.Widths()
			}
			previous = current
		}
		if c.Pause(ctx, watchEvery) != nil {
			return nil
		}
	}
}

// changes compares two reads, and returns the alarms that need a new line: those that are new, have another state, have begun again, or
// are gone. hides is the filter of --shelved. An alarm that has just become hidden gets one last line, so that the user sees what has
// happened to it.
func changes(previous, current []v1alpha1.Alarm, hides func(v1alpha1.Alarm) bool) []v1alpha1.Alarm {
	key := func(alarm v1alpha1.Alarm) string { return alarm.Namespace + "/" + alarm.Name }
	shownBefore := map[string]v1alpha1.AlarmStatus{}
	for _, alarm := range previous {
		if !hides(alarm) {
			shownBefore[key(alarm)] = alarm.Status
		}
	}
	var changed []v1alpha1.Alarm
	stillExists := map[string]bool{}
	for _, alarm := range current {
		stillExists[key(alarm)] = true
		// For a new alarm, old is empty, so it differs.
		old, wasShown := shownBefore[key(alarm)]
		visible := wasShown || !hides(alarm)
		differs := old.State != alarm.Status.State || old.OccurrenceID != alarm.Status.OccurrenceID
		if visible && differs {
			changed = append(changed, alarm)
		}
	}
	for _, alarm := range previous {
		if old, wasShown := shownBefore[key(alarm)]; wasShown && !stillExists[key(alarm)] {
			// The table shows a status without a state as Normal.
			alarm.Status = v1alpha1.AlarmStatus{Priority: old.Priority, Count: old.Count, Summary: "no longer an alarm"}
			changed = append(changed, alarm)
		}
	}
	return changed
}
