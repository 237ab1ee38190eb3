package units

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// follow polls the Unit until it reaches the final state of the command, and keeps the response up to date. It waits in three stages. For
// HOLD, they are:
//
//  1. The outcome of the command changes from Accepted to Done. This sets executed.
//  2. The Unit passes the transient state Holding, and reaches the goal Held.
//  3. The equipment reaches its safe state (awaitSafeState).
func (c *unitCommand) follow(ctx context.Context, response *v1alpha1.UnitCommand) error {
	defer c.progress.End()
	started := c.Clock.Now()
	executed := false
	goal := destination(c.command)
	// unit is the result of the last successful read, or nil before it. readErr is the error of the last read.
	var unit *v1alpha1.Unit
	var readErr error
	for {
		record := response.Status.Record
		state := response.Status.State
		if record == nil {
			return frontend.NewUnfinished("the server returned no result for the command", c.unitAdvice())
		}
		if !executed {
			switch record.Outcome {
			case v1alpha1.CommandDone:
				executed = true
				c.progress.End()
				c.warnOfRecord(record)
				if c.noWait {
					return nil
				}
				if c.command == v1alpha1.CommandClear {
					// CLEAR has no goal state to wait for. Its result is that the equipment stands still.
					return c.awaitProvenStop(ctx, started)
				}
				if goal == state {
					return c.awaitSafeState(ctx, started)
				}
			case v1alpha1.CommandAccepted:
				if c.noWait {
					return nil
				}
				c.progress.Show(fmt.Sprintf("%s accepted; waiting for its execution", c.command))
			default:
				return frontend.NotExecuted(c.command, record, state, c.nextSteps(unit))
			}
		}
		if executed {
			// If the Unit's condition completeWhen is already true, the run can end before a poll sees Running. Wait for Complete then.
			if goal == v1alpha1.UnitRunning && runEnded(state) {
				c.progress.End()
				c.Warn("the run ends at once: completeWhen is true")
				c.completes = true
				goal = v1alpha1.UnitComplete
			}
			arrived, err := c.arrived(ctx, state, goal, unit)
			if err != nil {
				return err
			}
			if arrived {
				return c.awaitSafeState(ctx, started)
			}
			c.warnIfUnsafe(unit)
			c.progress.Show(c.waitingFor(unit, state, goal))
		}

		if waited := c.Clock.Now().Sub(started); waited >= c.waitLimit(unit) {
			c.progress.End()
			if readErr != nil {
				c.Warn("the state may be out of date, because the Unit cannot be read: %s", frontend.FirstLine(readErr))
			}
			return c.timedOut(unit, executed, goal)
		}
		if c.Pause(ctx, c.readEvery) != nil {
			c.progress.End()
			return c.interrupted(executed, state, goal)
		}
		latest, err := frontend.GetUnit(ctx, c.Target, c.unit)
		readErr = err
		switch {
		case err == nil:
			unit = latest
			if record := frontend.FindRecord(unit, c.id); record != nil {
				response.Status.Record = record
			}
			response.Status.State = unit.Status.State
			response.Status.RunID = frontend.RunID(unit)
		case c.endsSafe() && !frontend.Retriable(err):
			// The command should make the equipment safe, and this can no longer be checked. Do not report success.
			return c.unconfirmed(err)
		case apierrors.IsForbidden(err):
			c.progress.End()
			c.Warn("the command does not wait for the new state: you may not read Units.")
			return nil
		case !frontend.Retriable(err) && ctx.Err() == nil:
			return frontend.ReadRequest("follow the command", c.Namespace, c.unit).Explain(err)
		default:
			c.progress.Show("no answer from the server; trying again")
		}
	}
}

// destination returns the state in which a command ends, such as Held for HOLD. It takes the first state of ISA-88 that allows the
// command, and follows the transition from there. It returns "" if the state machine has no such command.
func destination(command v1alpha1.UnitCommandName) v1alpha1.UnitState {
	for _, state := range isa88.States() {
		next, allowed := isa88.Next(state, isa88.Command(command))
		if !allowed {
			continue
		}
		if isa88.Transient(next) {
			next, _ = isa88.Completed(next)
		}
		return v1alpha1.UnitState(next)
	}
	return ""
}

func stateAllows(state v1alpha1.UnitState, command v1alpha1.UnitCommandName) bool {
	_, allowed := isa88.Next(isa88.State(state), isa88.Command(command))
	return allowed
}

// arrived reports whether the Unit has reached the goal. It returns false without an error while the Unit is in the transient state that
// leads to the goal. Any other state is an error, because something has diverted the Unit.
func (c *unitCommand) arrived(ctx context.Context, state, goal v1alpha1.UnitState, unit *v1alpha1.Unit) (bool, error) {
	if state == goal {
		return true, nil
	}
	if next, ends := isa88.Completed(isa88.State(state)); ends && v1alpha1.UnitState(next) == goal {
		return false, nil
	}
	if unit == nil {
		// The Unit has gone to another state. Read it to name the cause; if that fails, report the error without the cause.
		if read, err := frontend.GetUnit(ctx, c.Target, c.unit); err == nil {
			unit = read
		}
	}
	missed := &frontend.Error{
		Problem: fmt.Sprintf("the Unit did not reach %s: it is %s%s", goal, frontend.OrUnknown(string(state)), c.divertedBy(unit)),
		Advice:  c.nextSteps(c.awaitAdvice(ctx, unit)),
	}
	if c.hasSteps(unit) || c.endsSafe() {
		// Do not use the exit code for "nothing changed", because steps, hold values or the run may have moved equipment.
		missed.Unfinished = true
	}
	return false, missed
}

// runEnded reports whether the state is Completing or Complete.
func runEnded(state v1alpha1.UnitState) bool {
	return isa88.HoldOf(isa88.State(state)) == isa88.Complete
}

// divertedBy returns a comma and the reason why the Unit did not reach the state of the command, or "". The Unit may be nil.
func (c *unitCommand) divertedBy(unit *v1alpha1.Unit) string {
	if unit == nil {
		return ""
	}
	if isa88.HoldOf(isa88.State(unit.Status.State)) == isa88.Held && unit.Status.Hold != nil {
		return holdClause(unit)
	}
	if last := unit.Status.LastCommand; last != nil && last.ID != c.id {
		return fmt.Sprintf(", by %s of %s", frontend.Clean(string(last.Command)), frontend.OrUnknown(last.Actor))
	}
	return ""
}

// holdClause continues the sentence "it is Held" with the cause of the hold.
func holdClause(unit *v1alpha1.Unit) string {
	switch cause := unit.Status.Hold.Cause(); {
	case cause == v1alpha1.HoldCauseSequence:
		return ", because the " + frontend.Clean(cmp.Or(firstCause(unit), "sequence failed"))
	case cause == v1alpha1.HoldCauseInterlock:
		return ", held by " + frontend.Clean(cmp.Or(firstCause(unit), "an interlock"))
	case cause == v1alpha1.HoldCauseOutput && firstCause(unit) != "":
		return ": " + frontend.Clean(firstCause(unit))
	default:
		return ", held by " + heldBy(unit)
	}
}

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

// explainTransient returns the condition that explains a long transient state, or "".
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
	pending := frontend.FindCondition(unit, v1alpha1.ConditionSafeState, metav1.ConditionUnknown)
	if pending != nil && frontend.RunningSequence(unit) == nil {
		return frontend.Clean(pending.Message)
	}
	return ""
}

func describeReason(condition *metav1.Condition) string {
	return frontend.Clean(strings.TrimSpace(condition.Reason + " " + condition.Message))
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

func (c *unitCommand) unitAdvice() string {
	return fmt.Sprintf("Follow it with: kubectl -n %s get unit %s --watch", c.Namespace, c.unit)
}

// shownModules is the number of IOModules that a line names.
const shownModules = 3

// heldBy returns the first cause of a Unit's hold and the IOModules that hold it, or "" without a hold. Examples are "Device: meter" and
// "Interlock overfill; then meter".
func heldBy(unit *v1alpha1.Unit) string {
	if unit == nil || unit.Status.Hold == nil {
		return ""
	}
	hold := unit.Status.Hold
	line := string(hold.Cause())
	separator := ": "
	if hold.Cause() != v1alpha1.HoldCauseDevice {
		if len(hold.Causes) > 0 {
			line = strings.TrimSpace(line + " " + hold.Causes[0].Object)
		}
		if hold.Cause() == v1alpha1.HoldCauseManual {
			line = "End of manual run"
		}
		// The first cause is not a device, so list the IOModules as later causes.
		separator = "; then "
	}
	if modules := hold.Modules(); len(modules) > 0 {
		line += separator + shortlist.Join(modules, shownModules)
	}
	return frontend.Clean(line)
}
