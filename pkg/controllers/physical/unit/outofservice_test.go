package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: S-12
func TestDeviceOutOfServiceHoldsNothing(t *testing.T) {
	for _, state := range []v1alpha1.ModuleState{v1alpha1.ModuleFault, v1alpha1.ModuleOffline, v1alpha1.ModuleUnknown} {
		press := moduleIn("press", state)
		flow := moduleIn("flow", v1alpha1.ModuleOnline)
		press.since = at(-time.Hour)
		press.outOfServiceUntil = begin().Add(time.Minute).Unix()
		f := factsOf(unitIn(isa88.Running), flow, press)
		d := decide(f)
		healthy := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionEquipmentHealthy)
		assert.Equal(t, v1alpha1.UnitRunning, d.status.State, state)
		assert.Equal(t, v1alpha1.ReasonModuleOutOfService, healthy.Reason, state)
		assert.Contains(t, healthy.Message, "press is "+string(state)+" (Told), out of service until 2026-03-01T12:01:00Z", state)
		assert.Positive(t, d.recheck, state)
		assert.LessOrEqual(t, d.recheck, time.Minute, state)
		f = storedFacts(f, d)
		f.now = *at(time.Minute)
		d = decide(f)
		assert.Equal(t, v1alpha1.UnitHolding, d.status.State, "%s, after the end", state)
		assert.Equal(t, "press", d.status.Hold.Modules()[0], "%s, after the end", state)
	}
}

// Req: S-04, S-12
func TestLostDeviceOutOfServiceHoldsNothing(t *testing.T) {
	for _, state := range []v1alpha1.ModuleState{v1alpha1.ModuleOnline, v1alpha1.ModuleUnknown} {
		press := moduleIn("press", state)
		press.since = at(-time.Second)
		press.outOfServiceUntil = begin().Add(time.Minute).Unix()
		press.connection = connection{state: connectionLost}
		f := factsOf(unitIn(isa88.Running), press)
		d := decide(f)
		assert.Equal(t, v1alpha1.UnitRunning, d.status.State, "%s: %+v", state, d.status.Hold)
		f.now = *at(time.Minute)
		assert.Equal(t, v1alpha1.UnitHolding, decide(f).status.State, "%s, after the end", state)
	}
}

// Req: S-12
func TestUnitStartsWithoutDeviceOutOfService(t *testing.T) {
	press := moduleIn("press", v1alpha1.ModuleFault)
	press.outOfServiceUntil = begin().Add(time.Minute).Unix()
	for from, c := range map[isa88.State]v1alpha1.UnitCommandName{isa88.Idle: v1alpha1.CommandStart, isa88.Held: v1alpha1.CommandRestart} {
		unit := unitIn(from)
		unit.Status.LastCommand = command(c)
		f := factsOf(unit, press)
		d := decide(f)
		if from == isa88.Held {
			require.Equal(t, v1alpha1.UnitRestarting, d.status.State, "RESTART: have command %+v", d.status.LastCommand)
			f = storedFacts(f, d)
			desired := desiredStateOf(f.unit, f.runtime)
			f.runtime.reported.Desired = &desired
			f.runtime.reported.Applied = true
			d = decide(f)
		}
		assert.Equal(t, v1alpha1.UnitRunning, d.status.State, "%s: %+v", c, d.status.LastCommand)
		assert.Empty(t, d.status.Overridden, c)
	}
}

// Req: E-13
func TestStepsAtDeviceOutOfServiceBlockCommand(t *testing.T) {
	writes := func(value string) []v1alpha1.Step {
		return []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: "press/run", Value: value}}}
	}
	for name, c := range map[string]struct {
		state     isa88.State
		sequences v1alpha1.Sequences
		blocks    bool
	}{
		"start":               {isa88.Idle, v1alpha1.Sequences{Start: writes("true")}, true},
		"restart":             {isa88.Held, v1alpha1.Sequences{Restart: writes("false")}, true},
		"reset":               {isa88.Stopped, v1alpha1.Sequences{ResetSteps: writes("true")}, true},
		"complete starts":     {isa88.Idle, v1alpha1.Sequences{Complete: writes("true")}, true},
		"complete only stops": {isa88.Idle, v1alpha1.Sequences{Complete: writes("false")}, false},
		"other sequences":     {isa88.Idle, v1alpha1.Sequences{Stop: writes("false"), ResetSteps: writes("true")}, false},
	} {
		press := moduleIn("press", v1alpha1.ModuleOnline)
		press.outOfServiceUntil = begin().Add(time.Minute).Unix()
		f := factsOf(unitIn(c.state), press)
		f.unit.Spec.Sequences = &c.sequences
		f.tagOf = func(string) v1alpha1.Tag {
			return v1alpha1.Tag{IOModuleRef: v1alpha1.IOModuleReference{Name: "press"}, SafeValue: new("false")}
		}
		f.unit.Status.LastCommand = command(nextCommand(c.state))
		f.unit.Status.LastCommand.Override = true
		assert.Equal(t, c.blocks, decide(f).status.LastCommand.Outcome == v1alpha1.CommandRefused, name)
		f.unit.Status.LastCommand.Manual = true
		assert.NotEqual(t, v1alpha1.CommandRefused, decide(f).status.LastCommand.Outcome, "%s, manual", name)
	}
}

// Req: E-13
func TestPendingStopIsStoredUntilRuntimeDeliversIt(t *testing.T) {
	pendingStops := []v1alpha1.DeviceOutOfService{{Name: "press", PendingStop: v1alpha1.PendingStopPending}}
	press := moduleIn("press", v1alpha1.ModuleFault)
	press.outOfServiceUntil = begin().Add(time.Minute).Unix()
	f := factsOf(unitIn(isa88.Stopped), press)
	f.runtime.inContact = false
	f.unit.Status.LastCommand = command(v1alpha1.CommandReset)
	f.unit.Status.LastCommand.Manual = true
	f.unit.Status.LastCommand.Override = true
	f = storedFacts(f, decide(f))
	require.Equal(t, v1alpha1.UnitIdle, f.unit.Status.State)
	assert.Equal(t, pendingStops, desiredStateOf(f.unit, f.runtime).OutOfService, "no runtime has seen the stop")

	f.now = *at(time.Hour)
	assert.Equal(t, pendingStops, decide(f).status.OutOfService, "back in service")
	f.runtime.inContact = true
	f.runtime.reported.IsActiveRuntime = false
	assert.Equal(t, pendingStops, decide(f).status.OutOfService, "a new runtime has not taken over yet")
	f.runtime.reported.IsActiveRuntime = true
	assert.Equal(t, pendingStops, decide(f).status.OutOfService, "the report is from before RESET")
	f.runtime.reported.Desired = new(desiredStateOf(f.unit, f.runtime))
	assert.Empty(t, decide(f).status.OutOfService)
}

// Req: E-08
func TestOverrideKeepsStopOfUnreachableDevice(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*facts)
		pending bool
	}{
		"lost":     {func(*facts) {}, true},
		"responds": {func(f *facts) { f.modules[0].connection.responds = true }, false},
		"replaced": {func(f *facts) {
			f.modules[0].connection = connection{responds: true, problem: runtimeapi.DeviceReplaced}
		}, true},
		"stopped": {func(f *facts) { f.unit.Status.Stop = &v1alpha1.UnitStop{State: v1alpha1.StopConfirmed} }, false},
		"shared":  {func(f *facts) { f.runtime.skipped = []runtimeapi.TagKey{{ControlModule: "pump", Name: "run"}} }, false},
	} {
		f := factsOf(unitIn(isa88.Stopped), moduleIn("pump", v1alpha1.ModuleFault))
		f.modules[0].connection = connection{state: connectionLost}
		f.tagOf = scenarioTag
		f.holdPlan = "plan"
		f.runtime.reported.BeforeSafeValues = true
		f.unit.Status.LastCommand = command(v1alpha1.CommandReset)
		f.unit.Status.LastCommand.Override = true
		c.change(&f)
		status := decide(f).status
		require.Equal(t, v1alpha1.UnitResetting, status.State, name)
		assert.Equal(t, c.pending, len(status.PendingStops()) > 0, name)
	}
}

// Req: E-13
func TestStartWaitsUntilRuntimeKnowsOfService(t *testing.T) {
	f := factsOf(unitIn(isa88.Idle), moduleIn("press", v1alpha1.ModuleOnline))
	f.unit.Status.LastCommand = command(v1alpha1.CommandStart)
	f.runtime.reported.OutOfService = []v1alpha1.DeviceOutOfService{{Name: "press"}}
	assert.Equal(t, v1alpha1.CommandAccepted, decide(f).status.LastCommand.Outcome)
}

// Req: A-13
func TestOnlyExpiredOverridesAreRemoved(t *testing.T) {
	f := factsOf(unitIn(isa88.Idle))
	f.unit.Status.TimedOverrides = []v1alpha1.TimedOverride{
		{Type: v1alpha1.OverrideBypass, Subject: "overfill", Until: f.now},
		{Type: v1alpha1.OverrideUnlock, Subject: "ada", Until: *at(time.Second)},
	}
	d := decide(f)
	assert.Equal(t, f.unit.Status.TimedOverrides[1:], d.status.TimedOverrides)
	assert.Equal(t, time.Second, d.recheck)
}
