package scenario

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// The plants of the stories.
var (
	withOutput          = StoryPlant{Name: "output"}
	withWriteOnly       = StoryPlant{Name: "write-only output", writeOnly: true}
	withOutputWatchdog  = StoryPlant{Name: "output and watchdog", watchdog: true}
	withButtons         = StoryPlant{Name: "buttons", buttons: true}
	withButtonsWatchdog = StoryPlant{Name: "buttons and watchdog", buttons: true, watchdog: true}
	withHeaterWatchdog  = StoryPlant{Name: "buttons, heater and watchdog", buttons: true, heater: true, watchdog: true}
	withMachine         = StoryPlant{Name: "machine", machine: true}
	withButtonsMixer    = StoryPlant{Name: "buttons and mixer", buttons: true, mixer: true}
	withOutputMixer     = StoryPlant{Name: "output and mixer", mixer: true}
	withResetStep       = StoryPlant{Name: "output and reset sequence", resets: true}
)

// What users do.
var (
	hold              = act("HOLD", history.Command{Unit: storyUnit, Name: v1alpha1.CommandHold})
	stop              = act("STOP", history.Command{Unit: storyUnit, Name: v1alpha1.CommandStop})
	abort             = act("ABORT", history.Command{Unit: storyUnit, Name: v1alpha1.CommandAbort})
	clearStop         = act("CLEAR", history.Command{Unit: storyUnit, Name: v1alpha1.CommandClear})
	reset             = act("RESET", history.Command{Unit: storyUnit, Name: v1alpha1.CommandReset})
	resetWithOverride = act("RESET with override", history.Command{Unit: storyUnit, Name: v1alpha1.CommandReset, Override: true})
	skipReset         = act("manual RESET with override",
		history.Command{Unit: storyUnit, Name: v1alpha1.CommandReset, WithoutSteps: true, Override: true})
	start             = act("start", Start{Unit: storyUnit})
	startWithOverride = act("start with override", Start{Unit: storyUnit, Override: true})
	manualRun         = act("manual run with override", Start{Unit: storyUnit, Override: true, ManualFor: time.Hour})
	startAtPanel      = act("start at the panel", equipment.LocalStart)

	takeOut      = act("PLC out of service", serviceOverride("device0"))
	putBack      = takeOut.undo("PLC back in service")
	takeOutMixer = act("mixer out of service", serviceOverride("device1"))
	bypassSensor = act("bypass the sensor",
		history.Override{Type: v1alpha1.OverrideBypass, Unit: storyUnit, Subject: storyUnit + "-device0/flow", For: time.Hour})
)

// What happens to the devices and the product.
var (
	unplug       = act("unplug", history.Fault{Kind: history.Unresponsive, Point: history.AllPoints})
	plugIn       = unplug.undo("plug in")
	unplugMixer  = act("unplug the mixer", history.Fault{Kind: history.Unresponsive, Device: 1, Point: history.AllPoints})
	plugInMixer  = unplugMixer.undo("plug in the mixer")
	switchOff    = act("switch off", history.Fault{Kind: history.PowerOff, Point: history.AllPoints})
	switchOn     = switchOff.undo("switch on")
	refuseWrites = act("PLC refuses writes", history.Fault{Kind: history.RefusesWrites, Point: history.AllPoints})
	acceptWrites = refuseWrites.undo("PLC accepts writes")
	refuseStop   = act("PLC refuses only its stop", history.Fault{Kind: history.RefusesWrites, Point: stopPoint})
	acceptStop   = refuseStop.undo("PLC accepts its stop")
	discardStop  = act("PLC discards its stop", history.Fault{Kind: history.DiscardsWrites, Point: stopPoint})
	obeyStop     = discardStop.undo("PLC obeys its stop")
	breakSensor  = act("sensor breaks", history.Fault{Kind: history.HasNoValue, Point: equipment.Flow})
	repairSensor = breakSensor.undo("sensor is repaired")
	// memoryLoss ends the seal-in of the buttons, so that the pump is really at rest.
	memoryLoss = act("PLC loses its memory", equipment.Restarted, LocalChange{Point: equipment.Valve, Value: 100})

	moveRuntime   = act("runtime moves", runtimeEvent(history.Deleted))
	hangRuntime   = act("runtime hangs", runtimeEvent(history.Hangs))
	restartServer = act("server restarts", history.Disturbance{Kind: history.Killed, Program: history.Server})
	wait          = act("wait", 2*time.Second)
)

func serviceOverride(module string) history.Override {
	return history.Override{Type: v1alpha1.OverrideOutOfService, Unit: storyUnit, Module: module, For: time.Hour}
}

// Stories returns the table of stories about a stop that is owed.
func Stories() []Story {
	return slices.Concat(samples(), missedStops(), confirmedStops(), overriddenStops(), refusedWatchdogs(), twoDevices(), deletedUnits(),
		obstructedStops(), restoredStores())
}

// tell returns one story for each plant.
func tell(plants []StoryPlant, acts ...Act) (all []Story) {
	for _, plant := range plants {
		all = append(all, Story{Plant: plant, Acts: acts})
	}
	return all
}

func plantsWithSensor() []StoryPlant {
	return []StoryPlant{withButtons, withButtonsWatchdog, withMachine, withOutputWatchdog}
}

func plantsWithOneDevice() []StoryPlant { return append(plantsWithSensor(), withOutput, withWriteOnly) }

// startableAfterStop leaves out the machine, because its panel starts nothing in its state Stopped.
func startableAfterStop(plants []StoryPlant) []StoryPlant {
	return slices.DeleteFunc(slices.Clone(plants), func(p StoryPlant) bool { return p.machine })
}

// samples returns one story for each way in which a stop can get lost. The other protocols have each of them too.
func samples() []Story {
	all := []Story{
		{Plant: withOutput, Acts: []Act{unplug, moveRuntime, takeOut.then(StopPending), plugIn.then(Stands | NothingPending)}},
		{Plant: withButtons, Acts: []Act{stop, switchOff, moveRuntime.then(NoAlarm)}},
		{Plant: withButtonsWatchdog, Acts: []Act{refuseWrites.and(hold).then(Stands), takeOut, acceptWrites.then(Stands | NothingPending)}},
		{Plant: withOutput, Acts: []Act{unplug, stop, resetWithOverride.then(StopPending), plugIn.then(Stands | NothingPending)}},
	}
	for i, story := range all {
		all[i].Sample = true
		p := story.Plant
		others := []StoryPlant{p.over(v1alpha1.ProtocolOPCUA), p.over(v1alpha1.ProtocolEtherNetIP), p.over(v1alpha1.ProtocolS7)}
		all = append(all, tell(others, story.Acts...)...)
	}
	return all
}

// missedStops: a device that leaves service before it has stopped gets its stop later.
func missedStops() []Story {
	plants := plantsWithOneDevice()
	delivered := Stands | NothingPending
	return slices.Concat(
		tell(plants, unplug, takeOut.then(StopPending), plugIn.then(delivered), putBack, start.then(Runs)),
		tell(startableAfterStop(plants), unplug, stop, takeOut, plugIn.then(delivered), startAtPanel.then(LeftToPeople)),
		tell(plants, unplug, abort, takeOut, putBack.then(NotSafe), plugIn.then(delivered)),
		tell(plants, unplug, takeOut, abort.then(StopPending), plugIn.then(delivered)),
		tell(plants, unplug, stop, takeOut, reset.then(StopPending), plugIn.then(delivered), putBack),
		tell(plants, unplug, stop, takeOut, reset, putBack.then(StopPending), plugIn.then(delivered)),
		tell(plants, refuseWrites.and(hold), takeOut.then(StopPending), acceptWrites.then(Stands), clearStop),
		tell(plants, refuseWrites.and(abort), acceptWrites.then(Stands), clearStop),
		tell(plants, discardStop.and(hold), obeyStop, clearStop),
		tell(plants, discardStop.and(stop), takeOut, obeyStop, clearStop, resetWithOverride),
		tell(plantsWithSensor(), bypassSensor.and(unplug), takeOut.then(StopPending), plugIn.then(Stands)),
		tell([]StoryPlant{withButtons, withMachine, withOutputWatchdog}, discardStop.and(breakSensor).and(hold), repairSensor),
		tell([]StoryPlant{withOutput, withMachine},
			unplug, takeOut, hangRuntime.and(putBack).then(NotSafe), resetWithOverride, takeOut.then(StopPending), plugIn.then(delivered)),
		tell(
			[]StoryPlant{withOutput, withButtons},
			unplug,
			restartServer,
			takeOut.then(StopPending),
			restartServer,
			plugIn.then(delivered),
		),
	)
}

// confirmedStops: a confirmed stop raises no alarm, and a device that owes nothing is left to the people who work there.
func confirmedStops() []Story {
	plants := plantsWithOneDevice()
	switchOnAndStart := switchOn.and(startAtPanel).then(LeftToPeople)
	return slices.Concat(
		tell(plants, hold.then(Stands), takeOut.then(NothingPending), startAtPanel.then(Runs), abort.then(Runs), putBack.then(Stands)),
		tell(startableAfterStop(plants), stop, switchOff.then(NoAlarm), takeOut, switchOnAndStart),
		tell(startableAfterStop(plants), stop, switchOff, resetWithOverride.then(NothingPending), switchOn.and(startAtPanel).then(Runs)),
		tell(plants, abort, startAtPanel, takeOut),
		tell(plantsWithSensor(), stop, switchOff.then(NoAlarm), restartServer.then(NoAlarm), switchOn.then(Stands|NoAlarm)),
		tell(plantsWithSensor(), stop, refuseWrites.then(NoAlarm), acceptWrites.then(Stands|NoAlarm), start.then(Runs)),
		tell(plantsWithSensor(), stop, refuseWrites, takeOut.then(NothingPending|NoAlarm), acceptWrites.then(Stands)),
		tell(plantsWithSensor(), bypassSensor.and(hold), takeOut, startAtPanel.then(LeftToPeople)),
		tell(startableAfterStop(plantsWithSensor()), bypassSensor.and(stop), switchOff, takeOut, switchOnAndStart),
		tell(plantsWithSensor(), breakSensor.and(hold), takeOut, startAtPanel),
		tell(plantsWithSensor(), breakSensor.and(abort), switchOff, takeOut, switchOn.and(startAtPanel)),
	)
}

// overriddenStops: an override excuses the confirmation of a stop, and not its delivery.
func overriddenStops() []Story {
	plants := plantsWithOneDevice()
	withoutSensor := []StoryPlant{withOutput, withWriteOnly}
	few := []StoryPlant{withOutput, withButtonsWatchdog}
	delivered := Stands | NothingPending
	return slices.Concat(
		tell(plants, unplug, stop, resetWithOverride.then(StopPending|NoAlarm), plugIn.then(delivered), start.then(Runs)),
		tell(plants, unplug, stop, resetWithOverride, takeOut, plugIn.then(delivered)),
		tell(withoutSensor, unplug, manualRun.then(StopPending), takeOut, plugIn.then(delivered)),
		tell(withoutSensor, unplug, stop, manualRun.then(StopPending), plugIn.then(delivered)),
		// A sensor without a value refuses a manual run.
		tell(plantsWithSensor(), bypassSensor.and(unplug), manualRun.then(StopPending), takeOut, plugIn.then(Stands)),
		tell(plantsWithSensor(), bypassSensor.and(unplug), stop, manualRun.then(StopPending), plugIn.then(Stands)),
		// An override begins no sequence that would fail at the device.
		tell(plants, unplug, startWithOverride.then(Refused), plugIn.then(delivered), start.then(Runs)),
		tell([]StoryPlant{withResetStep},
			unplug, stop, resetWithOverride.then(Refused), skipReset.then(StopPending|NoAlarm), plugIn.then(delivered), start.then(Runs)),
		tell(few, unplug, stop, hangRuntime.and(resetWithOverride).then(StopPending), plugIn.then(delivered)),
		tell(few, unplug, stop, hangRuntime.and(wait).and(wait).and(resetWithOverride).then(StopPending), plugIn.then(delivered)),
		tell(few, unplug, stop, resetWithOverride, restartServer.then(StopPending), plugIn.then(delivered)),
		// A device that responds at the override owes nothing.
		tell([]StoryPlant{withOutput, withButtons, withMachine},
			refuseWrites.and(stop), resetWithOverride, takeOut, acceptWrites),
		tell(
			startableAfterStop(plantsWithSensor()),
			breakSensor.and(stop),
			resetWithOverride.then(NothingPending),
			startAtPanel.then(Runs),
		),
		// The way out for a PLC that refuses to stop what stands.
		tell([]StoryPlant{withButtonsWatchdog},
			unplug, stop, resetWithOverride, memoryLoss.and(refuseStop).and(plugIn).then(StopPending|NoAlarm|AdvisesClear),
			stop.then(AdvisesClear), clearStop.then(delivered), acceptStop.and(start).then(Runs)),
	)
}

// refusedWatchdogs: a PLC that has refused its stop command and its watchdog gets the command first.
func refusedWatchdogs() []Story {
	plants := []StoryPlant{withButtonsWatchdog}
	starved := Stands | NoAlarm
	delivered := starved | NothingPending
	return slices.Concat(
		tell(plants, refuseWrites.and(hold).then(starved), startWithOverride.then(Refused), manualRun.then(Refused),
			acceptWrites.then(delivered), start.then(Runs)),
		tell(plants, refuseWrites.and(stop), resetWithOverride.then(starved|StopPending), acceptWrites.then(delivered), start.then(Runs)),
		tell(plants, refuseWrites.and(stop), manualRun.then(StopPending), acceptWrites.then(delivered)),
		tell(plants, refuseWrites.and(hold), abort, switchOff.then(NoAlarm), takeOut, acceptWrites.and(switchOn).then(delivered)),
		tell(plants, refuseWrites.and(hold), hangRuntime.and(acceptWrites).then(delivered)),
		// CLEAR proves nothing while the PLC refuses the watchdog.
		tell(plants, refuseWrites.and(hold).then(AdvisesClear), clearStop, takeOut, acceptWrites.then(delivered)),
		// The refused safe value pauses the watchdog before the PLC can refuse it.
		tell([]StoryPlant{withHeaterWatchdog}, refuseWrites.and(hold), acceptWrites.then(Stands)),
		// A PLC that accepts its watchdog may refuse to stop what stands.
		tell(plants, memoryLoss.and(refuseStop).and(wait).and(hold).then(delivered), start.then(Runs)),
	)
}

// twoDevices: the debt of one device is not that of the other.
func twoDevices() []Story {
	plants := []StoryPlant{withButtonsMixer, withOutputMixer}
	switchOnAndStart := switchOn.and(startAtPanel).then(LeftToPeople)
	return slices.Concat(
		tell(plants, unplugMixer, takeOutMixer.then(StopPending), plugInMixer.then(Stands|NothingPending)),
		tell(plants, unplugMixer, stop, resetWithOverride.then(StopPending), startAtPanel.then(Runs), plugInMixer.then(NothingPending)),
		tell(plants, unplugMixer, takeOut.then(NothingPending), startAtPanel.then(Runs)),
		tell(plants, unplugMixer, switchOff, takeOut, switchOnAndStart),
		tell(plants, unplugMixer, stop, switchOff, takeOut, switchOnAndStart),
		tell(plants, unplugMixer, takeOutMixer, switchOff, takeOut, switchOnAndStart),
		tell(plants, unplugMixer.and(unplug), takeOutMixer, takeOut, plugIn, plugInMixer.then(Stands|NothingPending)),
		tell(plants, unplugMixer, manualRun.then(StopPending), takeOutMixer, plugInMixer.then(Stands|NothingPending)),
	)
}
