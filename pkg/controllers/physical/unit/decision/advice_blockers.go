package decision

import (
	"cmp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// These rules of status.advice show the operator how to remove what would refuse the next command, or let it fail.
//
// Some interlocks can be cleared only by moving equipment: an overfilled tank needs its drain opened. Such an interlock lists the drain in
// its field "allows". A manual run tolerates the tripped interlock, and lets the operator switch on only the allowed tags.

// repairDevice applies if the command needs a device that has failed.
func (a advisor) repairDevice() *v1alpha1.UnitAdvice {
	if len(a.blocked) == 0 {
		return nil
	}
	advice := a.adviseOnDevices()
	if advice != nil {
		advice.Fallback = cmp.Or(a.manualFallback(), advice.Fallback)
	}
	return advice
}

// adviseOnDevices returns the advice for the first required device with a problem, or nil.
func (a advisor) adviseOnDevices() *v1alpha1.UnitAdvice {
	blockers := a.moduleBlockers()
	if len(blockers) == 0 {
		return nil
	}
	switch device := blockers[0].Object; blockers[0].Reason {
	case v1alpha1.ReasonModuleNotMeasured:
		advice := adviseWait("Wait until " + device + " is measured.")
		advice.Fallback = outOfServiceStep(device)
		return advice
	case v1alpha1.ReasonModuleMissing:
		return adviseRepair(device, "Create the IOModule "+device+".", a.overrideFallback())
	case v1alpha1.ReasonDeviceReplaced:
		return adviseRepair(device, "Check which device responds as "+device+", and accept or replace it.", outOfServiceStep(device))
	case v1alpha1.ReasonDeviceHalted:
		return adviseRepair(device, "Clear the fault of "+device+", or start its program.", outOfServiceStep(device))
	case v1alpha1.ReasonModuleUnknown:
		return adviseRepair(device, "Find out why no probe measures "+device+".", outOfServiceStep(device))
	default:
		return adviseRepair(device, "Repair "+device+" or its connection.", outOfServiceStep(device))
	}
}

// isByCondition reports whether a blocker comes from a condition, such as an interlock.
func isByCondition(blocker v1alpha1.UnitBlocker) bool {
	return blocker.Reason == v1alpha1.ReasonInterlockTripped || blocker.Reason == v1alpha1.ReasonPermissiveNotMet
}

// blockingInterlocks returns the interlocks that refuse the command, because they are true or have bad quality.
func (a advisor) blockingInterlocks() []*v1alpha1.Interlock {
	var all []*v1alpha1.Interlock
	for _, blocker := range a.blocked {
		if interlock := a.interlock(blocker.Object); isByCondition(blocker) && interlock != nil {
			all = append(all, interlock)
		}
	}
	return all
}

// clearByHand applies if a manual run can clear the tripped interlocks.
func (a advisor) clearByHand() *v1alpha1.UnitAdvice {
	command := v1alpha1.CommandStart
	if a.state() == isa88.Held {
		command = v1alpha1.CommandRestart
	}
	// Leave out the interlocks with bad quality, because moving equipment does not repair a sensor.
	tripped := slices.DeleteFunc(a.blockingInterlocks(), func(i *v1alpha1.Interlock) bool { return a.badTagOfInterlock(i) != "" })
	if len(tripped) == 0 || !a.acceptsManual(command) {
		return nil
	}
	advice := a.adviseOnAllows(tripped)
	// The operator can switch tags only in a manual run, so insert the command that begins one before that step.
	last := len(advice.Steps) - 1
	if advice.Steps[last].Action == v1alpha1.AdviceOperate {
		advice.Steps = slices.Insert(advice.Steps, last, manualStep(command))
	}
	return advice
}

// clearTolerated applies until the interlocks that a manual run tolerates have cleared.
func (a advisor) clearTolerated() *v1alpha1.UnitAdvice {
	var tolerated []*v1alpha1.Interlock
	for _, name := range a.manual().Tolerated {
		if a.inEffect(name) {
			tolerated = append(tolerated, a.interlock(name))
		}
	}
	if len(tolerated) == 0 {
		return nil
	}
	return a.adviseOnAllows(tolerated)
}

// adviseOnAllows advises how to clear the first of the tripped interlocks in a manual run. The operator may switch on only the tags that
// all tripped interlocks allow, so it first computes that intersection.
func (a advisor) adviseOnAllows(tripped []*v1alpha1.Interlock) *v1alpha1.UnitAdvice {
	first := tripped[0]
	tags := slices.Clone(first.Allows)
	for _, other := range tripped[1:] {
		tags = slices.DeleteFunc(tags, func(tag string) bool { return !slices.Contains(other.Allows, tag) })
		if len(tags) == 0 {
			return adviseOnConflict(first, other)
		}
	}
	writable := slices.DeleteFunc(slices.Clone(tags), a.tagOutOfService)
	if len(tags) > 0 && len(writable) == 0 {
		return a.adviseOnReturn(a.TagOf(tags[0]).IOModuleRef.Name)
	}
	advice := &v1alpha1.UnitAdvice{Fallback: bypassStep(first.Name)}
	if first.Instruction != "" {
		advice.Steps = append(advice.Steps, checkStep(first.Name, a.instructionOf(first)))
	}
	advice.Steps = append(advice.Steps, v1alpha1.AdviceStep{
		Action: v1alpha1.AdviceOperate, Object: first.Name, Tags: writable,
		Message: "Switch on " + prose.Or(writable[:min(len(writable), namedTags)]) + " until " + first.Name + " has cleared.",
	})
	return advice
}

// adviseOnConflict returns the advice for tripped interlocks that leave no tag to switch on.
func adviseOnConflict(first, other *v1alpha1.Interlock) *v1alpha1.UnitAdvice {
	bypass := bypassStep(other.Name)
	bypass.Message = "If that is not possible, bypass " + other.Name + " while you clear " + first.Name + ". Then end the bypass."
	message := "The interlocks " + first.Name + " and " + other.Name + " allow no common tag. Clear one of them locally."
	return adviseRepair(other.Name, message, bypass)
}

// checkOfBypasses returns a reminder for each bypassed interlock whose condition is true, if an automatic run can begin. The bypass is
// right if the sensor is broken, but dangerous if it was only needed to clear another interlock. Only the operator knows which is the case.
// No other Check names a bypassed interlock, so clients recognize these steps, and ask before a start.
func (a advisor) checkOfBypasses() []v1alpha1.AdviceStep {
	beginsAutomaticRun := func(c v1alpha1.AvailableCommand) bool { return beginsRun(c.Command) && !c.Manual }
	if !slices.ContainsFunc(a.available, beginsAutomaticRun) {
		return nil
	}
	var steps []v1alpha1.AdviceStep
	for _, interlock := range a.Unit.Spec.Interlocks {
		if name := interlock.Name; slices.Contains(a.outlook().TrueInterlocks, name) && !a.inEffect(name) {
			steps = append(steps, checkStep(name, "End the bypass of "+name+", unless the sensor is broken: the condition is still true."))
		}
	}
	return steps[:min(len(steps), plantconfig.MaxBypassReminders)]
}

// repairSensor applies if a condition or a step of the command has no good value.
func (a advisor) repairSensor() *v1alpha1.UnitAdvice {
	for _, interlock := range a.blockingInterlocks() {
		if tag := a.badTagOfInterlock(interlock); tag != "" {
			return a.adviseOnSensor(tag, a.interlockFallback(interlock))
		}
	}
	if tag := a.supervisedTag(a.outlook().BadQualityTags); tag != "" {
		return a.adviseOnSensor(tag, a.bypassFallback(tag))
	}
	if tag := a.badTagOfCommand(a.command); tag != "" && a.acceptsManual(a.command) {
		return a.adviseOnSensor(tag, a.manualFallback())
	}
	return nil
}

// adviseOnSensor returns the advice for a tag without a good value.
func (a advisor) adviseOnSensor(tag string, fallback *v1alpha1.AdviceStep) *v1alpha1.UnitAdvice {
	return adviseRepair(tag, a.sensorInstruction(tag), fallback)
}

// sensorInstruction returns what to repair for a tag without a good value: its device, or else its sensor.
func (a advisor) sensorInstruction(tag string) string {
	switch device := a.moduleNamed(a.TagOf(tag).IOModuleRef.Name); {
	case a.outOfService(device):
		return "Repair " + device.Name + ", which is out of service and has no value for " + tag + "."
	case device.found && !a.works(device.Name):
		return "Repair " + device.Name + " or its connection, because " + tag + " has no value."
	default:
		return "Check the real value of " + tag + " locally. If it is normal, repair the sensor."
	}
}

// badTagOfCommand returns a tag without a good value that only the automatic form of a command needs, or "".
func (a advisor) badTagOfCommand(command v1alpha1.UnitCommandName) string {
	switch command {
	case v1alpha1.CommandStart:
		return cmp.Or(a.badTagOfCompletion(), a.badTagOfSteps(v1alpha1.SequenceStart))
	case v1alpha1.CommandRestart:
		return cmp.Or(a.badTagOfCompletion(), a.badTagOfSteps(v1alpha1.SequenceRestart))
	default:
		return a.badTagOfSteps(v1alpha1.SequenceReset)
	}
}

// interlockFallback returns the fallback for an interlock that does not clear. That is a bypass, except before RESET: a manual RESET moves
// nothing, so no interlock refuses it.
func (a advisor) interlockFallback(interlock *v1alpha1.Interlock) *v1alpha1.AdviceStep {
	if a.command == v1alpha1.CommandReset {
		return a.manualFallback()
	}
	return a.bypassFallback(interlock.Name)
}

// bypassFallback returns a bypass as a fallback, or nil if START or RESTART would still be blocked by something that no bypass removes.
// A further condition does not count, because it gets the next advice: its own bypass, or a manual run.
func (a advisor) bypassFallback(subject string) *v1alpha1.AdviceStep {
	if !beginsRun(a.command) {
		return bypassStep(subject)
	}
	otherBlockers := slices.DeleteFunc(a.predictedBlockers(a.command, manualForm), isByCondition)
	if len(otherBlockers) > 0 || a.blockedBy(v1alpha1.ReasonModuleOutOfService) {
		return nil
	}
	return bypassStep(subject)
}

// clearInterlock applies to a tripped interlock that no manual run can clear, because its field "allows" is empty.
func (a advisor) clearInterlock() *v1alpha1.UnitAdvice {
	for _, interlock := range a.blockingInterlocks() {
		if len(interlock.Allows) == 0 {
			return adviseRepair(interlock.Name, a.instructionOf(interlock), a.interlockFallback(interlock))
		}
	}
	return nil
}

// writeSetpoint applies if a device may not have the right value of a Setpoint. The advice names the last written value, if the status has
// it.
func (a advisor) writeSetpoint() *v1alpha1.UnitAdvice {
	blocker := findBlocker(a.blocked, v1alpha1.ReasonValueLost)
	if blocker == nil {
		return nil
	}
	write := v1alpha1.AdviceStep{Action: v1alpha1.AdviceWrite, Object: blocker.Object, Message: "Write " + blocker.Object + "."}
	if i := slices.IndexFunc(a.status.Writes, func(w v1alpha1.TagWriteRecord) bool { return w.Tag == write.Object }); i >= 0 {
		write.Value = a.status.Writes[i].Value
		write.Message = "Write " + write.Value + " to " + write.Object + " again."
	}
	return adviceOf(write, commandStep(a.command, noRemark))
}

// removeOtherBlocker applies to all other blockers, so that no blocked command is advised.
func (a advisor) removeOtherBlocker() *v1alpha1.UnitAdvice {
	if len(a.blocked) == 0 {
		return nil
	}
	blocker := a.blockerToRemove()
	switch blocker.Reason {
	case v1alpha1.ReasonRuntimeHolds:
		return adviseWait("Wait a moment for the runtime.")
	case v1alpha1.ReasonMachineOperation:
		return adviseWait("Wait until the operation of the machine has ended.")
	case v1alpha1.ReasonStopPending:
		advice := adviseWait("Wait until " + blocker.Object + " has no pending stop.")
		advice.Fallback = onlyIf("that lasts", commandStep(plantconfig.RepeatedStop(a.status.State), ", and then CLEAR"))
		return advice
	default:
		return adviseRepair(blocker.Object, "Correct this problem: "+blocker.Message, cmp.Or(a.manualFallback(), a.overrideFallback()))
	}
}

// blockerToRemove returns the blocker to advise on, which is normally the first one. There must be at least one.
func (a advisor) blockerToRemove() v1alpha1.UnitBlocker {
	if first := a.blocked[0]; first.Reason != v1alpha1.ReasonNoRunToContinue {
		return first
	}
	// A manual RESTART gets around NoRunToContinue, but only after the other blockers are removed. So prefer another one, if there is any.
	return a.blocked[len(a.blocked)-1]
}

// overrideFallback returns the next command with override as a fallback, or nil if the server would refuse it.
func (a advisor) overrideFallback() *v1alpha1.AdviceStep {
	if !slices.Contains(a.available, v1alpha1.AvailableCommand{Command: a.command, Override: true}) {
		return nil
	}
	return overrideStep("you have checked that it is safe", a.command)
}
