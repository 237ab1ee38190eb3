package physical

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	clocktesting "k8s.io/utils/clock/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// journalFixture is the resource on a real journal. It keeps the records of readings apart, so that they do not change the lists.
type journalFixture struct {
	*journal.Journal

	t        *testing.T
	database *sqlstore.Store
	clock    *clocktesting.FakeClock
	rest     *JournalRecords
	readings []string
	// uids has the namespaces whose UID is not their name.
	uids sync.Map
}

// noMarks are the marks of the only server that has ever run.
type noMarks struct{}

func (noMarks) List(context.Context) ([]journal.Mark, error) { return nil, nil }
func (noMarks) Put(context.Context, journal.Mark) error      { return nil }
func (noMarks) Delete(context.Context, string) error         { return nil }

func newJournalFixture(t *testing.T) *journalFixture {
	database, err := sqlstore.Open(sqlstore.Options{File: filepath.Join(t.TempDir(), "journal.db")})
	require.NoError(t, err)
	f := &journalFixture{t: t, database: database, clock: clocktesting.NewFakeClock(time.Now())}
	f.Journal = journal.New(journal.Options{Store: database, Marks: noMarks{}, NamespaceUID: f.uidOf})
	f.rest = newJournalRecords(f, f.clock)
	f.add("other", "first", 1)
	require.NoError(t, f.Start(t.Context()))
	t.Cleanup(func() { assert.NoError(t, errors.Join(f.Stop(), database.Close())) })
	return f
}

func (f *journalFixture) uidOf(namespace string) types.UID {
	uid, _ := f.uids.LoadOrStore(namespace, namespace)
	return types.UID(uid.(string))
}

// Record implements journal.Recorder.
func (f *journalFixture) Record(records ...*physical.JournalRecord) {
	for _, record := range records {
		f.readings = append(f.readings, record.Actor+" in "+record.Namespace)
	}
}

// add stores records of one instant, whose subjects count from 0. It returns the number of the last one.
func (f *journalFixture) add(namespace, unit string, count int) string {
	batch := journal.Batch{Now: time.Now()}
	for i := range count {
		batch.Entries = append(batch.Entries, journal.Entry{NamespaceUID: types.UID(namespace), JournalRecord: &physical.JournalRecord{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, UID: uuid.NewUUID()},
			OccurredAt: metav1.NewMicroTime(batch.Now), Type: physical.RecordState, Unit: unit, Subject: fmt.Sprint(i),
		}})
	}
	head, err := f.database.Append(f.t.Context(), batch)
	require.NoError(f.t, err)
	return fmt.Sprint(head)
}

func asReader(t *testing.T, name, namespace string) context.Context {
	return request.WithUser(request.WithNamespace(t.Context(), namespace), &user.DefaultInfo{Name: name})
}

func (f *journalFixture) list(options internalversion.ListOptions) *physical.JournalRecordList {
	list, err := f.rest.List(asReader(f.t, "ada", "site"), &options)
	require.NoError(f.t, err)
	return list.(*physical.JournalRecordList)
}

// watch returns a function that waits for the next event.
func (f *journalFixture) watch(options internalversion.ListOptions) func() watch.Event {
	watching, err := f.rest.Watch(asReader(f.t, "ada", "site"), &options)
	require.NoError(f.t, err)
	f.t.Cleanup(watching.Stop)
	return func() watch.Event { return testkit.Receive(f.t, time.Minute, watching.ResultChan(), "an event") }
}

func versionOf(t *testing.T, want watch.EventType, event watch.Event) string {
	t.Helper()
	require.Equal(t, want, event.Type, event.Object)
	return event.Object.(*physical.JournalRecord).ResourceVersion
}

// Req: R-04
func TestPagesAndWatchHaveEachRecordOnce(t *testing.T) {
	const count = 1000
	for selector, subjectOf := range map[string]func(int) int{
		"unit=mixing":                   func(i int) int { return i },
		"unit=mixing,order=NewestFirst": func(i int) int { return count - 1 - i },
	} {
		f := newJournalFixture(t)
		head := f.add("site", "mixing", count)
		options := internalversion.ListOptions{FieldSelector: fields.ParseSelectorOrDie(selector), Limit: 7}
		var records []physical.JournalRecord
		var later string
		for more := true; more; more = options.Continue != "" {
			page := f.list(options)
			require.Equal(t, head, page.ResourceVersion)
			records = append(records, page.Items...)
			options.Continue = page.Continue
			if later == "" {
				later = f.add("site", "mixing", 1)
			}
		}
		require.Len(t, records, count, selector)
		for i, record := range records {
			require.Equal(t, fmt.Sprint(subjectOf(i)), record.Subject, selector)
		}
		options.ResourceVersion = head
		assert.Equal(t, later, versionOf(t, watch.Added, f.watch(options)()))
		assert.Len(t, f.list(internalversion.ListOptions{Continue: head}).Items, 1, "the records after a number")
	}
}

// Req: R-04. A client that sets no limit ignores a continue token, so it would take the first page for the whole journal.
func TestListWithoutLimitIsCompleteOrFails(t *testing.T) {
	f := newJournalFixture(t)
	f.add("site", "mixing", journal.MaxLimit)
	all := f.list(internalversion.ListOptions{})
	assert.Len(t, all.Items, journal.MaxLimit)
	assert.Empty(t, all.Continue)

	head := f.add("site", "mixing", 1)
	_, err := f.rest.List(asReader(t, "ada", "site"), &internalversion.ListOptions{})
	assert.True(t, apierrors.IsBadRequest(err), "a plain client: %v", err)
	_, err = f.rest.List(asReader(t, "ada", "site"), &internalversion.ListOptions{ResourceVersion: head})
	assert.True(t, apierrors.IsResourceExpired(err), "an informer that lists again: %v", err)
	assert.NotEmpty(t, f.list(internalversion.ListOptions{Limit: 500}).Continue, "kubectl")
}

// Req: R-04
func TestWatchBeginsAsItsOptionsSay(t *testing.T) {
	f := newJournalFixture(t)
	existing := f.add("site", "mixing", 1)
	head := f.add("site", "dosing", maxInitialEvents)
	mixing := fields.OneTermEqualSelector(physical.RecordUnitField, "mixing")

	_, err := f.rest.Watch(asReader(t, "ada", "site"), &internalversion.ListOptions{})
	assert.True(t, apierrors.IsBadRequest(err), "a watch of the whole journal: %v", err)

	informer := f.watch(internalversion.ListOptions{FieldSelector: mixing, SendInitialEvents: new(true), AllowWatchBookmarks: true})
	assert.Equal(t, existing, versionOf(t, watch.Added, informer()))
	end := informer()
	assert.Equal(t, head, versionOf(t, watch.Bookmark, end))
	assert.Contains(t, end.Object.(*physical.JournalRecord).Annotations, metav1.InitialEventsAnnotationKey)

	filtered := f.watch(internalversion.ListOptions{FieldSelector: mixing, ResourceVersion: existing, AllowWatchBookmarks: true})
	assert.Equal(t, head, versionOf(t, watch.Bookmark, filtered()), "the cursor passes the records of other Units")

	fromNow := f.watch(internalversion.ListOptions{SendInitialEvents: new(false)})
	assert.Equal(t, f.add("site", "mixing", 1), versionOf(t, watch.Added, fromNow()))
}

// Req: R-04
func TestTrimmedCursorIsGone(t *testing.T) {
	f := newJournalFixture(t)
	cursor := f.add("site", "mixing", 1)
	f.add("site", "mixing", 1)
	for usage := (journal.Usage{Unfinished: true}); usage.Unfinished; {
		var err error
		usage, err = f.database.Trim(t.Context(), time.Now().Add(2*sqlstore.DefaultMaxAge), true)
		require.NoError(t, err)
	}
	_, err := f.rest.List(asReader(t, "ada", "site"), &internalversion.ListOptions{Continue: cursor})
	assert.True(t, apierrors.IsResourceExpired(err), err)
	event := f.watch(internalversion.ListOptions{ResourceVersion: cursor})()
	assert.True(t, apierrors.IsResourceExpired(apierrors.FromObject(event.Object)), event)
}

// Req: R-04
func TestNamespaceShowsOwnAndCommonRecords(t *testing.T) {
	f := newJournalFixture(t)
	ctx := asReader(t, "ada", "site")
	own := f.add("site", "mixing", 1)
	for _, name := range []string{own, f.add("", "", 1)} {
		record, err := f.rest.Get(ctx, name, nil)
		require.NoError(t, err)
		assert.Equal(t, "site", record.(*physical.JournalRecord).Namespace)
	}
	for _, name := range []string{f.add("other", "mixing", 1), "0" + own, "0", "-1", "mixing"} {
		_, err := f.rest.Get(ctx, name, nil)
		assert.True(t, apierrors.IsNotFound(err), "%s: %v", name, err)
	}
}

func TestWrongOptionsNameTheFix(t *testing.T) {
	rest := newJournalRecords(hangingJournal{}, clocktesting.NewFakeClock(time.Now()))
	for _, tc := range []struct {
		options internalversion.ListOptions
		says    string
	}{
		{internalversion.ListOptions{LabelSelector: labels.SelectorFromSet(labels.Set{"a": "b"})}, "use a field selector"},
		{internalversion.ListOptions{FieldSelector: fields.ParseSelectorOrDie("since=8h")}, "RFC 3339"},
		{internalversion.ListOptions{ResourceVersionMatch: metav1.ResourceVersionMatchExact}, "before"},
		{internalversion.ListOptions{Continue: "1-2"}, "previous page"},
		{internalversion.ListOptions{Continue: "1-2-3-4"}, "previous page"},
		{internalversion.ListOptions{Continue: "x-2-3"}, "previous page"},
	} {
		_, err := rest.List(t.Context(), &tc.options)
		assert.True(t, apierrors.IsBadRequest(err), err)
		assert.ErrorContains(t, err, tc.says)
	}
	_, err := rest.Watch(t.Context(), &internalversion.ListOptions{ResourceVersion: "-1"})
	assert.True(t, apierrors.IsBadRequest(err), err)
}

// hangingJournal has a database that does not respond.
type hangingJournal struct{ Journal }

func (hangingJournal) Health() journal.Health { return journal.Health{Err: context.DeadlineExceeded} }

func (hangingJournal) List(ctx context.Context, _ journal.Query) (journal.Page, error) {
	<-ctx.Done()
	return journal.Page{}, fmt.Errorf("db.example.com: %w", ctx.Err())
}

// Req: R-04
func TestHangingDatabaseIsReportedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := newJournalRecords(hangingJournal{}, clocktesting.NewFakeClock(began)).List(t.Context(), &internalversion.ListOptions{})
		require.True(t, apierrors.IsServiceUnavailable(err), err)
		assert.NotContains(t, err.Error(), "db.example.com")
		assert.Equal(t, failingTimeout, time.Since(began))
	})
}

// Req: R-04
func TestReadingIsRecordedOncePerPeriod(t *testing.T) {
	f := newJournalFixture(t)
	number := f.add("site", "mixing", 1)
	for range 2 {
		f.readings = nil
		for range 3 {
			f.list(internalversion.ListOptions{})
			_, err := f.rest.Get(asReader(t, "bob", "site"), number, nil)
			require.NoError(t, err)
			watching, err := f.rest.Watch(asReader(t, "ada", ""), &internalversion.ListOptions{ResourceVersion: number})
			require.NoError(t, err)
			watching.Stop()
		}
		assert.Equal(t, []string{"ada in site", "bob in site", "ada in "}, f.readings)
		f.clock.Step(exportPeriod)
	}
}

func TestReadingOfInventedNamespaceIsNotRecorded(t *testing.T) {
	f := newJournalFixture(t)
	f.uids.Store("site", "")
	assert.Empty(t, f.list(internalversion.ListOptions{}).Items)
	assert.Empty(t, f.readings)
}

// Req: R-04
func TestWatchEndsWhenNamespaceIsCreatedAgain(t *testing.T) {
	f := newJournalFixture(t)
	cursor := f.add("site", "mixing", 1)
	f.add("site", "mixing", 1)
	watching, err := f.rest.Watch(asReader(t, "ada", "site"), &internalversion.ListOptions{ResourceVersion: cursor})
	require.NoError(t, err)
	defer watching.Stop()
	require.Equal(t, watch.Added, testkit.Receive(t, time.Minute, watching.ResultChan(), "a record").Type)

	f.uids.Store("site", "second")
	f.Journal.Record(&physical.JournalRecord{ObjectMeta: metav1.ObjectMeta{Namespace: "site"}, Type: physical.RecordState})
	select {
	case event, open := <-watching.ResultChan():
		assert.False(t, open, "the watch sent %v", event)
	case <-time.After(time.Minute):
		t.Error("the watch goes on")
	}
}

func TestTableShowsRecordsAndBookmarks(t *testing.T) {
	at := time.Date(2026, 3, 1, 22, 0, 0, 0, time.UTC)
	list := &physical.JournalRecordList{Items: []physical.JournalRecord{
		{
			ObjectMeta: metav1.ObjectMeta{Name: "7", CreationTimestamp: metav1.NewTime(at)},
			OccurredAt: metav1.NewMicroTime(at),
			Type:       physical.RecordEdit,
			Action:     physical.ActionUpdated,
			Object:     &physical.RecordObject{Kind: "Unit", Name: "mixing"},
			Actor:      "ada",
			Changes:    []physical.RecordChange{{Field: "spec.a", From: "60", To: "99"}, {Field: "spec.b"}},
		},
		{},
	}}
	printed, err := journalTable(clocktesting.NewFakeClock(at.Add(time.Hour))).ConvertToTable(t.Context(), list, nil)
	require.NoError(t, err)
	assert.Equal(t, []any{
		"7", "2026-03-01T22:00:00Z", "Edit", "Updated", "unit/mixing", "<none>", "ada", "<none>", int64(1), "<none>", "60m",
		"<none>", `spec.a: "60" → "99" and 1 more`, "<none>", "<none>",
	}, printed.Rows[0].Cells)
}
