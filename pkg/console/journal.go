package console

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// recordsPerPage is the number of records that the page of the journal shows at first, and that each request for older ones adds.
	recordsPerPage = 200
	// recentRecords is the number of records on the page of a Unit, and maxStates the highest number of states in its timeline.
	recentRecords = 20
	maxStates     = 500
	// maxRuns limits the runs on the page of a batch, because each one needs five watches.
	maxRuns = 20
)

// selectorsOf returns the field selectors of a filter.
func selectorsOf(f view.Filter) fields.Set {
	set := fields.Set{}
	if f.Batch != "" {
		set = frontend.BatchSelectors(f.Batch)
	}
	for field, value := range map[string]string{
		physical.RecordUnitField: strings.ToLower(f.Unit), physical.RecordTypeField: string(f.Type), physical.RecordRunField: f.Run,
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

// tails are the live queries of the journal that one view needs. Like "tail -f", each one has the newest records of a filter. Those that
// the view does not need are nil.
type tails struct {
	// listed has the records of a list. states and writes are for the timeline and the trends of a Unit.
	listed, states, writes *tail
	// ofRuns has the tails for runs and batches. merge starts them when it first needs them, because a batch can get new runs.
	ofRuns map[view.Filter]*tail
	start  func(filter view.Filter, limit int) *tail
	// stop ends all of them, and waits for that.
	stop func()
}

// journalRecords returns the records of the page of the journal, and those for the report of each selected run.
func (t tails) journalRecords(filter view.Filter) (listed view.Records, reports []view.Records) {
	if t.listed != nil {
		return t.listed.records(), nil
	}
	runs := view.Records{Read: true, Items: []physical.JournalRecord{{RunID: filter.Run}}}
	if filter.Batch != "" {
		runs = t.merge(view.Records{Read: true}, view.Filter{Batch: filter.Batch, Unit: filter.Unit, Run: filter.Run})
		runs.Items = slices.DeleteFunc(runs.Items, func(record physical.JournalRecord) bool { return record.Type == physical.RecordGap })
		filter.Batch = ""
	}
	listed = view.Records{Read: runs.Read, Problem: runs.Problem}
	for _, run := range slices.Backward(runs.Items) {
		if len(reports) == maxRuns {
			listed.Problem = "This page shows only the first runs of the batch. To see all: kubectl fieldplane journal -A --batch ID"
			break
		}
		filter.Run = run.RunID
		listed = t.merge(listed, filter)
		report := view.Records{Read: true}
		for _, recordType := range frontend.RunReportTypes() {
			report = t.merge(report, view.Filter{Run: run.RunID, Type: recordType})
		}
		reports = append(reports, report)
	}
	// A full tail lacks its older records. Drop those of the other runs too, so that the list has no hole.
	listed.Older = listed.Older || len(listed.Items) > view.MaxRecords
	listed.Items = listed.Items[:min(len(listed.Items), view.MaxRecords)]
	return listed, reports
}

// merge adds the records of a filter to a list, with the highest number first. It adds each gap once, although each tail has all gaps.
func (t tails) merge(all view.Records, filter view.Filter) view.Records {
	if t.ofRuns[filter] == nil {
		t.ofRuns[filter] = t.start(filter, view.MaxRecords)
	}
	part := t.ofRuns[filter].records()
	items := slices.Concat(all.Items, part.Items)
	slices.SortFunc(items, func(a, b physical.JournalRecord) int {
		return cmp.Or(len(b.Name)-len(a.Name), cmp.Compare(b.Name, a.Name))
	})
	items = slices.CompactFunc(items, func(a, b physical.JournalRecord) bool { return a.Name == b.Name })
	problem := cmp.Or(all.Problem, part.Problem)
	return view.Records{Items: items, Read: all.Read && part.Read, Older: all.Older || part.Older, Problem: problem}
}

// followJournal starts the tails of a view.
func (s *session) followJournal() tails {
	ctx, cancel := context.WithCancel(s.context)
	var running sync.WaitGroup
	start := func(filter view.Filter, limit int) *tail {
		one := &tail{
			Timers: s.Timers, client: s.Client.PhysicalV1alpha1().JournalRecords(s.place.Site), filter: filter, limit: limit,
			changed: s.wakeUp,
		}
		running.Go(func() { one.run(ctx) })
		return one
	}
	all := tails{ofRuns: map[view.Filter]*tail{}, start: start, stop: func() {
		cancel()
		running.Wait()
	}}
	filter := ptr.Deref(s.place.Filter, view.Filter{})
	switch unit := s.place.Item; {
	case s.place.View == view.PageJournal && filter.Run == "" && filter.Batch == "":
		all.listed = start(filter, recordsPerPage)
	case s.place.View == view.PageUnit && unit != "":
		now := s.Clock.Now()
		all.listed = start(view.Filter{Unit: unit}, recentRecords)
		all.states = start(view.Filter{Unit: unit, Type: physical.RecordState, Since: now.Add(-view.TimelineLength).UnixMilli()}, maxStates)
		all.writes = start(view.Filter{Unit: unit, Type: physical.RecordWrite, Since: now.Add(-time.Hour).UnixMilli()}, recordsPerPage)
	}
	return all
}
