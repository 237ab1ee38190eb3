package console

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/feed"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// numberedJournal has the records from 1 to newest. It lists them newest first, in pages of at most 150.
type numberedJournal struct {
	mu      sync.Mutex
	newest  int
	problem error
	stream  *watch.RaceFreeFakeWatcher
	watched metav1.ListOptions
}

func numbered(number int) *physical.JournalRecord {
	return &physical.JournalRecord{ObjectMeta: named(strconv.Itoa(number))}
}

func (j *numberedJournal) List(_ context.Context, options metav1.ListOptions) (*physical.JournalRecordList, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	next, err := strconv.Atoi(options.Continue)
	if err != nil {
		next = j.newest
	}
	list := &physical.JournalRecordList{ListMeta: metav1.ListMeta{ResourceVersion: strconv.Itoa(j.newest)}}
	for ; next > 0 && len(list.Items) < min(150, int(options.Limit)); next-- {
		list.Items = append(list.Items, *numbered(next))
	}
	if next > 0 {
		list.Continue = strconv.Itoa(next)
	}
	return list, j.problem
}

func (j *numberedJournal) Watch(_ context.Context, options metav1.ListOptions) (watch.Interface, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.stream = watch.NewRaceFreeFake()
	j.watched = options
	return j.stream, nil
}

func (j *numberedJournal) change(newest int, problem error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.newest = newest
	j.problem = problem
}

// Req: R-04
func TestTailHasNewestRecordsWithoutHoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		journal := &numberedJournal{newest: 200}
		followed := &tail{
			Timers: frontend.RealTimers(), client: journal, filter: view.Filter{User: "a,b"}, limit: recordsPerPage,
			changed: func() {},
		}
		go followed.run(t.Context())
		expect := func(step string, newest, count int, older bool, problem string) {
			t.Helper()
			synctest.Wait()
			have := followed.records()
			require.Len(t, have.Items, count, step)
			for i := range have.Items {
				require.Equal(t, strconv.Itoa(newest-i), have.Items[i].Name, step)
			}
			assert.Equal(t, older, have.Older, step)
			assert.Regexp(t, problem, have.Problem, step)
		}
		expect("at first", 200, 200, false, "^$")
		assert.Equal(t, metav1.ListOptions{FieldSelector: `actor=a\,b`, ResourceVersion: "200"}, journal.watched)

		journal.change(201, nil)
		journal.stream.Add(numbered(201))
		expect("a new record", 201, 200, true, "^$")
		followed.extend()
		expect("older records", 201, 201, false, "^$")

		away := apierrors.NewServiceUnavailable("the database is away")
		journal.change(5000, away)
		journal.stream.Error(&away.ErrStatus)
		expect("an outage", 201, 201, false, "The database is away")
		journal.change(5000, nil)
		time.Sleep(2 * feed.RetryEvery)
		expect("after the outage", 5000, 400, true, "^$")

		for range 20 {
			followed.extend()
		}
		expect("a full page", 5000, view.MaxRecords, true, "^$")

		journal.change(5000, apierrors.NewForbidden(physical.Resource("journalrecords"), "", errors.New("no")))
		journal.stream.Stop()
		time.Sleep(2 * feed.RetryEvery)
		expect("without the permission", 5000, view.MaxRecords, true, "You do not have permission")
	})
}
