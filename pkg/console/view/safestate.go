package view

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// namedTags is the largest number of tags that a sentence on a tile names.
const namedTags = 2

// SafeState is the safe state on the page of its Unit.
type SafeState struct {
	// Sentence describes the condition, and includes its Message. Both are empty while the Unit does not hold.
	Sentence string `json:"sentence,omitempty"`
	Message  string `json:"message,omitempty"`
	// Open is true while the equipment does not show its safe state.
	Open bool `json:"open,omitempty"`
	// When is safeWhen, and Within the time that the equipment has to reach it.
	When   []Condition `json:"when,omitempty"`
	Within string      `json:"within,omitempty"`
}

// safeStateOf returns the safe state of a Unit that holds or has safeWhen, or nil.
func safeStateOf(unit *physical.Unit) *SafeState {
	safe := frontend.SafeState(unit)
	if safe == nil && len(unit.Spec.SafeWhen) == 0 {
		return nil
	}
	state := &SafeState{}
	if safe != nil {
		state.Sentence = describeSafeState(unit)
		if unit.Status.FailedStop.Latched() {
			state.Sentence = frontend.DescribeFailedStop(unit)
		}
		state.Message = safe.Message
		state.Open = safe.Status != metav1.ConditionTrue
	}
	for _, when := range unit.Spec.SafeWhen {
		state.When = append(state.When, Condition{Tag: when.Tag, Condition: when.Describe()})
		state.Within = formatDuration(plantconfig.LogicOf(&unit.Spec).TimeToStop())
	}
	return state
}

// causeOfUnsafe returns the tags that contradict the stop, or else the tag or IOModule that the advice names for a Unit that is not safe.
func causeOfUnsafe(unit *physical.Unit) string {
	if tags := unit.Status.UnsafeTags; len(tags) > 0 {
		return shortlist.Join(tags, namedTags)
	}
	if advice := unit.Status.Advice; advice != nil && plantconfig.NotSafe(unit) {
		for _, step := range advice.Steps {
			if step.Object != "" {
				return step.Object
			}
		}
	}
	return ""
}

// describeSafeState returns a sentence such as "NOT SAFE: plc/state is not 2." The Unit must have the condition SafeState.
func describeSafeState(unit *physical.Unit) string {
	switch safe := frontend.SafeState(unit); {
	case safe.Status == metav1.ConditionFalse:
		return prose.Sentence(frontend.SafeStateLabel(unit) + ": " + safe.Message)
	case safe.Status == metav1.ConditionUnknown && !plantconfig.NotSupervised(safe):
		return prose.Sentence("safe state not confirmed: " + safe.Message)
	default:
		return prose.Sentence(safe.Message)
	}
}
