package scenario

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// doseTime is so long that a repeated dose differs clearly from what flows while the Unit starts and stops.
const doseTime = 40 * time.Second

// VariantCount returns the number of seeds in a row in which Variant has each of its upsets once.
func VariantCount() uint64 { return uint64(len(variants())) }

// Variant returns a batch whose plant doses by time, has a meter that wraps, or declares only the range of its sensors.
func Variant(seed uint64) Scenario { return batchOf(variants(), seed) }

func variants() []upset {
	lose := func(kind history.DisturbanceKind) func(*batch) { return func(b *batch) { b.loseRuntime(kind) } }
	deadLevel := func(b *batch) { b.loseSensor(b.noValue(equipment.Level)) }
	deadFlow := func(b *batch) { b.loseSensor(history.Fault{Kind: history.HasNoValue, Point: equipment.Flow}) }
	return []upset{
		{"timed-move", lose(history.Deleted), needs{aTimedDose}},
		{"timed-holds", (*batch).holdOften, needs{aTimedDose}},
		{"wrap-holds", (*batch).holdOften, needs{aWrap}},
		{"broken-level", deadLevel, needs{onlyRanges}},
		{"timed-power-failure", (*batch).cutPower, needs{aTimedDose, aSkid}},
		{"wrap-crash", lose(history.Killed), needs{aWrap}},
		{"broken-flow", deadFlow, needs{onlyRanges, aSkid}},
		{"timed-crash", lose(history.Killed), needs{aTimedDose}},
		{"many-wraps", (*batch).twoBatches, needs{manyWraps}},
		{"level-breaks-high", (*batch).breakBeforeTrip, needs{onlyRanges, aHighBreak, noMeter}},
		{"timed-hang", lose(history.Hangs), needs{aTimedDose}},
		{"timed-two-batches", (*batch).twoBatches, needs{aTimedDose}},
		{"timed-dry-supply", (*batch).runDry, needs{aTimedDose, aSkid}},
		{"timed-lost-program", (*batch).loseProgram, needs{aTimedDose}},
		{"timed-failed-device", (*batch).failDevice, needs{aTimedDose}},
		{"timed-interrupted", (*batch).interrupt, needs{aTimedDose}},
		{"wrap-two-batches", (*batch).twoBatches, needs{aWrap}},
		{"wrap-move", lose(history.Deleted), needs{aWrap}},
		{"wrap-power-failure", (*batch).cutPower, needs{aWrap, aSkid}},
		{"wrap-spikes", (*batch).spikes, needs{aWrap}},
		{"wrap-meter-reset", (*batch).resetMeter, needs{aWrap}},
		{"many-wraps-holds", (*batch).holdOften, needs{manyWraps}},
		{"many-wraps-hang", lose(history.Hangs), needs{manyWraps}},
		{"mended-wire", (*batch).mendWire, needs{onlyRanges}},
		{"level-stays-high", deadLevel, needs{onlyRanges, aHighBreak}},
		{"flow-stays-high", deadFlow, needs{onlyRanges, aHighBreak, aSkid}},
		{"break-in-until", (*batch).breakWhileDraining, needs{onlyRanges, aSkid}},
	}
}

func onlyRanges(b *batch) { b.onlyRanges = true }
func aHighBreak(b *batch) { b.breaksHigh = true }
func noMeter(b *batch)    { b.design.Vessel.Counter = "" }
func aTimedDose(b *batch) { b.design.Vessel = &equipment.Vessel{Time: doseTime} }

// aWrap lets the meter wrap once in the first batch.
func aWrap(b *batch) {
	after := float64(10 + b.r.IntN(batchSize-10))
	b.design.Vessel = &equipment.Vessel{Counter: v1alpha1.CounterTotal, Pulses: pick(b.r, 1.0, 100), WrapsAfter: after}
}

// manyWraps makes a batch larger than the meter's register.
func manyWraps(b *batch) {
	aWrap(b)
	b.design.Vessel.Pulses = 1600
}

// timedEnd counts the time in which the equipment doses.
func (b *batch) timedEnd() *v1alpha1.CompleteWhen {
	starts := b.Sequences[v1alpha1.SequenceStart]
	// The start sequence waits for the flow, or for the machine to execute.
	doses := starts[slices.IndexFunc(starts, func(step v1alpha1.Step) bool { return step.Until != nil })].Until.TagCondition
	doses.For = duration(b.design.Vessel.Time)
	return &v1alpha1.CompleteWhen{TagCondition: doses, AfterHold: v1alpha1.AfterHoldContinue}
}

// beginLate starts a batch, and waits until a repetition would clearly show.
func (b *batch) beginLate() { b.then(b.command(v1alpha1.CommandStart), Dosed(24+b.r.IntN(12))) }

func (b *batch) holdOften() {
	b.then(b.command(v1alpha1.CommandStart))
	for _, litres := range []int{8, 28} {
		b.then(Dosed(litres+b.r.IntN(6)), b.command(v1alpha1.CommandHold), v1alpha1.UnitHeld, upTo(b.r, clearTime), history.RunAgain)
	}
	b.then(v1alpha1.UnitComplete)
}

func (b *batch) loseRuntime(kind history.DisturbanceKind) {
	lost := history.Disturbance{Unit: b.Name, Program: history.Runtime, Kind: kind}
	b.beginLate()
	b.then(Step{Event: lost, For: pick(b.r, 300*time.Millisecond, 8*time.Second)}, returnTime, history.FinishBatch)
}

// cutPower switches off the whole plant, in a run or in a hold. The PLC loses its memory, and the meter keeps its total.
func (b *batch) cutPower() {
	outage := Outage{Server: calmTime + upTo(b.r, long), Nodes: calmTime + upTo(b.r, long), Devices: calmTime + upTo(b.r, long)}
	g := generator{Scenario: Scenario{Plant: Plant{Units: []Unit{b.Unit}}}}
	for line := range b.design.Sensors + 1 {
		g.Plant.Devices = append(g.Plant.Devices, Device{Line: line})
	}
	g.add(equipment.Restarted, 0)
	g.cutPower(outage)
	b.beginLate()
	b.sometimes(b.command(v1alpha1.CommandHold), v1alpha1.UnitHeld, calmTime)
	b.then(g.Steps, long)
	b.goOn()
}

// runDry interrupts the flow of a Unit without an interlock for that.
func (b *batch) runDry() {
	b.Interlocks = b.Interlocks[:1]
	b.beginLate()
	b.then(Step{Event: equipment.Dry, For: clearTime}, v1alpha1.UnitComplete)
}

// mendWire breaks the wire of the level sensor. The batch must wait for the repair.
func (b *batch) mendWire() {
	b.beginBriefly()
	b.then(Trouble{Event: b.noValue(equipment.Level)}, v1alpha1.UnitHeld, upTo(b.r, clearTime), Repair{})
	b.goOn()
}

// breakBeforeTrip delays the interlock, so that completeWhen is the first to act on a high reading.
func (b *batch) breakBeforeTrip() {
	b.Interlocks[0].For = duration(levelDelay)
	b.mendWire()
}

// breakWhileDraining shows a low level to the step that waits for an empty vessel.
func (b *batch) breakWhileDraining() {
	b.then(b.command(v1alpha1.CommandStart), v1alpha1.UnitComplete, resultTime)
	b.then(Trouble{Event: equipment.DrainClogs}, b.command(v1alpha1.CommandReset), sequenceTime)
	b.then(Trouble{Event: b.noValue(equipment.Level)}, v1alpha1.UnitHeld, Repair{})
	b.goOn()
}
