package outputs

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: P-16b
func TestPermissionInEachState(t *testing.T) {
	holding := []isa88.State{
		isa88.Holding, isa88.Held, isa88.Completing, isa88.Complete, isa88.Stopping, isa88.Stopped, isa88.Aborting, isa88.Aborted,
	}
	for _, state := range isa88.States() {
		fresh, stale := allowNothing, allowNothing
		if state == isa88.Running {
			fresh = allowUserValues
		}
		if slices.Contains(holding, state) {
			fresh, stale = allowHoldValues, allowHoldValues
		}
		desired := &runtimeapi.DesiredState{State: state}
		latch := &runtimeapi.Latch{ID: "l"}
		assert.Equal(t, fresh, permissionOf(desired, nil, true, ""), "%s, received now", state)
		assert.Equal(t, stale, permissionOf(desired, nil, false, ""), "%s, received before the restart", state)
		assert.Equal(t, allowHoldValues, permissionOf(desired, latch, true, ""), "%s, latched", state)
		assert.Equal(t, allowHoldValues, permissionOf(desired, latch, false, ""), "%s, latched before the restart", state)
	}
	assert.Equal(t, allowNothing, permissionOf(nil, nil, false, ""), "without a desired state")
}

// Req: F-13
func TestRefreshPolicyInEachState(t *testing.T) {
	const pod = "pod"
	now := time.Unix(1e9, 0)
	// In each state: while its sequence runs, and after that.
	table := map[isa88.State][2]refreshPolicy{
		isa88.Idle:       {refreshNothing, refreshNothing},
		isa88.Starting:   {refreshLastValue, refreshLastValue},
		isa88.Running:    {refreshLastValue, refreshLastValue},
		isa88.Restarting: {refreshLastValue, refreshLastValue},
		isa88.Resetting:  {refreshLastValue, refreshLastValue},
		isa88.Holding:    {refreshShownValue, refreshHoldValue},
		isa88.Stopping:   {refreshShownValue, refreshHoldValue},
		isa88.Aborting:   {refreshShownValue, refreshHoldValue},
		isa88.Completing: {refreshShownValue, refreshHoldValue},
		isa88.Held:       {refreshShownValue, refreshHoldValue},
		isa88.Stopped:    {refreshShownValue, refreshHoldValue},
		isa88.Aborted:    {refreshShownValue, refreshHoldValue},
		isa88.Complete:   {refreshShownValue, refreshHoldValue},
	}
	assert.Len(t, table, len(isa88.States()))
	for _, state := range isa88.States() {
		for i, phase := range []v1alpha1.SequencePhase{v1alpha1.SequenceRunning, v1alpha1.SequenceDone} {
			policy := func(outOfService bool, change func(*controlMode)) refreshPolicy {
				m := controlMode{desired: &runtimeapi.DesiredState{State: state, ActiveRuntime: pod}, fresh: true, lastContact: now}
				m.execution = &execution{SequenceStatus: v1alpha1.SequenceStatus{Phase: phase}}
				change(&m)
				m.goal, _ = goalOf(m.desired, m.latch)
				m.epoch = &epoch{writePolicy: m.policy(pod)}
				return m.refreshPolicy(pod, outOfService, now)
			}
			usual := table[state][i]
			holds := usual == refreshHoldValue
			onlyHoldValues := pick(holds, refreshHoldValue, refreshNothing)
			for name, test := range map[string]struct {
				change func(*controlMode)
				want   refreshPolicy
			}{
				"in charge":       {func(*controlMode) {}, usual},
				"another runtime": {func(m *controlMode) { m.desired.ActiveRuntime = "other" }, refreshNothing},
				"stepped down":    {func(m *controlMode) { m.steppedDown = true }, refreshNothing},
				"cut off":         {func(m *controlMode) { m.lastContact = now.Add(-runtimeapi.Lease - 1) }, onlyHoldValues},
				"restarted":       {func(m *controlMode) { m.fresh = false }, onlyHoldValues},
				"contested":       {func(m *controlMode) { m.desired.Contested = true }, onlyHoldValues},
				"newer server":    {func(m *controlMode) { m.desired.Partial = true }, onlyHoldValues},
			} {
				assert.Equal(t, test.want, policy(false, test.change), "%s, sequence %s, %s", state, phase, name)
			}
			assert.Equal(t, pick(holds, refreshShownValue, usual), policy(true, func(*controlMode) {}), "%s, out of service", state)
			if state != isa88.Idle {
				tripped := func(m *controlMode) { m.latch = &runtimeapi.Latch{ID: "l"} }
				assert.Equal(t, table[isa88.Holding][i], policy(false, tripped), "%s, sequence %s, latched", state, phase)
			}
		}
	}
}
