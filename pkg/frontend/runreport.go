package frontend

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// BatchSelectors select the first record of each run of a batch.
func BatchSelectors(batch string) fields.Set {
	return fields.Set{physical.RecordKindField: "Batch", physical.RecordNameField: batch}
}

// SortRecords sorts records by the time at which they occurred. The journal stores the events of equipment later than other records.
func SortRecords(records []physical.JournalRecord) {
	slices.SortStableFunc(records, func(a, b physical.JournalRecord) int { return a.OccurredAt.Compare(b.OccurredAt.Time) })
}

// RunReport summarizes one run of a Unit from its records in the journal: its times, holds, commands, alarms, result, parameters and rules.
// It also lists the gaps, which are the times for which the journal may lack records.
type RunReport struct {
	// last has the newest record of the type Run for each action, such as Began, Parameters, Result and Ended.
	last          map[string]physical.JournalRecord
	rules, gaps   []physical.JournalRecord
	holds, alarms []physical.JournalRecord
	// commands has the executed commands that the beginning and the holds of the run do not show.
	commands []physical.JournalRecord
	// first is the earliest record of any type.
	first  *physical.JournalRecord
	manual bool
}

// RunFact is a named part of a RunReport. Its lines have no control characters.
type RunFact struct {
	Name  string
	Lines []string
}

// RunReportTypes returns the types of the records from which a RunReport is made.
func RunReportTypes() []physical.RecordType {
	return []physical.RecordType{physical.RecordRun, physical.RecordHold, physical.RecordAlarm, physical.RecordCommand}
}

// NewRunReport returns the report for the records of a run, or nil if they are all gaps. The records must be sorted by time, and must
// include all those of RunReportTypes.
func NewRunReport(records []physical.JournalRecord) *RunReport {
	r := &RunReport{last: map[string]physical.JournalRecord{}}
	for _, record := range records {
		switch {
		case record.Type == physical.RecordGap:
			r.gaps = append(r.gaps, record)
			continue
		case record.Type == physical.RecordHold && record.Action != physical.ActionEnded:
			r.holds = append(r.holds, record)
		case AlarmRaised(&record), record.Type == physical.RecordAlarm && record.Action == physical.ActionActive:
			r.alarms = append(r.alarms, record)
		case isLaterCommand(&record):
			r.commands = append(r.commands, record)
		case record.Type != physical.RecordRun:
			// Other records matter only for r.first.
		case record.Action == physical.ActionRules:
			r.rules = append(r.rules, record)
		default:
			r.last[record.Action] = record
			if record.Action == physical.ActionParameters && record.Subject == physical.ReasonManual {
				r.manual = true
			}
		}
		r.first = cmp.Or(r.first, &record)
	}
	if r.first == nil {
		return nil
	}
	return r
}

// isLaterCommand reports whether a record is an executed command other than START and HOLD.
func isLaterCommand(record *physical.JournalRecord) bool {
	executed := record.Type == physical.RecordCommand && record.Outcome == string(physical.CommandDone)
	return executed && record.Action != string(physical.CommandStart) && record.Action != string(physical.CommandHold)
}

// Excludes reports whether a record is a gap that does not concern this run. Callers must filter with it, because the journal returns all
// gaps when it is asked for the records of a run.
func (r *RunReport) Excludes(record physical.JournalRecord) bool {
	if record.Type != physical.RecordGap {
		return false
	}
	ended, hasEnded := r.last[physical.ActionEnded]
	// Exclude earlier gaps only if the beginning of the run is recorded. Otherwise the run may have begun during any of them.
	_, hasBegun := r.last[physical.ActionBegan]
	gapEnd := ptr.Deref(record.Until, record.OccurredAt).Time
	endsBeforeRun := hasBegun && gapEnd.Before(r.first.OccurredAt.Time)
	beginsAfterRun := hasEnded && record.OccurredAt.After(ended.OccurredAt.Time)
	otherUnit := record.Unit != "" && record.Unit != r.first.Unit
	otherNamespace := record.Namespace != "" && record.Namespace != r.first.Namespace
	otherTime := endsBeforeRun || beginsAfterRun
	otherEquipment := otherUnit || otherNamespace
	return otherTime || otherEquipment
}

// Facts returns what the journal has about the run. Times have the zone.
func (r *RunReport) Facts(zone *time.Location) []RunFact {
	var facts []RunFact
	add := func(name string, lines ...string) {
		if lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" }); len(lines) == 0 {
			return
		}
		for i := range lines {
			lines[i] = Clean(lines[i])
		}
		facts = append(facts, RunFact{name, lines})
	}
	at := func(record physical.JournalRecord) string { return record.OccurredAt.In(zone).Format(RecordTimeFormat) }

	began, hasBegun := r.last[physical.ActionBegan]
	add("Run", r.first.RunID)
	add("Batch", began.Subject)
	add("Unit", r.first.Unit)
	add("Namespace", r.first.Namespace)
	if hasBegun {
		add("Began", join(" by ", at(began), began.Actor))
	} else {
		add("Began", "not in the journal")
	}
	if ended, hasEnded := r.last[physical.ActionEnded]; hasEnded {
		add("Ended", join(" ", at(ended), parentheses(ended.Subject)))
	}
	add("Holds", summarizeIncidents(r.holds, zone)...)
	add("Commands", summarizeIncidents(r.commands, zone)...)
	add("Alarms", summarizeIncidents(r.alarms, zone)...)
	if result, found := r.last[physical.ActionResult]; found {
		add("Result", join(": ", result.Outcome+" at "+at(result), result.Message))
		// Changes has the values at the end of the run. If the run has counted an amount, that comes first and gets its own line.
		if len(result.Changes) > 0 && result.Changes[0].Field == runtimeapi.AmountField {
			add("Amount", result.Changes[0].To)
			result.Changes = result.Changes[1:]
		}
		add("Key values", RecordChanges(&result))
	}
	if r.manual {
		add("Mode", "MANUAL, at least in part")
	}
	parameters := r.last[physical.ActionParameters]
	add("Parameters", RecordChanges(&parameters))
	var gaps, rules []string
	for _, gap := range r.gaps {
		if !r.Excludes(gap) {
			gaps = append(gaps, at(gap)+" "+DescribeRecord(&gap, zone))
		}
	}
	add("Gaps", gaps...)
	// The journal cuts a long list of rules. The record's message then reports that, and becomes the last line.
	omitted := ""
	for _, record := range r.rules {
		for _, rule := range record.Changes {
			rules = append(rules, rule.Field+": "+rule.To)
		}
		omitted = record.Message
	}
	add("Rules", append(rules, omitted)...)
	return facts
}

// IsDoneStep reports whether a record is a step that has succeeded. Reports show these only on request.
func IsDoneStep(record physical.JournalRecord) bool {
	return record.Type == physical.RecordStep && record.Outcome == string(physical.CommandDone)
}
