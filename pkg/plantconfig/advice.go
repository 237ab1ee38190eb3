package plantconfig

import (
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// AdvicePrefix begins the advice at the end of the message of a refused command.
const AdvicePrefix = "next: "

// MakeSafeLocally is the first advice while the equipment does not show its safe state.
const MakeSafeLocally = "Make the equipment safe locally."

// AdvisedSteps returns status.advice as text: what an operator should do next. It omits the advice's fallback, and is "" without advice.
func AdvisedSteps(unit *v1alpha1.Unit) string {
	advice := ptr.Deref(unit.Status.Advice, v1alpha1.UnitAdvice{})
	advice.Fallback = nil
	return advice.Describe()
}

// MaxBypassReminders limits the steps of an advice that name a bypassed interlock. The API allows eight steps, and the rest can be six.
const MaxBypassReminders = 2

// BypassWarning returns the warning of a start for a bypassed interlock whose condition is true. values describes that condition.
func BypassWarning(interlock, values string) string {
	return interlock + " is bypassed, and its condition is still true: " + values
}

// FailedSequence returns the Unit's last sequence if it is a failed hold, stop, abort or complete sequence, or else nil. It ignores
// other sequences, because their failure holds the Unit, and users already see it as the cause of that hold.
func FailedSequence(unit *v1alpha1.Unit) *v1alpha1.SequenceStatus {
	sequence := unit.Status.Sequence
	failed := sequence != nil && sequence.Phase == v1alpha1.SequenceFailed
	if failed && sequence.Name.EndsWithSafeValues() {
		return sequence
	}
	return nil
}
