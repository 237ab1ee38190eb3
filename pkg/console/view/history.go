package view

import (
	"cmp"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Entry is a record of the journal, for the page.
type Entry struct {
	Number string              `json:"number"`
	At     int64               `json:"at"`
	Type   physical.RecordType `json:"type"`
	Unit   string              `json:"unit,omitempty"`
	Run    string              `json:"run,omitempty"`
	User   string              `json:"user,omitempty"`
	Text   string              `json:"text"`
	// UserLabel is the name that other pages show for the user.
	UserLabel string `json:"userLabel,omitempty"`
	// Priority is that of an alarm that begins.
	Priority int `json:"priority,omitempty"`
	// Routine is true for the steps and writes that each command causes. The page of a Unit leaves them out.
	Routine bool `json:"routine,omitempty"`
}

// JournalHead is the state of a list of records.
type JournalHead struct {
	// Read is false until the journal has responded. Problem is the reason if records may be missing.
	Read    bool   `json:"read,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Older is true if the journal has older records, and Full if the page cannot show more.
	Older bool `json:"older,omitempty"`
	Full  bool `json:"full,omitempty"`
	// Reports has the head of each selected run.
	Reports [][]RunFact `json:"reports,omitempty"`
	// HiddenSteps counts the successful steps that the list leaves out.
	HiddenSteps int `json:"hiddenSteps,omitempty"`
}

// RunFact is a part of the report of a run.
type RunFact struct {
	Name  string   `json:"name"`
	Lines []string `json:"lines"`
}

// History is what the page of a Unit shows of the journal.
type History struct {
	JournalHead `tstype:",extends"`
	Entries     []Entry `json:"entries,omitempty"`
	// Start is the beginning of the timeline. States are oldest first. In Gaps, states may be missing.
	Start  int64  `json:"start"`
	States []Span `json:"states,omitempty"`
	Gaps   []Span `json:"gaps,omitempty"`
	// Events are marked in the trends.
	Events []TrendEvent `json:"events,omitempty"`
}

// Span is a time in one state. To is 0 while it lasts.
type Span struct {
	State string `json:"state,omitempty"`
	From  int64  `json:"from"`
	To    int64  `json:"to,omitempty"`
}

// TrendEvent is a write to a tag. Without a tag it is a hold.
type TrendEvent struct {
	At   int64  `json:"at"`
	Tag  string `json:"tag,omitempty"`
	Text string `json:"text"`
}

func (r Records) head() JournalHead {
	return JournalHead{Read: r.Read, Problem: r.Problem, Older: r.Older, Full: len(r.Items) >= MaxRecords}
}

// entries returns the records by time, the newest first.
func (r Records) entries(zone *time.Location) []Entry {
	items := r.oldestFirst()
	slices.Reverse(items)
	entries := make([]Entry, len(items))
	for i := range items {
		record := &items[i]
		entries[i] = Entry{
			Number: record.Name, At: record.OccurredAt.UnixMilli(), Type: record.Type, Unit: record.Unit, Run: record.RunID,
			User: record.Actor, UserLabel: userLabel(record.Actor), Text: frontend.DescribeRecord(record, zone),
			Routine: isRoutine(record),
		}
		if frontend.AlarmRaised(record) {
			entries[i].Priority = record.Priority.Rank()
		}
	}
	return entries
}

// isRoutine reports whether a record is a step, or a write of a stop. The end of a pending stop is news, because no command causes it.
func isRoutine(record *physical.JournalRecord) bool {
	writeOfStop := record.Type == physical.RecordStop && record.Action != physical.ActionEnded
	return writeOfStop || record.Type == physical.RecordStep
}

// oldestFirst returns a copy of the records in the order in which they occurred.
func (r Records) oldestFirst() []physical.JournalRecord {
	items := slices.Clone(r.Items)
	// The items are newest first. Reverse them before the stable sort, so that records with equal times are in the order of the journal.
	slices.Reverse(items)
	frontend.SortRecords(items)
	return items
}

// journalOf returns the head and the entries of the page of the journal.
func journalOf(listed Records, runs []Records, filter Filter, zone *time.Location) (JournalHead, []Entry) {
	head := listed.head()
	var reports []*frontend.RunReport
	for _, run := range runs {
		head.Problem = cmp.Or(head.Problem, run.Problem)
		report := frontend.NewRunReport(run.oldestFirst())
		// Wait until all records are read, because a head without its holds would mislead.
		if report == nil || !run.Read {
			continue
		}
		facts := xslices.Map(report.Facts(zone), func(fact frontend.RunFact) RunFact { return RunFact(fact) })
		if run.Older {
			const advice = "Early holds or alarms may be missing. To see all: kubectl fieldplane journal -A --run ID"
			facts = append(facts, RunFact{"Incomplete", []string{advice}})
		}
		reports = append(reports, report)
		head.Reports = append(head.Reports, facts)
	}
	if len(reports) > 0 {
		// A query for one run also returns all gaps of the journal. Drop the gaps that concern no selected run.
		listed.Items = slices.DeleteFunc(slices.Clone(listed.Items), func(record physical.JournalRecord) bool {
			return !slices.ContainsFunc(reports, func(report *frontend.RunReport) bool { return !report.Excludes(record) })
		})
		if !filter.Steps && filter.Type == "" {
			all := len(listed.Items)
			listed.Items = slices.DeleteFunc(listed.Items, frontend.IsDoneStep)
			head.HiddenSteps = all - len(listed.Items)
		}
	}
	return head, listed.entries(zone)
}

// historyOf returns the history of a Unit from its newest records, and from those of its states and its writes.
// Times in texts have the zone of now.
func historyOf(unit *physical.Unit, recent, states, writes Records, now time.Time) History {
	// The timeline covers TimelineLength, but no time before the creation of the Unit. Its start is rounded to a minute, because each new
	// start causes an update of the page.
	start := max(now.Add(-TimelineLength).Truncate(time.Minute).UnixMilli(), milliseconds(&unit.CreationTimestamp))
	history := History{
		JournalHead: recent.head(), Entries: recent.entries(now.Location()), Start: start, States: statesOf(unit, states, start),
	}
	history.Problem = cmp.Or(recent.Problem, states.Problem, writes.Problem)
	history.addGaps(states)
	history.addHoldEvents()
	history.addWriteEvents(writes, now.Location())
	return history
}

// addGaps adds the periods of the timeline in which the journal may have lost records.
func (h *History) addGaps(states Records) {
	for i := range states.Items {
		record := &states.Items[i]
		isGap := record.Type == physical.RecordGap && record.Until != nil
		if isGap && record.Until.UnixMilli() > h.Start {
			h.Gaps = append(h.Gaps, Span{From: max(h.Start, record.OccurredAt.UnixMilli()), To: record.Until.UnixMilli()})
		}
	}
}

// addHoldEvents adds an event for each hold that has begun within the timeline.
func (h *History) addHoldEvents() {
	// Mark each hold once: at Holding, or at Held if no Holding precedes it.
	for i, span := range h.States {
		afterHolding := i > 0 && h.States[i-1].State == string(physical.UnitHolding)
		heldAtOnce := span.State == string(physical.UnitHeld) && !afterHolding
		holdBegins := span.State == string(physical.UnitHolding) || heldAtOnce
		if holdBegins && span.From > h.Start {
			h.Events = append(h.Events, TrendEvent{At: span.From, Text: "The Unit was held"})
		}
	}
}

// addWriteEvents adds an event for each write that may have reached its device.
func (h *History) addWriteEvents(writes Records, zone *time.Location) {
	for i := range writes.Items {
		if record := &writes.Items[i]; record.Type == physical.RecordWrite && record.Outcome != string(physical.WriteRefused) {
			h.Events = append(h.Events, TrendEvent{
				At: record.OccurredAt.UnixMilli(), Tag: record.Subject,
				Text: frontend.DescribeRecord(record, zone) + " (" + userLabel(record.Actor) + ")",
			})
		}
	}
}

// statesOf returns the periods that a Unit has spent in each state since start, oldest first. Times are Unix milliseconds.
//
// states has the changes of state from the journal, newest first. In each record, Action is the new state, and Changes[0].From is the
// previous one. With a start at 8:00 and one change from Idle to Starting at 9:00, the Unit was Idle from 8:00 to 9:00. A time with an
// unknown state has no span.
func statesOf(unit *physical.Unit, states Records, start int64) []Span {
	line := timeline{start: start}
	for _, record := range slices.Backward(states.Items) {
		if record.Type != physical.RecordState {
			continue
		}
		// The state before the oldest change has lasted since the start of the timeline. That is not certain if the journal has more
		// changes than were loaded (states.Older).
		firstChange := len(line.spans) == 0 && !states.Older
		namesPreviousState := len(record.Changes) > 0 && record.Changes[0].From != ""
		if firstChange && namesPreviousState {
			line.enter(record.Changes[0].From, start)
		}
		line.enter(record.Action, record.OccurredAt.UnixMilli())
	}
	// Take the current state from the status, because the journal may lag behind or be unavailable.
	if unit.Status.State != "" {
		line.enter(string(unit.Status.State), milliseconds(unit.Status.LastTransitionTime))
	}
	// Drop the spans that ended before the timeline starts. enter has moved their end to start.
	return slices.DeleteFunc(line.spans, func(span Span) bool { return span.To == start })
}

// timeline turns changes of state into consecutive spans.
type timeline struct {
	start int64
	spans []Span
}

// enter ends the previous span, and opens one for the new state. A time before the timeline counts as its start.
func (t *timeline) enter(state string, at int64) {
	at = max(at, t.start)
	if len(t.spans) > 0 {
		last := &t.spans[len(t.spans)-1]
		if last.State == state {
			return
		}
		// Never end a span before its beginning. That could happen because clocks step back, and the status has only whole seconds.
		at = max(at, last.From)
		last.To = at
	}
	t.spans = append(t.spans, Span{State: state, From: at})
}
