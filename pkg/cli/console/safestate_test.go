package console

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
)

// Req: S-13
func TestUnsafeEquipmentIsUrgent(t *testing.T) {
	for _, state := range []physical.UnitState{physical.UnitHeld, physical.UnitStopped, physical.UnitAborted} {
		for reason, status := range map[string]metav1.ConditionStatus{
			"NotReached": metav1.ConditionFalse, "HoldValuesNotKept": metav1.ConditionFalse, "HoldValuesRefused": metav1.ConditionFalse,
			"HoldValuesUnreachable": metav1.ConditionFalse, "HoldValuesSkipped": metav1.ConditionFalse,
			"HoldPlanOutdated": metav1.ConditionFalse, "RuntimeUnreachable": metav1.ConditionUnknown,
		} {
			condition := plugintest.UnitCondition(physical.ConditionSafeState, status, reason, "see pump/speed")
			s := plantOf(mixer("mixing", heldByOperator, plugintest.InState(state), condition))
			head := unitHeadOf(s, alarmsOf(s, now), "mixing", now)
			repeats := slices.ContainsFunc(head.Commands, func(c AllowedCommand) bool { return c.To == string(state) })
			assert.Equal(t, priorityHigh, head.Priority, "%s, %s", state, reason)
			assert.Regexp(t, `^(NOT SAFE|Safe state not confirmed): see pump/speed\.$`, head.What, "%s, %s", state, reason)
			assert.True(t, repeats, "%s, %s", state, reason)
		}
	}
}

// Req: S-15, S-19
func TestOnlineDeviceCanStillHaveProblem(t *testing.T) {
	for _, reason := range []string{
		physical.ReasonDeviceUnreadable, physical.ReasonDeviceExchanged, physical.ReasonDeviceLost, physical.ReasonDeviceHalted,
		physical.ReasonValuesTooOld,
	} {
		problem := plugintest.UnitCondition(physical.ConditionEquipmentHealthy, metav1.ConditionFalse, reason, "see pump")
		ready := plugintest.UnitCondition(physical.ConditionReady, metav1.ConditionTrue, "ReadyToRun", "")
		for _, state := range (unitEdits{plugintest.HeldByFault("pump"), plugintest.InState(physical.UnitIdle)}) {
			s := plantOf(mixer("mixing", state, problem, ready))
			head := unitHeadOf(s, alarmsOf(s, now), "mixing", now)
			assert.Equal(t, "See pump.", head.What, reason)
			assert.NotEmpty(t, head.Todo, reason)
		}
	}
}

// Req: S-15
func TestHeldUnitIsNotCalledRecoveredTooEarly(t *testing.T) {
	edit := physical.UnitHoldCause{Cause: physical.HoldCauseSystem, Object: physical.ObjectHoldPlan, Message: "an output leaves"}
	unknown := plugintest.Blocked(physical.UnitBlocker{Reason: physical.ReasonModuleUnknown, Message: "pump is Unknown"})
	for want, unit := range map[string]*physical.Unit{
		"An output leaves.":                    mixer("mixing", plugintest.HeldBy(physical.UnitRunning, edit)),
		"cannot restart yet: pump is Unknown.": mixer("mixing", plugintest.HeldByFault("pump"), unknown),
		"is being held.":                       mixer("mixing", plugintest.HeldByFault("pump"), plugintest.InState(physical.UnitHolding)),
	} {
		assert.Equal(t, []string{want}, names(alarmsOf(plantOf(unit), now).list, func(a *Alarm) string { return a.What }))
	}
}

// machine returns a Unit whose safeWhen is one tag of the device "state", and the ControlModule of that tag.
func machine(edits ...func(*physical.Unit)) (*physical.Unit, *physical.ControlModule) {
	unit := withLogic(append(unitEdits{plugintest.WithSafeWhen}, edits...)...)
	unit.Spec.SafeWhen = unit.Spec.SafeWhen[:1]
	plc := wire("mixing", "state")
	plc.Name = "plc"
	plc.Spec.Tags[0].DataType = physical.DataTypeUint16
	return unit, plc
}

// Req: E-05, U-02
func TestUnsafeEquipmentIsOneAlarm(t *testing.T) {
	halted := plugintest.UnitCondition(physical.ConditionEquipmentHealthy, metav1.ConditionFalse, "DeviceHalted", "state is halted")
	const warning = " The equipment may not be safe: make it safe locally."
	for name, test := range map[string]struct {
		edits  unitEdits
		module physical.ModuleState
		want   []string
	}{
		"the machine runs on": {
			edits: unitEdits{heldByOperator}, module: physical.ModuleOnline,
			want: []string{"1 mixing NOT SAFE: plc/state is not 2 or 17. Make the equipment safe locally."},
		},
		"the device is lost": {
			edits: unitEdits{plugintest.HeldByFault("state")}, module: physical.ModuleFault,
			want: []string{"1 state does not answer (Timeout)." + warning},
		},
		"the device is halted": {
			edits: unitEdits{plugintest.HeldByFault("state"), halted}, module: physical.ModuleOnline,
			want: []string{"1 mixing State is halted." + warning},
		},
		"a tag is outside its limits": {
			edits: unitEdits{heldByOperator, tagAlarms("speed above 90 High")}, module: physical.ModuleOnline,
			want: []string{"1 mixing NOT SAFE", "1 mixing/speed is above 90."},
		},
	} {
		failed := plugintest.AtStep(physical.SequenceHold, physical.SequenceFailed, 1)
		unit, plc := machine(append(test.edits, failed, plugintest.NotReached)...)
		list := alarmsOf(plantOf(unit, plc, device("state", "192.0.2.1:502", test.module, "Timeout")), now).list
		require.Len(t, list, len(test.want), name)
		for i, alarm := range list {
			assert.Contains(t, fmt.Sprintf("%d %s %s %s", alarm.Priority, alarm.Subject, alarm.What, alarm.Todo), test.want[i], name)
		}
	}
}

// Req: E-05
func TestPageShowsSafeStateAsReported(t *testing.T) {
	for reason, want := range map[string]struct {
		status      metav1.ConditionStatus
		label, what string
		repeats     bool
	}{
		physical.ReasonConfirmed:     {metav1.ConditionTrue, "safe", "", false},
		physical.ReasonNothingToStop: {metav1.ConditionTrue, "nothing to stop", "See plc.", false},
		physical.ReasonPending:       {metav1.ConditionUnknown, "not confirmed", "Safe state not confirmed: see plc.", false},
		physical.ReasonNotSupervised: {metav1.ConditionUnknown, "not supervised", "See plc.", true},
		physical.ReasonNotReached:    {metav1.ConditionFalse, "NOT SAFE", "NOT SAFE: see plc.", true},
	} {
		condition := plugintest.UnitCondition(physical.ConditionSafeState, want.status, reason, "see plc")
		unit, _ := machine(plugintest.InState(physical.UnitStopped), condition)
		s := plantOf(unit)
		head := unitHeadOf(s, alarmsOf(s, now), "mixing", now)
		assert.Equal(t, &SafeState{
			Label: want.label, Message: "see plc", Urgent: want.status == metav1.ConditionFalse, Open: want.status != metav1.ConditionTrue,
			When: []Condition{{Tag: "plc/state", Condition: "plc/state is 2 or 17"}}, Within: "5 min",
		}, head.SafeState, reason)
		assert.Equal(t, want.what, head.What, reason)
		assert.Equal(t, want.repeats, slices.ContainsFunc(head.Commands, func(c AllowedCommand) bool { return c.Name == "STOP" }), reason)
	}
}

func TestTagCanHaveTwoAlarms(t *testing.T) {
	list := alarmsOf(plantOf(mixer("mixing", tagAlarms("speed above 90 High", "speed bad measurement Low"))), now).list
	require.Len(t, list, 2)
	assert.NotEqual(t, list[1].key, list[0].key)
	assert.Equal(t, "has an alarm: bad measurement.", list[1].What)
}
