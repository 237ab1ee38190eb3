package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// pageSize is the number of records that one request reads. An export keeps only two pages in memory.
	pageSize = 500
	// pageTimeout allows for a selection that the database must search for.
	pageTimeout = time.Minute
)

// Each calls visit for each selected record, oldest first. Selectors without a value select everything.
func Each(ctx context.Context, t frontend.Target, selectors fields.Set, visit func(*v1alpha1.JournalRecord)) error {
	return explain(readPages(ctx, t, selectors, "", func(page *v1alpha1.JournalRecordList) error {
		for i := range page.Items {
			visit(&page.Items[i])
		}
		return nil
	}))
}

// readPages calls visit for each page of the records after a number, or of all records if after is empty. The server already reads
// the next page while visit runs.
func readPages(
	ctx context.Context, t frontend.Target, selectors fields.Set, after string, visit func(*v1alpha1.JournalRecordList) error,
) error {
	options := metav1.ListOptions{FieldSelector: fieldSelector(selectors), Limit: pageSize, Continue: after}
	requests, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	var visiting sync.WaitGroup
	for {
		reading, cancel := context.WithTimeout(requests, pageTimeout)
		page, err := t.Client.PhysicalV1alpha1().JournalRecords(t.Namespace).List(reading, options)
		cancel()
		visiting.Wait()
		if err := cmp.Or(context.Cause(requests), err); err != nil {
			return err
		}
		if page.Continue == "" {
			return visit(page)
		}
		options.Continue = page.Continue
		visiting.Go(func() {
			if err := visit(page); err != nil {
				abort(err)
			}
		})
	}
}

// fieldSelector returns the selectors that have a value. Unlike Set.String, it escapes the values.
func fieldSelector(selectors fields.Set) string {
	var terms []fields.Selector
	for field, value := range selectors {
		if value != "" {
			terms = append(terms, fields.OneTermEqualSelector(field, value))
		}
	}
	return fields.AndSelectors(terms...).String()
}

// explained reports whether an error already has advice. Such an error comes from the plugin, not from the server.
func explained(err error) bool {
	_, ok := errors.AsType[*frontend.Error](err)
	return ok
}

// explain returns the error of a read with advice, or nil.
func explain(err error) error {
	switch {
	case err == nil || explained(err):
		return err
	case apierrors.IsResourceExpired(err) || apierrors.IsGone(err):
		return &frontend.Error{
			Cause:   err,
			Problem: "the journal cannot continue at the cursor, so records may be missing: " + frontend.Clean(err.Error()),
			Advice:  "Note the loss. Remove --after or the cursor file, and begin again with --since and the time of your last record.",
		}
	default:
		return frontend.Explain(err, "read the journal",
			"list and watch on journalrecords, as in the ClusterRoles fieldplane-view and fieldplane-journal-reader")
	}
}

// ParseTime reads the value of a flag: a time before now such as 8h, a local date with an optional time, or a time in RFC 3339.
func ParseTime(flag, text string, now time.Time) (time.Time, error) {
	if ago, err := connection.ParseDuration(text); err == nil && ago > 0 {
		return now.Add(-ago), nil
	}
	for _, layout := range []string{time.RFC3339, frontend.RecordTimeFormat, "2006-01-02 15:04", time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return at, nil
		}
	}
	return time.Time{}, frontend.NewError(fmt.Sprintf("--%s %q is not a time", flag, text),
		"Write how long ago it was, such as 1h30m without spaces or commas, or a local time such as '2026-03-01 22:00'.")
}

// SelectorTime returns a time as the value of the selectors since and before.
func SelectorTime(at time.Time) string { return at.UTC().Format(time.RFC3339Nano) }
