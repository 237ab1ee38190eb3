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

// Req: E-01
func TestDisarmedInterlockIsShownAsCause(t *testing.T) {
	own := physical.UnitHoldCause{Cause: physical.HoldCauseInterlock, Object: "fault"}
	noValue := physical.UnitHoldCause{Cause: physical.HoldCauseInterlock, Object: "fault", BadQualityTag: "drive/fault"}
	other := physical.UnitHoldCause{Cause: physical.HoldCauseInterlock, Object: "lid"}
	device := physical.UnitHoldCause{Cause: physical.HoldCauseDevice, Object: "fault"}
	type causes = []physical.UnitHoldCause
	for name, c := range map[string]struct {
		armed  physical.InterlockArming
		state  physical.UnitState
		causes causes
		want   string
	}{
		"held":                   {physical.ArmedRunning, physical.UnitHeld, causes{own}, InterlockHoldCause},
		"stopped after the hold": {physical.ArmedRunning, physical.UnitStopped, causes{own}, InterlockHoldCause},
		"missing value":          {physical.ArmedRunning, physical.UnitHolding, causes{noValue}, InterlockHoldCause},
		"second cause":           {physical.ArmedRunning, physical.UnitHeld, causes{other, own}, InterlockHoldCause},
		"other causes":           {physical.ArmedRunning, physical.UnitHeld, causes{other, device}, InterlockNotArmed},
		"no hold":                {physical.ArmedRunning, physical.UnitIdle, nil, InterlockNotArmed},
		"armed and false again":  {physical.ArmedAlways, physical.UnitHeld, causes{own}, InterlockClear},
	} {
		unit := &physical.Unit{}
		unit.Spec.Interlocks = []physical.Interlock{{Name: "fault", Armed: c.armed}}
		unit.Status.State = c.state
		unit.Status.Conditions = []metav1.Condition{{Type: physical.ConditionRuntimeReady, Status: metav1.ConditionTrue}}
		if c.causes != nil {
			unit.Status.Hold = &physical.UnitHold{Causes: c.causes}
		}
		assert.Equal(t, c.want, Interlocks(unit, time.Time{})[0].State, name)
	}
}

// Req: E-01
func TestInterlockWithAndIsShownAsCause(t *testing.T) {
	pumpIsOn := []physical.TagComparison{{Tag: "pump/run", In: []string{"true"}}}
	unit := &physical.Unit{}
	unit.Spec.Interlocks = []physical.Interlock{{Name: "dry-run"}, {Name: "blocked"}}
	unit.Spec.Interlocks[0].And = pumpIsOn
	unit.Spec.Interlocks[1].And = pumpIsOn
	unit.Status.State = physical.UnitHeld
	unit.Status.Conditions = []metav1.Condition{{Type: physical.ConditionRuntimeReady, Status: metav1.ConditionTrue}}
	unit.Status.Hold = &physical.UnitHold{Causes: []physical.UnitHoldCause{{Cause: physical.HoldCauseInterlock, Object: "dry-run"}}}
	interlocks := Interlocks(unit, time.Time{})
	assert.Equal(t, InterlockHoldCause, interlocks[0].State)
	assert.Equal(t, InterlockClear, interlocks[1].State)
}
