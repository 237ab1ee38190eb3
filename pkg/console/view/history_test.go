package view

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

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
		states Records
		// changed is the number of minutes since the status is Running.
		changed     int
		want, holds string
	}{
		"a hold":       {Records{Items: night}, 10, "[Running 120-31 Holding 31-30 Held 30-10 Running 10-0]", "[31]"},
		"no change":    {Records{}, 600, "[Running 120-0]", "[]"},
		"no journal":   {Records{Problem: "away"}, 10, "[Running 10-0]", "[]"},
		"late journal": {Records{Items: night[1:]}, 1, "[Running 120-31 Holding 31-30 Held 30-1 Running 1-0]", "[31]"},
		"too many":     {Records{Items: night[:2], Older: true}, 10, "[Held 30-10 Running 10-0]", "[30]"},
		"a gap":        {Records{Items: []physical.JournalRecord{night[0], gap}}, 10, "[Held 120-10 Running 10-0  90-80]", "[]"},
		"a clock steps back": {
			Records{Items: []physical.JournalRecord{stateRecord(40, "Idle", "Running"), stateRecord(30, "", "Idle")}}, 40,
			"[Idle 30-30 Running 30-0]", "[]",
		},
	} {
		unit := mixer("mixing", func(u *physical.Unit) {
			u.CreationTimestamp = *plugintest.Ago(2 * time.Hour)
			u.Status.LastTransitionTime = plugintest.Ago(time.Duration(test.changed) * time.Minute)
		})
		history := historyOf(unit, Records{}, test.states, Records{}, now)
		assert.Equal(t, test.want, fmt.Sprint(names(slices.Concat(history.States, history.Gaps), func(s Span) string {
			return fmt.Sprintf("%s %d-%d", s.State, ago(s.From), ago(s.To))
		})), name)
		assert.Equal(t, test.holds, fmt.Sprint(names(history.Events, func(e TrendEvent) string { return strconv.Itoa(ago(e.At)) })), name)
		assert.Equal(t, test.states.Problem, history.Problem, name)
	}
}

// Req: R-04
func TestTrendsMarkNoRefusedWrite(t *testing.T) {
	write := func(outcome physical.WriteOutcome) physical.JournalRecord {
		return physical.JournalRecord{Type: physical.RecordWrite, Subject: string(outcome), Outcome: string(outcome)}
	}
	writes := Records{Items: []physical.JournalRecord{write(physical.WriteDone), write(physical.WriteRefused), {Type: physical.RecordGap}}}
	events := historyOf(mixer("mixing"), Records{}, Records{}, writes, now).Events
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
	listed := Records{Items: []physical.JournalRecord{late, elsewhere, result, began}}
	head, entries := journalOf(listed, []Records{{Items: listed.Items[1:], Read: true}}, Filter{}, time.UTC)
	assert.Contains(t, head.Reports[0], RunFact{"Key values", []string{"pump/dosed = 41 l"}})
	assert.Equal(t, []string{"Run", "Step", "Run"}, names(entries, func(e Entry) string { return string(e.Type) }))
	assert.Equal(t, late, listed.Items[0], "the items of a tail must not change")
}

// Req: R-04
func TestLateRecordsAreListedAtTheirTime(t *testing.T) {
	listed := Records{Items: []physical.JournalRecord{
		{Actor: "third", OccurredAt: minutesAgo(1)},
		{Actor: "first", OccurredAt: minutesAgo(5)},
		{Actor: "second", OccurredAt: minutesAgo(1)},
	}}
	_, journal := journalOf(listed, nil, Filter{}, time.UTC)
	for _, entries := range [][]Entry{journal, historyOf(mixer("mixing"), listed, Records{}, Records{}, now).Entries} {
		assert.Equal(t, []string{"third", "second", "first"}, names(entries, func(e Entry) string { return e.User }))
	}
}

func TestFullPageLinksToOlderRecords(t *testing.T) {
	assert.False(t, Records{Items: make([]physical.JournalRecord, MaxRecords-1)}.head().Full)
	assert.True(t, Records{Items: make([]physical.JournalRecord, MaxRecords)}.head().Full)
}

// Req: U-02
func TestHistoryShowsDeliveredPendingStop(t *testing.T) {
	entries := Records{Items: []physical.JournalRecord{
		{Type: physical.RecordStop, Action: physical.ActionEnded, Subject: "plc"},
		{Type: physical.RecordStop, Action: physical.ActionSafeValues},
		{Type: physical.RecordStep, Action: "stop"},
	}}.entries(time.UTC)
	shown := slices.DeleteFunc(entries, func(entry Entry) bool { return entry.Routine })
	assert.Equal(t, []string{"plc has taken its pending stop"}, names(shown, func(entry Entry) string { return entry.Text }))
}
