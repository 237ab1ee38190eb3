package checker

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// maxCommands is the number of commands within which a repaired plant runs again.
const maxCommands = 6

func (b *batchAudit) goalIsReached(task history.Task) {
	switch {
	case task.Reached:
	case task.Advised:
		b.report(task.To, "Way/stuck", "the advice does not lead to %s", task.Goal)
	default:
		b.report(task.To, "Way/expected", "the plant does not reach %s by itself", task.Goal)
	}
}

func (b *batchAudit) adviceIsSound(task history.Task) {
	var commands []string
	for _, request := range task.Steps {
		step := request.Event
		text := history.DescribeStep(step)
		if request.Err != nil {
			b.report(request.To, "Way/refused", "%s is advised, but fails: %v", text, request.Err)
		}
		repaired := !task.RepairedAt.IsZero() && !request.From.Before(task.RepairedAt)
		suspends := step.Action == v1alpha1.AdviceBypass || step.Action == v1alpha1.AdviceOutOfService
		needless := repaired && suspends
		// Even a broken sensor needs no override.
		if needless || step.Override {
			b.report(request.To, "Way/override", "%s suspends a protection without need", text)
		}
		if repaired && step.Action == v1alpha1.AdviceCommand {
			commands = append(commands, text)
		}
	}
	if len(commands) > maxCommands {
		b.report(task.To, "Way/long", "the repaired plant needs %q for %s", commands, task.Goal)
	}
}
