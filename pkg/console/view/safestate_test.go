package view

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: S-13
func TestUnsafeEquipmentIsShownWithoutItsAlarm(t *testing.T) {
	for _, state := range []physical.UnitState{physical.UnitHeld, physical.UnitStopped, physical.UnitAborted} {
		for reason, status := range map[string]metav1.ConditionStatus{
			"NotReached": metav1.ConditionFalse, "SafeValuesNotKept": metav1.ConditionFalse, "SafeValuesRefused": metav1.ConditionFalse,
			"SafeValuesUnreachable": metav1.ConditionFalse, "SafeValuesSkipped": metav1.ConditionFalse,
			"HoldPlanOutdated": metav1.ConditionFalse, "RuntimeUnreachable": metav1.ConditionUnknown,
		} {
			condition := plugintest.UnitCondition(physical.ConditionSafeState, status, reason, "see pump/speed")
			s := plantOf(mixer("mixing", heldByOperator, plugintest.InState(state), condition))
			head := unitHeadOf(s, alarmsOf(s), "mixing", now)
			tile := plantRows(s, alarmsOf(s), nil, now)[0]
			repeats := slices.ContainsFunc(head.Commands, func(c AllowedCommand) bool { return c.To == string(state) })
			assert.Regexp(t, `(NOT SAFE|Safe state not confirmed): see pump/speed\.$`, tile.What, "%s, %s", state, reason)
			assert.True(t, repeats, "%s, %s", state, reason)
			assert.Equal(t, status == metav1.ConditionFalse && reason != "HoldPlanOutdated", head.NotSafe, "%s, %s", state, reason)
		}
	}
}

// Req: E-05
func TestPageShowsSafeStateAsReported(t *testing.T) {
	const pending = "Safe state not confirmed: see plc."
	for reason, want := range map[string]struct {
		status     metav1.ConditionStatus
		page, tile string
		repeats    bool
	}{
		physical.ReasonConfirmed:     {metav1.ConditionTrue, "See plc.", "", false},
		physical.ReasonNothingToStop: {metav1.ConditionTrue, "See plc.", "See plc.", false},
		physical.ReasonPending:       {metav1.ConditionUnknown, pending, pending, false},
		physical.ReasonNotSupervised: {metav1.ConditionUnknown, "See plc.", "See plc.", true},
		physical.ReasonNotReached:    {metav1.ConditionFalse, "NOT SAFE: see plc.", "NOT SAFE: see plc.", true},
	} {
		condition := plugintest.UnitCondition(physical.ConditionSafeState, want.status, reason, "see plc")
		unit := withLogic(plugintest.WithSafeWhen, plugintest.InState(physical.UnitStopped), condition)
		unit.Spec.SafeWhen = unit.Spec.SafeWhen[:1]
		s := plantOf(unit)
		head := unitHeadOf(s, alarmsOf(s), "mixing", now)
		assert.Equal(t, &SafeState{
			Sentence: want.page, Message: "see plc",
			Open: want.status != metav1.ConditionTrue,
			When: []Condition{{Tag: "plc/state", Condition: "plc/state is 2 or 17"}}, Within: "5 min",
		}, head.SafeState, reason)
		assert.Empty(t, head.What, "%s: the page repeats the safe state", reason)
		assert.Equal(t, want.tile, plantRows(s, alarmsOf(s), nil, now)[0].What, reason)
		assert.Equal(t, want.repeats, slices.ContainsFunc(head.Commands, func(c AllowedCommand) bool { return c.Name == "STOP" }), reason)
	}
}
