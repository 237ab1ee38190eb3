// Package scenario makes a plant and a sequence of events from a seed.
package scenario

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	// long is longer than the bounds of the promises with default settings.
	long = 40 * time.Second
	// sequenceTime is the time in which most sequences end.
	sequenceTime = 3 * time.Second
	// clearTime is longer than safeWithin.
	clearTime = 12 * time.Second
)

// Scenario is the input of one run.
type Scenario struct {
	Seed  uint64
	Plant Plant
	// Steps are sorted by time. Each can be left out.
	Steps    []Step
	Duration time.Duration
	// Script replaces Steps and Duration in a Batch. Each item begins when the previous one has ended. It is a Step or its event,
	// several Steps, a Trouble, Repair, a history.Goal for the operator, or something to wait for: a time.Duration, a UnitState or Dosed.
	Script []any
	// Careless means that the server may refuse the objects of the plant.
	Careless bool
	// Ordinary means that the plant must ride through all steps.
	Ordinary bool
	// Events has the kind of each event of a Day or Batch. An event can have several steps.
	Events []EventKind
}

// Step is an event at a time after the plant has become ready. Faults, disturbances, signals and edits are undone after For.
// So is an override, unless For is 0.
type Step struct {
	At, For time.Duration
	// Event is a Start, LocalChange, Signal, Spike, AfterWrite, Edit, Change, Deletion or Reapply, an equipment.Incident, or a
	// Command, Write, Override, Fault or Disturbance of package history.
	Event any
}

// Start sends the commands that lead from the Unit's state to Running.
type Start struct {
	Unit     string
	Override bool
	// Parameters are those of START.
	Parameters []v1alpha1.ParameterValue
	// ManualFor is 0 for an automatic run.
	ManualFor time.Duration
}

// LocalChange changes a value at the device.
type LocalChange struct {
	Device, Point int
	Value         float64
}

// Options adapt scenarios to a form.
type Options struct {
	// Rounds is how often the Units are started and held. A round takes between one and two minutes.
	Rounds int
	// Without lists the disturbances that the form cannot cause.
	Without []history.DisturbanceKind
}

type generator struct {
	Scenario
	options Options
	r       *rand.Rand
	now     time.Duration
	// busy has the end of the last fault or disturbance of each part. Two at a time would undo each other.
	busy   map[string]time.Duration
	writes int
}

// Generate returns the scenario of a seed. Odd seeds have a process, and even ones have many outputs and random edits.
// Each fourth seed also has points that fall back. Each eighth has Triggers, and sensors that declare only their range.
func Generate(seed uint64, options Options) Scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	g := generator{Scenario: Scenario{Seed: seed}, options: options, r: r, busy: map[string]time.Duration{}}
	round := g.round
	if seed%2 == 1 {
		g.Plant = generateProcess(r, generateDesign(r), nil)
		// A component that cannot read its config keeps its plan, so these rounds would show nothing new.
		g.options.Without = append(slices.Clone(options.Without), history.NewerConfig)
		round = shift{generator: &g, unit: g.Plant.Units[0], design: *g.Plant.Equipment}.round
	} else {
		g.Plant = draftPlant(r)
	}
	alarms := rand.New(rand.NewPCG(seed, 5))
	g.Plant.addAlarmTags(alarms)
	if seed%4 == 0 {
		g.Plant.addRefreshedTags(rand.New(rand.NewPCG(seed, 4)))
	}
	g.Plant.completeRestarts()
	g.Plant.addPublishing(rand.New(rand.NewPCG(seed, 1)))
	for range options.Rounds {
		round()
	}
	g.addDrains(rand.New(rand.NewPCG(seed, 2)))
	g.addPowerCut(rand.New(rand.NewPCG(seed, 3)))
	g.addRaces(alarms)
	g.addExcursions(alarms)
	g.addOverrides(rand.New(rand.NewPCG(seed, 6)))
	g.addCommits(rand.New(rand.NewPCG(seed, 7)))
	if seed%8 == 1 {
		triggers := rand.New(rand.NewPCG(seed, 11))
		g.Plant.addTriggers(triggers)
		g.addSamples(triggers)
		g.Plant.OnlyRanges = true
	}
	return g.finish()
}

// finish sorts the steps.
func (g *generator) finish() Scenario {
	g.Duration = g.now
	g.Steps = sorted(g.Steps)
	return g.Scenario
}

func sorted(steps []Step) []Step {
	return slices.SortedStableFunc(slices.Values(steps), func(a, b Step) int { return cmp.Compare(a.At, b.At) })
}

// round runs the Units and holds one, with random events in each phase. Purely random commands would rarely get that far.
func (g *generator) round() {
	unit := pick(g.r, g.Plant.Units...)
	g.events(unit, pick(g.r, 0, 0, 0, 1))
	if unit.hasLogic() {
		pick(g.r, g.writeSetpoint, g.writeSetpoint, g.writeSetpoint, g.trip, g.complete)(unit)
		g.pause(0, sequenceTime, 2*sequenceTime)
	}
	for _, each := range g.Plant.Units {
		g.add(Start{Unit: each.Name, Override: oneIn(g.r, 10)}, 0)
	}
	g.duringSequence(unit)
	g.now += 3 * time.Second
	if unit.hasLogic() {
		g.now += sequenceTime
	}
	g.write(unit)
	g.pause(0, 2*time.Second, 2*time.Second)
	g.events(unit, pick(g.r, 0, 1, 2, 2, 3, 4))
	g.pause(0, 0, long)
	stop := pick(g.r, v1alpha1.CommandHold, v1alpha1.CommandHold, v1alpha1.CommandStop, v1alpha1.CommandAbort)
	if unit.hasLogic() && oneIn(g.r, 2) {
		g.endBySignal(unit)
	} else {
		g.add(history.Command{Unit: unit.Name, Name: stop}, 0)
	}
	g.duringSequence(unit)
	g.pause(0, 3*time.Second)
	g.events(unit, pick(g.r, 0, 1, 2, 3))
	g.now += long - clearTime
	g.settle(5 * time.Second)
	g.clear()
}

// settle waits until all steps have ended, and a time more.
func (g *generator) settle(margin time.Duration) {
	for _, step := range g.Steps {
		g.now = max(g.now, step.At+step.For+margin)
	}
}

// clear ends the failed stops of all Units, and waits until they can start.
func (g *generator) clear() {
	for _, unit := range g.Plant.Units {
		g.add(history.Command{Unit: unit.Name, Name: v1alpha1.CommandClear}, 0)
	}
	g.now += clearTime
}

func (g *generator) events(unit Unit, count int) {
	for range count {
		generate := pick(g.r, g.fault, g.fault, g.quirk, g.quirk, g.localChange, g.disturbance, g.disturbance, g.edit, g.edit, g.edit,
			g.operate)
		if unit.hasLogic() && oneIn(g.r, 4) {
			generate = pick(g.r, g.trip, g.complete, g.jam, g.writeSetpoint, g.writeSetpoint)
		}
		generate(unit)
		g.pause(0, 0, time.Second, 5*time.Second)
	}
}

// operate sends any command, or writes, whatever the state is.
func (g *generator) operate(Unit) {
	unit := pick(g.r, g.Plant.Units...)
	if oneIn(g.r, 2) {
		g.write(unit)
		return
	}
	name := pick(g.r, v1alpha1.CommandStart, v1alpha1.CommandHold, v1alpha1.CommandRestart, v1alpha1.CommandStop, v1alpha1.CommandAbort,
		v1alpha1.CommandReset, v1alpha1.CommandClear)
	g.add(history.Command{Unit: unit.Name, Name: name}, 0)
}

// write gives each output of a Unit a new value.
func (g *generator) write(unit Unit) {
	for _, tag := range unit.Tags {
		if tag.Access != v1alpha1.AccessRead {
			g.writeTag(unit, tag)
		}
	}
}

func (g *generator) writeTag(unit Unit, tag Tag) {
	write := v1alpha1.TagWrite{Tag: unit.path(tag), Value: g.Plant.text(tag, history.FirstUserValue+g.writes)}
	g.add(history.Write{Unit: unit.Name, Tag: write}, 0)
	g.writes++
	g.now += 20 * time.Millisecond
}

func (g *generator) localChange(unit Unit) {
	tag := pick(g.r, unit.Tags...)
	g.add(LocalChange{Device: tag.Device, Point: tag.Point, Value: history.LocalValue}, 0)
}

func (g *generator) fault(unit Unit) {
	tag := pick(g.r, unit.Tags...)
	device := g.Plant.Devices[tag.Device]
	kinds := []history.FaultKind{history.PowerOff, history.PowerOff, history.Unresponsive, history.Replaced, history.NewFirmware}
	if device.Protocol == v1alpha1.ProtocolOPCUA {
		kinds = append(kinds, history.OtherNamespaces, history.OtherNamespaces)
	}
	g.addLasting(fmt.Sprint("line", device.Line), history.Fault{Kind: pick(g.r, kinds...), Device: tag.Device, Point: history.AllPoints})
	if oneIn(g.r, 2) {
		g.now += 10 * time.Millisecond
		g.add(LocalChange{Device: tag.Device, Point: tag.Point, Value: history.LocalValue}, 0)
	}
}

func (g *generator) quirk(unit Unit) {
	tag := pick(g.r, unit.Tags...)
	quirk := history.Fault{Device: tag.Device, Point: pick(g.r, tag.Point, tag.Point, history.AllPoints)}
	if oneIn(g.r, 2) {
		quirk.Kind = pick(g.r, history.FailsReads, history.IgnoresReads)
		g.addLasting(fmt.Sprint("reads", tag.Device), quirk)
		return
	}
	quirk.Kind = pick(g.r, history.IgnoresWrites, history.DiscardsWrites, history.ShortReplies, history.RefusesWrites, history.ClampsWrites)
	g.addLasting(fmt.Sprint("writes", tag.Device), quirk)
}

func (g *generator) disturbance(unit Unit) {
	d := history.Disturbance{Namespace: unit.Namespace, Unit: unit.Name, Variant: g.r.IntN(1 << 16)}
	if oneIn(g.r, 6) {
		d.Program = history.Server
		d.Kind = pick(g.r, history.Killed, history.Terminated, history.Frozen)
		g.addLasting("server", d)
		return
	}
	kinds := []history.DisturbanceKind{
		history.Killed, history.Hangs, history.CutOff, history.Deleted, history.NodeLost, history.NewerConfig, history.NewerMessages,
	}
	kinds = slices.DeleteFunc(kinds, func(kind history.DisturbanceKind) bool { return slices.Contains(g.options.Without, kind) })
	d.Program = pick(g.r, history.Runtime, history.Runtime, history.Probe)
	d.Kind = pick(g.r, kinds...)
	if d.Kind == history.Hangs && d.Program == history.Runtime && oneIn(g.r, 2) {
		d.Kind = history.Frozen
	}
	g.addLasting("pods", d)
}

func (g *generator) edit(Unit) {
	duration := g.duration()
	if !oneIn(g.r, 3) {
		g.add(Edit{User: history.Administrator, Seed: g.r.Uint64()}, duration)
		return
	}
	// The guard refuses most edits of an editor, so there are several.
	for range 5 {
		g.add(Edit{User: history.Editor, Seed: g.r.Uint64()}, duration)
		g.now += 100 * time.Millisecond
	}
}

func (g *generator) add(event any, duration time.Duration) { g.addAt(g.now, event, duration) }

func (g *generator) addAt(at time.Duration, event any, duration time.Duration) {
	g.Steps = append(g.Steps, Step{At: max(at, 0), For: duration, Event: event})
}

// addLasting adds a fault or disturbance, unless its part already has one.
func (g *generator) addLasting(part string, event any) { g.addFor(part, event, g.duration()) }

func (g *generator) addFor(part string, event any, duration time.Duration) {
	if g.now >= g.busy[part] {
		g.busy[part] = g.now + duration + time.Second
		g.add(event, duration)
	}
}

func (g *generator) duration() time.Duration {
	return pick(g.r, 300*time.Millisecond, 2*time.Second, 12*time.Second, long, long, long+long/2)
}

// pause waits for one of the given times and a little longer, so that events meet the product's timers in every phase.
func (g *generator) pause(choices ...time.Duration) {
	g.now += pick(g.r, choices...) + time.Duration(1+g.r.IntN(pick(g.r, 10, 1000)))*time.Millisecond
}
