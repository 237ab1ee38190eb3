package console

import (
	"context"
	"slices"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// records are the newest records of a filter, newest first. Nothing changes the items.
type records struct {
	items []physical.JournalRecord
	// read is false until the journal has responded once. older is true if it has more records.
	read, older bool
	// problem is the reason if the items may be out of date.
	problem string
}

// prepend puts a new record first, and drops the oldest one if the list is full. It builds a new slice, because other goroutines may
// still read the old one.
func (r *records) prepend(record *physical.JournalRecord, limit int) {
	kept := r.items
	if len(kept) >= limit {
		kept = kept[:limit-1]
		r.older = true
	}
	r.items = slices.Concat([]physical.JournalRecord{*record}, kept)
}

// tail keeps the newest records of a filter up to date, with one list and one watch.
type tail struct {
	frontend.Timers
	client lister[*physical.JournalRecordList]
	filter Filter
	// changed is called after each change.
	changed func()

	mu      sync.Mutex
	limit   int
	current records
	// interrupt ends the present list or watch.
	interrupt context.CancelFunc
}

// records returns the records as they are now. Without a tail there are none.
func (t *tail) records() records {
	if t == nil {
		return records{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current
}

// extend loads a page of older records. It raises the limit and interrupts the watch, so that run lists the records again.
func (t *tail) extend() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limit = min(t.limit+recordsPerPage, maxRecords)
	if t.interrupt != nil {
		t.interrupt()
	}
}

// run follows the journal until the context ends. Each attempt begins with a list, so that the records have no hole.
func (t *tail) run(ctx context.Context) {
	for ctx.Err() == nil {
		attempt, interrupt := context.WithCancel(ctx)
		t.mu.Lock()
		t.interrupt = interrupt
		limit := t.limit
		t.mu.Unlock()

		err := t.follow(attempt, limit)
		// Do not show an interruption by extend, or an expired resource version, as a problem.
		needsOnlyNewList := attempt.Err() != nil || apierrors.IsResourceExpired(err)
		if err != nil && !needsOnlyNewList {
			t.change(func(current *records) { current.problem = explainJournal(err) })
		}
		pause := retryEvery
		if denied(err) {
			pause = deniedRetry
		}
		_ = t.Pause(attempt, pause)
		interrupt()
	}
}

func (t *tail) change(edit func(*records)) {
	t.mu.Lock()
	edit(&t.current)
	t.mu.Unlock()
	t.changed()
}

// follow lists the newest records, and adds later ones until the watch ends.
func (t *tail) follow(ctx context.Context, limit int) error {
	listed, version, err := t.list(ctx, limit)
	if err != nil {
		return err
	}
	stream, err := t.client.Watch(ctx, metav1.ListOptions{FieldSelector: t.filter.fields().AsSelector().String(), ResourceVersion: version})
	if err != nil {
		listed.problem = explainJournal(err)
	}
	// Show the listed records even if the watch has failed.
	t.change(func(current *records) { *current = listed })
	if err != nil {
		return err
	}
	defer stream.Stop()
	return t.addWatched(ctx, stream, limit)
}

// addWatched adds the records of a watch until the watch or the context ends.
func (t *tail) addWatched(ctx context.Context, stream watch.Interface, limit int) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case event, open := <-stream.ResultChan():
			if !open {
				return nil
			}
			if event.Type == watch.Error {
				return apierrors.FromObject(event.Object)
			}
			if record, ok := event.Object.(*physical.JournalRecord); ok && event.Type == watch.Added {
				t.change(func(current *records) { current.prepend(record, limit) })
			}
		}
	}
}

// list returns the newest records, and the version from which a watch gets all later ones.
func (t *tail) list(ctx context.Context, limit int) (records, string, error) {
	ctx, cancel := context.WithTimeout(ctx, frontend.ReadTimeout)
	defer cancel()
	selector := t.filter.fields()
	selector[physical.RecordOrderField] = physical.RecordOrderNewestFirst
	options := metav1.ListOptions{FieldSelector: selector.AsSelector().String()}
	listed := records{read: true, older: true}
	version := ""
	for listed.older && len(listed.items) < limit {
		options.Limit = int64(limit - len(listed.items))
		page, err := t.client.List(ctx, options)
		if err != nil {
			return records{}, "", err
		}
		// Take the version of the first page, because that page has the newest records.
		if options.Continue == "" {
			version = page.ResourceVersion
		}
		listed.items = append(listed.items, page.Items...)
		listed.older = page.Continue != ""
		options.Continue = page.Continue
	}
	return listed, version, nil
}

// explainJournal returns why the journal cannot be read.
func explainJournal(err error) string {
	switch {
	case apierrors.IsForbidden(err):
		return "You do not have permission to list and watch journalrecords in this site."
	case apierrors.IsNotFound(err):
		return "The server has no journal."
	default:
		return "The journal cannot be read. " + explainError(err)
	}
}
