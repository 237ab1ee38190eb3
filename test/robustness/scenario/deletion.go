package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Deletion lets the administrator unlock the Units, and delete all objects of some kinds, in the order of the manifests.
type Deletion struct {
	Kinds []string
	// Recreates creates the objects again at once, as `kubectl replace --force` does.
	Recreates bool
	// OtherSpec leaves out the interlocks and the abort sequence of the new Units.
	OtherSpec bool
}

// Recreation is a scenario in which a Unit is deleted and created again, and the same scenario with a plain deletion.
type Recreation struct {
	Name             string
	Recreated, Plain Scenario
}

// deletionAt is the time of the first Deletion in a Recreation, without its offset.
const deletionAt = 15 * time.Second

// Recreations returns a Recreation for each circumstance. offset delays the deletion, so that it meets other phases of the timers.
func Recreations(offset time.Duration) (all []Recreation) {
	at := deletionAt + offset
	unit := Deletion{Kinds: []string{"Unit"}, Recreates: true}
	everything := Deletion{Kinds: []string{"Unit", "ControlModule", "IOModule"}, Recreates: true}
	command := func(after time.Duration, name v1alpha1.UnitCommandName) Step {
		return Step{At: at + after, Event: history.Command{Unit: "unit0", Name: name}}
	}
	disturb := func(after, lasts time.Duration, program history.Program, kind history.DisturbanceKind) Step {
		return Step{At: at + after, For: lasts, Event: history.Disturbance{Kind: kind, Program: program, Unit: "unit0"}}
	}
	const soon = 500 * time.Millisecond
	for _, c := range []struct {
		name     string
		deletion Deletion
		steps    []Step
	}{
		{"same spec", unit, nil},
		{"other spec", Deletion{Kinds: unit.Kinds, Recreates: true, OtherSpec: true}, nil},
		{"with its modules", everything, nil},
		{"twice", unit, []Step{{At: at + soon, Event: unit}}},
		{"deleted again", unit, []Step{{At: at + soon, Event: Deletion{Kinds: unit.Kinds}}}},
		{"started at once", unit, []Step{command(soon, v1alpha1.CommandStart)}},
		{"held", unit, []Step{command(-5*time.Second, v1alpha1.CommandHold)}},
		{"stopped", unit, []Step{command(-5*time.Second, v1alpha1.CommandStop)}},
		{"server killed", unit, []Step{disturb(250*time.Millisecond, 2*time.Second, history.Server, history.Killed)}},
		{"runtime killed", unit, []Step{disturb(0, 2*time.Second, history.Runtime, history.Killed)}},
		{"runtime cut off", unit, []Step{disturb(0, 5*time.Second, history.Runtime, history.CutOff)}},
		{"equipment keeps moving", unit, []Step{keepsMoving()}},
		{"drain", unit, []Step{disturb(-soon, long, history.Runtime, history.Drained)}},
	} {
		for _, oneConnection := range []bool{false, true} {
			recreated := runningUnit(oneConnection, append(c.steps, Step{At: at, Event: c.deletion})...)
			name := fmt.Sprintf("%s, one connection %t", c.name, oneConnection)
			all = append(all, Recreation{Name: name, Recreated: recreated, Plain: withPlainDeletions(recreated)})
		}
	}
	return all
}

func withPlainDeletions(s Scenario) Scenario {
	s.Steps = slices.Clone(s.Steps)
	for i, step := range s.Steps {
		if deletion, ok := step.Event.(Deletion); ok {
			s.Steps[i].Event = Deletion{Kinds: deletion.Kinds}
		}
	}
	return s
}

// StopAfterRecreation returns a scenario in which the runtime of a deleted Unit cannot confirm its stop, and a new Unit with the same name
// gets STOP after a time.
func StopAfterRecreation(after time.Duration) Scenario {
	return runningUnit(false, keepsMoving(),
		Step{At: deletionAt, Event: Deletion{Kinds: []string{"Unit"}, Recreates: true}},
		Step{At: deletionAt + after, Event: history.Command{Unit: "unit0", Name: v1alpha1.CommandStop}})
}

// keepsMoving makes safeWhen of a runningUnit false before its deletion.
func keepsMoving() Step {
	feedback := runningUnit(false).Plant.Units[0].logicTag(feedbackTag)
	return Step{At: deletionAt - time.Second, Event: LocalChange{Device: feedback.Device, Point: feedback.Point, Value: history.LocalValue}}
}

// runningUnit returns a scenario whose Unit is started, and switches an Output on. Its abort sequence has two commands and a wait.
func runningUnit(oneConnection bool, steps ...Step) Scenario {
	i := Interruption{Sequence: v1alpha1.SequenceAbort}
	i.build()
	i.Plant.Devices[0].OneConnection = oneConnection
	unit := i.Plant.Units[0]
	on := v1alpha1.TagWrite{Tag: unit.path(unit.Tags[0]), Value: fmt.Sprint(history.FirstUserValue)}
	i.Steps = sorted(append(steps,
		Step{Event: Start{Unit: unit.Name}},
		Step{At: sequenceTime, Event: history.Write{Unit: unit.Name, Tag: on}}))
	i.Duration = deletionAt + 2*long
	return i.Scenario
}
