package console

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
)

// Sequence is a sequence that runs or has failed.
type Sequence struct {
	Name   string `json:"name"`
	Failed bool   `json:"failed,omitempty"`
	// Current is the number of the step that runs or has failed, from 1. Since is when it began.
	Current int    `json:"current"`
	Since   int64  `json:"since,omitempty"`
	Steps   []Step `json:"steps,omitempty"`
}

// Step is a step of a sequence.
type Step struct {
	Text string `json:"text"`
	// Awaits is the tag that it waits for, as MODULE/TAG.
	Awaits string `json:"awaits,omitempty"`
}

// labeled returns a Unit with the texts of the values in its conditions and steps.
func (d *dependencies) labeled(unit *physical.Unit) *physical.Unit {
	texts := units.Texts{}
	for _, r := range units.NamedValues(unit) {
		if found := d.declarations(unit.Name)[tagReference(r.Tag.Path())].Texts; len(found) > 0 {
			texts[r.Tag] = found
		}
	}
	return texts.Label(unit)
}

// sequenceOf returns the sequence that needs the user's attention, or nil.
func sequenceOf(unit *physical.Unit) *Sequence {
	status := unit.Status.Sequence
	if status == nil || status.Phase == physical.SequenceDone {
		return nil
	}
	return &Sequence{
		Name:    string(status.Name),
		Failed:  status.Phase == physical.SequenceFailed,
		Current: int(status.Step),
		Since:   milliseconds(status.ChangedAt),
		Steps:   stepsOf(units.StepsOf(unit, status)),
	}
}

func stepsOf(declared []physical.Step) []Step {
	var steps []Step
	for _, one := range declared {
		step := Step{Text: one.Describe()}
		if one.Until != nil {
			step.Awaits = one.Until.Tag
		}
		steps = append(steps, step)
	}
	return steps
}

// currentStep returns a sentence about the step that runs.
func currentStep(running *physical.SequenceStatus) string {
	return fmt.Sprintf("Step %d of %d: %s.", running.Step, running.Steps, running.Message)
}

// awaitedTag returns the tag that the current step waits for, or "".
func awaitedTag(unit *physical.Unit) string {
	sequence := sequenceOf(unit)
	if sequence == nil || sequence.Failed || sequence.Current < 1 || sequence.Current > len(sequence.Steps) {
		return ""
	}
	return sequence.Steps[sequence.Current-1].Awaits
}

// addFailedSequences adds the alarms for sequences that have held a Unit, or have not brought it to rest.
func (a *alarms) addFailedSequences(unit *physical.Unit, held bool) {
	// While the equipment is not safe, that alarm says what to do.
	if failed := units.FailedSequence(unit); failed != nil && units.Unsafe(unit) == nil {
		priority := priorityHigh
		if meta.IsStatusConditionTrue(unit.Status.Conditions, physical.ConditionSafeState) {
			priority = priorityMedium
		}
		a.addOfUnit(unit, "sequence", Alarm{
			Priority: priority, What: "The " + failed.Describe() + ".", Since: milliseconds(failed.ChangedAt),
			Todo: units.CheckAfterSequence,
		})
	}
	if !held || unit.Status.Hold == nil {
		return
	}
	for _, cause := range unit.Status.Hold.Causes {
		if cause.Cause == physical.HoldCauseSequence {
			a.addOfUnit(unit, "sequence/"+cause.Object, Alarm{
				Priority: priorityHigh, What: "The " + cause.Message + ".", Since: milliseconds(cause.DetectedAt),
				Todo: "Check the equipment, then " + restartAdvice(unit),
			})
		}
	}
}

// restartAdvice returns the end of the advice for a held Unit.
func restartAdvice(unit *physical.Unit) string {
	if units.NoRunToContinue(unit) {
		return "send STOP and RESET."
	}
	return "send RESTART."
}
