package decision

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: S-13, S-16
func TestHeldUnitShowsWhatIsObserved(t *testing.T) {
	outstanding := func(w runtimeapi.HoldWrite) func(*Facts) {
		return func(f *Facts) { f.Runtime.Reported.Outstanding = []runtimeapi.HoldWrite{w} }
	}
	for want, change := range map[string]func(*Facts){
		"True SafeValuesConfirmed":   func(*Facts) {},
		"True Confirmed":             func(f *Facts) { f.Unit.Spec.SafeWhen = []v1alpha1.TagCondition{{Tag: "plc/state"}} },
		"True SafeValuesSent":        func(f *Facts) { f.Runtime.Reported.Sent = []runtimeapi.TagKey{{Name: "pump"}} },
		"False SafeValuesNotKept":    outstanding(runtimeapi.HoldWrite{Reason: runtimeapi.ReasonNotKept}),
		"False SafeValuesSkipped":    outstanding(runtimeapi.HoldWrite{Reason: runtimeapi.ReasonSkipped, Unreachable: true}),
		"False SafeValuesRefused":    outstanding(runtimeapi.HoldWrite{Reason: "OfANewerVersion"}),
		"False HoldPlanOutdated":     func(f *Facts) { f.HoldPlan = "another" },
		"Unknown RuntimeUnreachable": func(f *Facts) { f.Runtime.InContact = false },
		"Unknown Pending":            func(f *Facts) { f.Unit.Status.LastCommand = command(v1alpha1.CommandHold) },
	} {
		f := factsOf(unitIn(isa88.Held))
		f.HoldPlan = "plan"
		f.Runtime.Reported.HoldPlan = "plan"
		f.Runtime.Reported.Applied = true
		f.Runtime.Reported.Confirmed = 1
		f.Runtime.Reported.Equipment = &runtimeapi.Equipment{State: runtimeapi.EquipmentSafe}
		f = storedFacts(f, Decide(f))
		change(&f)
		d := Decide(f)
		assert.Equal(t, want, condition(d, v1alpha1.ConditionSafeState))
		assert.Equal(t, v1alpha1.UnitHeld, d.Status.State, want)
	}
}

// Req: S-16
func TestStuckHoldPlanIsNeverSafe(t *testing.T) {
	f := factsOf(unitIn(isa88.Held))
	f.HoldPlan = "new"
	f.Runtime.Reported.HoldPlan = "previous"
	f.Runtime.Reported.Applied = true
	f.Runtime.Reported.Runtime.ConfigError = "unknown field"
	assert.Equal(t, "False HoldPlanOutdated", condition(Decide(f), v1alpha1.ConditionSafeState))
}

// Req: S-15
func TestOverriddenDeviceHoldsWhenReplaced(t *testing.T) {
	m := moduleIn("flow", v1alpha1.ModuleOnline)
	m.connection = connection{state: connectionLost}
	f := factsOf(unitIn(isa88.Idle), m)
	f.Unit.Status.LastCommand = command(v1alpha1.CommandStart)
	f.Unit.Status.LastCommand.Override = true
	f = storedFacts(f, Decide(f))
	require.Equal(t, v1alpha1.UnitRunning, f.Unit.Status.State)
	f.Modules[0].connection = connection{responds: true, problem: runtimeapi.DeviceReplaced}
	assert.Equal(t, v1alpha1.UnitHolding, Decide(f).Status.State)
}

// Req: S-16
func TestUnitWaitsForTheExpectedHoldPlan(t *testing.T) {
	for _, state := range []isa88.State{isa88.Idle, isa88.Restarting, isa88.Holding, isa88.Stopping, isa88.Aborting} {
		f := factsOf(unitIn(state))
		if state == isa88.Idle {
			f.Unit.Status.LastCommand = command(v1alpha1.CommandStart)
		}
		f.Runtime.Reported.Applied = true
		f.HoldPlan = "plan"
		assert.EqualValues(t, state, Decide(f).Status.State)
		f.Runtime.Reported.HoldPlan = "plan"
		assert.NotEqualValues(t, state, Decide(f).Status.State)
	}
}

// Req: S-16
func TestLeavingOutputsHoldTheUnit(t *testing.T) {
	f := factsOf(unitIn(isa88.Running))
	f.Unit.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionRuntimeDeployed, Reason: v1alpha1.ReasonOutputsRemoved}}
	hold := Decide(f).Status.Hold
	require.NotNil(t, hold)
	assert.Equal(t, v1alpha1.HoldCauseSystem, hold.Cause())
}

// Req: S-15
func TestDeviceProblemsHoldAndRefuseStart(t *testing.T) {
	for problem, cause := range map[runtimeapi.DeviceProblem]v1alpha1.HoldCause{
		runtimeapi.DeviceWithoutValues: "",
		runtimeapi.DeviceUnreadable:    v1alpha1.HoldCauseDevice,
		runtimeapi.DeviceReplaced:      v1alpha1.HoldCauseDevice,
		"OfANewerVersion":              v1alpha1.HoldCauseDevice,
	} {
		m := moduleIn("flow", v1alpha1.ModuleOnline)
		m.connection = connectionOf(runtimeapi.ModuleConnection{Known: true, Connected: true, Responds: true, Problem: problem})
		running := Decide(factsOf(unitIn(isa88.Running), m))
		assert.Equal(t, cause, running.Status.Hold.Cause())

		f := factsOf(unitIn(isa88.Idle), m)
		f.Unit.Status.LastCommand = command(v1alpha1.CommandStart)
		assert.Equal(t, v1alpha1.CommandRefused, Decide(f).Status.LastCommand.Outcome, problem)
		f.Unit.Status.LastCommand.Override = true
		runs := Decide(storedFacts(f, Decide(f))).Status.State == v1alpha1.UnitRunning
		assert.Equal(t, problem != runtimeapi.DeviceReplaced, runs, problem)
	}
}

// Req: P-16b
func TestFailedStopNamesOnlyPausedWatchdogs(t *testing.T) {
	for _, paused := range []bool{false, true} {
		f := factsOf(unitIn(isa88.Held))
		f.Runtime.Reported.Applied = true
		f.Runtime.Reported.FailedStop = &v1alpha1.FailedStop{ID: "f", Tag: "plc/state", Message: "plc/state is not 11"}
		f.Runtime.Reported.Stop = runtimeapi.Stop{State: v1alpha1.StopOverdue, Paused: paused, Contradiction: "plc/state is not 11"}
		status := Decide(f).Status
		require.NotNil(t, status.Advice)
		require.NotNil(t, status.Advice.Fallback)
		assert.Equal(t, v1alpha1.CommandClear, status.Advice.Fallback.Command)
		assert.Equal(t, paused, strings.Contains(status.Advice.Fallback.Message, "watchdog"), status.Advice.Fallback.Message)
		assert.Equal(t, paused, strings.Contains(fmt.Sprint(status.Conditions), "watchdog"), status.Conditions)
	}
}

// Req: S-13, S-23
func TestLatchedStopNamesWhatContradictsItNow(t *testing.T) {
	type report = runtimeapi.ReportedState
	blade := []string{"saw/blade"}
	for name, c := range map[string]struct {
		change func(*Facts, *report)
		// leads is the first tag that each text names.
		leads  string
		unsafe []string
	}{
		"nothing":     {func(*Facts, *report) {}, "saw/belt", nil},
		"another tag": {func(_ *Facts, r *report) { r.UnsafeTags = blade }, "saw/blade", blade},
		"several tags": {func(_ *Facts, r *report) {
			r.UnsafeTags = []string{"saw/blade", "saw/run", "saw/blade"}
		}, "saw/blade", []string{"saw/blade", "saw/run"}},
		"with a refusal": {func(_ *Facts, r *report) {
			r.UnsafeTags = blade
			r.Refusals = []runtimeapi.Refusal{{IOModule: "plc", Message: "its stop command: busy"}}
		}, "saw/blade", blade},
		"with a broken sensor": {func(_ *Facts, r *report) {
			r.UnsafeTags = blade
			r.UnknownTags = []string{"saw/belt"}
			r.Outlook.BadQualityTags = r.UnknownTags
		}, "saw/blade", blade},
	} {
		t.Run(name, func(t *testing.T) {
			f := factsOf(unitIn(isa88.Held))
			f.Unit.Spec.SafeWhen = []v1alpha1.TagCondition{{Tag: "saw/belt"}, {Tag: "saw/blade"}}
			f.TagOf = scenarioTag
			f.HoldPlan = "plan"
			reported := &f.Runtime.Reported
			reported.HoldPlan = "plan"
			reported.Equipment = &runtimeapi.Equipment{State: runtimeapi.EquipmentNotSafe}
			reported.FailedStop = &v1alpha1.FailedStop{ID: "f", Tag: "saw/belt", Message: "saw/belt was not false"}
			c.change(&f, reported)
			d := Decide(f)
			assert.Equal(t, c.unsafe, d.Status.UnsafeTags)
			safe := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionSafeState).Message
			blocker := findBlocker(d.Status.Blockers, v1alpha1.ReasonStopFailed)
			assert.Equal(t, c.leads, blocker.Object)
			for _, text := range []string{safe, blocker.Message, d.Status.Advice.Describe()} {
				assert.Equal(t, c.leads, regexp.MustCompile(`saw/\w+`).FindString(text), text)
				assert.Contains(t, text, strings.Join(c.unsafe, ", "))
			}
			assert.Contains(t, safe, "saw/belt was not false")
			assert.Equal(t, len(reported.UnknownTags) > 0, strings.Contains(safe, "Unknown: saw/belt"), safe)

			f = storedFacts(f, d)
			f.Runtime.InContact = false
			assert.Empty(t, Decide(f).Status.UnsafeTags, "without a runtime")
		})
	}
}
