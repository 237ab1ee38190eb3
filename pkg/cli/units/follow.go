package units

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// A command is not finished when the server has accepted it, because the equipment needs time. The plugin therefore waits in three
// stages. For HOLD, they are:
//
//  1. The server executes the command. The outcome in the command's record changes from Accepted to Done.
//  2. The Unit passes the transient state Holding, and reaches the state Held.
//  3. The equipment reaches its safe state. awaitSafeState skips this stage for a command that does not stop the equipment.

// commandWait is the state of the wait for one command that the server has accepted.
type commandWait struct {
	*unitCommand
	// response is the server's response to the command. Each poll updates its status, because the caller prints it at the end.
	response *v1alpha1.UnitCommand
	started  time.Time
	// goal is the state that the Unit must reach, such as Held for HOLD.
	goal v1alpha1.UnitState
	// executed becomes true at the end of stage 1, when the outcome of the command is Done.
	executed bool
	// latestUnit is the result of the last successful poll, and nil until then.
	latestUnit *v1alpha1.Unit
	// pollErr is the error of the last poll.
	pollErr error
}

// follow polls the Unit until the command has passed all three stages, has failed, or has timed out. It updates response meanwhile.
// Each method that it calls returns finished if the whole wait is over. The error is then the result of the command.
func (c *unitCommand) follow(ctx context.Context, response *v1alpha1.UnitCommand) error {
	defer c.progress.End()
	w := &commandWait{unitCommand: c, response: response, started: c.Clock.Now(), goal: destination(c.command)}
	if response.Status.Record == nil {
		return frontend.NewUnfinished("the server returned no result for the command", c.unitAdvice())
	}
	for {
		if !w.executed {
			if finished, err := w.handleOutcome(ctx); finished {
				return err
			}
		}
		// This is not an else branch, because handleOutcome may have just set executed.
		if w.executed {
			if finished, err := w.handleState(ctx); finished {
				return err
			}
		}
		if err := w.pauseBeforePoll(ctx); err != nil {
			return err
		}
		if finished, err := w.poll(ctx); finished {
			return err
		}
	}
}

// handleOutcome is stage 1. It sets executed when the server has executed the command.
func (w *commandWait) handleOutcome(ctx context.Context) (finished bool, err error) {
	record := w.response.Status.Record
	switch record.Outcome {
	case v1alpha1.CommandAccepted:
		if w.noWait {
			return true, nil
		}
		w.progress.Show(fmt.Sprintf("%s accepted; waiting for its execution", w.command))
		return false, nil
	case v1alpha1.CommandDone:
		w.executed = true
		w.progress.End()
		w.warnOfRecord(record)
		if w.noWait {
			return true, nil
		}
		if w.command == v1alpha1.CommandClear {
			// CLEAR repeats a failed stop and keeps the state of the Unit. So wait for the equipment to stand still instead of a state.
			return true, w.awaitProvenStop(ctx, w.started)
		}
		return false, nil
	default:
		return true, frontend.NotExecuted(w.command, record, w.response.Status.State, w.nextSteps(w.latestUnit))
	}
}

// handleState is stage 2. When the Unit has reached the goal, it also runs stage 3.
func (w *commandWait) handleState(ctx context.Context) (finished bool, err error) {
	state := w.response.Status.State
	// A run ends by itself when spec.completeWhen is true. If that is so from the start, the Unit can pass Running between two polls.
	// This is not a failure, so Complete becomes the new goal.
	if w.goal == v1alpha1.UnitRunning && runEnded(state) {
		w.progress.End()
		w.Warn("the run ends at once: completeWhen is true")
		w.completes = true
		w.goal = v1alpha1.UnitComplete
	}
	switch {
	case state == w.goal:
		return true, w.awaitSafeState(ctx, w.started)
	case leadsTo(state, w.goal):
		w.warnIfUnsafe(w.latestUnit)
		w.progress.Show(w.waitingFor(w.latestUnit, state, w.goal))
		return false, nil
	default:
		return true, w.explainMissedGoal(ctx, state, w.goal, w.latestUnit)
	}
}

// pauseBeforePoll sleeps until the next poll is due. It returns an error if the time is up or the user presses Ctrl-C.
func (w *commandWait) pauseBeforePoll(ctx context.Context) error {
	if waited := w.Clock.Now().Sub(w.started); waited >= w.waitLimit(w.latestUnit) {
		w.progress.End()
		if w.pollErr != nil {
			w.Warn("the state may be out of date, because the Unit cannot be read: %s", frontend.FirstLine(w.pollErr))
		}
		return w.timedOut(w.latestUnit, w.executed, w.goal)
	}
	if w.Pause(ctx, w.readEvery) != nil {
		w.progress.End()
		return w.interrupted(w.executed, w.response.Status.State, w.goal)
	}
	return nil
}

// poll reads the Unit, and copies its state into the response. A temporary error does not finish the wait.
func (w *commandWait) poll(ctx context.Context) (finished bool, err error) {
	unit, err := frontend.GetUnit(ctx, w.Target, w.unit)
	w.pollErr = err
	switch {
	case err == nil:
		w.latestUnit = unit
		if record := unit.CommandRecord(w.id); record != nil {
			w.response.Status.Record = record
		}
		w.response.Status.State = unit.Status.State
		w.response.Status.RunID = frontend.RunID(unit)
	case w.endsSafe() && !frontend.Retriable(err):
		// The command should make the equipment safe, and this can no longer be checked. Do not report success.
		return true, w.unconfirmed(err)
	case apierrors.IsForbidden(err):
		// This is not a failure, because a user may send commands without the permission to read Units.
		w.progress.End()
		w.Warn("the command does not wait for the new state: you may not read Units.")
		return true, nil
	case !frontend.Retriable(err) && ctx.Err() == nil:
		return true, frontend.ReadRequest("follow the command", w.Namespace, w.unit).Explain(err)
	default:
		w.progress.Show("no response from the server; retrying")
	}
	return false, nil
}

// destination returns the state in which a command ends, such as Held for HOLD, or "" if the ISA-88 state machine has no such command. A
// command ends in the same state wherever it begins, so any state that allows the command gives the answer.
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

// leadsTo reports whether state is the transient state that ends in goal, as Holding ends in Held.
func leadsTo(state, goal v1alpha1.UnitState) bool {
	next, ends := isa88.Completed(isa88.State(state))
	return ends && v1alpha1.UnitState(next) == goal
}

// runEnded reports whether the state is Completing or Complete.
func runEnded(state v1alpha1.UnitState) bool {
	return isa88.HoldOf(isa88.State(state)) == isa88.Complete
}
