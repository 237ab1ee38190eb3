package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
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
			Timers: frontend.RealTimers(), client: journal, filter: Filter{User: "a,b"}, limit: recordsPerPage,
			changed: func() {},
		}
		go followed.run(t.Context())
		expect := func(step string, newest, count int, older bool, problem string) {
			t.Helper()
			synctest.Wait()
			have := followed.records()
			require.Len(t, have.items, count, step)
			for i := range have.items {
				require.Equal(t, strconv.Itoa(newest-i), have.items[i].Name, step)
			}
			assert.Equal(t, older, have.older, step)
			assert.Regexp(t, problem, have.problem, step)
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
		time.Sleep(2 * retryEvery)
		expect("after the outage", 5000, 400, true, "^$")

		for range 20 {
			followed.extend()
		}
		expect("a full page", 5000, maxRecords, true, "^$")
		assert.True(t, followed.records().head().Full)

		journal.change(5000, apierrors.NewForbidden(physical.Resource("journalrecords"), "", errors.New("no")))
		journal.stream.Stop()
		time.Sleep(2 * retryEvery)
		expect("without the permission", 5000, maxRecords, true, "You do not have permission")
	})
}

func minutesAgo(minutes int) metav1.MicroTime {
	return metav1.NewMicroTime(now.Add(-time.Duration(minutes) * time.Minute))
}

func stateRecord(minutes int, from, to string) physical.JournalRecord {
	return physical.JournalRecord{
		Type: physical.RecordState, Action: to, OccurredAt: minutesAgo(minutes), Changes: []physical.RecordChange{{From: from, To: to}},
	}
}

// Req: R-04
func TestTimelineShowsOnlyWhatIsKnown(t *testing.T) {
	night := []physical.JournalRecord{stateRecord(10, "Held", "Running"), stateRecord(30, "Holding", "Held"),
		stateRecord(31, "Running", "Holding")}
	gap := physical.JournalRecord{Type: physical.RecordGap, OccurredAt: minutesAgo(90), Until: new(minutesAgo(80))}
	ago := func(at int64) int {
		if at == 0 {
			return 0
		}
		return int(now.Sub(time.UnixMilli(at)).Minutes())
	}
	for name, test := range map[string]struct {
		states records
		// changed is the number of minutes since the status is Running.
		changed     int
		want, holds string
	}{
		"a hold":       {records{items: night}, 10, "[Running 120-31 Holding 31-30 Held 30-10 Running 10-0]", "[31]"},
		"no change":    {records{}, 600, "[Running 120-0]", "[]"},
		"no journal":   {records{problem: "away"}, 10, "[Running 10-0]", "[]"},
		"late journal": {records{items: night[1:]}, 1, "[Running 120-31 Holding 31-30 Held 30-1 Running 1-0]", "[31]"},
		"too many":     {records{items: night[:2], older: true}, 10, "[Held 30-10 Running 10-0]", "[30]"},
		"a gap":        {records{items: []physical.JournalRecord{night[0], gap}}, 10, "[Held 120-10 Running 10-0  90-80]", "[]"},
		"a clock steps back": {
			records{items: []physical.JournalRecord{stateRecord(40, "Idle", "Running"), stateRecord(30, "", "Idle")}}, 40,
			"[Idle 30-30 Running 30-0]", "[]",
		},
	} {
		unit := mixer("mixing", func(u *physical.Unit) {
			u.CreationTimestamp = *plugintest.Ago(2 * time.Hour)
			u.Status.LastTransitionTime = plugintest.Ago(time.Duration(test.changed) * time.Minute)
		})
		history := historyOf(unit, records{}, test.states, records{}, now)
		assert.Equal(t, test.want, fmt.Sprint(names(slices.Concat(history.States, history.Gaps), func(s Span) string {
			return fmt.Sprintf("%s %d-%d", s.State, ago(s.From), ago(s.To))
		})), name)
		assert.Equal(t, test.holds, fmt.Sprint(names(history.Events, func(e TrendEvent) string { return strconv.Itoa(ago(e.At)) })), name)
		assert.Equal(t, test.states.problem, history.Problem, name)
	}
}

// Req: R-04
func TestTrendsMarkNoRefusedWrite(t *testing.T) {
	write := func(outcome physical.WriteOutcome) physical.JournalRecord {
		return physical.JournalRecord{Type: physical.RecordWrite, Subject: string(outcome), Outcome: string(outcome)}
	}
	writes := records{items: []physical.JournalRecord{write(physical.WriteDone), write(physical.WriteRefused), {Type: physical.RecordGap}}}
	events := historyOf(mixer("mixing"), records{}, records{}, writes, now).Events
	assert.Equal(t, []string{"Done"}, names(events, func(e TrendEvent) string { return e.Tag }))
}

// Req: R-07
func TestReportOfRunIsInTheOrderOfTime(t *testing.T) {
	began := physical.JournalRecord{Type: physical.RecordRun, Action: physical.ActionBegan, Unit: "mixing", OccurredAt: minutesAgo(30)}
	result := physical.JournalRecord{
		Type: physical.RecordRun, Action: physical.ActionResult, Unit: "mixing", OccurredAt: minutesAgo(10),
		Changes: []physical.RecordChange{{Field: "pump/dosed", To: "41 l"}},
	}
	late := physical.JournalRecord{Type: physical.RecordStep, OccurredAt: minutesAgo(20)}
	elsewhere := physical.JournalRecord{Type: physical.RecordGap, Unit: "packing", OccurredAt: minutesAgo(15)}
	listed := records{items: []physical.JournalRecord{late, elsewhere, result, began}}
	head, entries := journalOf(listed, records{items: listed.items[1:]}, Filter{}, time.UTC)
	assert.Contains(t, head.Report, RunFact{"Key values", []string{"pump/dosed = 41 l"}})
	assert.Equal(t, []string{"Run", "Step", "Run"}, names(entries, func(e Entry) string { return string(e.Type) }))
	assert.Equal(t, late, listed.items[0], "the items of a tail must not change")
}

// Req: R-04
func TestLateRecordsAreListedAtTheirTime(t *testing.T) {
	listed := records{items: []physical.JournalRecord{
		{Actor: "third", OccurredAt: minutesAgo(1)},
		{Actor: "first", OccurredAt: minutesAgo(5)},
		{Actor: "second", OccurredAt: minutesAgo(1)},
	}}
	_, journal := journalOf(listed, records{}, Filter{}, time.UTC)
	for _, entries := range [][]Entry{journal, historyOf(mixer("mixing"), listed, records{}, records{}, now).Entries} {
		assert.Equal(t, []string{"third", "second", "first"}, names(entries, func(e Entry) string { return e.User }))
	}
}
