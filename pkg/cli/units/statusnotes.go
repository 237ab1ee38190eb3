package units

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// The column NOTES of "status" lists what an operator should know about a Unit besides its state, such as "overfill bypassed, 2 tag
// alarms". If a note is urgent, the cell is highlighted, and a Unit that is in use moves up in the table.

// unitNotes returns the entries of the column NOTES, and true if one is urgent.
func unitNotes(unit *v1alpha1.Unit, active []v1alpha1.Alarm, now time.Time) (notes []string, urgent bool) {
	notes = stateNotes(unit, now)
	protection, urgent := protectionNotes(unit, now)
	notes = append(notes, protection...)
	if len(frontend.UnlockedFor(unit, now)) > 0 {
		notes = append(notes, "unlocked")
	}
	problems, urgentProblem := conditionNotes(unit)
	notes = append(notes, problems...)
	urgent = urgent || urgentProblem
	for _, alarm := range active {
		urgent = urgent || alarm.Status.Priority == v1alpha1.AlarmHigh
	}
	if count := unit.Status.AlarmCount; count > 0 {
		notes = append(notes, prose.Count(count, "tag alarm"))
	}
	if last := unit.Status.LastCommand; last != nil && last.Outcome == v1alpha1.CommandAccepted {
		notes = append(notes, string(last.Command)+" not executed yet")
	}
	// These are the problems that a user has chosen to ignore with --override.
	if count := len(unit.Status.Overridden); count > 0 {
		notes = append(notes, fmt.Sprintf("%d ignored", count))
		urgent = true
	}
	return notes, urgent
}

// stateNotes returns the notes about a manual run, the safe state and the sequence.
func stateNotes(unit *v1alpha1.Unit, now time.Time) (notes []string) {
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
	if failed := plantconfig.FailedSequence(unit); failed != nil {
		notes = append(notes, string(failed.Name)+" sequence failed")
	}
	return notes
}

// protectionNotes returns a note for each interlock or sensor that is tripped or bypassed, and for each stop that has yet to reach its
// device.
func protectionNotes(unit *v1alpha1.Unit, now time.Time) (notes []string, urgent bool) {
	for _, interlock := range frontend.Interlocks(unit, now) {
		switch {
		case interlock.Bypass != nil:
			notes = append(notes, interlock.Name+" bypassed")
		case interlock.Tolerated:
			notes = append(notes, interlock.Name+" tolerated")
		case interlock.State == frontend.InterlockBadQuality:
			// Several interlocks can lack the same value.
			if note := interlock.Trip.BadQualityTag + " has no value"; !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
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
	for _, device := range unit.Status.PendingStops() {
		notes = append(notes, "stop pending for "+device)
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
