package view

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// Req: U-02
func TestPlantExplainsUnitsInOrderOfNames(t *testing.T) {
	s := plantOf(
		mixer("a-idle", plugintest.InState(physical.UnitIdle),
			plugintest.UnitCondition(physical.ConditionReady, metav1.ConditionTrue, "AsExpected", "")),
		mixer("b-running"), mixer("c-held-by-hand", heldByOperator),
		mixer("d-held", plugintest.HeldByFault("pump")), wire("d-held", "pump"),
		mixer("e-endangered"), wire("e-endangered", "pump", "valve"),
		mixer("f-reads"), wire("f-reads", "valve"), wire("f-waits", "valve"),
		mixer("f-waits", plugintest.UnitCondition(physical.ConditionEquipmentHealthy, metav1.ConditionUnknown, "ModuleUnknown", "")),
		mixer("g-serviced"), wire("g-serviced", "scale"),
		mixer("h-stopped", plugintest.InState(physical.UnitStopped)),
		mixer("i-holding", plugintest.InState(physical.UnitHolding)),
		device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout"),
		device("valve", "192.0.2.2:502", physical.ModuleUnknown, "NotMeasured"),
		device("scale", "192.0.2.3:502", physical.ModuleFault, "Timeout", plugintest.OutOfService),
		raised("silent", "IOModule/pump", medium, acknowledged), raised("held", "Unit/d-held", high, because(isa18.ReasonHeld)),
		raised("hot", "Unit/d-held/tank/temperature", low), raised("cold", "Unit/b-running/tank/temperature", high, returned),
		mixer("j-shelved", plugintest.HeldByInterlock("overfill")), raised("full", "Unit/j-shelved", high, shelved),
	)
	rows := plantRows(s, alarmsOf(s), nil, now)
	assert.Equal(t, "[false 0 false 1 false 0 true 0 false 0 false 0 false 0 false 0 false 0 false 0 false 0]",
		fmt.Sprint(names(rows, func(row UnitRow) string { return fmt.Sprint(row.Unacknowledged, row.Returned) })))
	have := names(rows, func(row UnitRow) string {
		return strings.Join(strings.Fields(fmt.Sprintf("%d %s %s %s %s: %s %s +%d",
			row.Priority, row.Mark, row.Name, row.State, row.Command, row.Subject, row.What, row.OtherAlarms)), " ")
	})
	want := []string{
		"0 a-idle Idle START: Ready to start. +0",
		"0 b-running Running HOLD: +0",
		"0 c-held-by-hand Held RESTART: bob held it: leak at the pump. +0",
		"1 F d-held Held RESTART: held. +2",
		"2 F e-endangered Running HOLD: silent. +0",
		"0 ? f-reads Running HOLD: valve is not measured yet: its probe is starting. +0",
		"0 ? f-waits Running HOLD: valve is not measured yet: its probe is starting. " +
			"The Unit is held if this lasts longer than 1 min. +0",
		"0 C g-serviced Running HOLD: scale is out of service: New seal. +0",
		"0 h-stopped Stopped RESET: +0",
		"0 i-holding Holding : +0",
		"0 j-shelved Held RESTART: Cause – interlock overfill: the value is 91. +0",
	}
	assert.Equal(t, strings.Join(want, "\n"), strings.Join(have, "\n"))

	assert.Equal(t, 1, plantHeadOf(s, alarmsOf(s), now).FailedDevices)

	abnormal := AbnormalUnitsOf(s, now)
	assert.Equal(t, 8, abnormal.Count)
	assert.Equal(t, []string{"d-held", "e-endangered", "c-held-by-hand", "f-reads"},
		names(abnormal.First, func(unit UnitSummary) string { return unit.Name }))
}

// Req: U-02
func TestNothingHidesTheCauseOfHold(t *testing.T) {
	holds := func(a *physical.Alarm) {
		suppresses("Unit/press")(a)
		a.Status.Consequences[0].Source.Reason = isa18.ReasonHeld
	}
	held := because(isa18.ReasonHeld)
	tripped := plugintest.HeldByInterlock("overfill")
	lost := plugintest.HeldByFault("plc")
	moves := plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, physical.ReasonNotReached, "it moves")
	for name, test := range map[string]struct {
		unit  unitEdits
		alarm *physical.Alarm
		want  string
	}{
		"device":        {unitEdits{lost}, raised("silent", "IOModule/plc", medium, holds), "silent."},
		"node":          {unitEdits{lost}, raised("down", "Controller/rack", low, holds, acknowledged), "down."},
		"interlock":     {unitEdits{tripped}, raised("full", "Unit/press", medium, held), "full."},
		"shelved":       {unitEdits{tripped}, raised("full", "Unit/press", medium, held, shelved), "interlock overfill"},
		"alarm flood":   {unitEdits{tripped}, raised("n", "Namespace/a", high, holds, because(physical.ReasonTooManyAlarms)), "overfill"},
		"operator":      {unitEdits{heldByOperator}, raised("full", "Unit/press", high, held, returned), "leak at the pump"},
		"not safe":      {unitEdits{lost, moves}, raised("unsafe", "Unit/press", high, because(physical.ReasonNotSafe)), "unsafe."},
		"alarm is late": {unitEdits{lost, moves}, raised("silent", "IOModule/plc", medium, holds), "NOT SAFE"},
	} {
		for _, priority := range []physical.AlarmPriority{high, medium, low} {
			s := plantOf(mixer("press", test.unit...), test.alarm, raised("a-hot", "Unit/press/oil/temperature", priority),
				wire("press", "plc", "scale"), device("scale", "192.0.2.3:502", physical.ModuleFault, "Timeout", plugintest.OutOfService))
			a := alarmsOf(s)
			tile := plantRows(s, a, nil, now)[0]
			assert.Contains(t, tile.What, test.want, "%s, %s", name, priority)
			assert.Positive(t, tile.OtherAlarms, "%s, %s", name, priority)
			if tile.FromAlarm {
				assert.Equal(t, test.alarm.Name+" a-hot", outline(unitHeadOf(s, a, "press", now).Alarms), "%s, %s", name, priority)
			}
		}
	}
}

// Req: U-07
func TestUnsafeUnitOffersTheCommandThatHelps(t *testing.T) {
	for state, repeated := range map[physical.UnitState]string{
		physical.UnitHolding: "HOLD", physical.UnitHeld: "HOLD", physical.UnitCompleting: "HOLD", physical.UnitComplete: "STOP",
		physical.UnitStopping: "STOP", physical.UnitStopped: "STOP", physical.UnitAborting: "ABORT", physical.UnitAborted: "ABORT",
	} {
		for reason, want := range map[string]string{
			physical.ReasonNotReached: repeated, physical.ReasonSafeValuesUnreachable: repeated, physical.ReasonStopFailed: repeated,
			physical.ReasonSafeValuesSkipped: "", physical.ReasonHoldPlanOutdated: "",
		} {
			unit := mixer("mixing", plugintest.InState(state),
				plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, reason, "see plc"))
			if reason == physical.ReasonStopFailed {
				plugintest.StillMoves(unit)
			}
			alarm := raised("unsafe", "Unit/mixing", high)
			alarm.Spec.Reason = physical.ReasonNotSafe
			s := plantOf(unit, alarm)
			a := alarmsOf(s)
			row := rowOf(s, a, unit, now)
			assert.True(t, row.NotSafe, "%s, %s", state, reason)
			assert.Equal(t, []string{want, want}, []string{row.Command, a.list[0].Command}, "%s, %s", state, reason)
		}
	}
}

// Req: U-02
func TestAlarmsWithoutUnitAreOneList(t *testing.T) {
	s := plantOf(raised("spare", "IOModule/spare", high, returned), raised("dead", "TalosMachine/edge-1", medium),
		raised("backup", "TalosCluster/plant", low))
	assert.Equal(t, "dead backup spare", outline(plantHeadOf(s, alarmsOf(s), now).Alarms))
}

func TestDeclaredRangeIsInUnitsOfTag(t *testing.T) {
	part := wire("mixing", "pump")
	pump := device("pump", "192.0.2.1:502", physical.ModuleOnline, "Connected")
	pump.Spec.Channels = []physical.Channel{{
		Name: "speed", Address: "holding:0", DataType: physical.DataTypeUint16, Range: &physical.ValueRange{High: new(50.0)},
	}}
	part.Spec.Tags[0].Scaling = &physical.Scaling{Factor: new(0.1)}
	part.Spec.TagsFrom = []physical.TagSource{{IOModuleRef: physical.IOModuleReference{Name: "pump"}, Channels: []string{"*"}}}
	all := plantOf(mixer("mixing"), part, pump).Declarations("mixing")
	from := all[physical.TagReference{Tag: "mixing/speed"}]
	require.NotNil(t, from.High)
	assert.Equal(t, 50.0, *from.High)
	assert.Empty(t, from.Role)
	declared := all[physical.TagReference{Tag: "mixing/pump"}]
	require.NotNil(t, declared.Low)
	assert.Zero(t, *declared.Low)
	require.NotNil(t, declared.High)
	assert.Equal(t, 5.0, *declared.High)
	assert.Equal(t, physical.TagRoleSetpoint, declared.Role)
	assert.Equal(t, physical.DataTypeUint16, declared.Type)
}

func TestTagsHaveDescriptions(t *testing.T) {
	part := wire("mixing", "pump", "valve")
	part.Spec.Description = "Tank 1"
	part.Spec.Tags[0].Description = "Speed of the pump"
	withChannel := func(module *physical.IOModule) {
		module.Spec.Channels = []physical.Channel{
			{Name: "a", Address: "holding:0", DataType: physical.DataTypeUint16, Description: "Output"},
		}
	}
	s := plantOf(mixer("mixing"), part, device("pump", "192.0.2.1:502", physical.ModuleOnline, "", withChannel),
		device("valve", "192.0.2.2:502", physical.ModuleOnline, "", withChannel))
	values := map[physical.TagReference]physical.TagValue{{Tag: "mixing/pump"}: {}, {Tag: "mixing/valve"}: {}}
	rows := tagRows(values, s.Declarations("mixing"))
	assert.Equal(t, []string{"Tank 1: Speed of the pump", "Tank 1: Output"},
		names(rows, func(v TagValue) string { return v.Module + ": " + v.Description }))
}

func TestUnitNamesWhatIsInTheWay(t *testing.T) {
	s := plantOf(
		mixer("mixing", plugintest.HeldByFault("pump"), func(u *physical.Unit) {
			u.Status.Hold.Causes = []physical.UnitHoldCause{{
				Cause:      physical.HoldCauseDevice,
				Object:     "pump",
				DetectedAt: plugintest.Ago(5 * time.Minute),
				Message:    "pump is Fault (Timeout)",
			}}
			plugintest.Blocked(physical.UnitBlocker{Reason: physical.ReasonModuleFault, Object: "pump", Overridable: true})(u)
		}), wire("mixing", "pump", "mixer"), device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout"),
		device("mixer", "192.0.2.2:502", physical.ModuleOnline, "Connected"),
	)
	head := unitHeadOf(s, alarmsOf(s), "mixing", now)
	assert.Equal(t, []AllowedCommand{
		{Name: "RESTART", Label: "RESTART", To: "Running", Starts: true, Blocked: true, Overridable: true},
		{Name: "STOP", Label: "STOP", To: "Stopped"},
		{Name: "ABORT", Label: "ABORT", To: "Aborted"},
	}, head.Commands)
	assert.Equal(t, "[{pump does not respond (Timeout). Check the unit id of the IOModule, and power and cable of 192.0.2.1. F true}]",
		fmt.Sprint(head.Blockers))
	have := fmt.Sprint(names(head.Devices, func(c DeviceChain) string { return c.Name + " " + string(c.Mark) }))
	assert.Equal(t, "[mixer  pump F]", have)
	assert.NotEmpty(t, unitHeadOf(s, alarmsOf(s), "absent", now).Missing, "a Unit that does not exist is not missing")
}

// Req: S-23
func TestTileOffersClearButNoAlarmDoes(t *testing.T) {
	unit := mixer("mixing", plugintest.InState(physical.UnitHeld), plugintest.StopFailed)
	alarm := raised("unsafe", "Unit/mixing", high)
	alarm.Spec.Reason = physical.ReasonNotSafe
	s := plantOf(unit, alarm)
	a := alarmsOf(s)
	assert.Equal(t, "CLEAR", rowOf(s, a, unit, now).Command)
	assert.Empty(t, a.list[0].Command)
}

// Req: S-22
func TestMonitoringUnitOffersNoCommand(t *testing.T) {
	unit := mixer("hall", plugintest.InState(physical.UnitIdle),
		plugintest.UnitCondition(physical.ConditionReady, metav1.ConditionTrue, "AsExpected", ""))
	unit.Status.MonitorOnly = true
	unit.Status.Advice = nil
	s := plantOf(unit)
	head := unitHeadOf(s, alarmsOf(s), "hall", now)
	assert.Equal(t, UnitSummary{Name: "hall", State: "Monitoring"}, head.UnitSummary)
	assert.Empty(t, head.What)
	assert.Empty(t, head.Command)
	assert.Empty(t, head.Commands)
}

// Req: U-02
func TestTileNamesLastCommandThatStopped(t *testing.T) {
	done := func(actor string, command physical.UnitCommandName, reason string) physical.UnitCommandRecord {
		return physical.UnitCommandRecord{
			Actor: actor, Command: command, Reason: reason, Outcome: physical.CommandDone, RequestedAt: plugintest.Ago(0),
		}
	}
	refused := physical.UnitCommandRecord{Actor: "eve", Command: physical.CommandStop, Reason: "late", Outcome: physical.CommandRefused}
	abort := done("ada", physical.CommandAbort, "belt torn")
	beforeAlarm := abort
	beforeAlarm.RequestedAt = plugintest.Ago(time.Hour)
	for _, c := range []struct {
		state physical.UnitState
		// commands follow a HOLD of bob, the newest first.
		commands []physical.UnitCommandRecord
		want     string
	}{
		{physical.UnitAborted, []physical.UnitCommandRecord{beforeAlarm}, " hot."},
		{physical.UnitAborting, []physical.UnitCommandRecord{abort}, "ada aborted it: belt torn."},
		{physical.UnitAborted, []physical.UnitCommandRecord{abort}, "ada aborted it: belt torn."},
		{physical.UnitAborted, []physical.UnitCommandRecord{refused, abort}, "ada aborted it: belt torn."},
		{physical.UnitAborted, []physical.UnitCommandRecord{done("eve", physical.CommandClear, ""), abort}, "ada aborted it: belt torn."},
		{physical.UnitStopped, []physical.UnitCommandRecord{done("ada", physical.CommandStop, "break")}, "ada stopped it: break."},
		{physical.UnitStopped, []physical.UnitCommandRecord{done("ada", physical.CommandStop, "")}, " hot."},
		{physical.UnitHeld, []physical.UnitCommandRecord{done("ada", physical.CommandHold, "leak")}, "ada held it: leak."},
		{physical.UnitRestarting, []physical.UnitCommandRecord{done("ada", physical.CommandRestart, "dry")}, " hot."},
		{physical.UnitAborted, []physical.UnitCommandRecord{done("ada", physical.CommandRestart, "dry")}, " hot."},
	} {
		unit := mixer("a", heldByOperator, plugintest.InState(c.state))
		unit.Status.RecentCommands = append(c.commands[1:], *unit.Status.LastCommand)
		unit.Status.LastCommand = &c.commands[0]
		// The bypass is older and more urgent than the other alarm.
		s := plantOf(unit, raised("bypass", "Unit/a", high, because(isa18.ReasonInterlockBypassed)), raised("hot", "Unit/a", low))
		row := rowOf(s, sortedAlarms(s), unit, now)
		assert.Equal(t, c.want, row.Subject+" "+row.What, c.state)
	}
}

// Req: U-02, S-19
func TestHaltedDeviceIsNotOutOfService(t *testing.T) {
	halted := func(m *physical.IOModule) { m.Status.Health = physical.HealthFunctionCheck }
	for want, module := range map[string]*physical.IOModule{
		"program stopped":    device("plc", "192.0.2.1:502", physical.ModuleOnline, "ProgramStopped", halted),
		"device not running": device("plc", "192.0.2.1:502", physical.ModuleOnline, "ServerNotRunning", halted),
		"out of service":     device("plc", "192.0.2.1:502", physical.ModuleOnline, "ProgramStopped", halted, plugintest.OutOfService),
		"device failed":      device("plc", "192.0.2.1:502", physical.ModuleFault, "Timeout"),
		"":                   device("plc", "192.0.2.1:502", physical.ModuleOnline, "Connected"),
	} {
		s := plantOf(mixer("a"), wire("a", "plc"), module)
		assert.Equal(t, want, rowOf(s, sortedAlarms(s), s.Units["a"], now).MarkText)
	}
}

// Req: U-02
func TestUntrustedDeviceShowsThumbprintAndCommand(t *testing.T) {
	module := device("plc", "192.0.2.1:502", physical.ModuleFault, "CertificateUntrusted")
	module.Status.ServerCertificate = &physical.ServerCertificate{Thumbprint: "c18c"}
	row := deviceRowOf(plantOf(module), module, now)
	assert.Equal(t, "c18c kubectl fieldplane -n site-a device trust plc", row.Thumbprint+" "+row.Command)
}
