package units

import (
	"cmp"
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

// Row returns the row of a Unit. The Alarms are those of the Unit that are active and not shelved.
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
	if urgent && inUse {
		// Move the Unit up to RankUnhealthy, unless its state already gives it a more urgent (lower) rank.
		rank = min(rank, RankUnhealthy)
	}
	if frontend.FindCondition(unit, v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue) != nil {
		rank = RankAlarm
	}
	if frontend.Unsafe(unit) != nil || FailedSequence(unit) != nil {
		rank = RankAlarm
		urgent = true
	}
	held := heldBy(unit)
	notesTone := terminal.Plain
	if urgent {
		notesTone = terminal.Alarm
	}
	row := terminal.Row{
		State: strings.TrimSpace(state + " " + held),
		Rank:  rank,
		Cells: []terminal.Span{
			{Text: state, Tone: emphasis},
			{Text: terminal.Since(now, status.LastTransitionTime)},
			{Text: held, Tone: emphasis},
			runtimeCell(unit),
			{Text: strings.Join(notes, ", "), Tone: notesTone},
		},
	}
	if len(notes) > 0 {
		row.State += " (" + strings.Join(notes, ", ") + ")"
	}
	last := ""
	if status.LastCommand != nil {
		last = describeRecord(status.LastCommand, now)
	}
	row.Wide = terminal.Cells(frontend.RunID(unit), frontend.DescribeParameters(unit), unit.Spec.Description, status.RuntimePodName, last)
	return row
}

// runtimeCell returns the cell of the column RUNTIME. The runtime is the pod that talks to the Unit's devices.
func runtimeCell(unit *v1alpha1.Unit) terminal.Span {
	switch ready := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionRuntimeReady); {
	case ready == nil:
		return terminal.Span{Tone: terminal.Plain}
	case ready.Status == metav1.ConditionTrue:
		return terminal.Span{Text: "ready", Tone: terminal.Plain}
	default:
		return terminal.Span{Text: ready.Reason, Tone: terminal.Warning}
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

func unitRank(state v1alpha1.UnitState) (int, terminal.Tone) {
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

// unitNotes returns the entries of the column NOTES, and true if one is urgent.
func unitNotes(unit *v1alpha1.Unit, active []v1alpha1.Alarm, now time.Time) (notes []string, urgent bool) {
	if manual := plantconfig.ManualRun(&unit.Status); manual != nil {
		notes = append(notes, "manual until "+endOf(manual, now))
	}
	if unit.Status.FailedStop.Latched() {
		notes = append(notes, "needs CLEAR")
	}
	switch safe := frontend.SafeState(unit); {
	case safe == nil || safe.Status == metav1.ConditionTrue:
	case safe.Status == metav1.ConditionFalse:
		notes = append(notes, fmt.Sprintf("%s (%s)", frontend.SafeStateLabel(unit), safe.Reason))
	default:
		notes = append(notes, "safe state "+frontend.SafeStateLabel(unit))
	}
	if running := frontend.RunningSequence(unit); running != nil {
		notes = append(notes, fmt.Sprintf("step %d of %d", running.Step, running.Steps))
	}
	if failed := FailedSequence(unit); failed != nil {
		notes = append(notes, string(failed.Name)+" sequence failed")
	}
	for _, interlock := range frontend.Interlocks(unit, now) {
		switch {
		case interlock.Bypass != nil:
			notes = append(notes, interlock.Name+" bypassed")
		case interlock.Tolerated:
			notes = append(notes, interlock.Name+" tolerated")
		case interlock.Trip != nil:
			notes = append(notes, interlock.Name+" "+interlock.State)
		}
		if interlock.Bypass != nil || interlock.Trip != nil {
			urgent = true
		}
	}
	for _, tag := range plantconfig.BypassedSensors(unit, now) {
		notes = append(notes, tag+" bypassed")
		urgent = true
	}
	for _, device := range unit.Status.OwedStops() {
		notes = append(notes, "stop owed to "+device)
		urgent = true
	}
	if len(frontend.UnlockedFor(unit, now)) > 0 {
		notes = append(notes, "unlocked")
	}
	problems, urgentProblem := conditionNotes(unit)
	notes = append(notes, problems...)
	urgent = urgent || urgentProblem
	for _, alarm := range active {
		urgent = urgent || alarm.Status.Priority == v1alpha1.AlarmHigh
	}
	switch count := unit.Status.AlarmCount; {
	case count == 1:
		notes = append(notes, "1 tag alarm")
	case count > 1:
		notes = append(notes, fmt.Sprintf("%d tag alarms", count))
	}
	if last := unit.Status.LastCommand; last != nil && last.Outcome == v1alpha1.CommandAccepted {
		notes = append(notes, string(last.Command)+" not executed yet")
	}
	if count := len(unit.Status.Overridden); count > 0 {
		notes = append(notes, fmt.Sprintf("%d ignored", count))
		urgent = true
	}
	return notes, urgent
}

// conditionNotes returns a note for each condition of a Unit that reports a problem, and true if one is urgent.
func conditionNotes(unit *v1alpha1.Unit) (notes []string, urgent bool) {
	if frontend.FindCondition(unit, v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue) != nil {
		notes = append(notes, v1alpha1.ConditionTransientStateTimeout)
		urgent = true
	}
	for _, check := range []struct {
		kind   string
		status metav1.ConditionStatus
		// urgent highlights the notes. It also raises the rank of a Unit that is in use.
		urgent bool
	}{
		{v1alpha1.ConditionEquipmentHealthy, metav1.ConditionFalse, true},
		{v1alpha1.ConditionEquipmentHealthy, metav1.ConditionUnknown, true},
		{v1alpha1.ConditionReferencesResolved, metav1.ConditionFalse, true},
		{v1alpha1.ConditionRestored, metav1.ConditionTrue, true},
		{v1alpha1.ConditionRuntimeDeployed, metav1.ConditionFalse, true},
		{v1alpha1.ConditionWatchdogFailed, metav1.ConditionTrue, true},
		{v1alpha1.ConditionPublishing, metav1.ConditionFalse, false},
	} {
		found := frontend.FindCondition(unit, check.kind, check.status)
		if found == nil {
			continue
		}
		urgent = urgent || check.urgent
		// Add no note for an unreachable runtime, because the column RUNTIME already shows it.
		if found.Reason != v1alpha1.ReasonRuntimeUnreachable {
			notes = append(notes, cmp.Or(found.Reason, check.kind))
		}
	}
	return notes, urgent
}
