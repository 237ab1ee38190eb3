package scenario

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Signal sets an input at the device, and afterwards sets it to 0 again.
type Signal LocalChange

// trip makes the interlock trip for a time.
func (g *generator) trip(unit Unit) {
	g.signal(unit.logicTag(levelTag), signal(unit.Interlocks[0].TagCondition))
}

// complete makes completeWhen true for a time.
func (g *generator) complete(unit Unit) {
	if unit.CompleteWhen != nil {
		g.signal(unit.logicTag(stateTag), signal(unit.CompleteWhen.TagCondition))
	}
}

// jam lets the steps wait in vain for a time.
func (g *generator) jam(unit Unit) { g.signal(unit.logicTag(feedbackTag), history.LocalValue) }

func (g *generator) signal(tag Tag, value float64) {
	g.addLasting(fmt.Sprint("signal", tag.Device, tag.Point), Signal{Device: tag.Device, Point: tag.Point, Value: value})
}

func (g *generator) writeSetpoint(unit Unit) { g.writeTag(unit, unit.logicTag(setpointTag)) }

// duringSequence adds events that meet a sequence, if one has just begun.
func (g *generator) duringSequence(unit Unit) {
	if !unit.hasLogic() {
		return
	}
	for range pick(g.r, 0, 0, 1, 2) {
		g.pause(0, 0, time.Second)
		pick(g.r, g.interrupt, g.interrupt, g.disturbance, g.disturbance, g.fault, g.trip, g.jam, g.writeSetpoint, g.write)(unit)
	}
}

func (g *generator) interrupt(unit Unit) {
	g.add(history.Command{Unit: unit.Name, Name: pick(g.r, v1alpha1.CommandHold, v1alpha1.CommandStop, v1alpha1.CommandAbort)}, 0)
}

// endBySignal lets the runtime end the run, often without the server or during a switchover.
func (g *generator) endBySignal(unit Unit) {
	switch g.r.IntN(4) {
	case 0:
		g.addLasting("server", history.Disturbance{Kind: history.Killed, Program: history.Server, Unit: unit.Name})
	case 1:
		g.addLasting("pods", history.Disturbance{Kind: history.Deleted, Program: history.Runtime, Unit: unit.Name})
	}
	// After the longest pause, the last desired state has expired.
	g.pause(0, 0, time.Second, 11*time.Second)
	pick(g.r, g.trip, g.complete)(unit)
}
