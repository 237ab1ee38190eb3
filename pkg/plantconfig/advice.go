package plantconfig

import (
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// AdvicePrefix begins the advice at the end of the message of a refused command.
const AdvicePrefix = "next: "

// MakeSafeLocally is the first advice while the equipment does not show its safe state.
const MakeSafeLocally = "Make the equipment safe locally."

// AdvisedSteps returns the advice of a Unit without its fallback, or "".
func AdvisedSteps(unit *v1alpha1.Unit) string {
	advice := ptr.Deref(unit.Status.Advice, v1alpha1.UnitAdvice{})
	advice.Fallback = nil
	return advice.Describe()
}
