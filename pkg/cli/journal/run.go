package journal

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// runSummary is the head of the report of a run.
type runSummary struct {
	// first and last are the times of its oldest and newest record.
	first, last time.Time
	units       []*unitRun
}

// unitRun is the part of one Unit in a run. Its times are zero if the journal does not have them.
type unitRun struct {
	namespace, name       string
	began, ended          time.Time
	state, parameters     string
	holds, alarms, writes int
	// manual is true if a part of the run was manual.
	manual bool
}

// add counts the next record of the run.
func (s *runSummary) add(record *v1alpha1.JournalRecord) {
	if record.Type == v1alpha1.RecordGap {
		return
	}
	at := record.OccurredAt.Time
	if len(s.units) == 0 || at.Before(s.first) {
		s.first = at
	}
	if at.After(s.last) {
		s.last = at
	}
	i := slices.IndexFunc(s.units, func(unit *unitRun) bool { return unit.namespace == record.Namespace && unit.name == record.Unit })
	if i < 0 {
		i = len(s.units)
		s.units = append(s.units, &unitRun{namespace: record.Namespace, name: record.Unit})
	}
	s.units[i].add(record)
}

func (u *unitRun) add(record *v1alpha1.JournalRecord) {
	is := func(recordType v1alpha1.RecordType, action string) bool {
		return record.Type == recordType && record.Action == action
	}
	switch {
	case is(v1alpha1.RecordRun, v1alpha1.ActionBegan):
		// A Unit may run several times with one id.
		u.began = cmp.Or(u.began, record.OccurredAt.Time)
		u.ended = time.Time{}
	case is(v1alpha1.RecordRun, v1alpha1.ActionEnded):
		u.ended = record.OccurredAt.Time
	case is(v1alpha1.RecordRun, v1alpha1.ActionParameters):
		u.parameters = client.RecordChanges(record)
		u.manual = u.manual || record.Subject == v1alpha1.ReasonManual
	case is(v1alpha1.RecordState, string(v1alpha1.UnitResetting)), is(v1alpha1.RecordState, string(v1alpha1.UnitIdle)):
		// Every run ends with these states. The one before them is its result.
	case record.Type == v1alpha1.RecordState:
		u.state = record.Action
	case is(v1alpha1.RecordHold, v1alpha1.ActionBegan):
		u.holds++
	case is(v1alpha1.RecordAlarm, v1alpha1.ActionBegan):
		u.alarms++
	case record.Type == v1alpha1.RecordWrite && record.Outcome != string(v1alpha1.WriteRefused):
		u.writes++
	}
}

// overlaps reports whether a gap may hide records of the run.
func (s *runSummary) overlaps(gap *v1alpha1.JournalRecord) bool {
	lasts := slices.ContainsFunc(s.units, func(unit *unitRun) bool { return unit.ended.IsZero() })
	return !ptr.Deref(gap.Until, gap.OccurredAt).Time.Before(s.first) && (lasts || !gap.OccurredAt.After(s.last))
}

// lines returns a table with a row for each Unit.
func (s *runSummary) lines(namespaces bool, zone *time.Location, width int) []terminal.Line {
	header := terminal.Columns("UNIT", "BEGAN", "ENDED", "STATE", "HOLDS", "ALARMS", "WRITES")
	table := terminal.Table{Header: append(header, terminal.Column{Name: "PARAMETERS", MinWidth: 30}), MaxWidth: width}
	local := func(at time.Time) string {
		if at.IsZero() {
			return "<none>"
		}
		return at.In(zone).Format(client.RecordTimeFormat)
	}
	for _, unit := range s.units {
		name := unit.name
		if namespaces {
			name = unit.namespace + "/" + name
		}
		state := cmp.Or(unit.state, "<none>")
		if unit.manual {
			state += " (MANUAL)"
		}
		table.Add(terminal.Cells(name, local(unit.began), local(unit.ended),
			state, fmt.Sprint(unit.holds), fmt.Sprint(unit.alarms), fmt.Sprint(unit.writes), unit.parameters)...)
	}
	return table.Lines(false)
}
