package console

import (
	"cmp"
	"context"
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
)

// selectorsOf returns the field selectors of a filter.
func selectorsOf(f view.Filter) fields.Set {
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

// tails are the live queries of the journal that one view needs. Like "tail -f", each one has the newest records of a filter. Those that
// the view does not need are nil.
type tails struct {
	// listed has the records of a list. states and writes are for the timeline and the trends of a Unit.
	listed, states, writes *tail
	// report has a tail for each type of records that the head of a report needs. The filter of the list does not apply to them.
	report []*tail
	// stop ends all of them, and waits for that.
	stop func()
}

// reportRecords returns the records for the head of a report. It returns none until all are read, because a head without its holds would
// mislead.
func (t tails) reportRecords() view.Records {
	var all view.Records
	for i, one := range t.report {
		part := one.records()
		if !part.Read {
			return view.Records{Problem: part.Problem}
		}
		all.Problem = cmp.Or(all.Problem, part.Problem)
		all.Older = all.Older || part.Older
		for _, record := range part.Items {
			// Each tail has all gaps.
			if i == 0 || record.Type != physical.RecordGap {
				all.Items = append(all.Items, record)
			}
		}
	}
	return all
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
	all := tails{stop: func() {
		cancel()
		running.Wait()
	}}
	filter := ptr.Deref(s.place.Filter, view.Filter{})
	switch unit := s.place.Item; {
	case s.place.View == view.PageJournal && filter.Run != "":
		all.listed = start(filter, view.MaxRecords)
		for _, recordType := range []physical.RecordType{physical.RecordRun, physical.RecordHold, physical.RecordAlarm} {
			all.report = append(all.report, start(view.Filter{Run: filter.Run, Type: recordType}, view.MaxRecords))
		}
	case s.place.View == view.PageJournal:
		all.listed = start(filter, recordsPerPage)
	case s.place.View == view.PageUnit && unit != "":
		now := s.Clock.Now()
		all.listed = start(view.Filter{Unit: unit}, recentRecords)
		all.states = start(view.Filter{Unit: unit, Type: physical.RecordState, Since: now.Add(-view.TimelineLength).UnixMilli()}, maxStates)
		all.writes = start(view.Filter{Unit: unit, Type: physical.RecordWrite, Since: now.Add(-time.Hour).UnixMilli()}, recordsPerPage)
	}
	return all
}
