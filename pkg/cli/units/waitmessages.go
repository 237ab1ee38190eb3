package units

import (
	"cmp"
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// After the plugin has sent a command such as HOLD, it waits until the Unit reaches the goal of the command, such as the state Held.
// This file has the progress text of that wait, and the errors for a wait that ends before the goal.

// waitingFor describes what a transient state waits for.
func (c *unitCommand) waitingFor(unit *v1alpha1.Unit, state, goal v1alpha1.UnitState) string {
	if running := frontend.RunningSequence(unit); running != nil {
		return frontend.Clean(running.Describe())
	}
	line := fmt.Sprintf("%s; waiting for %s", frontend.OrUnknown(string(state)), goal)
	if reason := explainTransient(unit); reason != "" {
		line += ": " + reason
	}
	return line
}

// explainTransient returns why a Unit remains in a transient state such as Holding, or "". It uses the first condition that reports a
// problem.
func explainTransient(unit *v1alpha1.Unit) string {
	for _, check := range []struct {
		kind   string
		status metav1.ConditionStatus
	}{
		{v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue},
		{v1alpha1.ConditionSafeState, metav1.ConditionFalse},
		{v1alpha1.ConditionRuntimeReady, metav1.ConditionFalse},
		{v1alpha1.ConditionRuntimeReady, metav1.ConditionUnknown},
	} {
		if found := frontend.FindCondition(unit, check.kind, check.status); found != nil {
			return describeReason(found)
		}
	}
	// There is no problem, so the Unit may just be waiting for its equipment to stop. While a sequence runs, return nothing, because the
	// callers then show its current step.
	pending := frontend.FindCondition(unit, v1alpha1.ConditionSafeState, metav1.ConditionUnknown)
	if pending != nil && frontend.RunningSequence(unit) == nil {
		return frontend.Clean(pending.Message)
	}
	return ""
}

func describeReason(condition *metav1.Condition) string {
	return frontend.Clean(cmp.Or(condition.Message, condition.Reason))
}

func (c *unitCommand) timedOut(unit *v1alpha1.Unit, executed bool, goal v1alpha1.UnitState) error {
	limit := c.waitLimit(unit)
	if !executed {
		return frontend.NewUnfinished(fmt.Sprintf("%s was accepted but not executed within %s", c.command, limit), c.unitAdvice())
	}
	problem := fmt.Sprintf("%s was executed, but the Unit is not %s after %s", c.command, goal, limit)
	if unit != nil {
		problem = fmt.Sprintf("%s was executed, but the Unit is still %s after %s",
			c.command, frontend.OrUnknown(string(unit.Status.State)), limit)
		if cause := explainTransient(unit); cause != "" {
			problem += ": " + cause
		} else if running := frontend.RunningSequence(unit); running != nil {
			problem += ": " + frontend.Clean(running.Describe())
		}
	}
	return frontend.NewUnfinished(problem, "The command stays valid. "+c.unitAdvice())
}

func (c *unitCommand) interrupted(executed bool, state, goal v1alpha1.UnitState) error {
	if !executed {
		return frontend.NewUnfinished(fmt.Sprintf("interrupted: %s was accepted but not executed yet", c.command),
			"The command stays valid. "+c.unitAdvice())
	}
	return frontend.NewUnfinished(fmt.Sprintf("interrupted: %s was executed, and the Unit was %s on its way to %s",
		c.command, frontend.OrUnknown(string(state)), goal),
		"The Unit continues by itself. "+c.unitAdvice())
}

// explainMissedGoal returns the error for a Unit that has gone to another state than the goal, for example because an interlock has held
// it during START. unit is nil if it has not been read yet.
func (c *unitCommand) explainMissedGoal(ctx context.Context, state, goal v1alpha1.UnitState, unit *v1alpha1.Unit) error {
	if unit == nil {
		// Read the Unit to name the cause. If the read fails, the error just lacks the cause.
		if read, err := frontend.GetUnit(ctx, c.Target, c.unit); err == nil {
			unit = read
		}
	}
	missed := &frontend.Error{
		Problem: fmt.Sprintf("the Unit did not reach %s: it is %s%s", goal, frontend.OrUnknown(string(state)), c.divertedBy(unit)),
		Advice:  c.nextSteps(c.awaitAdvice(ctx, unit)),
	}
	if c.hasSteps(unit) || c.endsSafe() {
		// An ordinary error promises that nothing has changed. Here, the command may already have moved equipment.
		missed.Unfinished = true
	}
	return missed
}

// divertedBy continues a sentence such as "it is Stopped" with the cause, such as ", by STOP of kim". It returns "" if the cause is
// unknown or unit is nil.
func (c *unitCommand) divertedBy(unit *v1alpha1.Unit) string {
	if unit == nil {
		return ""
	}
	holdingOrHeld := isa88.HoldOf(isa88.State(unit.Status.State)) == isa88.Held
	if holdingOrHeld && unit.Status.Hold != nil {
		return holdClause(unit)
	}
	if last := unit.Status.LastCommand; last != nil && last.ID != c.id {
		return fmt.Sprintf(", by %s of %s", frontend.Clean(string(last.Command)), frontend.OrUnknown(last.Actor))
	}
	return ""
}

func (c *unitCommand) unitAdvice() string {
	return fmt.Sprintf("Follow it with: kubectl -n %s get unit %s --watch", c.Namespace, c.unit)
}
