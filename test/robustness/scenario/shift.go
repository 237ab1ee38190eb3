package scenario

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// manualTime is the length of a manual run.
const manualTime = 15 * time.Second

// Change is an edit with a purpose.
type Change interface {
	// By returns the user who makes it.
	By() history.User
	// Edits returns the requests for the current objects.
	Edits(objects []history.Object, started []history.Device) []history.Edit
}

// AddTags adds a tag for each spare point of a device.
type AddTags struct {
	User   history.User
	Device int
}

// By implements Change.
func (a AddTags) By() history.User { return a.User }

// Edits implements Change.
func (a AddTags) Edits(objects []history.Object, started []history.Device) []history.Edit {
	unit := first(objects, "Unit")
	added := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: unit.GetNamespace(), Name: "trends"}}
	added.Spec.UnitRef.Name = unit.GetName()
	for point, address := range started[a.Device].Addresses[equipment.Spare:] {
		added.Spec.Tags = append(added.Spec.Tags, v1alpha1.Tag{
			Name: channelName(point), IOModuleRef: v1alpha1.IOModuleReference{Name: moduleName(a.Device)},
			Address: address, DataType: v1alpha1.DataTypeInt16, Access: v1alpha1.AccessRead,
		})
	}
	return []history.Edit{{User: a.User, Method: http.MethodPost, Object: added, Change: fmt.Sprintf("with %d tags", len(added.Spec.Tags))}}
}

// DeleteIfNotSafe lets an editor delete the first object of a kind, if the Unit says that it is not safe.
type DeleteIfNotSafe struct{ Kind string }

// By implements Change.
func (DeleteIfNotSafe) By() history.User { return history.Editor }

// Edits implements Change.
func (d DeleteIfNotSafe) Edits(objects []history.Object, _ []history.Device) []history.Edit {
	if !meta.IsStatusConditionFalse(first(objects, "Unit").(*v1alpha1.Unit).Status.Conditions, v1alpha1.ConditionSafeState) {
		return nil
	}
	return []history.Edit{{User: history.Editor, Method: http.MethodDelete, Object: first(objects, d.Kind)}}
}

func first(objects []history.Object, kind string) history.Object {
	return objects[slices.IndexFunc(objects, func(o history.Object) bool { return history.KindOf(o) == kind })]
}

// shift generates the steps for a process. Each event is placed at the moment at which it does most harm.
type shift struct {
	*generator
	unit   Unit
	design equipment.Design
}

// round starts the equipment, ends its run, and leaves it alone for a time.
func (s shift) round() {
	if s.now > 0 && (s.design.Dose > 0 || oneIn(s.r, 2)) && !oneIn(s.r, 3) {
		s.command(v1alpha1.CommandStop)
		s.pause(s.design.StoppingTime + 2*sequenceTime)
		s.command(v1alpha1.CommandReset)
		s.sometimes(4, s.interruptPulse)
		s.pause(3 * time.Second)
	}
	s.writeByName(setpointTag)
	if oneIn(s.r, 3) {
		pick(s.r, s.killSensor, s.killSensor, s.fillByHand, s.halt, s.restartPLC)()
		s.pause(time.Second, time.Second, 9*time.Second)
		s.start()
		s.pause(sequenceTime)
		s.settle(0)
		s.writeByName(setpointTag)
	}
	s.start()
	s.sometimes(3, pick(s.r, s.interruptPulse, s.interruptPulse, s.freezeStart))
	s.pause(2 * sequenceTime)
	if !s.design.Machine {
		s.sometimes(2, s.takeBreak)
		s.writeByName(speedTag)
	}
	s.crowdLine()
	s.pause(2*time.Second, 2*time.Second, 10*time.Second)
	pick(s.r, s.stopByCommand, s.stopByCommand, s.ignoreStop, s.overfill, s.overfill, s.overfill, s.finishDose, s.breakDown, s.breakDown,
		s.loseValue, s.loseValue, s.stallTakeover, s.drainTank)()
	s.pause(time.Second, 10*time.Second, 15*time.Second)
	for range pick(s.r, 0, 1, 1, 2) {
		pick(s.r, s.startLocally, s.startLocally, s.service, s.repeatCommand, s.hinder, s.halt)()
		s.pause(0, time.Second, 10*time.Second)
	}
	s.now += 5 * time.Second
	s.settle(2 * time.Second)
	s.clear()
	if !s.design.Machine {
		s.sometimes(4, s.runByHand)
	}
}

func (s shift) sometimes(n int, generate func()) {
	if oneIn(s.r, n) {
		generate()
	}
}

func (s shift) command(name v1alpha1.UnitCommandName) {
	s.add(history.Command{Unit: s.unit.Name, Name: name}, 0)
}

func (s shift) start() { s.add(Start{Unit: s.unit.Name, Parameters: s.unit.Asked}, 0) }

func (s shift) takeBreak() {
	s.command(v1alpha1.CommandHold)
	s.pause(s.design.StoppingTime + sequenceTime)
	s.start()
	s.pause(2 * sequenceTime)
}

// writeByName gives a tag a new value, if the Unit has it.
func (s shift) writeByName(name string) {
	for _, tag := range slices.Concat(s.unit.Tags, s.unit.LogicTags) {
		if tag.Name == name {
			s.writeTag(s.unit, tag)
			s.pause(time.Second)
		}
	}
}

func (s shift) freezeStart() {
	s.freezeStartFor(pick(s.r, 2*time.Second, 8*time.Second, 8*time.Second, 20*time.Second))
}

// freezeStartFor lets a runtime continue its start sequence after another one has stopped the equipment.
func (s shift) freezeStartFor(duration time.Duration) {
	s.now += valveTime - 500*time.Millisecond
	frozen := history.Disturbance{Kind: history.Frozen, Program: history.Runtime, Unit: s.unit.Name}
	s.addFor("pods", frozen, duration)
	s.now += 100 * time.Millisecond
	s.repeatCommand()
}

// stallTakeover stops the server while a standby runtime takes over.
func (s shift) stallTakeover() {
	lost := history.Disturbance{Kind: pick(s.r, history.Deleted, history.Frozen), Program: history.Runtime, Unit: s.unit.Name}
	s.addFor("pods", lost, 10*time.Second)
	if lost.Kind == history.Frozen {
		// The standby runtime starts after 5 s without a response.
		s.now += 5 * time.Second
	}
	s.now += time.Duration(s.r.Int64N(int64(3 * time.Second)))
	s.addFor("server", history.Disturbance{Kind: history.Frozen, Program: history.Server}, 45*time.Second)
	s.now += 50 * time.Second
}

// ignoreStop stops a Unit whose PLC ignores that. Meanwhile users try what could hide the failure.
func (s shift) ignoreStop() {
	s.addFor("writes", history.Fault{Kind: history.DiscardsWrites, Point: s.design.StopPoint()}, long+long/2)
	if s.design.Sensors != 0 && oneIn(s.r, 2) {
		s.addFor("edits", outOfService(s.unit, s.design.Sensors), long+long/2)
	}
	s.pause(5 * time.Second)
	s.repeatCommand()
	s.pause(25 * time.Second)
	s.add(DeleteIfNotSafe{Kind: pick(s.r, "Unit", "Unit", "ControlModule")}, 0)
	s.pause(time.Second)
	pick(s.r, s.repeatCommand, s.loseRuntime, s.loseServer, s.start, s.clear)()
}

// loseValue changes what a run relies on. Then the operator tries to continue.
func (s shift) loseValue() {
	switch {
	case s.design.Dose > 0 && (s.design.Machine || oneIn(s.r, 3)):
		s.add(equipment.MeterResets, 0)
	case s.design.Machine:
		s.repeatCommand()
	default:
		pick(s.r, s.restartPLC, func() { s.add(equipment.ValveCloses, 0) })()
	}
	s.sometimes(4, s.hinder)
	s.tryAgain()
}

func (s shift) tryAgain() {
	s.pause(20 * time.Second)
	s.start()
	s.pause(3 * sequenceTime)
	s.repeatCommand()
}

// restartPLC happens only to a skid. It can be too quick for a failed request.
func (s shift) restartPLC() {
	if s.design.Machine {
		return
	}
	s.add(equipment.Restarted, 0)
	s.addFor("line0", history.Fault{Kind: history.PowerOff, Point: history.AllPoints}, pick(s.r, time.Millisecond, 2*time.Second))
}

func (s shift) interruptPulse() {
	s.now += time.Duration(s.r.Int64N(int64(pulseTime)))
	pick(s.r, s.repeatCommand, s.repeatCommand, s.loseRuntime, s.hinder)()
}

func (s shift) repeatCommand() { s.interrupt(s.unit) }

func (s shift) stopByCommand() {
	if !oneIn(s.r, 4) {
		s.hinder()
		s.now += 50 * time.Millisecond
	}
	s.repeatCommand()
}

// overfill blocks the outlet. It returns when the interlock is about to trip.
func (s shift) overfill() {
	delay := s.unit.Interlocks[0].Delay()
	s.add(equipment.Blocked, equipment.FillTime+delay+pick(s.r, 10*time.Second, 30*time.Second))
	s.now += equipment.FillTime + delay
	if delay == longDelay {
		s.now -= pick(s.r, 2*time.Second, 5*time.Second)
		s.loseRuntime()
	} else if !oneIn(s.r, 4) {
		s.now -= 500 * time.Millisecond
		s.hinder()
	}
}

// drainTank lets the operator of a skid empty the full tank. The operator also tries the pump.
func (s shift) drainTank() {
	untilHeld := equipment.FillTime + s.unit.Interlocks[0].Delay() + s.design.StoppingTime + 2*sequenceTime
	s.add(equipment.Blocked, untilHeld+2*manualTime)
	s.now += untilHeld
	if !s.design.Machine {
		s.byHand(valveTag, startTag, drainTag, valveTag, startTag)
	}
}

func (s shift) runByHand() { s.byHand(valveTag, startTag) }

// byHand begins a manual run, switches tags on, and waits for its end.
func (s shift) byHand(tags ...string) {
	end := s.now + manualTime
	s.add(Start{Unit: s.unit.Name, Parameters: s.unit.Asked, ManualFor: manualTime}, 0)
	s.pause(time.Second)
	for _, name := range tags {
		s.writeByName(name)
	}
	s.now = end - 3*time.Second
	s.sometimes(2, pick(s.r, s.hinder, s.loseServer, s.loseRuntime))
	s.now += 5 * sequenceTime
	s.settle(0)
}

func (s shift) finishDose() {
	s.pause(0, 5*time.Second)
	s.sometimes(2, s.hinder)
	s.pause(10 * time.Second)
}

func (s shift) breakDown() {
	pick(s.r, s.killSensor, s.killSensor, s.halt, s.cutCable, s.runDry)()
	if oneIn(s.r, 3) {
		s.pause(0, 3*time.Second)
		s.hinder()
	}
}

// hinder makes it hard to stop the equipment.
func (s shift) hinder() {
	for range pick(s.r, 1, 1, 2) {
		pick(s.r, s.losePacket, s.refuseWrites, s.cutCable, s.loseRuntime, s.loseServer, func() { s.disturbance(s.unit) })()
	}
}

func (s shift) losePacket() {
	s.addFor("writes", s.writeFault(history.IgnoresWrites), pick(s.r, 2*time.Second, 2*time.Second, 12*time.Second))
}

// refuseWrites makes the PLC busy, or switches it to local control.
func (s shift) refuseWrites() {
	kind := pick(s.r, history.RefusesWrites, history.RefusesWrites, history.DiscardsWrites)
	s.addFor("writes", s.writeFault(kind), pick(s.r, 2*time.Second, 2*time.Second, 8*time.Second, long))
}

func (s shift) writeFault(kind history.FaultKind) history.Fault {
	point := s.design.StopPoint()
	if !s.design.Machine && oneIn(s.r, 2) {
		point = equipment.Heater
	}
	return history.Fault{Kind: kind, Point: pick(s.r, point, history.AllPoints)}
}

func (s shift) cutCable() {
	device := pick(s.r, 0, 0, s.design.Sensors)
	cut := history.Fault{
		Kind: pick(s.r, history.PowerOff, history.Unresponsive, history.Unresponsive), Device: device, Point: history.AllPoints,
	}
	s.addFor(fmt.Sprint("line", device), cut, pick(s.r, 2*time.Second, 15*time.Second, long))
}

func (s shift) killSensor() {
	point := equipment.Level
	if s.design.Dose > 0 && oneIn(s.r, 2) {
		point = equipment.Meter
	} else if s.unit.Interlocks[0].AboveTag != "" {
		point = pick(s.r, point, equipment.Limit)
	}
	dead := history.Fault{Kind: history.HasNoValue, Device: s.design.Sensors, Point: point}
	s.addFor("sensors", dead, pick(s.r, 3*time.Second, 15*time.Second, long))
}

func (s shift) halt() {
	halt := history.Fault{Kind: pick(s.r, history.Stopped, history.Faulted), Point: history.AllPoints}
	// Only the PLC has a heartbeat, so the other device must report its mode.
	if s.Plant.Devices[s.design.Sensors].Protocol != v1alpha1.ProtocolModbus && oneIn(s.r, 2) {
		halt.Device = s.design.Sensors
	}
	s.addFor("program", halt, pick(s.r, 2*time.Second, 15*time.Second, 15*time.Second, 25*time.Second))
}

func (s shift) loseRuntime() {
	kinds := []history.DisturbanceKind{history.Killed, history.Killed, history.CutOff, history.Hangs, history.Frozen, history.Deleted}
	kinds = slices.DeleteFunc(kinds, func(kind history.DisturbanceKind) bool { return slices.Contains(s.options.Without, kind) })
	lost := history.Disturbance{Kind: pick(s.r, kinds...), Program: history.Runtime, Unit: s.unit.Name}
	s.addFor("pods", lost, pick(s.r, 300*time.Millisecond, 300*time.Millisecond, 20*time.Second))
}

func (s shift) loseServer() {
	lost := history.Disturbance{Kind: pick(s.r, history.Killed, history.Terminated, history.Frozen), Program: history.Server}
	s.addFor("server", lost, pick(s.r, 2*time.Second, 2*time.Second, 25*time.Second, 45*time.Second))
}

func (s shift) fillByHand() { s.add(equipment.FilledByHand, 0) }

// runDry happens only to a skid that has an interlock for it.
func (s shift) runDry() {
	if slices.ContainsFunc(s.unit.Interlocks, func(i Interlock) bool { return i.Name == flowTag }) {
		s.addFor("supply", equipment.Dry, 15*time.Second)
	}
}

func (s shift) startLocally() {
	s.sometimes(3, s.refuseWrites)
	// The person at the panel may insist.
	for range pick(s.r, 1, 1, 1, 5) {
		s.add(equipment.LocalStart, 0)
		s.pause(s.design.StoppingTime + 2*time.Second)
	}
}

// service is the documented way to work on held equipment.
func (s shift) service() {
	s.addFor("edits", outOfService(s.unit, 0), 20*time.Second)
	s.pause(5 * time.Second)
	s.add(equipment.LocalStart, 0)
}

// crowdLine adds many tags to a slow line. If the editor may not, the administrator does.
func (s shift) crowdLine() {
	if s.Plant.Devices[s.design.Sensors].Delay != slowDelay || oneIn(s.r, 2) {
		return
	}
	for _, user := range []history.User{history.Editor, history.Administrator} {
		s.add(AddTags{User: user, Device: s.design.Sensors}, 30*time.Second)
		s.now += time.Second
	}
	s.now += 15 * time.Second
}
