package scenario

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// AfterWrite executes steps when a device has got a value. Their times count from then.
type AfterWrite struct {
	Device int
	Value  float64
	Steps  []Step
}

// Interruption is a scenario in which the runtime is lost at one moment of a sequence.
type Interruption struct {
	Scenario
	Name     string
	Sequence v1alpha1.SequenceName
	// Values are the values of the sequence's writes. The first Arrived of them reach the device.
	Values  []float64
	Arrived int
	// Forgotten is true if the server and the runtime's state file are lost together.
	Forgotten bool
}

const (
	// Each write of an interrupted sequence is followed by a step that waits for stepPause.
	stepPause = 700 * time.Millisecond
	// sensorPeriod is the period of the tags that begin a sequence.
	sensorPeriod = 100 * time.Millisecond
	// triggerAt leaves time for the commands before the sequence.
	triggerAt = 6 * time.Second
	// serverLoss is how long the server is unavailable.
	serverLoss = 12 * time.Second
)

// trigger is a way to begin a sequence.
type trigger struct {
	name     string
	sequence v1alpha1.SequenceName
	// The last command begins the sequence, unless there is the name of a tag whose signal does.
	commands []v1alpha1.UnitCommandName
	signal   string
}

func triggers() []trigger {
	type commands = []v1alpha1.UnitCommandName
	const start = v1alpha1.CommandStart
	return []trigger{
		{"start", v1alpha1.SequenceStart, commands{start}, ""},
		{"hold", v1alpha1.SequenceHold, commands{start, v1alpha1.CommandHold}, ""},
		{"interlock", v1alpha1.SequenceHold, commands{start}, levelTag},
		{"restart", v1alpha1.SequenceRestart, commands{start, v1alpha1.CommandHold, v1alpha1.CommandRestart}, ""},
		{"stop", v1alpha1.SequenceStop, commands{start, v1alpha1.CommandStop}, ""},
		{"abort", v1alpha1.SequenceAbort, commands{start, v1alpha1.CommandAbort}, ""},
		{"complete", v1alpha1.SequenceComplete, commands{start}, stateTag},
		{"reset", v1alpha1.SequenceReset, commands{start, v1alpha1.CommandStop, v1alpha1.CommandReset}, ""},
	}
}

// Moves returns a scenario for each sequence, in which the runtime's pod is deleted after the first write. The standby runtime is ready
// before the last step ends.
func Moves() (all []Interruption) {
	for _, t := range triggers() {
		all = append(all, t.interrupt(moment{name: "after write 1", arrived: 1}, history.Deleted, false))
	}
	return all
}

// Interruptions returns a scenario for each sequence, each moment of it, and each loss of the runtime, with and without the server.
func Interruptions() (all []Interruption) {
	for _, t := range triggers() {
		for _, moment := range moments() {
			for _, loss := range []history.DisturbanceKind{history.Killed, history.NodeLost} {
				all = append(all, t.interrupt(moment, loss, false), t.interrupt(moment, loss, true))
			}
		}
	}
	return all
}

// moment is a time after a number of writes have reached the device.
type moment struct {
	name    string
	arrived int
	delay   time.Duration
	// losesNext is true if the next write is on its way, and never arrives.
	losesNext bool
}

func moments() []moment {
	const onItsWay = 300 * time.Millisecond
	return []moment{
		{"before write 1", 0, stepPause + onItsWay, true},
		{"after write 1", 1, 0, false},
		{"in wait", 1, stepPause / 2, false},
		{"before write 2", 1, stepPause + onItsWay, true},
		{"after write 2", 2, 0, false},
		{"in until", 2, stepPause / 2, false},
	}
}

func (t trigger) interrupt(m moment, loss history.DisturbanceKind, serverDown bool) Interruption {
	i := Interruption{Name: fmt.Sprintf("%s/%s/%s", t.name, m.name, loss), Sequence: t.sequence, Arrived: m.arrived}
	i.build()
	unit := i.Plant.Units[0]
	for n, name := range t.commands {
		i.Steps = append(i.Steps, Step{At: time.Duration(n) * 2 * time.Second, Event: history.Command{Unit: unit.Name, Name: name}})
	}
	if t.signal == "" {
		i.Steps[len(i.Steps)-1].At = triggerAt
	} else {
		tag := unit.logicTag(t.signal)
		i.Steps = append(i.Steps, Step{At: triggerAt, Event: LocalChange{Device: tag.Device, Point: tag.Point, Value: history.LocalValue}})
	}

	// A killed component starts again in its pod. A failed node never comes back, and an unresponsive runtime is replaced after at most
	// 30 s.
	lasts := 300 * time.Millisecond
	i.Duration = triggerAt + 10*time.Second
	if loss == history.NodeLost {
		i.Duration = triggerAt + 45*time.Second
		lasts = time.Hour
	}
	steps := []Step{{At: m.delay, For: lasts, Event: history.Disturbance{Kind: loss, Program: history.Runtime, Unit: unit.Name}}}
	if m.losesNext && i.Sequence == v1alpha1.SequenceStart {
		// Otherwise START would wait for a reading of the unresponsive device.
		i.Plant.Units[0].Tags[0].OnDifference = v1alpha1.DifferenceReport
	}
	if m.losesNext {
		silence := history.Fault{Kind: history.Unresponsive, Point: history.AllPoints}
		from := time.Duration(m.arrived)*stepPause - stepPause/2
		steps = append(steps, Step{At: from, For: m.delay - from + time.Millisecond, Event: silence})
	}
	if serverDown {
		i.Name += " without the server"
		i.Duration += serverLoss
		i.Forgotten = loss == history.NodeLost
		away := Step{At: m.delay, For: serverLoss, Event: history.Disturbance{Kind: history.Killed, Program: history.Server}}
		if t.signal == "" {
			steps = append(steps, away)
		} else {
			// The server never sees the beginning of the sequence. Both writes are sent within a second, which is the least that remains
			// of a lease: its renewal and the reported state that it counts from can each be a second old.
			away.At = triggerAt - 10*time.Millisecond
			i.Steps = append(i.Steps, away)
		}
	}
	if m.arrived > 0 {
		i.Steps = append(i.Steps, Step{At: triggerAt - time.Second, Event: AfterWrite{Value: i.Values[m.arrived-1], Steps: sorted(steps)}})
	} else {
		for _, step := range steps {
			step.At += triggerAt
			i.Steps = append(i.Steps, step)
		}
	}
	i.Steps = sorted(i.Steps)
	return i
}

// build makes a plant whose first device gets all writes, and whose second one has the sensors.
func (i *Interruption) build() {
	for line := range 2 {
		device := Device{Line: line, Delay: 10 * time.Millisecond, Declared: InTags}
		device.Options = devices.Options{Protocol: v1alpha1.ProtocolModbus, Points: []v1alpha1.DataType{v1alpha1.DataTypeInt16}}
		i.Plant.Devices = append(i.Plant.Devices, device)
	}
	i.Plant.Devices[0].Points = append(i.Plant.Devices[0].Points, v1alpha1.DataTypeInt16)
	output := Tag{Name: "output", Point: 1, Access: v1alpha1.AccessReadWrite, Period: time.Minute}
	unit := Unit{Namespace: "north", Name: "unit0", Tags: []Tag{output}}
	i.Plant.addLogicTags(&unit, 0, 1)
	for n, tag := range unit.LogicTags {
		if tag.Device == 1 {
			unit.LogicTags[n].Period = sensorPeriod
		}
	}
	above := func(tag string) v1alpha1.TagCondition {
		return v1alpha1.TagCondition{Tag: unit.path(unit.logicTag(tag)), Above: new(0.0)}
	}
	unit.Interlocks = []Interlock{{Interlock: v1alpha1.Interlock{Name: levelTag, TagCondition: above(levelTag)}}}
	unit.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: above(stateTag)}
	value := func(index int) int {
		i.Values = append(i.Values, float64(stepValue(0, i.Sequence, index)))
		return stepValue(0, i.Sequence, index)
	}
	register := unit.path(unit.logicTag(registerTag))
	second := unit.path(output)
	unit.Sequences = map[v1alpha1.SequenceName][]v1alpha1.Step{}
	unit.Sequences[v1alpha1.SequenceRestart] = []v1alpha1.Step{write(second, stepValue(0, v1alpha1.SequenceRestart, 0))}
	if i.Sequence == v1alpha1.SequenceReset {
		second = register
	}
	if i.Sequence.Stops() {
		unit.LogicTags[0].Role = v1alpha1.TagRoleCommand
		second = register
		unit.SafeWhen = []v1alpha1.TagCondition{{Tag: unit.path(unit.logicTag(feedbackTag)), Below: new(1.0)}}
		for _, name := range []v1alpha1.SequenceName{v1alpha1.SequenceHold, v1alpha1.SequenceStop, v1alpha1.SequenceAbort} {
			unit.Sequences[name] = []v1alpha1.Step{write(register, stepValue(0, name, 0))}
		}
	}
	unit.Sequences[i.Sequence] = []v1alpha1.Step{
		write(register, value(0)),
		{Wait: duration(stepPause)},
		write(second, value(2)),
		unit.untilFeedback(stepPause),
	}
	i.Plant.Units = []Unit{unit}
}
