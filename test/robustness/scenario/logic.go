package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// The names of the tags for interlocks and sequences. Inputs are 0 in a healthy plant.
const (
	// registerTag has steps and no safe value, and setpointTag has only users' values.
	registerTag = "register"
	setpointTag = "setpoint"
	// feedbackTag is what steps wait for.
	feedbackTag = "feedback"
	levelTag    = "level"
	// stateTag ends a run.
	stateTag = "state"
)

// Logic has the interlocks, completeWhen and sequences of a Unit.
type Logic struct {
	Interlocks []Interlock
	// CompleteWhen may be nil.
	CompleteWhen *v1alpha1.CompleteWhen
	Sequences    map[v1alpha1.SequenceName][]v1alpha1.Step
	SafeWhen     []v1alpha1.TagCondition
	SafeWithin   *scalar.Duration
	Parameters   []v1alpha1.UnitParameter
	// Asked has the values of each START. They differ from the defaults.
	Asked []v1alpha1.ParameterValue
}

// Interlock is an interlock that is bypassed for a time after its creation.
type Interlock struct {
	v1alpha1.Interlock
	BypassedFor time.Duration
}

// addLogicTags gives a Unit a group of points for its steps, and one for its conditions.
func (p *Plant) addLogicTags(unit *Unit, commands, sensors int) {
	add := func(device int, tag Tag) {
		points := &p.Devices[device].Points
		tag.Device = device
		tag.Point = len(*points)
		// The devices of a gateway begin with the same slice.
		*points = append(slices.Clone(*points), v1alpha1.DataTypeInt16)
		unit.LogicTags = append(unit.LogicTags, tag)
	}
	for _, name := range []string{registerTag, setpointTag} {
		add(commands, Tag{Name: name, Access: v1alpha1.AccessReadWrite, Role: v1alpha1.TagRoleSetpoint, Period: time.Minute})
	}
	add(commands, Tag{Name: feedbackTag, Access: v1alpha1.AccessRead, Period: time.Minute})
	for _, name := range []string{levelTag, "spare", stateTag} {
		add(sensors, Tag{Name: name, Access: v1alpha1.AccessRead, Period: time.Second})
	}
}

func (u Unit) logicTag(name string) Tag {
	return u.LogicTags[slices.IndexFunc(u.LogicTags, func(t Tag) bool { return t.Name == name })]
}

// path returns the name of a tag in conditions and steps.
func (u Unit) path(t Tag) string { return controlModuleName(u, t.Device) + "/" + t.Name }

func (p *Plant) addLogic(r *rand.Rand, unit *Unit) {
	p.addLogicTags(unit, r.IntN(len(p.Devices)), r.IntN(len(p.Devices)))
	unit.addInterlock(r, levelTag, unit.comparison(r, levelTag))
	if !oneIn(r, 4) {
		unit.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: unit.comparison(r, stateTag)}
	}
	unit.Sequences = map[v1alpha1.SequenceName][]v1alpha1.Step{}
	for _, name := range v1alpha1.SequenceNames() {
		count := pick(r, 0, 1, 3, 4, 5)
		if name == v1alpha1.SequenceRestart && len(unit.Sequences[v1alpha1.SequenceStart]) > 0 {
			count = max(count, 1)
		}
		for range count {
			unit.Sequences[name] = append(unit.Sequences[name], p.step(r, *unit, name))
		}
	}
}

// completeRestarts lets each restart sequence write the Outputs that the start sequence leaves on, as the server requires.
func (p *Plant) completeRestarts() {
	const restart = v1alpha1.SequenceRestart
	for i, unit := range p.Units {
		for _, tag := range unit.Tags {
			path := unit.path(tag)
			writes := func(step v1alpha1.Step) bool { return step.Write != nil && step.Write.Tag == path }
			steps := unit.Sequences[restart]
			if slices.ContainsFunc(unit.Sequences[v1alpha1.SequenceStart], writes) && !slices.ContainsFunc(steps, writes) {
				unit.Sequences[restart] = append(steps, write(path, stepValue(i, restart, len(steps))))
			}
		}
	}
}

// comparison returns a condition that is false for 0, and true for its signal.
func (u Unit) comparison(r *rand.Rand, tag string) v1alpha1.TagCondition {
	condition := pick(r,
		v1alpha1.TagCondition{In: []string{"7", strconv.Itoa(history.LocalValue)}},
		v1alpha1.TagCondition{Above: new(0.0)},
		v1alpha1.TagCondition{Below: new(0.0)},
	)
	condition.Tag = u.path(u.logicTag(tag))
	condition.For = pick(r, nil, nil, duration(time.Second), duration(3*time.Second))
	return condition
}

// signal returns the value that makes a comparison true.
func signal(condition v1alpha1.TagCondition) float64 {
	if condition.Below != nil {
		return -history.LocalValue
	}
	return history.LocalValue
}

func (u *Unit) addInterlock(r *rand.Rand, name string, condition v1alpha1.TagCondition) {
	interlock := Interlock{BypassedFor: pick(r, 0, 0, 0, 0, 30*time.Second, 2*time.Minute)}
	interlock.Name = name
	interlock.TagCondition = condition
	interlock.Armed = pick(r, v1alpha1.ArmedAlways, v1alpha1.ArmedAlways, v1alpha1.ArmedRunning)
	u.Interlocks = append(u.Interlocks, interlock)
}

// step returns the next step of a sequence. Five of them wait for at most 10 s.
func (p *Plant) step(r *rand.Rand, unit Unit, name v1alpha1.SequenceName) v1alpha1.Step {
	wait := v1alpha1.Step{Wait: duration(pick(r, 200*time.Millisecond, time.Second, 2*time.Second))}
	switch r.IntN(5) {
	case 0:
		return wait
	case 1:
		waits := unit.untilFeedback(pick(r, 0, 500*time.Millisecond))
		if name.EndsWithSafeValues() && oneIn(r, 4) {
			// It always times out.
			waits.Until.Below = new(-1.0)
		}
		return waits
	}
	// Stop commands need equipment that obeys them. Only a process has it.
	if name.Stops() {
		return wait
	}
	// The value of a bool does not show its origin.
	tags := slices.DeleteFunc(slices.Clone(unit.Tags), func(t Tag) bool {
		return t.Access == v1alpha1.AccessRead || p.Devices[t.Device].Points[t.Point] == v1alpha1.DataTypeBool
	})
	tags = append(tags, unit.logicTag(registerTag), unit.logicTag(registerTag))
	tag := pick(r, tags...)
	if name == v1alpha1.SequenceReset {
		// It would have to end with a safe value, which does not show its origin either. Only a process has such steps.
		tag = unit.logicTag(registerTag)
	}
	return write(unit.path(tag), stepValue(len(p.Units), name, len(unit.Sequences[name])))
}

func (u Unit) untilFeedback(delay time.Duration) v1alpha1.Step {
	condition := v1alpha1.TagCondition{Tag: u.path(u.logicTag(feedbackTag)), Below: new(1.0), For: duration(delay)}
	return until(condition, 2*time.Second)
}

// stepValue returns a number whose digits show the Unit, the sequence and the step.
func stepValue(unit int, name v1alpha1.SequenceName, index int) int {
	return history.FirstStepValue + 100*unit + 10*slices.Index(v1alpha1.SequenceNames(), name) + index + 1
}

func duration(d time.Duration) *scalar.Duration { return &scalar.Duration{Duration: d} }

// spec returns the specification of the Unit.
func (l Logic) spec() v1alpha1.UnitSpec {
	spec := v1alpha1.UnitSpec{CompleteWhen: l.CompleteWhen, SafeWhen: l.SafeWhen, SafeWithin: l.SafeWithin, Parameters: l.Parameters}
	for _, interlock := range l.Interlocks {
		spec.Interlocks = append(spec.Interlocks, interlock.Interlock)
	}
	if steps := l.Sequences; len(steps) > 0 {
		spec.Sequences = &v1alpha1.Sequences{
			Start:      steps[v1alpha1.SequenceStart],
			Hold:       steps[v1alpha1.SequenceHold],
			Restart:    steps[v1alpha1.SequenceRestart],
			Stop:       steps[v1alpha1.SequenceStop],
			Abort:      steps[v1alpha1.SequenceAbort],
			Complete:   steps[v1alpha1.SequenceComplete],
			ResetSteps: steps[v1alpha1.SequenceReset],
		}
	}
	return *spec.DeepCopy()
}

func (l Logic) describe() string {
	var text strings.Builder
	for _, i := range l.Interlocks {
		fmt.Fprintf(&text, "  interlock: %s, armed %s, bypassed for %s\n", i.Describe(), i.Armed, i.BypassedFor)
	}
	if l.CompleteWhen != nil {
		fmt.Fprintf(&text, "  complete when %s\n", l.CompleteWhen.Describe())
	}
	for _, condition := range l.SafeWhen {
		fmt.Fprintf(&text, "  safe when %s, within %v\n", condition.Describe(), l.SafeWithin)
	}
	for _, name := range v1alpha1.SequenceNames() {
		var steps []string
		for _, step := range l.Sequences[name] {
			steps = append(steps, step.Describe())
		}
		if len(steps) > 0 {
			fmt.Fprintf(&text, "  %s: %s\n", name, strings.Join(steps, "; "))
		}
	}
	return text.String()
}
