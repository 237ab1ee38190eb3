package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/console/feed"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// plantJournal selects records as the server does. Record number N occurred N minutes after now.
type plantJournal struct {
	mu      sync.Mutex
	records []physical.JournalRecord
}

func minute(number int) time.Time { return now.Add(time.Duration(number) * time.Minute) }

func (j *plantJournal) add(unit, run string, records ...physical.JournalRecord) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, record := range records {
		number := len(j.records) + 1
		record.ObjectMeta = named(strconv.Itoa(number))
		record.OccurredAt = metav1.NewMicroTime(minute(number))
		record.Unit = unit
		record.RunID = run
		j.records = append(j.records, record)
	}
}

func (j *plantJournal) list(action clienttesting.Action) (bool, runtime.Object, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	options := action.(clienttesting.ListActionImpl).ListOptions
	query, err := journal.ParseSelector(fields.ParseSelectorOrDie(options.FieldSelector))
	list := &physical.JournalRecordList{}
	for _, record := range slices.Backward(j.records) {
		switch {
		case !query.Matches(journal.Entry{JournalRecord: &record}):
		case len(list.Items) < int(options.Limit):
			list.Items = append(list.Items, record)
		default:
			list.Continue = "more"
		}
	}
	return true, list, err
}

// open opens the page of the journal, and returns a function that returns its head and its record numbers.
func (j *plantJournal) open(t *testing.T, filter view.Filter) func() (view.JournalHead, []string) {
	server := fake.NewSimpleClientset()
	server.PrependReactor("list", "journalrecords", j.list)
	// Each watch ends at once, so the tails find new records with their next list.
	server.PrependWatchReactor("journalrecords", clienttesting.DefaultWatchReactor(watch.NewEmptyWatch(), nil))
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	s := &session{cluster: operatorOf(ctx, server), place: Place{View: view.PageJournal, Site: "site-a", Filter: &filter}}
	s.journal = s.followJournal()
	t.Cleanup(s.journal.stop)
	return func() (view.JournalHead, []string) {
		for range 2 {
			s.view(nil, now) // This starts the tails of new runs.
			time.Sleep(2 * feed.RetryEvery)
			synctest.Wait()
		}
		page := s.view(nil, now)
		var numbers []string
		for _, row := range page.Rows {
			numbers = append(numbers, row.Key)
		}
		return page.Head.(view.JournalHead), numbers
	}
}

func runOfBatch(batch string) physical.JournalRecord {
	return physical.JournalRecord{
		Type: physical.RecordRun, Action: physical.ActionBegan, Subject: batch, Object: &physical.RecordObject{Kind: "Batch", Name: batch},
	}
}

// twoBatches returns a journal in which the batch B-1 has the records 2 to 6 and 9 to 11.
func twoBatches() *plantJournal {
	type record = physical.JournalRecord
	gap := record{Type: physical.RecordGap}
	hold := record{Type: physical.RecordHold, Action: physical.ActionBegan, Actor: "ada"}
	step := record{Type: physical.RecordStep, Outcome: "Done"}
	alarm := record{Type: physical.RecordAlarm, Action: physical.ActionActive, Message: "tank/level is high", Priority: physical.AlarmLow}
	j := &plantJournal{}
	j.add("", "", gap)
	j.add("mixing", "r1", runOfBatch("B-1"), alarm, hold, step, record{Type: physical.RecordRun, Action: physical.ActionEnded})
	j.add("mixing", "r2", runOfBatch("B-2"), hold)
	j.add("packing", "r3", runOfBatch("B-1"), record{Type: physical.RecordHold, Action: physical.ActionBegan, Actor: "bo"})
	j.add("", "", gap)
	return j
}

// Req: R-07
func TestBatchFilterSelectsRecordsOfItsRuns(t *testing.T) {
	for name, test := range map[string]struct {
		filter        view.Filter
		runs, records string
	}{
		"a batch":             {view.Filter{Batch: "B-1"}, "r1 r3", "11 10 9 6 4 3 2"},
		"with steps":          {view.Filter{Batch: "B-1", Steps: true}, "r1 r3", "11 10 9 6 5 4 3 2"},
		"with a type":         {view.Filter{Batch: "B-1", Type: physical.RecordHold}, "r1 r3", "11 10 4"},
		"with a user":         {view.Filter{Batch: "B-1", User: "ada"}, "r1 r3", "11 4"},
		"with a Unit":         {view.Filter{Batch: "B-1", Unit: "Mixing"}, "r1", "6 4 3 2"},
		"with a run":          {view.Filter{Batch: "B-1", Run: "r3"}, "r3", "11 10 9"},
		"with times":          {view.Filter{Batch: "B-1", Since: minute(4).UnixMilli(), Before: minute(10).UnixMilli()}, "r1 r3", "9 6 4"},
		"another batch's run": {view.Filter{Batch: "B-1", Run: "r2"}, "", ""},
		"an unknown batch":    {view.Filter{Batch: "B-9"}, "", ""},
		"only a run":          {view.Filter{Run: "r1"}, "r1", "6 4 3 2"},
		"only a Unit":         {view.Filter{Unit: "PACKING"}, "", "11 10 9 1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			head, records := twoBatches().open(t, test.filter)()
			var runs []string
			for _, report := range head.Reports {
				runs = append(runs, report[0].Lines[0])
			}
			assert.True(t, head.Read, name)
			assert.Equal(t, test.runs, strings.Join(runs, " "), name)
			assert.Equal(t, test.records, strings.Join(records, " "), name)
		})
	}
}

// Req: R-07
func TestPageOfBatchFollowsNewRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := twoBatches()
		page := j.open(t, view.Filter{Batch: "B-1"})
		head, _ := page()
		assert.Contains(t, fmt.Sprint(head.Reports[0]), `Alarm "tank/level is high" was already active (Low)`)

		j.add("drying", "r4", runOfBatch("B-1"))
		j.add("drying", "r4", slices.Repeat([]physical.JournalRecord{{Type: physical.RecordWrite}}, view.MaxRecords)...)
		head, records := page()
		assert.Len(t, head.Reports, 3)
		assert.True(t, head.Older && head.Full)
		assert.Equal(t, "13", records[len(records)-1], "older records of other runs would hide a hole")

		for i := range maxRuns {
			j.add("drying", fmt.Sprint("late-", i), runOfBatch("B-1"))
		}
		head, _ = page()
		assert.Len(t, head.Reports, maxRuns)
		assert.NotEmpty(t, head.Problem)
	})
}
