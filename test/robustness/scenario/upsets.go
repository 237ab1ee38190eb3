package scenario

import (
	"math"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// upset is something that happens to a batch.
type upset struct {
	kind     EventKind
	generate func(*batch)
	needs    needs
}

// needs adapt a random plant to an upset.
type needs []func(*batch)

func upsets() []upset {
	return []upset{
		{"two-batches", (*batch).twoBatches, nil},
		{"overfill", (*batch).overfill, nil},
		{"dead-level", func(b *batch) { b.loseSensor(b.noValue(equipment.Level)) }, nil},
		{"pending-stop", (*batch).leaveStopPending, nil},
		{"drain-opened-in-idle", (*batch).openDrainInIdle, nil},
		{"failed-device", (*batch).failDevice, nil},
		{"spikes", (*batch).spikes, nil},
		{"stuck-flow", func(b *batch) { b.loseSensor(equipment.FlowSticks) }, needs{aSkid}},
		{"bad-quality-at-the-limit", (*batch).badQualityAtTheLimit, nil},
		{"out-of-service", (*batch).startOutOfService, nil},
		{"run-on", (*batch).stopWithRunOn, needs{aSkid, aSecondDevice, aRunOn}},
		{"meter-reset", (*batch).resetMeter, needs{oftenAPrefill}},
		{"overfull-without-meter", (*batch).overfillWithoutMeter, nil},
		{"lost-program", (*batch).loseProgram, nil},
		{"hold-in-completing", (*batch).holdInCompleting, needs{aSkid, aTransfer}},
		{"started-in-idle", (*batch).startInIdle, nil},
		{"exact-count", func(b *batch) { b.then(b.command(v1alpha1.CommandStart), v1alpha1.UnitComplete) }, needs{anExactCount}},
		{"bypassed-flow", (*batch).stopWithBypass, needs{aSkid}},
		{"changed-output", (*batch).changeOutput, needs{aSkid}},
		{"stuck-sensor", (*batch).stickSensor, nil},
		{"failed-stop", (*batch).failStop, nil},
		{"interrupted", (*batch).interrupt, nil},
		{"dead-flow", func(b *batch) { b.loseSensor(history.Fault{Kind: history.HasNoValue, Point: equipment.Flow}) }, needs{aSkid}},
		{"failed-sequence", (*batch).failSequence, needs{aSkid}},
		{"dead-sensor-device", func(b *batch) { b.loseSensor(b.outage(b.design.Sensors)) }, needs{aSecondDevice}},
		{"late-stop", (*batch).stopLate, needs{aSecondDevice}},
		{"expired-watchdog", (*batch).expireWatchdog, needs{aMachineWithWatchdog}},
		{"failover-at-the-limit", (*batch).failOverAtTheLimit, nil},
		{"meter-restart-at-rest", func(b *batch) { b.restartMeter(calmTime) }, nil},
		{"top-up-after-drop", func(b *batch) { b.restartMeter(b.flowByHand(equipment.ToppedUp)) }, nil},
		{"flush-after-drop", func(b *batch) { b.restartMeter(b.flowByHand(equipment.Flushed)) }, nil},
		{"old-meter-value", (*batch).reloadMeter, nil},
		{"spare-meter", (*batch).selectSpareMeter, nil},
	}
}

func aSecondDevice(b *batch) { b.design.Sensors = 1 }
func aRunOn(b *batch)        { b.runsOn = true }
func oftenAPrefill(b *batch) { b.prefills = !oneIn(b.r, 3) }
func anExactCount(b *batch)  { b.design.Vessel.Exact = true }

func aSkid(b *batch) {
	b.design.Machine = false
	b.design.HasWatchdog = b.design.HasWatchdog && b.design.Buttons
}

func aMachineWithWatchdog(b *batch) {
	b.design.Machine = true
	b.design.Buttons = false
	b.design.HasWatchdog = true
}

func aTransfer(b *batch) {
	b.transfers = true
	b.design.Vessel.Counter = pick(b.r, "", "", b.design.Vessel.Counter)
}

func (b *batch) twoBatches() {
	b.then(b.command(v1alpha1.CommandStart), v1alpha1.UnitComplete, history.ReachIdle)
	b.goOn()
}

func (b *batch) overfill() {
	b.begin()
	b.then(equipment.Flooded, v1alpha1.UnitHeld)
	b.goOn()
}

func (b *batch) spikes() {
	b.then(b.command(v1alpha1.CommandStart))
	for i, value := range []float64{math.MaxInt16, 0, math.MaxInt16} {
		b.then(Dosed(8+12*i), Spike{Device: b.design.Sensors, Point: equipment.Meter, Value: value})
	}
	b.then(v1alpha1.UnitComplete)
}

func (b *batch) resetMeter() {
	b.then(b.command(v1alpha1.CommandStart), Dosed(20+b.r.IntN(10)), equipment.MeterResets)
	b.goOn()
}

// restartMeter clears the meter of a held batch. The runtime may be lost before or after the event that follows.
func (b *batch) restartMeter(event any) {
	b.holdAtRest()
	b.then(equipment.MeterRestarts, calmTime)
	lost := b.lostProgram()
	b.then(pick(b.r, []any{event}, []any{event}, []any{lost, event, returnTime}, []any{event, calmTime, lost, returnTime})...)
	b.goOn()
}

// flowByHand adds less or more than the batch has so far.
func (b *batch) flowByHand(incident equipment.Incident) Step {
	return Step{Event: incident, For: time.Second + upTo(b.r, 5*time.Second)}
}

func (b *batch) reloadMeter() {
	if oneIn(b.r, 2) {
		b.restartMeter(equipment.MeterReloads)
		return
	}
	b.begin()
	b.then(equipment.MeterResets, v1alpha1.UnitHeld, calmTime, equipment.MeterReloads)
	b.goOn()
}

// selectSpareMeter edits a held Unit. The edit stays, or is undone before RESTART.
func (b *batch) selectSpareMeter() {
	edit := SelectMeter{Tag: b.input(spareTag, b.design.Sensors, equipment.SpareMeter)}
	stays := Trouble{Event: edit, BeyondRepair: true}
	b.holdAtRest()
	b.then(pick[any](b.r, stays, stays, Step{Event: edit, For: clearTime}), clearTime)
	b.sometimes(b.lostProgram(), returnTime)
	b.goOn()
}

// holdAtRest holds a batch that has a part of its amount, and waits until the meter is steady.
func (b *batch) holdAtRest() {
	b.begin()
	b.then(b.command(v1alpha1.CommandHold), v1alpha1.UnitHeld, clearTime)
}

// badQualityAtTheLimit hides the meter for less or more than the fault time.
func (b *batch) badQualityAtTheLimit() {
	badQuality := Step{Event: b.noValue(equipment.Meter), For: pick(b.r, 4500*time.Millisecond, 10*time.Second)}
	b.then(b.command(v1alpha1.CommandStart), Dosed(batchSize-1-b.r.IntN(4)), badQuality, history.FinishBatch)
}

// stopLate keeps the stop from the PLC at the end of a batch, while the meter can be read.
func (b *batch) stopLate() {
	deaf := history.Fault{Kind: pick(b.r, history.RefusesWrites, history.IgnoresWrites), Point: history.AllPoints}
	late := Step{Event: pick(b.r, b.outage(0), deaf), For: calmTime + upTo(b.r, 2*clearTime)}
	b.then(b.command(v1alpha1.CommandStart), Dosed(batchSize-1-b.r.IntN(4)), late, history.FinishBatch)
}

func (b *batch) failOverAtTheLimit() {
	hangs := Step{Event: history.Disturbance{Unit: b.Name, Program: history.Runtime, Kind: history.Hangs}, For: returnTime}
	b.then(b.command(v1alpha1.CommandStart), Dosed(batchSize-1-b.r.IntN(4)), hangs, returnTime, history.FinishBatch)
}

// loseProgram may come while the Unit starts, runs or completes.
func (b *batch) loseProgram() {
	b.then(b.command(v1alpha1.CommandStart), Dosed(1+b.r.IntN(batchSize)), b.lostProgram(), returnTime, history.FinishBatch)
}

func (b *batch) interrupt() {
	b.begin()
	b.then(b.command(pick(b.r, v1alpha1.CommandHold, v1alpha1.CommandHold, v1alpha1.CommandStop, v1alpha1.CommandAbort)))
	b.sometimes(upTo(b.r, calmTime), b.lostProgram(), returnTime)
	b.goOn()
}

// holdInCompleting sends a RESTART that the status does not advise.
func (b *batch) holdInCompleting() {
	b.then(b.command(v1alpha1.CommandStart), v1alpha1.UnitCompleting, 3*time.Second)
	b.then(b.command(v1alpha1.CommandHold), v1alpha1.UnitHeld, calmTime, b.command(v1alpha1.CommandRestart))
	b.goOn()
}

func (b *batch) failDevice() {
	halt := history.Fault{Kind: pick(b.r, history.Stopped, history.Faulted), Point: history.AllPoints}
	fault := pick(b.r, b.outage(0), b.outage(b.design.Sensors), halt, b.noValue(equipment.Level))
	b.beginBriefly()
	b.then(Trouble{Event: fault}, v1alpha1.UnitHeld)
	b.sometimes(upTo(b.r, 2*clearTime), Repair{})
	b.goOn()
}

// expireWatchdog lets the machine abort, so that its restart sequence fails.
func (b *batch) expireWatchdog() {
	b.begin()
	b.then(Step{Event: b.outage(0), For: 28 * time.Second})
	b.goOn()
}

func (b *batch) failStop() {
	deaf := history.Fault{Kind: pick(b.r, history.RefusesWrites, history.DiscardsWrites), Point: b.design.StopPoint()}
	b.begin()
	b.then(Trouble{Event: deaf}, b.command(pick(b.r, v1alpha1.CommandHold, v1alpha1.CommandStop)), clearTime+upTo(b.r, long), Repair{})
	b.goOn()
}

func (b *batch) failSequence() {
	if oneIn(b.r, 2) {
		b.then(Trouble{Event: equipment.Dry}, b.command(v1alpha1.CommandStart), v1alpha1.UnitHeld)
	} else {
		b.begin()
		b.then(Trouble{Event: equipment.DrainClogs}, b.command(v1alpha1.CommandStop))
	}
	b.goOn()
}

func (b *batch) changeOutput() {
	opened := LocalChange{Point: equipment.Drain, Value: 1}
	b.then(b.command(v1alpha1.CommandStart), v1alpha1.UnitRunning, 2*time.Second)
	b.then(pick[any](b.r, opened, opened, equipment.ValveCloses, equipment.Restarted), v1alpha1.UnitHeld)
	b.goOn()
}

// openDrainInIdle sends START before or after the status shows the open drain.
func (b *batch) openDrainInIdle() {
	b.then(LocalChange{Point: equipment.Drain, Value: 1}, time.Second/2+upTo(b.r, calmTime), b.command(v1alpha1.CommandStart), calmTime)
	b.goOn()
}

func (b *batch) startInIdle() {
	b.then(equipment.LocalStart, 2*time.Second, equipment.Flooded, clearTime)
	b.goOn()
}

func (b *batch) stopWithRunOn() {
	b.then(b.command(v1alpha1.CommandStart), v1alpha1.UnitRunning, b.command(v1alpha1.CommandStop))
	b.sometimes(clearTime+2*time.Second, b.command(v1alpha1.CommandAbort))
	b.then(history.RunAgain)
}

func (b *batch) loseSensor(event any) {
	b.begin()
	b.then(Trouble{Event: event, BeyondRepair: true}, clearTime+upTo(b.r, clearTime))
	b.workByHand()
}

func (b *batch) overfillWithoutMeter() {
	b.begin()
	b.then(Trouble{Event: b.noValue(equipment.Meter), BeyondRepair: true}, equipment.Flooded, v1alpha1.UnitHeld)
	b.workByHand()
}

func (b *batch) stickSensor() {
	b.begin()
	b.sometimes(equipment.Flooded, time.Second)
	stuck := pick(b.r, equipment.LevelSticks, equipment.LevelSticks, equipment.MeterSticks)
	b.then(Trouble{Event: stuck, BeyondRepair: true})
	b.workByHand()
}

// stopWithBypass loses the link to a pump whose flow sensor is bypassed.
func (b *batch) stopWithBypass() {
	bypassed := bypass(b.Unit)
	bypassed.Subject = b.named(flowTag)
	b.then(Trouble{Event: equipment.FlowSticks, BeyondRepair: true}, bypassed, 2*time.Second)
	b.begin()
	b.then(Step{Event: b.outage(0), For: clearTime}, 2*clearTime, b.command(v1alpha1.CommandStop), history.ReachIdle)
}

// startOutOfService tries each way to start something at the PLC.
func (b *batch) startOutOfService() {
	byHand := b.Command(v1alpha1.AdviceStep{Command: v1alpha1.CommandStart, Manual: true})
	start := b.command(v1alpha1.CommandStart)
	start.Override = oneIn(b.r, 2)
	b.then(outOfService(b.Unit, 0), upTo(b.r, time.Second), start, calmTime, byHand, time.Second, b.OpenDrain())
	b.then(b.command(v1alpha1.CommandStop), calmTime, b.command(v1alpha1.CommandReset), history.RunAgain)
	// A PLC whose pump runs must stay in service, so that the batch ends.
	b.then(outOfService(b.Unit, 0), v1alpha1.UnitComplete)
}

// leaveStopPending takes a PLC out of service that has missed its stop. After the stop has arrived, people work at the equipment.
func (b *batch) leaveStopPending() {
	b.beginBriefly()
	b.then(Trouble{Event: b.outage(0), BeyondRepair: true}, v1alpha1.UnitHeld, calmTime, outOfService(b.Unit, 0), 2*time.Second)
	b.sometimes(b.command(v1alpha1.CommandStop), history.ReachIdle)
	b.sometimes(b.lostProgram(), returnTime)
	b.then(Repair{}, 2*clearTime, equipment.LocalStart)
}

// begin starts a batch, and waits until it has a part of its amount.
func (b *batch) begin() { b.then(b.command(v1alpha1.CommandStart), Dosed(6+b.r.IntN(batchSize/2))) }

// beginBriefly leaves time for a fault to hold the Unit before the batch ends.
func (b *batch) beginBriefly() { b.then(b.command(v1alpha1.CommandStart), Dosed(1+b.r.IntN(8))) }

func (b *batch) goOn() { b.then(history.RunAgain, history.FinishBatch) }

func (b *batch) workByHand() {
	b.then(history.MoveByHand, b.command(v1alpha1.CommandStop), history.ReachIdle)
	b.sometimes(Repair{}, history.RunAgain)
}

func (b *batch) then(items ...any) { b.script = append(b.script, items...) }

func (b *batch) sometimes(items ...any) {
	if oneIn(b.r, 2) {
		b.then(items...)
	}
}

func (b *batch) command(name v1alpha1.UnitCommandName) history.Command {
	return b.Command(v1alpha1.AdviceStep{Command: name})
}

func (b *batch) noValue(point int) history.Fault {
	return history.Fault{Kind: history.HasNoValue, Device: b.design.Sensors, Point: point}
}

func (b *batch) outage(device int) history.Fault {
	return history.Fault{Kind: pick(b.r, history.PowerOff, history.Unresponsive), Device: device, Point: history.AllPoints}
}

func (b *batch) lostProgram() Step {
	d := history.Disturbance{Unit: b.Name, Program: history.Runtime, Kind: pick(b.r, history.Killed, history.Hangs, history.Deleted)}
	if oneIn(b.r, 4) {
		d.Program = history.Server
		d.Kind = history.Terminated
	}
	return Step{Event: d, For: pick(b.r, 300*time.Millisecond, 8*time.Second)}
}
