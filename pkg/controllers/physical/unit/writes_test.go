package unit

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
func written(f facts) []string {
	var all []string
	for _, write := range desiredStateOf(storedFacts(f, decide(f)).unit, f.runtime).Written {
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
		f.unit.Status.Writes = []v1alpha1.TagWriteRecord{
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
		assert.Len(t, decide(f).status.Writes, kept, state)
	}
}

// Req: E-09, E-10
func TestValueOfStepCountsOnceItHasEnded(t *testing.T) {
	write := func(tag, value, parameter string) v1alpha1.Step {
		return v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: tag, Value: value, ValueParameter: parameter}}
	}
	f := factsOf(unitIn(isa88.Idle))
	f.unit.Spec.Parameters = []v1alpha1.UnitParameter{{Name: "size"}}
	f.unit.Spec.Sequences = &v1alpha1.Sequences{Start: []v1alpha1.Step{
		write("Setpoint/size", "", "size"), write("Output/speed", "10", ""), write("Command/go", "1", ""), write("Output/speed", "50", ""),
	}}
	f.unit.Status.Writes = []v1alpha1.TagWriteRecord{{Tag: "Setpoint/size", Value: "7", Outcome: v1alpha1.WriteDone}}
	f.unit.Status.LastCommand = command(v1alpha1.CommandStart)
	f.unit.Status.LastCommand.Parameters = []v1alpha1.ParameterValue{{Name: "size", Value: 40}}
	f.runtime.reported.IsActiveRuntime = true

	// The Unit has no condition, but the runtime must read its Setpoint.
	require.Equal(t, v1alpha1.UnitIdle, decide(f).status.State)
	check := desiredStateOf(f.unit, f.runtime).Check
	assert.Equal(t, f.unit.Status.LastCommand.Parameters, check.Parameters)
	f.runtime.reported.Permissive = &runtimeapi.Permissive{Check: check.ID}
	assert.Empty(t, written(f), "the first step may have been executed")
	f = storedFacts(f, decide(f))
	require.Equal(t, v1alpha1.UnitStarting, f.unit.Status.State)

	f.runtime.reported.Desired = new(desiredStateOf(f.unit, f.runtime))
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
		f.runtime.reported.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceStart, Phase: tc.phase, Step: tc.step}
		assert.Equal(t, tc.want, written(f), tc)
		later := storedFacts(f, decide(f))
		later.now = *at(time.Second)
		testkit.Equal(t, later.unit.Status.Writes, decide(later).status.Writes)
	}

	// The end of the sequence and of the state come in one report. After that, the steps no longer count.
	f.runtime.reported.Applied = true
	f = storedFacts(f, decide(f))
	require.Equal(t, v1alpha1.UnitRunning, f.unit.Status.State)
	f.unit.Status.Writes[0].Value = "60"
	assert.Equal(t, []string{"Output/speed=60", "Command/go=1", "Setpoint/size=40"}, written(f))
}

// Req: E-09
func TestHoldByRuntimeKeepsValuesOfEndedSteps(t *testing.T) {
	f := factsOf(unitIn(isa88.Starting))
	f.unit.Spec.Sequences = &v1alpha1.Sequences{Start: []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: "Setpoint/size", Value: "40"}}, {}}}
	f.runtime.reported.IsActiveRuntime = true
	f.runtime.reported.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceStart, Phase: v1alpha1.SequenceRunning, Step: 2}
	f = storedFacts(f, decide(f))

	f.runtime.reported.LocalDecision = localDecisionOf(v1alpha1.HoldCauseSequence, "step 2 timed out", "start")
	f.runtime.reported.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceHold, Phase: v1alpha1.SequenceRunning, Step: 1}
	require.Equal(t, v1alpha1.UnitHolding, decide(f).status.State)
	assert.Equal(t, []string{"Setpoint/size=40"}, written(f))
}

// Req: E-09, E-10
func TestRestartNeedsSetpointsOfInterruptedStart(t *testing.T) {
	steps := []v1alpha1.Step{
		{Write: &v1alpha1.WriteStep{Tag: "Setpoint/size", Value: "40"}}, {Write: &v1alpha1.WriteStep{Tag: "Output/inlet", Value: "1"}},
	}
	for name, tc := range map[string]struct {
		change func(*facts)
		want   []string
	}{
		"not written": {func(*facts) {}, []string{"ValueLost Setpoint/size"}},
		"written": {change: func(f *facts) {
			f.unit.Status.Writes = []v1alpha1.TagWriteRecord{{Tag: "Setpoint/size", Value: "40", Outcome: v1alpha1.WriteDone}}
		}},
		"restart writes it": {change: func(f *facts) { f.unit.Spec.Sequences.Restart = steps }},
		"out of service":    {change: func(f *facts) { f.modules[0].outOfServiceUntil = at(time.Hour).Unix() }},
		"it need not stay": {change: func(f *facts) {
			f.tagOf = func(string) v1alpha1.Tag {
				return v1alpha1.Tag{Role: v1alpha1.TagRoleSetpoint, OnDifference: v1alpha1.DifferenceReport}
			}
		}},
	} {
		f := factsOf(unitIn(isa88.Held), module{name: "pump", found: true, state: v1alpha1.ModuleOnline, confirmed: true})
		f.unit.Spec.Sequences = &v1alpha1.Sequences{Start: steps, Restart: []v1alpha1.Step{{}}}
		f.unit.Status.LastCommand = command(v1alpha1.CommandRestart)
		f.unit.Status.LastCommand.Override = true
		tc.change(&f)
		var got []string
		for _, blocker := range decide(f).status.LastCommand.Blockers {
			got = append(got, blocker.Reason+" "+blocker.Object)
		}
		assert.Equal(t, tc.want, got, name)
	}
}

// Req: E-09
func TestRolesComeFromTheControlModules(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		mixer := writerOf("mixer", 1, 2)
		mixer.Spec.Tags[1].SafeValue = nil
		mixer.Spec.Tags[1].Role = v1alpha1.TagRoleSetpoint
		p.idleWriters(mixer)
		p.send("mixer", v1alpha1.CommandStart, false)
		p.want("mixer", isa88.Running)
		p.change("mixer", func(u *v1alpha1.Unit) {
			for _, tag := range []string{"mixer/t000", "mixer/t001", "mixer/gone", "gone/t000"} {
				u.Status.Writes = append(u.Status.Writes, v1alpha1.TagWriteRecord{Tag: tag, Outcome: v1alpha1.WriteDone})
			}
		})
		assert.Len(t, p.want("mixer", isa88.Running).Status.Writes, 2)
		p.send("mixer", v1alpha1.CommandHold, false)
		assert.Equal(t, []v1alpha1.TagWriteRecord{{Tag: "mixer/t001", Outcome: v1alpha1.WriteDone}},
			p.want("mixer", isa88.Held).Status.Writes)
	})
}
