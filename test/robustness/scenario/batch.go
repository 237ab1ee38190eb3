package scenario

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	// batchSize is in litres.
	batchSize = 48
	// resultTime is enough for the equipment to come to rest, and for the journal to get the result.
	resultTime = 12 * time.Second
	runOnTime  = 20 * time.Second
	mixerTag   = "mixer"
	spareTag   = "spare-meter"
)

// Dosed waits until the vessel has got a number of litres.
type Dosed float64

// Trouble begins a Fault or an Incident. It lasts until Repair, or until the advice asks for a repair or a check.
type Trouble struct {
	Event any
	// BeyondRepair means that only Repair ends it.
	BeyondRepair bool
}

// Repair ends all troubles.
type Repair struct{}

// Spike makes one reading of a point wrong.
type Spike LocalChange

// SelectMeter lets completeWhen count with another tag.
type SelectMeter struct{ Tag string }

// By implements Change.
func (SelectMeter) By() history.User { return history.Administrator }

// Edits implements Change.
func (s SelectMeter) Edits(objects []history.Object, _ []history.Device) []history.Edit {
	return updates(s, objects, "counts with "+s.Tag, func(object history.Object) {
		if unit, ok := object.(*v1alpha1.Unit); ok {
			unit.Spec.CompleteWhen.Tag = s.Tag
		}
	})
}

// batch generates a plant that fills a vessel, and a script with one upset.
type batch struct {
	engineer
	// prefills means that the start sequence waits for a level.
	prefills bool
	// transfers means that the complete sequence empties the vessel.
	transfers bool
	// runsOn means that the mixer runs with the pump, and for runOnTime after STOP.
	runsOn bool
	// onlyRanges and breaksHigh are those of the Plant and its devices.
	onlyRanges, breaksHigh bool
	script                 []any
}

// UpsetCount returns the number of seeds in a row in which Batch has each upset once.
func UpsetCount() uint64 { return uint64(len(upsets())) }

// Batch returns the batch of a seed. An upset meets the next protocol each time that it comes.
func Batch(seed uint64) Scenario { return batchOf(upsets(), seed) }

func batchOf(table []upset, seed uint64) Scenario {
	count := uint64(len(table))
	index := seed % count
	chosen := table[index]
	r := rand.New(rand.NewPCG(seed, 10))
	b := &batch{engineer: engineer{Unit: Unit{Namespace: "north", Name: "unit0"}, r: r, design: generateDesign(r)}}
	b.design.Dose = batchSize
	b.design.StoppingTime = pick(r, 500*time.Millisecond, 2*time.Second)
	b.design.Vessel = &equipment.Vessel{Counter: pick(r, v1alpha1.CounterTotal, v1alpha1.CounterBatch)}
	for _, adapt := range chosen.needs {
		adapt(b)
	}
	b.declareUnit()
	chosen.generate(b)
	b.then(resultTime)

	protocols := devices.Protocols()
	protocol := protocols[(index+seed/count)%uint64(len(protocols))]
	plant := Plant{Equipment: &b.design, Units: []Unit{b.Unit}, UnitLast: true, OnlyRanges: b.onlyRanges}
	for line := range b.design.Sensors + 1 {
		device := Device{Line: line, Delay: pick(r, 2*time.Millisecond, 10*time.Millisecond), Declared: InTags}
		device.Options = devices.Options{Protocol: protocol, Points: equipment.Points(1), OneConnection: oneIn(r, 6)}
		device.BreaksHigh = b.breaksHigh
		device.chooseFraming()
		device.chooseFamily(r)
		plant.Devices = append(plant.Devices, device)
	}
	if protocol == v1alpha1.ProtocolModbus {
		plant.Devices[0].Heartbeat = new(equipment.Heartbeat)
	}
	return Scenario{Seed: seed, Plant: plant, Script: b.script, Events: []EventKind{chosen.kind}}
}

func (b *batch) declareUnit() {
	b.Sequences = map[v1alpha1.SequenceName][]v1alpha1.Step{}
	level := b.input(levelTag, b.design.Sensors, equipment.Level)
	b.interlock(levelTag, v1alpha1.TagCondition{Tag: level, Above: new(float64(equipment.HighLevel))}, v1alpha1.ArmedAlways)
	if b.design.HasWatchdog {
		b.declare(Tag{Name: "watchdog", Point: equipment.Watchdog, Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleWatchdog})
	}
	if b.design.Machine {
		b.declareMachine()
		b.Interlocks[0].Allows = []string{b.output(drainTag, 0, equipment.Drain)}
	} else {
		b.declareSkid()
	}
	if b.SafeWhen == nil {
		// Only safeWhen shows when the last litre has arrived.
		b.SafeWhen = []v1alpha1.TagCondition{{Tag: b.named(flowTag), Below: new(1.0)}}
	}
	drain := b.named(drainTag)
	isEmpty := v1alpha1.TagCondition{Tag: level, Below: new(2.0)}
	empty := []v1alpha1.Step{write(drain, true), until(isEmpty, 8*time.Second), write(drain, false)}
	b.add(v1alpha1.SequenceReset, empty...)
	b.declareEnd(level)
	if b.prefills {
		b.add(v1alpha1.SequenceStart, until(v1alpha1.TagCondition{Tag: level, Above: new(batchSize - 8.0)}, 20*time.Second))
	}
	if b.transfers {
		b.Sequences[v1alpha1.SequenceComplete] = slices.Concat(b.pumpOff(), empty, []v1alpha1.Step{{Wait: duration(5 * time.Second)}})
	}
	if b.runsOn {
		b.declareRunOn()
	}
}

func (b *batch) declareEnd(level string) {
	if b.design.Vessel.Time > 0 {
		b.CompleteWhen = b.timedEnd()
		return
	}
	end := &v1alpha1.CompleteWhen{Counter: b.design.Vessel.Counter}
	b.CompleteWhen = end
	end.Tag = level
	end.AboveParameter = b.parameter("size", batchSize)
	if end.Counter != "" {
		end.Tag = b.input(meterTag, b.design.Sensors, equipment.Meter)
	}
	if end.Counter != v1alpha1.CounterBatch {
		return
	}
	signal := b.output("clear", 0, equipment.Clear)
	cleared := until(v1alpha1.TagCondition{Tag: end.Tag, Below: new(0.5)}, 4*time.Second)
	name := pick(b.r, v1alpha1.SequenceReset, v1alpha1.SequenceReset, v1alpha1.SequenceStart)
	b.Sequences[name] = slices.Insert(b.Sequences[name], 0, write(signal, true), cleared, write(signal, false))
}

// declareRunOn leaves the valve to its safe value.
func (b *batch) declareRunOn() {
	mixer := b.named(mixerTag)
	b.add(v1alpha1.SequenceStart, write(mixer, true))
	b.add(v1alpha1.SequenceRestart, write(mixer, true))
	for _, name := range []v1alpha1.SequenceName{v1alpha1.SequenceHold, v1alpha1.SequenceAbort, v1alpha1.SequenceComplete} {
		b.Sequences[name] = b.pumpOff()
	}
	b.Sequences[v1alpha1.SequenceStop] = append(b.pumpOff(), v1alpha1.Step{Wait: duration(runOnTime)}, write(mixer, false))
}

func (b *batch) pumpOff() []v1alpha1.Step {
	heaterOff := write(b.named("heater"), false)
	if b.design.Buttons {
		return []v1alpha1.Step{heaterOff, write(b.named(stopTag), true)}
	}
	return []v1alpha1.Step{heaterOff, write(b.named(startTag), false)}
}

// named returns the name of a tag in conditions and steps.
func (u Unit) named(name string) string {
	tags := u.allTags()
	return u.path(tags[slices.IndexFunc(tags, func(t Tag) bool { return t.Name == name })])
}

// OpenDrain returns the write that opens the drain of a vessel.
func (u Unit) OpenDrain() history.Write {
	return history.Write{Unit: u.Name, Tag: v1alpha1.TagWrite{Tag: u.named(drainTag), Value: "true"}}
}

// Command returns the command of an advised step.
func (u Unit) Command(step v1alpha1.AdviceStep) history.Command {
	command := history.Command{Unit: u.Name, Name: step.Command, Override: step.Override}
	if step.Command == v1alpha1.CommandStart {
		command.Parameters = u.Asked
	}
	switch {
	case step.Command == v1alpha1.CommandReset:
		command.WithoutSteps = step.Manual
	case step.Manual:
		command.ManualFor = time.Hour
	}
	return command
}
