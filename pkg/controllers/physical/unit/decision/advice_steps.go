package decision

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// This file builds the steps of status.advice that several rules use.

// namedTags is the number of tags that the message of a step names.
const namedTags = 4

const (
	// wholeUnit is the object of a step that concerns no single device, tag or interlock.
	wholeUnit = ""
	// noRemark is the remark of a commandStep whose message only names the command.
	noRemark = ""
)

func adviceOf(steps ...v1alpha1.AdviceStep) *v1alpha1.UnitAdvice {
	return &v1alpha1.UnitAdvice{Steps: steps}
}

func checkStep(object, message string) v1alpha1.AdviceStep {
	return v1alpha1.AdviceStep{Action: v1alpha1.AdviceCheck, Object: object, Message: message}
}

func adviseWait(message string) *v1alpha1.UnitAdvice {
	return adviceOf(v1alpha1.AdviceStep{Action: v1alpha1.AdviceWait, Message: message})
}

// adviseRepair names no later steps, because they depend on what the repaired equipment shows. The fallback may be nil.
func adviseRepair(object, message string, fallback *v1alpha1.AdviceStep) *v1alpha1.UnitAdvice {
	advice := adviceOf(v1alpha1.AdviceStep{Action: v1alpha1.AdviceRepair, Object: object, Message: message})
	advice.Fallback = fallback
	return advice
}

// commandStep returns a step with a message such as "send STOP to end the run", where " to end the run" is the remark. finishMessages later
// makes it a sentence.
func commandStep(command v1alpha1.UnitCommandName, remark string) v1alpha1.AdviceStep {
	return v1alpha1.AdviceStep{Action: v1alpha1.AdviceCommand, Command: command, Message: "send " + string(command) + remark}
}

func manualStep(command v1alpha1.UnitCommandName) v1alpha1.AdviceStep {
	step := v1alpha1.AdviceStep{Action: v1alpha1.AdviceCommand, Command: command, Manual: true, Message: "send a manual " + string(command)}
	if command == v1alpha1.CommandReset {
		step.Message += ", which moves nothing"
	}
	return step
}

func overrideStep(condition string, command v1alpha1.UnitCommandName) *v1alpha1.AdviceStep {
	step := commandStep(command, " with override")
	step.Override = true
	return onlyIf(condition, step)
}

// onlyIf makes a command a fallback.
func onlyIf(condition string, step v1alpha1.AdviceStep) *v1alpha1.AdviceStep {
	step.Message = "If " + condition + ", " + step.Message
	return &step
}

func bypassStep(subject string) *v1alpha1.AdviceStep {
	return &v1alpha1.AdviceStep{
		Action: v1alpha1.AdviceBypass, Object: subject,
		Message: "If the sensor is broken, bypass " + subject + " and watch the equipment.",
	}
}

func outOfServiceStep(device string) *v1alpha1.AdviceStep {
	return &v1alpha1.AdviceStep{
		Action: v1alpha1.AdviceOutOfService, Object: device,
		Message: "If " + device + " stays broken, secure it and take it out of service.",
	}
}

// manualFallback returns the manual form of the next command as a fallback, or nil if it is blocked.
func (a advisor) manualFallback() *v1alpha1.AdviceStep {
	// A manual run is accepted despite unsafe logic, but has the same blind interlock or toggle.
	if !a.acceptsManual(a.command) || findBlocker(a.blocked, v1alpha1.ReasonLogicUnsafe) != nil {
		return nil
	}
	fallback := onlyIf("that is not possible", manualStep(a.command))
	if a.command == v1alpha1.CommandReset && plantconfig.HasSteps(a.Unit, isa88.Resetting) {
		fallback.Message += ". Before START, do the work of the reset sequence manually."
	}
	return fallback
}

// resetStep returns RESET with the tags that it writes.
func (a advisor) resetStep() v1alpha1.AdviceStep {
	reset := commandStep(v1alpha1.CommandReset, noRemark)
	for _, step := range a.Unit.Spec.Sequences.Steps(v1alpha1.SequenceReset) {
		if step.Write != nil && !slices.Contains(reset.Tags, step.Write.Tag) {
			reset.Tags = append(reset.Tags, step.Write.Tag)
		}
	}
	if len(reset.Tags) > 0 {
		reset.Message += ", which operates " + shortlist.Join(reset.Tags, namedTags)
	}
	return reset
}

// newRun returns the advice for a new run: first the checks, then STOP if the Unit needs it, then the given form of RESET, and START.
func (a advisor) newRun(reset v1alpha1.AdviceStep, checks ...v1alpha1.AdviceStep) *v1alpha1.UnitAdvice {
	steps := checks
	switch {
	case a.command == v1alpha1.CommandReset:
		// The Unit needs no STOP before RESET.
	case a.state() == isa88.Idle, a.heldInReset():
		steps = append(steps, commandStep(v1alpha1.CommandStop, noRemark))
	default:
		steps = append(steps, commandStep(v1alpha1.CommandStop, " to end the run"))
	}
	return adviceOf(append(steps, reset, commandStep(v1alpha1.CommandStart, noRemark))...)
}

// finishMessages makes each message a sentence. It limits characters and length, because parts come from the untrusted runtime.
func finishMessages(advice *v1alpha1.UnitAdvice) {
	finish := func(step *v1alpha1.AdviceStep) {
		step.Object = notice.Printable(step.Object, maxReportedText)
		step.Message = prose.Sentence(notice.Printable(step.Message, 2*maxReportedText))
	}
	for i := range advice.Steps {
		step := &advice.Steps[i]
		if i > 0 && step.Action == v1alpha1.AdviceCommand {
			step.Message = "then " + step.Message
		}
		finish(step)
	}
	if advice.Fallback != nil {
		finish(advice.Fallback)
	}
}
