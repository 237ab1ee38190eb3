package decision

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
		d := Decide(f)
		healthy := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
		assert.Equal(t, v1alpha1.UnitRunning, d.Status.State, state)
		assert.Equal(t, v1alpha1.ReasonModuleOutOfService, healthy.Reason, state)
		assert.Contains(t, healthy.Message, "press is "+string(state)+" (Told), out of service until 2026-03-01T12:01:00Z", state)
		assert.Positive(t, d.Recheck, state)
		assert.LessOrEqual(t, d.Recheck, time.Minute, state)
		f = storedFacts(f, d)
		f.Now = *at(time.Minute)
		d = Decide(f)
		assert.Equal(t, v1alpha1.UnitHolding, d.Status.State, "%s, after the end", state)
		assert.Equal(t, "press", d.Status.Hold.Modules()[0], "%s, after the end", state)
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
		d := Decide(f)
		assert.Equal(t, v1alpha1.UnitRunning, d.Status.State, "%s: %+v", state, d.Status.Hold)
		f.Now = *at(time.Minute)
		assert.Equal(t, v1alpha1.UnitHolding, Decide(f).Status.State, "%s, after the end", state)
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
		d := Decide(f)
		if from == isa88.Held {
			require.Equal(t, v1alpha1.UnitRestarting, d.Status.State, "RESTART: have command %+v", d.Status.LastCommand)
			f = storedFacts(f, d)
			desired := DesiredStateOf(f.Unit, f.Runtime)
			f.Runtime.Reported.Desired = &desired
			f.Runtime.Reported.Applied = true
			d = Decide(f)
		}
		assert.Equal(t, v1alpha1.UnitRunning, d.Status.State, "%s: %+v", c, d.Status.LastCommand)
		assert.Empty(t, d.Status.Overridden, c)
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
		f.Unit.Spec.Sequences = &c.sequences
		f.TagOf = func(string) v1alpha1.Tag {
			return v1alpha1.Tag{IOModuleRef: v1alpha1.IOModuleReference{Name: "press"}, SafeValue: new("false")}
		}
		f.Unit.Status.LastCommand = command(NextCommand(c.state))
		f.Unit.Status.LastCommand.Override = true
		assert.Equal(t, c.blocks, Decide(f).Status.LastCommand.Outcome == v1alpha1.CommandRefused, name)
		f.Unit.Status.LastCommand.Manual = true
		assert.NotEqual(t, v1alpha1.CommandRefused, Decide(f).Status.LastCommand.Outcome, "%s, manual", name)
	}
}

// Req: E-13
func TestPendingStopIsStoredUntilRuntimeDeliversIt(t *testing.T) {
	pendingStops := []v1alpha1.DeviceOutOfService{{Name: "press", PendingStop: v1alpha1.PendingStopPending}}
	press := moduleIn("press", v1alpha1.ModuleFault)
	press.outOfServiceUntil = begin().Add(time.Minute).Unix()
	f := factsOf(unitIn(isa88.Stopped), press)
	f.Runtime.InContact = false
	f.Unit.Status.LastCommand = command(v1alpha1.CommandReset)
	f.Unit.Status.LastCommand.Manual = true
	f.Unit.Status.LastCommand.Override = true
	f = storedFacts(f, Decide(f))
	require.Equal(t, v1alpha1.UnitIdle, f.Unit.Status.State)
	assert.Equal(t, pendingStops, DesiredStateOf(f.Unit, f.Runtime).OutOfService, "no runtime has seen the stop")

	f.Now = *at(time.Hour)
	assert.Equal(t, pendingStops, Decide(f).Status.OutOfService, "back in service")
	f.Runtime.InContact = true
	f.Runtime.Reported.IsActiveRuntime = false
	assert.Equal(t, pendingStops, Decide(f).Status.OutOfService, "a new runtime has not taken over yet")
	f.Runtime.Reported.IsActiveRuntime = true
	assert.Equal(t, pendingStops, Decide(f).Status.OutOfService, "the report is from before RESET")
	f.Runtime.Reported.Desired = new(DesiredStateOf(f.Unit, f.Runtime))
	assert.Empty(t, Decide(f).Status.OutOfService)
}

// Req: E-08
func TestOverrideKeepsStopOfUnreachableDevice(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*Facts)
		pending bool
	}{
		"lost":     {func(*Facts) {}, true},
		"responds": {func(f *Facts) { f.Modules[0].connection.responds = true }, false},
		"replaced": {func(f *Facts) {
			f.Modules[0].connection = connection{responds: true, problem: runtimeapi.DeviceReplaced}
		}, true},
		"stopped": {func(f *Facts) { f.Unit.Status.Stop = &v1alpha1.UnitStop{State: v1alpha1.StopConfirmed} }, false},
		"shared":  {func(f *Facts) { f.Runtime.Skipped = []runtimeapi.TagKey{{ControlModule: "pump", Name: "run"}} }, false},
	} {
		f := factsOf(unitIn(isa88.Stopped), moduleIn("pump", v1alpha1.ModuleFault))
		f.Modules[0].connection = connection{state: connectionLost}
		f.TagOf = scenarioTag
		f.HoldPlan = "plan"
		f.Runtime.Reported.BeforeSafeValues = true
		f.Unit.Status.LastCommand = command(v1alpha1.CommandReset)
		f.Unit.Status.LastCommand.Override = true
		c.change(&f)
		status := Decide(f).Status
		require.Equal(t, v1alpha1.UnitResetting, status.State, name)
		assert.Equal(t, c.pending, len(status.PendingStops()) > 0, name)
	}
}

// Req: E-13
func TestStartWaitsUntilRuntimeKnowsOfService(t *testing.T) {
	f := factsOf(unitIn(isa88.Idle), moduleIn("press", v1alpha1.ModuleOnline))
	f.Unit.Status.LastCommand = command(v1alpha1.CommandStart)
	f.Runtime.Reported.OutOfService = []v1alpha1.DeviceOutOfService{{Name: "press"}}
	assert.Equal(t, v1alpha1.CommandAccepted, Decide(f).Status.LastCommand.Outcome)
}

// Req: A-13
func TestOnlyExpiredOverridesAreRemoved(t *testing.T) {
	f := factsOf(unitIn(isa88.Idle))
	f.Unit.Status.TimedOverrides = []v1alpha1.TimedOverride{
		{Type: v1alpha1.OverrideBypass, Subject: "overfill", Until: f.Now},
		{Type: v1alpha1.OverrideUnlock, Subject: "ada", Until: *at(time.Second)},
	}
	d := Decide(f)
	assert.Equal(t, f.Unit.Status.TimedOverrides[1:], d.Status.TimedOverrides)
	assert.Equal(t, time.Second, d.Recheck)
}
