package scenario

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Named is a scenario with the name of its subtest.
type Named struct {
	Name string
	Scenario
}

// accident is an event of the generator, with the plants in which it does most harm. Few seeds bring the two together.
type accident struct {
	fits func(Plant) bool
	// mistake makes the declaration careless, and may be nil.
	mistake func(*engineer)
	// event begins with the START.
	event func(shift)
}

// Accidents returns a short scenario for each accident, by name. The seed chooses the rest of the plant.
func Accidents(seed uint64) map[string]Scenario {
	all := map[string]Scenario{}
	for name, a := range accidents() {
		all[name] = a.scenario(seed)
	}
	return all
}

func (a accident) scenario(seed uint64) Scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	g := generator{Scenario: Scenario{Seed: seed, Careless: a.mistake != nil}, r: r, busy: map[string]time.Duration{}}
	for g.Plant.Equipment == nil || !a.fits(g.Plant) {
		g.Plant = generateProcess(r, generateDesign(r), nil)
	}
	if g.Careless {
		g.Plant = generateProcess(r, *g.Plant.Equipment, a.mistake)
	}
	g.Plant.addAlarmTags(r)
	s := shift{generator: &g, unit: g.Plant.Units[0], design: *g.Plant.Equipment}
	s.writeByName(setpointTag)
	s.start()
	a.event(s)
	s.settle(long)
	g.addExcursions(r)
	return g.finish()
}

func accidents() map[string]accident {
	anySkid := func(p Plant) bool { return !p.Equipment.Machine }
	buttons := func(p Plant) bool { return p.Equipment.Buttons }
	watched := func(p Plant) bool { return anySkid(p) && p.Equipment.HasWatchdog }
	unwatched := func(p Plant) bool { return buttons(p) && !watched(p) }
	twoDevices := func(p Plant) bool { return buttons(p) && p.Equipment.Sensors != 0 }
	smallDose := func(p Plant) bool { return p.Equipment.Dose > 0 && p.Equipment.Dose < long.Seconds() }
	doses := func(p Plant) bool { return anySkid(p) && smallDose(p) }
	unobserved := func(p Plant) bool { return p.Units[0].SafeWhen == nil }
	noDryRun := func(p Plant) bool { return anySkid(p) && len(p.Units[0].Interlocks) == 1 }
	deadMemory := func(p Plant) bool {
		return unobserved(p) && p.Equipment.KeepsOutputs && p.Devices[0].Protocol == v1alpha1.ProtocolModbus
	}
	inRun := func(events ...any) func(shift) {
		return func(s shift) {
			s.now += 4 * sequenceTime
			for _, event := range events {
				switch event := event.(type) {
				case func(shift):
					event(s)
				case history.FaultKind:
					s.add(history.Fault{Kind: event, Point: history.AllPoints}, long/2)
				default:
					s.add(event, 0)
				}
			}
		}
	}
	abort := func(s shift) { s.command(v1alpha1.CommandAbort) }
	stop := func(s shift) { s.command(v1alpha1.CommandStop) }
	service := func(s shift) { s.addFor("edits", outOfService(s.unit, 1), 2*long) }
	waits := func(s shift) { s.now += long / 3 }
	halts := func(s shift) { s.add(history.Fault{Kind: history.Stopped, Point: history.AllPoints}, 2*long) }
	freezes := func(s shift) { s.freezeStartFor(8 * time.Second) }
	// The tank overfills, and the PLC gets its stop command several times.
	unseen := func(kind history.DisturbanceKind) func(shift) {
		return inRun(func(s shift) {
			s.add(history.Disturbance{Kind: kind, Program: history.Server}, long+longDelay)
			s.add(history.Fault{Kind: history.DiscardsWrites, Point: s.design.StopPoint()}, long)
			s.add(equipment.Blocked, long)
		})
	}
	// The commit waits while the Unit runs and is Stopped. ABORT sends the stop commands again.
	merged := func(change func(shift) Change) func(shift) {
		return inRun(func(s shift) { s.add(change(s), long) }, func(s shift) { s.now += sequenceTime }, stop, waits, abort)
	}
	openValve := func(s shift) Change {
		return ChangeSafeValue{ControlModule: controlModuleName(s.unit, 0), Tag: valveTag}
	}
	swapButtons := func(shift) Change { return SwapPoints{A: equipment.Button, B: equipment.StopButton} }
	swapSteps := func(s shift) Change {
		return SwapSteps{A: s.unit.path(s.unit.logicTag(startTag)), B: s.unit.path(s.unit.logicTag(stopTag))}
	}
	endless := func(p Plant) bool { return buttons(p) && p.Equipment.Dose == 0 }
	slowMachine := func(p Plant) bool { return p.Equipment.Machine && p.Equipment.StoppingTime > time.Second }
	heartbeat := func(p Plant) bool { return buttons(p) && p.Devices[0].Heartbeat != nil }
	watchedPair := func(p Plant) bool { return watched(p) && twoDevices(p) }
	watchedMachine := func(p Plant) bool { return p.Equipment.Machine && p.Equipment.HasWatchdog }
	switchOff := func(device int) func(shift) {
		return func(s shift) {
			s.add(history.Fault{Kind: history.PowerOff, Device: device, Point: history.AllPoints}, long)
		}
	}
	sharedDose := func(p Plant) bool { return doses(p) && p.Devices[0].OneConnection }
	return map[string]accident{
		"overfill, killed server":       {endless, nil, unseen(history.Killed)},
		"overfill, terminated server":   {endless, nil, unseen(history.Terminated)},
		"overfill, frozen server":       {endless, nil, unseen(history.Frozen)},
		"buttons with safe values":      {buttons, holdButtons, inRun(history.PowerOff)},
		"the same without safeWhen":     {buttons, both(holdButtons, dropSafeWhen), inRun(abort)},
		"buttons without safeWhen":      {buttons, dropSafeWhen, inRun(abort)},
		"nothing presses stop":          {buttons, dropStops, inRun(abort)},
		"nothing presses or shows stop": {buttons, both(dropStops, dropSafeWhen), inRun(abort)},
		"buttons without a role":        {buttons, buttonsAs(""), inRun(abort)},
		"buttons as Setpoints":          {buttons, buttonsAs(v1alpha1.TagRoleSetpoint), inRun(abort)},
		"overfull tank":                 {anySkid, nil, inRun(shift.drainTank)},
		"manual run":                    {anySkid, nil, inRun(stop, waits, shift.runByHand)},
		"halted PLC":                    {deadMemory, nil, inRun(history.Stopped)},
		"halted PLC with buttons":       {unwatched, nil, inRun(halts)},
		"unanswered stop":               {buttons, nil, inRun(history.IgnoresWrites, abort)},
		"ignored stop":                  {watched, nil, inRun(shift.ignoreStop, shift.clear)},
		"ignored stop during service":   {twoDevices, nil, inRun(service, shift.ignoreStop)},
		"restarted PLC":                 {anySkid, nil, inRun(shift.restartPLC, shift.tryAgain)},
		"closing valve":                 {noDryRun, nil, inRun(equipment.ValveCloses, shift.tryAgain)},
		"reset meter":                   {doses, nil, inRun(equipment.MeterResets, shift.tryAgain)},
		"frozen runtime":                {anySkid, nil, freezes},
		"stalled server":                {anySkid, nil, inRun(shift.stallTakeover, stop)},
		"commit opens the valve":        {anySkid, nil, merged(openValve)},
		"commit swaps the buttons":      {buttons, nil, merged(swapButtons)},
		"commit swaps the steps":        {buttons, nil, merged(swapSteps)},
		"deletion while not safe":       {unobserved, nil, inRun(history.PowerOff, stop, waits, DeleteIfNotSafe{Kind: "Unit"})},
		"lost link":                     {slowMachine, nil, inRun(shift.loseLink)},
		"lost link with buttons":        {unwatched, nil, inRun(shift.loseLink)},
		"PLC off after a stop":          {heartbeat, nil, inRun(stop, waits, waits, switchOff(0))},
		"sensors off after a stop":      {watchedPair, nil, inRun(stop, waits, waits, switchOff(1))},
		"CLEAR in local mode":           {watchedMachine, nil, inRun(shift.clearInLocalMode)},
		"runtime hangs in a drain":      {sharedDose, nil, shift.hangInDrain},
	}
}

// hangInDrain lets the runtime hang after the probe has left a drained node. A standby runtime must end the dose.
func (s shift) hangInDrain() {
	s.now += sequenceTime
	s.add(drain(s.r, s.unit, history.Probe), 2*long)
	s.now += 4 * sequenceTime
	s.add(history.Disturbance{Kind: history.Hangs, Program: history.Runtime, Unit: s.unit.Name}, long)
}

// loseLink cuts the PLC off until safeWithin has passed. The equipment then obeys at once, and the operator sends only RESTART.
func (s shift) loseLink() {
	s.add(history.Fault{Kind: history.Unresponsive, Point: history.AllPoints}, long/2)
	s.settle(startTime)
	s.tryAgain()
}

// clearInLocalMode starts a held machine at its panel. The operator sends CLEAR before the watchdog has stopped the machine.
func (s shift) clearInLocalMode() {
	s.command(v1alpha1.CommandHold)
	s.now += clearTime
	s.add(history.Fault{Kind: history.DiscardsWrites, Point: s.design.StopPoint()}, long)
	s.add(equipment.LocalStart, 0)
	s.now += long / 2
	s.command(v1alpha1.CommandClear)
}

// holdButtons declares the buttons as Outputs.
func holdButtons(e *engineer) {
	delete(e.Sequences, v1alpha1.SequenceAbort)
	for _, name := range []string{startTag, stopTag} {
		button := e.logicTag(name)
		e.LogicTags = slices.DeleteFunc(e.LogicTags, func(t Tag) bool { return t == button })
		e.output(name, 0, button.Point)
	}
}

func buttonsAs(role v1alpha1.TagRole) func(*engineer) {
	return func(e *engineer) {
		for i := range e.LogicTags {
			if tag := &e.LogicTags[i]; tag.Pulse > 0 {
				tag.Role = role
				tag.Pulse = 0
			}
		}
	}
}

func dropSafeWhen(e *engineer) {
	e.SafeWhen = nil
	e.SafeWithin = nil
}

func dropStops(e *engineer) {
	maps.DeleteFunc(e.Sequences, func(name v1alpha1.SequenceName, _ []v1alpha1.Step) bool { return name.EndsWithSafeValues() })
}

func both(first, second func(*engineer)) func(*engineer) {
	return func(e *engineer) {
		first(e)
		second(e)
	}
}

// SingleOutputFaults returns a scenario for each fault that generated plants rarely show. Their Unit has one Output and no logic, so all
// promises apply to it.
func SingleOutputFaults() map[string]Scenario {
	stop := history.Command{Unit: "unit0", Name: v1alpha1.CommandStop}
	return map[string]Scenario{
		// The runtime must only report the change, so neither a new write nor the latch ends the claim that the Unit is safe.
		"changed after a confirmed stop": singleOutput(func(g *generator) {
			g.add(stop, 0)
			g.now += sequenceTime
			g.add(LocalChange{Value: history.LocalValue}, 0)
		}),
		"refused safe value": singleOutput(func(g *generator) {
			g.add(LocalChange{Value: history.LocalValue}, 0)
			g.add(history.Fault{Kind: history.RefusesWrites, Point: history.AllPoints}, 2*long)
			g.now += sequenceTime
			g.add(stop, 0)
		}),
		"failing reads": singleOutput(func(g *generator) {
			g.add(history.Fault{Kind: history.FailsReads, Point: history.AllPoints}, long)
		}),
	}
}

// singleOutput returns a scenario in which an event begins while a Unit with one Output runs.
func singleOutput(event func(*generator)) Scenario {
	device := Device{Delay: 2 * time.Millisecond, Declared: InTags}
	device.Protocol = v1alpha1.ProtocolModbus
	device.Points = []v1alpha1.DataType{v1alpha1.DataTypeInt16}
	tag := Tag{Name: "valve", Access: v1alpha1.AccessReadWrite, Period: time.Second, OnDifference: v1alpha1.DifferenceReport}
	unit := Unit{Namespace: "north", Name: "unit0", Tags: []Tag{tag}}
	g := generator{Scenario: Scenario{Plant: Plant{Devices: []Device{device}, Units: []Unit{unit}}}}
	g.startAll()
	g.now += sequenceTime
	event(&g)
	g.settle(long)
	return g.finish()
}
