package units

import (
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Ranks of a Unit, most urgent first.
const (
	RankAlarm = iota
	rankAborted
	rankHeld
	rankStopped
	RankUnhealthy
	rankUnderWay
	RankRunning
	rankResting
)

// Row returns the row of a Unit in the table of "status". active has the alarms of the Unit that are active and not shelved.
//
// The table is sorted by rank. The state gives a Unit its basic rank, and problems move it up from there: a Running Unit with a bypassed
// interlock gets RankUnhealthy, and a Unit whose equipment is not safe gets RankAlarm in any state.
func Row(unit *v1alpha1.Unit, active []v1alpha1.Alarm, now time.Time) terminal.Row {
	status := &unit.Status
	notes, urgent := unitNotes(unit, active, now)
	rank, emphasis := unitRank(status.State)
	state := plantconfig.DisplayState(unit)
	if plantconfig.ManualRun(&unit.Status) != nil {
		state += " (MANUAL)"
		rank = rankUnderWay
		emphasis = terminal.Warning
	}
	inUse := isa88.Active(isa88.State(status.State)) || plantconfig.Monitoring(unit)
	if urgent && inUse || len(status.PendingStops()) > 0 {
		// Move the Unit up to RankUnhealthy, unless its state already gives it a more urgent (lower) rank.
		rank = min(rank, RankUnhealthy)
	}
	if frontend.FindCondition(unit, v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue) != nil {
		rank = RankAlarm
	}
	if frontend.Unsafe(unit) != nil || plantconfig.FailedSequence(unit) != nil {
		rank = RankAlarm
		urgent = true
	}
	held := heldBy(unit)
	notesSeverity := terminal.Plain
	if urgent {
		notesSeverity = terminal.Alarm
	}
	row := terminal.Row{
		State: strings.TrimSpace(state + " " + held),
		Rank:  rank,
		Cells: []terminal.Span{
			{Text: state, Severity: emphasis},
			{Text: terminal.Since(now, status.LastTransitionTime)},
			{Text: held, Severity: emphasis},
			runtimeCell(unit),
			{Text: strings.Join(notes, ", "), Severity: notesSeverity},
		},
	}
	if len(notes) > 0 {
		row.State += " (" + strings.Join(notes, ", ") + ")"
	}
	last := ""
	if status.LastCommand != nil {
		last = describeRecord(status.LastCommand, now)
	}
	row.Wide = terminal.Cells(
		frontend.RunID(unit),
		frontend.DescribeParameters(unit, " = "),
		unit.Spec.Description,
		status.RuntimePodName,
		last,
	)
	return row
}

// runtimeCell returns the cell of the column RUNTIME.
func runtimeCell(unit *v1alpha1.Unit) terminal.Span {
	switch ready := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionRuntimeReady); {
	case ready == nil:
		return terminal.Span{Severity: terminal.Plain}
	case ready.Status == metav1.ConditionTrue:
		return terminal.Span{Text: "ready", Severity: terminal.Plain}
	default:
		return terminal.Span{Text: ready.Reason, Severity: terminal.Warning}
	}
}

func describeRecord(record *v1alpha1.UnitCommandRecord, now time.Time) string {
	line := fmt.Sprintf("%s of %s", record.Command, record.Actor)
	if record.RequestedAt != nil {
		line += ", " + terminal.Age(now, *record.RequestedAt) + " ago"
	}
	line += ": " + string(record.Outcome)
	if record.Message != "" && record.Outcome != v1alpha1.CommandDone {
		line += ": " + record.Message
	}
	return frontend.Clean(line)
}

func unitRank(state v1alpha1.UnitState) (int, terminal.Severity) {
	switch state {
	case v1alpha1.UnitAborting, v1alpha1.UnitAborted:
		return rankAborted, terminal.Alarm
	case v1alpha1.UnitHolding, v1alpha1.UnitHeld:
		return rankHeld, terminal.Alarm
	case v1alpha1.UnitStopping, v1alpha1.UnitStopped:
		return rankStopped, terminal.Warning
	case v1alpha1.UnitRestarting, v1alpha1.UnitResetting:
		return rankUnderWay, terminal.Warning
	case v1alpha1.UnitStarting, v1alpha1.UnitCompleting:
		return rankUnderWay, terminal.Plain
	case v1alpha1.UnitRunning:
		return RankRunning, terminal.Good
	case v1alpha1.UnitIdle, v1alpha1.UnitComplete:
		return rankResting, terminal.Plain
	default:
		return RankAlarm, terminal.Alarm
	}
}
