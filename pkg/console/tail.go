package console

import (
	"context"
	"slices"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/feed"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// prepend puts a new record first, and drops the oldest one if the list is full. It builds a new slice, because other goroutines may
// still read the old one.
func prepend(r *view.Records, record *physical.JournalRecord, limit int) {
	kept := r.Items
	if len(kept) >= limit {
		kept = kept[:limit-1]
		r.Older = true
	}
	r.Items = slices.Concat([]physical.JournalRecord{*record}, kept)
}

// tail keeps the newest records of a filter up to date, with one list and one watch.
type tail struct {
	frontend.Timers
	client feed.Lister[*physical.JournalRecordList]
	filter view.Filter
	// changed is called after each change.
	changed func()

	mu      sync.Mutex
	limit   int
	current view.Records
	// interrupt ends the present list or watch.
	interrupt context.CancelFunc
}

// records returns the records as they are now. Without a tail there are none.
func (t *tail) records() view.Records {
	if t == nil {
		return view.Records{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current
}

// extend loads a page of older records. It raises the limit and interrupts the watch, so that run lists the records again.
func (t *tail) extend() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limit = min(t.limit+recordsPerPage, view.MaxRecords)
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
			t.change(func(current *view.Records) { current.Problem = explainJournal(err) })
		}
		pause := feed.RetryEvery
		if feed.Denied(err) {
			pause = feed.DeniedRetry
		}
		_ = t.Pause(attempt, pause)
		interrupt()
	}
}

func (t *tail) change(edit func(*view.Records)) {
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
	options := metav1.ListOptions{FieldSelector: selectorsOf(t.filter).AsSelector().String(), ResourceVersion: version}
	stream, err := t.client.Watch(ctx, options)
	if err != nil {
		listed.Problem = explainJournal(err)
	}
	// Show the listed records even if the watch has failed.
	t.change(func(current *view.Records) { *current = listed })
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
				t.change(func(current *view.Records) { prepend(current, record, limit) })
			}
		}
	}
}

// list returns the newest records, and the version from which a watch gets all later ones.
func (t *tail) list(ctx context.Context, limit int) (view.Records, string, error) {
	selector := selectorsOf(t.filter)
	selector[physical.RecordOrderField] = physical.RecordOrderNewestFirst
	options := metav1.ListOptions{FieldSelector: selector.AsSelector().String()}
	listed := view.Records{Read: true, Older: true}
	version := ""
	for listed.Older && len(listed.Items) < limit {
		options.Limit = int64(limit - len(listed.Items))
		page, err := t.client.List(ctx, options)
		if err != nil {
			return view.Records{}, "", err
		}
		// Take the version of the first page, because that page has the newest records.
		if options.Continue == "" {
			version = page.ResourceVersion
		}
		listed.Items = append(listed.Items, page.Items...)
		listed.Older = page.Continue != ""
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
		return "The journal cannot be read. " + snapshot.ExplainError(err)
	}
}
