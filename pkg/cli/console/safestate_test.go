package console

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
)

// Req: S-13
func TestMissingHoldValuesAreUrgent(t *testing.T) {
	for _, state := range []physical.UnitState{physical.UnitHeld, physical.UnitStopped, physical.UnitAborted} {
		for reason, status := range map[string]metav1.ConditionStatus{
			"HoldValuesNotKept": metav1.ConditionFalse, "HoldValuesRefused": metav1.ConditionFalse,
			"HoldValuesUnreachable": metav1.ConditionFalse, "HoldValuesSkipped": metav1.ConditionFalse,
			"HoldPlanOutdated": metav1.ConditionFalse, "RuntimeUnreachable": metav1.ConditionUnknown,
		} {
			condition := plugintest.UnitCondition(physical.ConditionHoldValuesWritten, status, reason, "see pump/speed")
			s := plantOf(mixer("mixing", heldByOperator, plugintest.InState(state), condition))
			head := unitHeadOf(s, alarmsOf(s, now), "mixing", now)
			repeats := slices.ContainsFunc(head.Commands, func(c AllowedCommand) bool { return c.To == string(state) })
			assert.Equal(t, priorityHigh, head.Priority, "%s, %s", state, reason)
			assert.Equal(t, "See pump/speed.", head.What, "%s, %s", state, reason)
			assert.True(t, repeats, "%s, %s", state, reason)
		}
	}
}

// Req: S-15
func TestOnlineDeviceDoesNotEndEveryCause(t *testing.T) {
	for _, cause := range []physical.HoldCause{
		physical.HoldCauseDeviceUnreadable, physical.HoldCauseDeviceExchanged, physical.HoldCauseOutputRemoved,
	} {
		unit := mixer("mixing", plugintest.HeldByFault("pump"))
		unit.Status.Hold.Causes = []physical.UnitHoldCause{{Cause: cause, Module: "pump", Message: "see pump"}}
		list := alarmsOf(plantOf(unit), now).list
		require.Len(t, list, 1, "%s", cause)
		assert.Equal(t, "See pump.", list[0].What, "%s", cause)
	}
}

func TestTagCanHaveTwoAlarms(t *testing.T) {
	list := alarmsOf(plantOf(mixer("mixing", tagAlarms("speed above 90 High", "speed bad measurement Low"))), now).list
	require.Len(t, list, 2)
	assert.NotEqual(t, list[1].key, list[0].key)
	assert.Equal(t, "has an alarm: bad measurement.", list[1].What)
}
