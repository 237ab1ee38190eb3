package plugintest

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// AdviceTo returns the advice to send a command.
func AdviceTo(command v1alpha1.UnitCommandName) *v1alpha1.UnitAdvice {
	step := v1alpha1.AdviceStep{Action: v1alpha1.AdviceCommand, Command: command, Message: "Send " + string(command) + "."}
	return &v1alpha1.UnitAdvice{Steps: []v1alpha1.AdviceStep{step}}
}

// Unblocked gives a Unit the advice of its state without any problem.
func Unblocked(u *v1alpha1.Unit) {
	u.Status.Advice = nil
	for _, command := range []v1alpha1.UnitCommandName{v1alpha1.CommandStart, v1alpha1.CommandRestart, v1alpha1.CommandReset} {
		if _, allowed := isa88.Next(isa88.State(u.Status.State), isa88.Command(command)); !allowed {
			continue
		}
		advice := AdviceTo(command)
		advice.Commands = []v1alpha1.AvailableCommand{{Command: command}, {Command: command, Manual: true}}
		if command == v1alpha1.CommandReset {
			advice.Commands = append(advice.Commands, v1alpha1.AvailableCommand{Command: v1alpha1.CommandStart, Manual: true})
		}
		u.Status.Advice = advice
	}
}

// NeedsDraining gives a held Unit the blocker and the advice of an overfill.
func NeedsDraining(u *v1alpha1.Unit) {
	Blocked(v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonInterlockTripped, Message: "interlock overfill"})(u)
	u.Status.Advice = &v1alpha1.UnitAdvice{
		Steps: []v1alpha1.AdviceStep{
			{Action: v1alpha1.AdviceCheck, Message: "Close the hose."},
			{Action: v1alpha1.AdviceCommand, Command: v1alpha1.CommandRestart, Manual: true, Message: "Then send a manual RESTART."},
			{Action: v1alpha1.AdviceOperate, Tags: []string{"tank/drain"}, Message: "Switch on tank/drain."},
		},
		Fallback: &v1alpha1.AdviceStep{Action: v1alpha1.AdviceBypass, Object: "overfill", Message: "If the sensor is broken, bypass it."},
		Commands: []v1alpha1.AvailableCommand{{Command: v1alpha1.CommandRestart, Manual: true}},
	}
}
