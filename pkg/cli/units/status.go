package units

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/isa88"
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

func Row(unit *v1alpha1.Unit, now time.Time) terminal.Row {
	status := &unit.Status
	alarms, alarm := unitAlarms(unit, now)
	rank, emphasis := unitRank(status.State)
	if alarm && rank > RankUnhealthy && isa88.Active(isa88.State(status.State)) {
		rank = RankUnhealthy
	}
	if findCondition(unit, v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue) != nil {
		rank = RankAlarm
	}
	if Unsafe(unit) != nil || FailedSequence(unit) != nil {
		rank = RankAlarm
		alarm = true
	}
	held := heldBy(unit, shownModules)
	alarmTone := terminal.Plain
	if alarm {
		alarmTone = terminal.Alarm
	}
	runtime := ""
	runtimeTone := terminal.Plain
	switch found := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionRuntimeReady); {
	case found == nil:
	case found.Status == metav1.ConditionTrue:
		runtime = "ready"
	default:
		runtime = found.Reason
		runtimeTone = terminal.Warning
	}
	row := terminal.Row{
		State: strings.TrimSpace(string(status.State) + " " + held),
		Rank:  rank,
		Cells: []terminal.Span{
			{Text: string(status.State), Tone: emphasis},
			{Text: terminal.Since(now, status.LastTransitionTime)},
			{Text: held, Tone: emphasis},
			{Text: runtime, Tone: runtimeTone},
			{Text: strings.Join(alarms, ", "), Tone: alarmTone},
		},
	}
	if len(alarms) > 0 {
		row.State += " (" + strings.Join(alarms, ", ") + ")"
	}
	last := ""
	if status.LastCommand != nil {
		last = describeRecord(status.LastCommand, now)
	}
	row.Wide = []terminal.Span{{Text: status.RuntimePodName}, {Text: last}}
	return row
}

// AlarmRow returns the row of a tag's alarm.
func AlarmRow(unit *v1alpha1.Unit, alarm *v1alpha1.UnitAlarm, now time.Time) terminal.Row {
	tone := terminal.Plain
	switch alarm.Priority {
	case v1alpha1.AlarmHigh:
		tone = terminal.Alarm
	case v1alpha1.AlarmMedium:
		tone = terminal.Warning
	}
	return terminal.Row{Rank: alarm.Priority.Rank(), Cells: []terminal.Span{
		{Text: unit.Name},
		{Text: string(alarm.Priority), Tone: tone},
		{Text: terminal.Since(now, alarm.RaisedAt)},
		{Text: alarm.Message},
		{Text: alarm.Response},
	}}
}

// Rank returns the place of a state among others. The most urgent state has the lowest rank.
func Rank(state v1alpha1.UnitState) int {
	rank, _ := unitRank(state)
	return rank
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

// unitAlarms returns the reasons of conditions that a user must know, and true if one is urgent.
func unitAlarms(unit *v1alpha1.Unit, now time.Time) (alarms []string, urgent bool) {
	switch safe := SafeState(unit); {
	case safe == nil || safe.Status == metav1.ConditionTrue:
	case safe.Status == metav1.ConditionFalse:
		alarms = append(alarms, fmt.Sprintf("%s (%s)", SafeStateLabel(safe), safe.Reason))
	default:
		alarms = append(alarms, "safe state "+SafeStateLabel(safe))
	}
	if running := RunningSequence(unit); running != nil {
		alarms = append(alarms, fmt.Sprintf("step %d of %d", running.Step, running.Steps))
	}
	if failed := FailedSequence(unit); failed != nil {
		alarms = append(alarms, string(failed.Name)+" sequence failed")
	}
	for _, interlock := range Interlocks(unit, now) {
		if interlock.Bypass != nil {
			alarms = append(alarms, interlock.Name+" bypassed")
		} else if interlock.Trip != nil {
			alarms = append(alarms, interlock.Name+" tripped")
		}
		urgent = urgent || interlock.Bypass != nil || interlock.Trip != nil
	}
	if findCondition(unit, v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue) != nil {
		alarms = append(alarms, v1alpha1.ConditionTransientStateTimeout)
		urgent = true
	}
	for _, check := range []struct {
		kind   string
		status metav1.ConditionStatus
		// urgent applies to active Units.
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
		found := findCondition(unit, check.kind, check.status)
		if found == nil {
			continue
		}
		urgent = urgent || check.urgent
		// The column RUNTIME shows a runtime that does not answer.
		if found.Reason != v1alpha1.ReasonRuntimeUnreachable {
			alarms = append(alarms, cmp.Or(found.Reason, check.kind))
		}
	}
	switch count := int(unit.Status.AlarmCount) - alarmsOfSafeState(unit); {
	case count == 1:
		alarms = append(alarms, "1 tag alarm")
	case count > 1:
		alarms = append(alarms, fmt.Sprintf("%d tag alarms", count))
	}
	urgent = urgent || hasHighAlarm(unit)
	if last := unit.Status.LastCommand; last != nil && last.Outcome == v1alpha1.CommandAccepted {
		alarms = append(alarms, string(last.Command)+" not executed yet")
	}
	if count := len(unit.Status.Overridden); count > 0 {
		alarms = append(alarms, fmt.Sprintf("%d ignored", count))
		urgent = true
	}
	return alarms, urgent
}

// alarmsOfSafeState returns 1 if one of a Unit's alarms reports that its equipment has not stopped, and otherwise 0.
func alarmsOfSafeState(unit *v1alpha1.Unit) int {
	if safe := SafeState(unit); safe != nil && safe.Reason == v1alpha1.ReasonNotReached && hasHighAlarm(unit) {
		return 1
	}
	return 0
}

func hasHighAlarm(unit *v1alpha1.Unit) bool {
	return slices.ContainsFunc(unit.Status.Alarms, func(a v1alpha1.UnitAlarm) bool { return a.Priority == v1alpha1.AlarmHigh })
}
