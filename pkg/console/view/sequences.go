package view

import (
	"cmp"
	"fmt"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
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
	// Writes is the tag that it writes, and Awaits the one that it waits for, as MODULE/TAG.
	Writes string `json:"writes,omitempty"`
	Awaits string `json:"awaits,omitempty"`
}

// labeledUnit returns a copy of a Unit for display. Its conditions and steps show the values of the run's parameters, with their texts.
func labeledUnit(s *snapshot.Site, unit *physical.Unit) *physical.Unit {
	return withTexts(s, frontend.WithParameters(unit, frontend.Parameters(unit)))
}

// withTexts returns a copy of a Unit whose conditions and steps show values such as "17 (Complete)". A bool becomes a word, such as "On".
func withTexts(s *snapshot.Site, unit *physical.Unit) *physical.Unit {
	unit = unit.DeepCopy()
	texts := frontend.Texts{}
	// Each r points into the copy of the Unit, so the assignments below edit that copy.
	for _, r := range frontend.NamedValues(unit) {
		declared := s.Declarations(unit.Name)[tagReference(r.Tag.Path())]
		if len(declared.Texts) > 0 {
			texts[r.Tag] = declared.Texts
		}
		if r.Write != nil {
			r.Write.Value = cmp.Or(wordFor(declared, r.Write.Value), r.Write.Value)
			continue
		}
		for i, value := range r.Condition.In {
			r.Condition.In[i] = cmp.Or(wordFor(declared, value), value)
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
		Steps:   stepsOf(frontend.StepsOf(unit, status)),
	}
}

func stepsOf(declared []physical.Step) []Step {
	var steps []Step
	for _, one := range declared {
		step := Step{Text: one.Describe()}
		if one.Write != nil {
			step.Writes = one.Write.Tag
		}
		if one.Until != nil {
			step.Awaits = one.Until.Tag
		}
		steps = append(steps, step)
	}
	return steps
}

// currentStep returns a sentence about the step that runs.
func currentStep(unit *physical.Unit) string {
	running := unit.Status.Sequence
	text := running.Message
	if steps := frontend.StepsOf(unit, running); running.Step >= 1 && int(running.Step) <= len(steps) {
		text = steps[running.Step-1].Describe()
	}
	return fmt.Sprintf("Step %d of %d: %s.", running.Step, running.Steps, text)
}

// awaitedTag returns the tag that the current step waits for, or "".
func awaitedTag(unit *physical.Unit) string {
	sequence := sequenceOf(unit)
	if sequence == nil || sequence.Failed {
		return ""
	}
	if sequence.Current < 1 || sequence.Current > len(sequence.Steps) {
		return ""
	}
	return sequence.Steps[sequence.Current-1].Awaits
}
