package decision

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// tagByName returns a tag of the pump, with the role in a path such as Output/inlet.
func tagByName(path string) v1alpha1.Tag {
	role, _, _ := strings.Cut(path, "/")
	tag := v1alpha1.Tag{Role: v1alpha1.TagRole(role)}
	tag.IOModuleRef.Name = "pump"
	return tag
}

// written returns the values in the desired state after a decision.
func written(f Facts) []string {
	var all []string
	for _, write := range DesiredStateOf(storedFacts(f, Decide(f)).Unit, f.Runtime).Written {
		text := write.Path() + "=" + write.Value
		if write.Uncertain {
			text += "?"
		}
		all = append(all, text)
	}
	return all
}

// Req: E-09
func TestRuntimeExpectsOnlyValuesThatMustStay(t *testing.T) {
	for _, state := range isa88.States() {
		f := factsOf(unitIn(state))
		f.Unit.Status.Writes = []v1alpha1.TagWriteRecord{
			{Tag: "Setpoint/changing", Value: "2", Outcome: v1alpha1.WritePending},
			{Tag: "Output/changing", Value: "2", Outcome: v1alpha1.WritePending},
			{Tag: "Setpoint/doubtful", Value: "2", Outcome: v1alpha1.WriteUncertain},
			{Tag: "Setpoint/changing", Value: "1", Outcome: v1alpha1.WriteDone},
			{Tag: "Setpoint/speed", Value: "1", Outcome: v1alpha1.WriteDone},
			{Tag: "Output/inlet", Value: "1", Outcome: v1alpha1.WriteDone},
			{Tag: "Command/start", Value: "1", Outcome: v1alpha1.WriteDone},
			{Tag: "/deleted", Value: "1", Outcome: v1alpha1.WriteDone},
		}
		// A new runtime must know that a Command has started its device.
		want := []string{"Setpoint/doubtful=2?", "Setpoint/speed=1", "Output/inlet=1", "Command/start=1"}
		kept := 7
		if isa88.Holds(state) || state == isa88.Idle {
			want = want[:2]
			kept = 4
		}
		assert.Equal(t, want, written(f), state)
		assert.Len(t, Decide(f).Status.Writes, kept, state)
	}
}

// Req: E-09, E-10
func TestValueOfStepCountsOnceItHasEnded(t *testing.T) {
	write := func(tag, value, parameter string) v1alpha1.Step {
		return v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: tag, Value: value, ValueParameter: parameter}}
	}
	f := factsOf(unitIn(isa88.Idle))
	f.Unit.Spec.Parameters = []v1alpha1.UnitParameter{{Name: "size"}}
	f.Unit.Spec.Sequences = &v1alpha1.Sequences{Start: []v1alpha1.Step{
		write("Setpoint/size", "", "size"), write("Output/speed", "10", ""), write("Command/go", "1", ""), write("Output/speed", "50", ""),
	}}
	f.Unit.Status.Writes = []v1alpha1.TagWriteRecord{{Tag: "Setpoint/size", Value: "7", Outcome: v1alpha1.WriteDone}}
	f.Unit.Status.LastCommand = command(v1alpha1.CommandStart)
	f.Unit.Status.LastCommand.Parameters = []v1alpha1.ParameterValue{{Name: "size", Value: 40}}
	f.Runtime.Reported.IsActiveRuntime = true

	// The Unit has no condition, but the runtime must read its Setpoint.
	require.Equal(t, v1alpha1.UnitIdle, Decide(f).Status.State)
	check := DesiredStateOf(f.Unit, f.Runtime).Check
	assert.Equal(t, f.Unit.Status.LastCommand.Parameters, check.Parameters)
	f.Runtime.Reported.Permissive = &runtimeapi.Permissive{Check: check.ID}
	assert.Empty(t, written(f), "the first step may have been executed")
	f = storedFacts(f, Decide(f))
	require.Equal(t, v1alpha1.UnitStarting, f.Unit.Status.State)

	f.Runtime.Reported.Desired = new(DesiredStateOf(f.Unit, f.Runtime))
	for _, tc := range []struct {
		step  int32
		phase v1alpha1.SequencePhase
		want  []string
	}{
		{1, v1alpha1.SequenceRunning, nil},
		{2, v1alpha1.SequenceRunning, []string{"Setpoint/size=40"}},
		{4, v1alpha1.SequenceFailed, []string{"Command/go=1", "Setpoint/size=40"}},
		{4, v1alpha1.SequenceDone, []string{"Output/speed=50", "Command/go=1", "Setpoint/size=40"}},
	} {
		f.Runtime.Reported.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceStart, Phase: tc.phase, Step: tc.step}
		assert.Equal(t, tc.want, written(f), tc)
		later := storedFacts(f, Decide(f))
		later.Now = *at(time.Second)
		testkit.Equal(t, later.Unit.Status.Writes, Decide(later).Status.Writes)
	}

	// The end of the sequence and of the state come in one report. After that, the steps no longer count.
	f.Runtime.Reported.Applied = true
	f = storedFacts(f, Decide(f))
	require.Equal(t, v1alpha1.UnitRunning, f.Unit.Status.State)
	f.Unit.Status.Writes[0].Value = "60"
	assert.Equal(t, []string{"Output/speed=60", "Command/go=1", "Setpoint/size=40"}, written(f))
}

// Req: E-09
func TestHoldByRuntimeKeepsValuesOfEndedSteps(t *testing.T) {
	f := factsOf(unitIn(isa88.Starting))
	f.Unit.Spec.Sequences = &v1alpha1.Sequences{Start: []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: "Setpoint/size", Value: "40"}}, {}}}
	f.Runtime.Reported.IsActiveRuntime = true
	f.Runtime.Reported.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceStart, Phase: v1alpha1.SequenceRunning, Step: 2}
	f = storedFacts(f, Decide(f))

	f.Runtime.Reported.LocalDecision = localDecisionOf(v1alpha1.HoldCauseSequence, "step 2 timed out", "start")
	f.Runtime.Reported.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceHold, Phase: v1alpha1.SequenceRunning, Step: 1}
	require.Equal(t, v1alpha1.UnitHolding, Decide(f).Status.State)
	assert.Equal(t, []string{"Setpoint/size=40"}, written(f))
}

// Req: E-09, E-10
func TestRestartNeedsSetpointsOfInterruptedStart(t *testing.T) {
	steps := []v1alpha1.Step{
		{Write: &v1alpha1.WriteStep{Tag: "Setpoint/size", Value: "40"}}, {Write: &v1alpha1.WriteStep{Tag: "Output/inlet", Value: "1"}},
	}
	for name, tc := range map[string]struct {
		change func(*Facts)
		want   []string
	}{
		"not written": {func(*Facts) {}, []string{"ValueLost Setpoint/size"}},
		"written": {change: func(f *Facts) {
			f.Unit.Status.Writes = []v1alpha1.TagWriteRecord{{Tag: "Setpoint/size", Value: "40", Outcome: v1alpha1.WriteDone}}
		}},
		"restart writes it": {change: func(f *Facts) { f.Unit.Spec.Sequences.Restart = steps }},
		"out of service":    {change: func(f *Facts) { f.Modules[0].outOfServiceUntil = at(time.Hour).Unix() }},
		"it need not stay": {change: func(f *Facts) {
			f.TagOf = func(string) v1alpha1.Tag {
				return v1alpha1.Tag{Role: v1alpha1.TagRoleSetpoint, OnDifference: v1alpha1.DifferenceReport}
			}
		}},
	} {
		f := factsOf(unitIn(isa88.Held), Module{Name: "pump", found: true, state: v1alpha1.ModuleOnline, Confirmed: true})
		f.Unit.Spec.Sequences = &v1alpha1.Sequences{Start: steps, Restart: []v1alpha1.Step{{}}}
		f.Unit.Status.LastCommand = command(v1alpha1.CommandRestart)
		f.Unit.Status.LastCommand.Override = true
		tc.change(&f)
		var got []string
		for _, blocker := range Decide(f).Status.LastCommand.Blockers {
			got = append(got, blocker.Reason+" "+blocker.Object)
		}
		assert.Equal(t, tc.want, got, name)
	}
}
