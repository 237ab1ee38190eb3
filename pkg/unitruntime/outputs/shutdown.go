package outputs

import (
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// Equipment must not keep running without a runtime. So after SIGTERM, the runtime goes on until another runtime has taken over, or the
// equipment has stopped. A node that shuts down kills it early, so the times count from the signal, with or without the server:
//
//	8 s to 15 s   the runtime holds the Unit, so that the waits of the hold sequence end at 16 s
//	16 s          the remaining steps are dropped, and each device gets its safe values and stop commands
//	30 s          the runtime gives up

const (
	// minStandbyWait is the time in which a standby runtime normally takes over. A long hold sequence must not make each move a hold.
	minStandbyWait = 8 * time.Second
	// maxStandbyWait leaves a second for the writes of a hold sequence without waits.
	maxStandbyWait = runtimeapi.StopLimit - stepsOverrun
	// stepsOverrun is how long after runtimeapi.StopLimit a sequence may end. Its writes take a moment in addition to its waits.
	stepsOverrun = time.Second
	// deletedStopLimit leaves the last seconds for the safe values.
	deletedStopLimit = runtimeapi.EndLimit - 4*time.Second
)

// AwaitEnd is called when the pod is asked to terminate. It returns when the process may exit, at the latest after runtimeapi.EndLimit.
func (o *Outputs) AwaitEnd(ctx context.Context) {
	asked := o.now()
	for ctx.Err() == nil {
		elapsed := o.now().Sub(asked)
		// Compute the time again in each pass, because an edit can change the hold sequence.
		holdAfter := standbyWait(o.mode().duration(v1alpha1.SequenceHold))
		next := holdAfter
		if elapsed >= holdAfter {
			next = runtimeapi.StopLimit
			o.locked(func() { o.current.Ending = true })
			o.decideIfDue()
		}
		m := o.mode()
		limit := m.stopLimit()
		deadline := asked.Add(limit + stepsOverrun)
		// Each pulse delays the next stop command of its device, so a sequence with pulses is cut short earlier.
		late := m.executes() && elapsed >= limit-m.remainingPulses() && !m.stepsEndBefore(deadline, o.now())
		if late || elapsed >= limit {
			o.endWaits()
		}
		if late {
			// The safe values and the remaining stop commands follow.
			o.advance(m.epoch, v1alpha1.SequenceFailed, m.execution.Step, "the runtime had to end", nil /* failedWrite */)
		}
		if elapsed >= runtimeapi.StopLimit {
			next = runtimeapi.EndLimit
		}
		if done := o.await(ctx, min(tick, next-o.now().Sub(asked)), o.mayEnd); done {
			break
		}
		if elapsed >= runtimeapi.EndLimit {
			o.options.Log.Info("Time limit reached: the program ends although devices may not have their safe values")
			break
		}
	}
	if o.waits.Err() != nil {
		// The result of the run cannot wait for its usual time.
		o.locked(o.recordResult)
	}
}

// standbyWait returns how long a runtime that was asked to end waits for a standby runtime. hold is the duration of the hold sequence.
func standbyWait(hold time.Duration) time.Duration {
	return min(max(runtimeapi.StopLimit-hold, minStandbyWait), maxStandbyWait)
}

// mayEnd reports whether the Unit is at rest, another runtime has taken over, or the equipment is in its safe state.
func (o *Outputs) mayEnd() bool {
	m := &o.current
	o.assessStop(o.now())
	if !m.IsActive() || !isa88.Active(m.Desired.State) {
		return true
	}
	holdInEffect := m.holds() && m.stored
	return holdInEffect && o.assessSafeState().AtGoal() && !m.serverAwaitsResult(o.now())
}

// serverAwaitsResult reports whether a server in contact has yet to store how the sequence of an active Unit has ended. The next runtime
// would then report the sequence as failed. The server stores the result before it leaves the state, as from Holding to Held.
func (m *mode) serverAwaitsResult(now time.Time) bool {
	inContact := m.FromServer && now.Sub(m.LastContact) <= runtimeapi.ContactTimeout
	return inContact && m.execution != nil && m.Desired.State != isa88.Held && !m.Desired.Deleted
}

// stopLimit returns how long after SIGTERM a sequence may wait. The pod of a deleted Unit gets its whole grace period.
func (m *mode) stopLimit() time.Duration {
	if m.Desired != nil && m.Desired.Deleted {
		return deletedStopLimit
	}
	return runtimeapi.StopLimit
}

// remainingPulses returns the sum of the pulses that a running stop sequence has yet to begin.
func (m *mode) remainingPulses() time.Duration {
	if !m.execution.Name.EndsWithSafeValues() {
		return 0
	}
	steps := slices.Clone(m.execution.steps[m.execution.Step:])
	return m.durationOf(slices.DeleteFunc(steps, func(step v1alpha1.Step) bool { return step.Write == nil })...)
}

// stepsEndBefore reports whether the remaining waits of the sequence end before a deadline, and no device delays its current step.
func (m *mode) stepsEndBefore(deadline, now time.Time) bool {
	e := m.execution
	stepEnd := e.stepBegan.Add(m.durationOf(e.steps[e.Step-1]))
	if now.Sub(stepEnd) >= stepsOverrun {
		return false
	}
	return times.Later(stepEnd, now).Add(m.durationOf(e.steps[e.Step:]...)).Before(deadline)
}
