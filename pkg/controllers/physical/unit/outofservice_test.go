package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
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
		press.connection = connection{lost: true}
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
