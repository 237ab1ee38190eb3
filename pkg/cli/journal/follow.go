package journal

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// reconnectAfter is the time between the end of a stream and the next attempt.
const reconnectAfter = time.Second

// follow prints records until it is interrupted. Each attempt continues at the cursor, so no record is repeated or skipped.
func (c *command) follow(ctx context.Context) error {
	disconnected := false
	for {
		err := c.catchUp(ctx)
		if err == nil {
			if disconnected {
				c.remark("Reconnected.")
			}
			disconnected = false
			err = c.watch(ctx)
		}
		switch {
		case explained(err):
			return err
		case ctx.Err() != nil:
			return nil
		case err != nil && !frontend.Retriable(err):
			return explain(err)
		case err != nil && !disconnected:
			disconnected = true
			c.remark("Cannot read the journal: " + frontend.FirstLine(err) + ". Retrying.")
		}
		if c.Pause(ctx, reconnectAfter) != nil {
			return nil
		}
	}
}

func (c *command) remark(text string) {
	fmt.Fprintln(c.ErrOut, c.Clock.Now().Format(frontend.RecordTimeFormat), text)
}

// catchUp prints the records that the journal has after the cursor.
func (c *command) catchUp(ctx context.Context) error {
	return readPages(ctx, c.Target, c.selectors, c.cursor.String(), func(page *v1alpha1.JournalRecordList) error {
		if err := c.emit(page.Items); err != nil || page.Continue != "" {
			return err
		}
		// After the last page, move the cursor to the end of the journal, also past records that are not selected. Otherwise the
		// cursor of a rare selection would stay at an old record until the server deletes it, and the next read would fail.
		return c.cursor.advance(page.ResourceVersion)
	})
}

// watch prints new records until the stream ends.
func (c *command) watch(ctx context.Context) error {
	stream, err := c.Client.PhysicalV1alpha1().JournalRecords(c.Namespace).Watch(ctx, metav1.ListOptions{
		FieldSelector: fieldSelector(c.selectors), ResourceVersion: c.cursor.String(), AllowWatchBookmarks: true,
	})
	if err != nil {
		return err
	}
	defer stream.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case event, open := <-stream.ResultChan():
			record, isRecord := event.Object.(*v1alpha1.JournalRecord)
			switch {
			case !open:
				return nil
			case !isRecord:
				err = apierrors.FromObject(event.Object)
			case event.Type == watch.Bookmark:
				err = c.cursor.advance(record.ResourceVersion)
			default:
				err = c.emit([]v1alpha1.JournalRecord{*record})
			}
			if err != nil {
				return err
			}
		}
	}
}

// emit prints the wanted records, and only then moves the cursor.
func (c *command) emit(records []v1alpha1.JournalRecord) error {
	last := ""
	if len(records) > 0 {
		last = records[len(records)-1].ResourceVersion
	}
	if err := c.printWanted(records); err != nil {
		return err
	}
	return c.cursor.advance(last)
}
