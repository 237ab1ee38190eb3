package outputs

import (
	"context"
	"reflect"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// When an interlock trips or a batch reaches its amount, the equipment must stop even if the server is unavailable. So the runtime ends the
// run itself. This local decision stays in effect until the server has acknowledged it, even if its cause disappears.
//
// A local decision either holds the Unit (stops the equipment because of a fault, and lists the causes), or completes the run (the Unit's
// condition completeWhen is true). This file collects the findings for permit.Role.Decide, and applies the result.

// supervise holds or completes the Unit when that is due, and evaluates its stop, until ctx ends.
func (o *Outputs) supervise(ctx context.Context) {
	changed, cancel := o.options.Conditions.Changes.Subscribe()
	defer cancel()
	for o.options.Conditions.Wait(ctx, wakeup.UntilTick(o.now(), tick), changed) {
		o.decideIfDue()
		o.superviseRunOn()
	}
}

// decideIfDue evaluates the run and the stop once. If there is a new local decision, or the failed stop has changed, it saves and applies
// that.
func (o *Outputs) decideIfDue() {
	o.commitMu.Lock()
	defer o.commitMu.Unlock()
	m := o.mode()
	decision := o.nextDecision(m)
	o.locked(func() { o.assessStop(o.now()) })
	if decision != m.Decision || o.failedStop() != o.saved.FailedStop {
		// Keep the desired state and FromServer. commit reads the failed stop itself.
		o.commit(m.Desired, decision, m.FromServer)
	}
}

// nextDecision returns a new local decision if the run must end, and otherwise m.Decision, which may be nil. m is a snapshot of the
// current mode, or a mode that is about to apply. As a side effect, it stores what it has observed in o.current. The caller holds commitMu.
func (o *Outputs) nextDecision(m *mode) *runtimeapi.LocalDecision {
	run := m.run()
	o.locked(func() {
		run.StopLate = o.stopIsLate()
		run.StopFails = o.stopFails()
	})
	verdict := o.options.Conditions.Evaluate(run)
	found := m.findings(verdict, o.options.Failed())
	now := o.now()
	o.mu.Lock()
	defer o.mu.Unlock()
	found.StopFailed = o.stop.failed != nil
	var decision *runtimeapi.LocalDecision
	// Only the active runtime has outputs to hold.
	if m.IsActive() {
		found.StoppedByOther = o.stop.failoverCheck.observe(m, m.checkSafeWhen(o.options.Conditions.Feedback(), now).trusted)
		found.Lost = append(m.lostOutputs(), m.abandonedEquipment()...)
		decision = m.Decide(found, now)
		m.AddHiddenCauses(decision, found, now)
	}
	if decision == nil && m.seesQuietUnit(verdict) {
		// No cause exists now, so this runtime will witness the beginning of the next one. Only a witness may execute the sequence of a
		// local decision, because it knows that no previous runtime has already executed some of the steps.
		o.current.witness = true
	}
	o.storeFindings(m, verdict, found.Failed)
	if decision == nil {
		return m.Decision
	}
	o.announceDecision(m, decision, now)
	return decision
}

// findings returns the findings that need no lock.
func (m *mode) findings(verdict conditions.Verdict, failed []string) permit.Findings {
	found := permit.Findings{
		Goal: m.goal, FaultWouldHold: m.faultWouldHold(), Failed: failed,
		Tripped: verdict.Tripped, Tolerated: verdict.Tolerated, CounterProblem: verdict.CounterProblem, Completion: verdict.Completion,
	}
	if m.startOrResetFailed() {
		found.FailedSequence = &m.execution.SequenceStatus
	}
	return found
}

// storeFindings keeps the verdict and the failed devices in the current mode. The caller holds the lock.
func (o *Outputs) storeFindings(m *mode, verdict conditions.Verdict, failed []string) {
	// While the run lasts, remember its failed devices. Only a device that fails later cuts a long stop sequence short (see hasFault).
	if m.faultWouldHold() {
		o.current.failedInRun = failed
	}
	if o.current.evaluatedConfig != m.config || !reflect.DeepEqual(verdict, o.current.verdict) {
		// Set the fields directly, because Outputs.update would wake the writers of all devices.
		o.current.verdict = verdict
		o.current.evaluatedConfig = m.config
		o.options.Changes.Notify()
	}
}

// announceDecision gives a new local decision its ID and time, and reports it to the log, the metrics and the conditions. The caller holds
// the lock.
func (o *Outputs) announceDecision(m *mode, decision *runtimeapi.LocalDecision, now time.Time) {
	decision.ID = o.options.NewID()
	decision.At = now
	decision.InCompleting = m.goal == v1alpha1.SequenceComplete
	o.options.Log.Info("The runtime ends the run", "id", decision.ID, "causes", decision.Causes, "completion", decision.Completion)
	// The metric counts only the holds that the runtime decides without the server's supervision.
	if decision.Holds() && m.Unsupervised(now) {
		o.options.Metrics.LocalDecisions.Inc()
	}
	// The monitor of the conditions discards its readings of safeWhen when it learns that the run has ended. So inform it now. By the time
	// that the local decision is saved, it could have readings that show stopped equipment, and would discard those.
	decided := *m
	decided.Decision = decision
	o.options.Conditions.Enter(decided.run())
}

// seesQuietUnit reports whether the runtime knows that the Unit has no cause to hold or complete now. During a run, it knows that once all
// conditions are decided, or if the previous runtime has handed the run over in a planned move.
func (m *mode) seesQuietUnit(verdict conditions.Verdict) bool {
	switch {
	case !m.inCharge() || m.Decision != nil:
		return false
	case isa88.Holdable(m.Desired.State):
		// A run is in progress.
		return verdict.Settled || m.switchedOver
	default:
		return true
	}
}

// lostOutputs returns a cause for each Output that no longer has its expected value in a run, up to maxCauses. The caller holds the lock.
func (m *mode) lostOutputs() []runtimeapi.HoldCause {
	const maxCauses = 8
	if !m.supervisesOutputs() {
		return nil
	}
	var causes []runtimeapi.HoldCause
	for w, p := range m.points() {
		switch {
		case !p.IsOutput() || !p.IsLost():
			// Only an Output that has lost its value holds the Unit.
		case p.WriteOnce() || !w.stop.TakesPart():
			// The tag's onDifference allows another value, or people may be working on the device.
		case len(causes) < maxCauses:
			causes = append(causes, runtimeapi.HoldCause{
				Cause: v1alpha1.HoldCauseOutput, Object: p.Tag.Path(), Message: p.Tag.Path() + " has lost its value: " + p.Commanded.Lost,
			})
		}
	}
	return causes
}

// superviseRunOn is called periodically. It cuts a long stop sequence short after a fault, and enforces the safe values at dueAt.
func (o *Outputs) superviseRunOn() {
	m := o.mode()
	now := o.now()
	switch dueAt := m.runOn.DueAt; {
	case m.holdEndsSooner(now) && m.hasFault(o.options.Failed(), now):
		o.options.Log.Info("A fault ends the stop sequence; the hold sequence follows")
		o.update(func(current *mode) {
			// m is an earlier copy. The same epoch means that the same sequence is still running.
			if current.epoch == m.epoch {
				current.changeToHoldSteps(now)
			}
		})
	case !dueAt.IsZero() && !now.Before(dueAt):
		// Further safe values are due. An empty update calls followRunOn, which enforces them.
		o.update(func(*mode) {})
	}
}
