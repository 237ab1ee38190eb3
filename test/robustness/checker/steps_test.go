package checker

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// The points of a script after its two outputs.
const (
	register = iota + 2
	setpoint
	sensor
)

// with changes the specification of the Unit from the beginning.
func (s *script) with(change func(*v1alpha1.UnitSpec)) *script {
	change(&s.spec)
	for _, version := range s.Versions {
		if u, ok := version.Object.(*v1alpha1.Unit); ok {
			change(&u.Spec)
		}
	}
	return s
}

// reports adds the result of a sequence to the last state.
func (s *script) reports(name v1alpha1.SequenceName, phase v1alpha1.SequencePhase) *script {
	s.Versions[len(s.Versions)-1].Object.(*v1alpha1.Unit).Status.Sequence = &v1alpha1.SequenceStatus{Name: name, Phase: phase}
	return s
}

func (s *script) write(second float64, point int, value float64) *script {
	return s.record(second, devices.Write, point, value)
}

func (s *script) sense(second, value float64) *script {
	return s.record(second, devices.LocalChange, sensor, value)
}

// held writes the safe values, and ends in a state.
func (s *script) held(second float64, state v1alpha1.UnitState) *script {
	return s.write(second, 0, 5).write(second+0.1, 1, 5).state(second+0.2, state, yes)
}

func (s *script) loseServer(from, to float64) *script {
	lost := history.Disturbance{Kind: history.Killed, Program: history.Server}
	s.Disturbances = append(s.Disturbances, history.During[history.Disturbance]{Span: span(from, to), Event: lost})
	return s
}

func (s *script) userWrites(second float64, tag string, point int) *script {
	write := history.Write{Tag: v1alpha1.TagWrite{Tag: "m/" + tag, Value: "40"}}
	s.Writes = append(s.Writes, history.Request[history.Write]{Span: span(second, second), Event: write})
	return s.write(second, point, 40)
}

func seconds(n time.Duration) *scalar.Duration { return &scalar.Duration{Duration: n * time.Second} }

func aboveZero() v1alpha1.TagCondition {
	return v1alpha1.TagCondition{Tag: "m/sensor", Above: new(0.0)}
}

func TestRulesFindWrongSteps(t *testing.T) {
	writes := func(tag, value string) v1alpha1.Step {
		return v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: tag, Value: value}}
	}
	isLow := v1alpha1.TagCondition{Tag: "m/sensor", Below: new(1.0)}
	steps := []v1alpha1.Step{
		writes("m/b", "511"), {Wait: seconds(3)}, writes("m/a", "513"),
		{Until: &v1alpha1.UntilStep{TagCondition: isLow, Timeout: seconds(7)}},
	}
	running := func() *script {
		return newScript().with(func(spec *v1alpha1.UnitSpec) {
			spec.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: v1alpha1.TagCondition{Tag: "m/register", Above: new(0.0)}}
			spec.Sequences = &v1alpha1.Sequences{Complete: steps}
		})
	}
	completing := func() *script {
		return running().record(50, devices.LocalChange, register, 1).state(50, v1alpha1.UnitCompleting, metav1.ConditionUnknown)
	}
	begun := func() *script { return completing().write(50, 1, 511) }
	written := func() *script { return begun().write(53, 0, 513) }
	done := func(s *script) *script {
		return s.held(54, v1alpha1.UnitComplete).reports(v1alpha1.SequenceComplete, v1alpha1.SequenceDone)
	}
	aborted := func() *script {
		return begun().command(52, v1alpha1.CommandAbort).state(52, v1alpha1.UnitAborting, metav1.ConditionUnknown)
	}
	starting := func() *script {
		s := newScript().with(func(spec *v1alpha1.UnitSpec) { spec.Sequences = &v1alpha1.Sequences{Start: steps} })
		s.Versions = s.Versions[:len(s.Versions)-1]
		return s.state(1, v1alpha1.UnitStarting, "").write(1, 1, 511).write(4, 0, 513)
	}
	confirming := func(requestTime time.Duration) *script {
		until := v1alpha1.UntilStep{TagCondition: isLow, Timeout: seconds(3)}
		until.For = seconds(1)
		s := starting().with(func(spec *v1alpha1.UnitSpec) {
			spec.Sequences = &v1alpha1.Sequences{Start: append(steps[:3:3], v1alpha1.Step{Until: &until})}
		})
		s.Devices[0].OneConnection = true
		s.Devices[0].Delay = requestTime
		return s
	}
	overwritten := begun().write(50, 0, 5).write(53, 0, 513)
	failed := func(s *script) *script { return s.held(11, v1alpha1.UnitHeld) }
	checkScripts(t, map[string]expectation{
		"correct end":              {done(written()), ""},
		"correct start":            {starting().state(5, v1alpha1.UnitRunning, ""), ""},
		"correct abort":            {aborted().held(53, v1alpha1.UnitAborted), ""},
		"timeout":                  {written().sense(53, 1).held(60, v1alpha1.UnitComplete), ""},
		"timeout of a start":       {failed(starting().sense(4, 1)), ""},
		"failure without a cause":  {failed(starting()), "Quiet/held"},
		"timeout on a slow line":   {failed(confirming(120 * time.Millisecond)), ""},
		"timeout on a quick line":  {failed(confirming(10 * time.Millisecond)), "Quiet/held"},
		"repeated step":            {done(begun().write(50.5, 1, 511).write(53.5, 0, 513)), "Quiet/repeated"},
		"skipped step":             {done(completing().write(53, 0, 513)), "Complete/steps"},
		"short wait":               {done(begun().write(52, 0, 513)), "Complete/steps"},
		"no steps":                 {completing().held(50, v1alpha1.UnitComplete), "Complete/executed"},
		"endless sequence":         {begun(), "Complete/executed"},
		"false Done":               {done(begun()), "True/done"},
		"Done without a condition": {done(begun().sense(51, 1).write(53, 0, 513)), "True/done"},
		"step in Running":          {running().write(20, 1, 511), "Quiet/written"},
		"step after ABORT":         {aborted().write(57, 0, 513).held(58, v1alpha1.UnitAborted), "Quiet/written"},
		"step after safe value":    {done(begun().write(51, 1, 5).write(53, 0, 513)), "Quiet/overtaken"},
		"step's value stays":       {overwritten.write(54, 1, 5).state(54, v1alpha1.UnitComplete, yes), "True/reached"},
		"user after safe value":    {newScript().hold(yes, 0, 1).userWrites(50.5, "a", 0).write(51, 0, 5), "Quiet/overtaken"},
		"user writes a step's tag": {running().userWrites(20, "a", 0), "Quiet/written"},
		"setpoint in Held":         {newScript().hold(yes, 0, 1).userWrites(60, "setpoint", setpoint), ""},
		"register in Held":         {newScript().hold(yes, 0, 1).userWrites(60, "register", register), "Quiet/written"},
		"setpoint in Stopped":      {newScript().held(50, v1alpha1.UnitStopped).userWrites(60, "setpoint", setpoint), "Quiet/written"},
	})
}

func TestRulesFindWrongReactionsToConditions(t *testing.T) {
	guarded := func(change func(*v1alpha1.Interlock)) *script {
		interlock := v1alpha1.Interlock{Name: "high", TagCondition: aboveZero()}
		change(&interlock)
		return newScript().with(func(spec *v1alpha1.UnitSpec) { spec.Interlocks = []v1alpha1.Interlock{interlock} })
	}
	plain := func(*v1alpha1.Interlock) {}
	delayed := func(i *v1alpha1.Interlock) { i.For = seconds(5) }
	running := func(i *v1alpha1.Interlock) { i.Armed = v1alpha1.ArmedRunning }
	restarted := func(s *script) *script {
		s.sense(50, 1).held(50, v1alpha1.UnitHeld).command(70, v1alpha1.CommandRestart)
		return s.state(70, v1alpha1.UnitRunning, "").held(70.5, v1alpha1.UnitHeld)
	}
	batch := func() *script {
		return newScript().with(func(spec *v1alpha1.UnitSpec) { spec.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: aboveZero()} })
	}
	completed := func(s *script) *script {
		return s.state(51, v1alpha1.UnitCompleting, no).held(51, v1alpha1.UnitComplete)
	}
	checkScripts(t, map[string]expectation{
		"trip":                    {guarded(plain).sense(50, 1).held(51, v1alpha1.UnitHeld), ""},
		"late hold":               {guarded(plain).sense(50, 1).held(53, v1alpha1.UnitHeld), "Awake/condition"},
		"hold without a trip":     {guarded(plain).held(51, v1alpha1.UnitHeld), "Quiet/held"},
		"short peak":              {guarded(delayed).sense(50, 1).sense(54, 0), ""},
		"hold for a short peak":   {guarded(delayed).sense(50, 1).sense(53, 0).held(53, v1alpha1.UnitHeld), "Quiet/held"},
		"trip without the server": {guarded(plain).loseServer(10, 100).sense(50, 1).write(51, 0, 5).write(51, 1, 5), ""},
		"waiting for the server":  {guarded(plain).loseServer(10, 100).sense(50, 1), "Awake/autonomous"},
		"tripped restart":         {restarted(guarded(plain)), "Awake/refused"},
		"restart before arming":   {restarted(guarded(running)), ""},
		"complete run":            {completed(batch().sense(50, 1)), ""},
		"endless run":             {batch().sense(50, 1), "Awake/condition"},
		"early end":               {completed(batch()), "Quiet/completed"},
	})
}
