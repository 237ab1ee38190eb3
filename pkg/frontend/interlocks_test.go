package frontend

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: S-13
func TestBypassWarningsCoverInterlocksBeyondReminders(t *testing.T) {
	began := time.Unix(1000, 0)
	unit := &physical.Unit{}
	for _, name := range []string{"a", "b", "c", "d"} {
		unit.Spec.Interlocks = append(unit.Spec.Interlocks,
			physical.Interlock{Name: name, TagCondition: physical.TagCondition{Tag: "m/" + name, Above: new(90.0)}})
		unit.Status.TimedOverrides = append(unit.Status.TimedOverrides, physical.TimedOverride{
			Type: physical.OverrideBypass, Subject: name, StartedAt: metav1.NewTime(began), Until: metav1.NewTime(began.Add(time.Hour)),
		})
	}
	unit.Status.Interlocks = []physical.TrippedInterlock{{Name: "a", Message: "m/a was 90.1, above 90"}}
	steps := []physical.AdviceStep{{Action: physical.AdviceCheck, Object: "a"}, {Action: physical.AdviceCheck, Object: "c"}}
	unit.Status.Advice = &physical.UnitAdvice{Steps: steps}
	want := []string{
		"a is bypassed, and its condition is still true: at the trip, m/a was 90.1, above 90",
		"c is bypassed, and its condition is still true: m/c is above 90",
		"d is bypassed too. Check whether m/d is above 90",
	}
	assert.Equal(t, want, BypassWarnings(unit, began))

	unit.Status.Advice.Steps = steps[:1]
	assert.Equal(t, want[:1], BypassWarnings(unit, began), "the advice had room, so the other conditions are false")
}
