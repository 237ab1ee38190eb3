package console

import (
	"context"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// recordsPerPage is the number of records that the page of the journal shows at first, and that each request for older ones adds.
	recordsPerPage = 200
	// maxRecords is the highest number of records on a page.
	maxRecords = 10 * recordsPerPage
)

// Filter selects records of the journal. An empty field selects all.
type Filter struct {
	Unit string              `json:"unit,omitempty"`
	Type physical.RecordType `json:"type,omitempty"`
	Run  string              `json:"run,omitempty"`
	User string              `json:"user,omitempty"`
	// Batch selects the first record of each of its runs.
	Batch string `json:"batch,omitempty"`
	// Since and Before are times in milliseconds.
	Since  int64 `json:"since,omitempty"`
	Before int64 `json:"before,omitempty"`
}

// fields returns the field selectors of the filter.
func (f Filter) fields() fields.Set {
	set := fields.Set{}
	if f.Batch != "" {
		set = frontend.BatchSelectors(f.Batch)
	}
	for field, value := range map[string]string{
		physical.RecordUnitField: f.Unit, physical.RecordTypeField: string(f.Type), physical.RecordRunField: f.Run,
		physical.RecordActorField: f.User,
	} {
		if value != "" {
			set[field] = value
		}
	}
	for field, at := range map[string]int64{physical.RecordSinceField: f.Since, physical.RecordBeforeField: f.Before} {
		if at != 0 {
			set[field] = time.UnixMilli(at).UTC().Format(time.RFC3339Nano)
		}
	}
	return set
}

// records are the newest records of a filter, newest first. Nothing changes the items.
type records struct {
	items []physical.JournalRecord
	// read is false until the journal has answered once. older is true if it has more records.
	read, older bool
	// problem is the reason if the items may be out of date.
	problem string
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

// extend asks for a page of older records.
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
				t.change(func(current *records) {
					// Put the new record first. If the list is full, drop its oldest record.
					current.older = current.older || len(current.items) >= limit
					current.items = slices.Concat([]physical.JournalRecord{*record}, current.items[:min(len(current.items), limit-1)])
				})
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

// tails are the parts of the journal that one view shows. Those that it does not show are nil.
type tails struct {
	// listed has the records of a list. states and writes are for the timeline and the trends of a Unit, and run for a report.
	listed, states, writes, run *tail
	// stop ends all of them, and waits for that.
	stop func()
}

// followJournal starts the tails of a view.
func (s *session) followJournal() tails {
	ctx, cancel := context.WithCancel(s.context)
	var running sync.WaitGroup
	start := func(filter Filter, limit int) *tail {
		one := &tail{
			Timers: s.Timers, client: s.Client.PhysicalV1alpha1().JournalRecords(s.place.Site), filter: filter, limit: limit,
			changed: s.wakeUp,
		}
		running.Go(func() { one.run(ctx) })
		return one
	}
	all := tails{stop: func() {
		cancel()
		running.Wait()
	}}
	filter := ptr.Deref(s.place.Filter, Filter{})
	switch unit := s.place.Item; {
	case s.place.View == PageJournal && filter.Run != "":
		all.listed = start(filter, maxRecords)
		all.run = start(Filter{Run: filter.Run, Type: physical.RecordRun}, maxRecords)
	case s.place.View == PageJournal:
		all.listed = start(filter, recordsPerPage)
	case s.place.View == PageUnit && unit != "":
		now := s.Clock.Now()
		all.listed = start(Filter{Unit: unit}, recentRecords)
		all.states = start(Filter{Unit: unit, Type: physical.RecordState, Since: now.Add(-timelineLength).UnixMilli()}, maxStates)
		all.writes = start(Filter{Unit: unit, Type: physical.RecordWrite, Since: now.Add(-time.Hour).UnixMilli()}, recordsPerPage)
	}
	return all
}
