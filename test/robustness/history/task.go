package history

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Goal is what an operator wants to reach.
type Goal string

// The goals for which an operator follows the advice.
const (
	RunAgain    Goal = "an automatic run"
	FinishBatch Goal = "a Complete batch"
	MoveByHand  Goal = "a drain that stays open by hand"
	ReachIdle   Goal = "Idle"
)

// Task is an operator's attempt to reach a goal.
type Task struct {
	Span
	Goal    Goal
	Reached bool
	// Advised is false if the operator only waits for the goal.
	Advised bool
	// RepairedAt is the time since which the plant has no fault, or zero.
	RepairedAt time.Time
	// Steps are the requests that the status has advised.
	Steps []Request[v1alpha1.AdviceStep]
}

// DescribeStep returns the machine-readable fields of an advised step.
func DescribeStep(step v1alpha1.AdviceStep) string {
	if step.Action != v1alpha1.AdviceCommand {
		return fmt.Sprintf("%s(%s)", step.Action, step.Object)
	}
	text := string(step.Command)
	if step.Manual {
		text += " --manual"
	}
	if step.Override {
		text += " --override"
	}
	return text
}

// taskLines returns the operator's goals, and the changes of the advice.
func (h *History) taskLines() (lines []line) {
	for _, task := range h.Tasks {
		lines = append(lines, line{task.From, "test", fmt.Sprint("the operator wants ", task.Goal)})
	}
	var shown string
	for _, version := range h.Versions {
		unit, ok := version.Object.(*v1alpha1.Unit)
		if !ok || len(h.Tasks) == 0 {
			continue
		}
		if text := describeAdvice(unit.Status.Advice); text != shown {
			shown = text
			lines = append(lines, line{version.At, "advice", text})
		}
	}
	return lines
}

func describeAdvice(advice *v1alpha1.UnitAdvice) (text string) {
	if advice == nil {
		return "none"
	}
	for _, step := range advice.Steps {
		text += DescribeStep(step) + "; "
	}
	if advice.Fallback != nil {
		text += "or else " + DescribeStep(*advice.Fallback)
	}
	return text
}
