package outputs

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// When an interlock trips or a batch reaches its amount, the equipment must stop even if the server is unavailable. So the runtime ends the
// run itself. This local decision stays in effect until the server has acknowledged it, even if its cause disappears.
//
// A local decision either holds the Unit (stops the equipment because of a fault, and lists the causes), or completes the run (the Unit's
// condition completeWhen is true). This file decides when to create one.

// stepsGrace is how long the process still executes the steps of a sequence after its pod was asked to terminate. The remaining 4 s are
// reserved for writing the safe values of the Outputs.
const stepsGrace = runtimeapi.EndLimit - 4*time.Second

// findings are what the runtime has observed of a run.
type findings struct {
	// verdict is the state of the interlocks and of completeWhen.
	verdict conditions.Verdict
	// failed are the required devices that have failed.
	failed []string
	// lost has a cause for each Output that no longer has its expected value, and for each device that a user has taken out of service
	// while its equipment runs.
	lost []runtimeapi.HoldCause
	// stoppedByOther is true if a previous runtime seems to have stopped the equipment. See failoverCheck.
	// stopFailed is true if equipment kept moving after the last stop, and no user has sent CLEAR since.
	stoppedByOther, stopFailed bool
}

// supervise holds or completes the Unit when that is due, and evaluates its stop, until ctx ends.
func (o *Outputs) supervise(ctx context.Context) {
	changed, cancel := o.options.Conditions.Changes.Subscribe()
	defer cancel()
	for o.options.Conditions.Wait(ctx, wakeup.UntilTick(o.now(), tick), changed) {
		o.decideIfDue()
		o.superviseRunOn()
		// o.waits ends stepsGrace after a request to terminate. Fail a sequence that still runs then, so that the safe values follow.
		if m := o.mode(); m.executes() && o.waits.Err() != nil {
			o.advance(m.epoch, v1alpha1.SequenceFailed, m.execution.Step, "the runtime had to end", nil /* failedWrite */)
		}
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
	if decision != m.decision || o.failedStop() != o.saved.FailedStop {
		// Keep the desired state and fromServer. commit reads the failed stop itself.
		o.commit(m.desired, decision, m.fromServer)
	}
}

// nextDecision returns a new local decision if the run must end, and otherwise m.decision, which may be nil. m is a snapshot of the
// current mode, or a mode that is about to apply. As a side effect, it stores what it has observed in o.current. The caller holds commitMu.
func (o *Outputs) nextDecision(m *mode) *runtimeapi.LocalDecision {
	run := m.run()
	o.locked(func() { run.StopLate = o.stopIsLate() })
	found := findings{verdict: o.options.Conditions.Evaluate(run), failed: o.options.Failed()}
	now := o.now()
	o.mu.Lock()
	defer o.mu.Unlock()
	found.stopFailed = o.stop.failed != nil
	var decision *runtimeapi.LocalDecision
	// Only the active runtime has outputs to hold.
	if m.isActive() {
		found.stoppedByOther = o.stop.failoverCheck.observe(m, m.checkSafeWhen(o.options.Conditions.Feedback(), now).trusted)
		found.lost = append(o.lostOutputs(m), m.abandonedEquipment()...)
		decision = m.decide(found, now)
		m.addHiddenCauses(decision, found, now)
	}
	if decision == nil && m.seesQuietUnit(found.verdict) {
		// No cause exists now, so this runtime will witness the beginning of the next one. Only a witness may execute the sequence of a
		// local decision, because it knows that no previous runtime has already executed some of the steps.
		o.current.witness = true
	}
	o.storeFindings(m, found)
	if decision == nil {
		return m.decision
	}
	o.announceDecision(m, decision, now)
	return decision
}

// storeFindings keeps the verdict and the failed devices in the current mode. The caller holds the lock.
func (o *Outputs) storeFindings(m *mode, found findings) {
	// While the run lasts, remember its failed devices. Only a device that fails later cuts a long stop sequence short (see hasFault).
	if m.faultWouldHold() {
		o.current.failedInRun = found.failed
	}
	if o.current.evaluatedConfig != m.config || !reflect.DeepEqual(found.verdict, o.current.verdict) {
		// Set the fields directly, because Outputs.update would wake the writers of all devices.
		o.current.verdict = found.verdict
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
	o.options.Log.Info("The runtime ends the run", "latch", decision.ID, "causes", decision.Causes, "completion", decision.Completion)
	// The metric counts only the holds that the runtime decides without the server's supervision.
	if decision.Holds() && m.unsupervised(now) {
		o.options.Metrics.LocalDecisions.Inc()
	}
	// The monitor of the conditions discards its readings of safeWhen when it learns that the run has ended. So inform it now. By the time
	// that the local decision is saved, it could have readings that show stopped equipment, and would discard those.
	decided := *m
	decided.decision = decision
	o.options.Conditions.Enter(decided.run())
}

// seesQuietUnit reports whether the runtime knows that the Unit has no cause to hold or complete now. During a run, it knows that once all
// conditions are decided, or if the previous runtime has handed the run over in a planned move.
func (m *mode) seesQuietUnit(verdict conditions.Verdict) bool {
	switch {
	case !m.inCharge() || m.decision != nil:
		return false
	case isa88.Holdable(m.desired.State):
		// A run is in progress.
		return verdict.Settled || m.switchedOver
	default:
		return true
	}
}

// decide returns a local decision for the first reason to end the run, or nil if the run may go on. The caller adds the ID and the time.
//
// The order of the cases is their priority. For example, a tripped interlock holds the Unit even if completeWhen is true as well.
func (m *mode) decide(found findings, now time.Time) *runtimeapi.LocalDecision {
	hold := func(cause v1alpha1.HoldCause, object, message string) *runtimeapi.LocalDecision {
		return &runtimeapi.LocalDecision{Causes: []runtimeapi.HoldCause{{Cause: cause, Object: object, Message: message}}}
	}
	verdict := found.verdict
	// Collect all tripped interlocks now, because some are no longer checked once the Unit holds.
	trips := m.effectiveTrips(verdict, now)
	switch manual := m.desired.Manual(); {
	case !m.faultWouldHold():
		// No run is in progress, or it is already being stopped.
		return nil
	case len(trips) > 0:
		return &runtimeapi.LocalDecision{Causes: trips}
	case verdict.CounterProblem != "":
		// The counter that measures the batch cannot be trusted, so the run might never complete.
		return hold(v1alpha1.HoldCauseInterlock, v1alpha1.ObjectCompleteWhen, "completeWhen: "+verdict.CounterProblem)
	case m.startOrResetFailed():
		return hold(v1alpha1.HoldCauseSequence, string(m.execution.Name), m.execution.Describe())
	case m.unsupervised(now) && len(found.failed) > 0:
		// Normally the server decides whether a failed device holds the Unit. Without the server, the runtime must.
		decision := &runtimeapi.LocalDecision{}
		for _, name := range found.failed {
			message := "the runtime held the Unit because " + name + " failed while the server was away"
			decision.Causes = append(decision.Causes, runtimeapi.HoldCause{Cause: v1alpha1.HoldCauseDevice, Object: name, Message: message})
		}
		return decision
	case m.unsupervised(now) && !m.endRequested.IsZero():
		// The pod is terminating, and no other runtime has taken over. Equipment must not keep running without a runtime.
		return hold(v1alpha1.HoldCauseSystem, v1alpha1.ObjectRuntime,
			"the runtime held the Unit because it had to end before a standby runtime took over")
	case verdict.Completion != "" && manual != nil:
		// Only an automatic run completes. A manual run is held instead.
		return hold(v1alpha1.HoldCauseManual, v1alpha1.ObjectCompleteWhen, "the manual run has reached completeWhen: "+verdict.Completion)
	case verdict.Completion != "":
		return &runtimeapi.LocalDecision{Completion: verdict.Completion}
	case m.desired.Phase == runtimeapi.PhaseUnwatched:
		// The server has restarted and this runtime is new, so the equipment may have been without supervision for an unknown time.
		return hold(v1alpha1.HoldCauseSystem, v1alpha1.ObjectSupervision,
			"the server and the runtime were both lost, as in a power cut. Check the equipment before RESTART")
	case len(found.lost) > 0:
		return &runtimeapi.LocalDecision{Causes: found.lost}
	case manual != nil && !now.Before(manual.Until.Time):
		return hold(v1alpha1.HoldCauseManual, v1alpha1.ObjectUntil, "the time of the manual run is over")
	case found.stoppedByOther:
		return hold(v1alpha1.HoldCauseSystem, v1alpha1.ObjectOutputs, "a previous runtime may have stopped the equipment: safeWhen is true")
	case found.stopFailed && m.goal != v1alpha1.SequenceComplete:
		// The server has accepted a command such as RESTART before it learned that the previous stop had failed.
		return hold(v1alpha1.HoldCauseSystem, v1alpha1.ObjectOutputs, "the last stop failed just before the command")
	default:
		return nil
	}
}

// effectiveTrips returns a cause for each tripped interlock. It leaves out those that a user has bypassed, and the tolerated ones, which
// only restrict what users may switch on.
func (m *mode) effectiveTrips(verdict conditions.Verdict, now time.Time) []runtimeapi.HoldCause {
	var trips []runtimeapi.HoldCause
	for _, trip := range verdict.Tripped {
		if !m.desired.Bypassed(trip.Name, now) && !slices.Contains(verdict.Tolerated, trip.Name) {
			trips = append(trips, runtimeapi.CauseOfTrip(trip))
		}
	}
	return trips
}

// addHiddenCauses adds a cause of lower priority, such as a power failure, to a local decision whose causes are all failed devices. Users
// can restart in one step all Units that are held only because of devices. A Unit with a further cause must not be among them.
func (m *mode) addHiddenCauses(decision *runtimeapi.LocalDecision, found findings, now time.Time) {
	// An interlock with a BlindTag has tripped only because that tag cannot be read, so it also counts as caused by a device.
	notByDevice := func(c runtimeapi.HoldCause) bool { return c.Cause != v1alpha1.HoldCauseDevice && c.BlindTag == "" }
	if !decision.Holds() || slices.ContainsFunc(decision.Causes, notByDevice) {
		return
	}
	// decide returns only the first kind of cause. Ask it again without the findings about devices.
	found.verdict.Tripped = nil
	found.failed = nil
	if hidden := m.decide(found, now); hidden != nil {
		decision.Causes = append(decision.Causes, hidden.Causes...)
	}
}

// lostOutputs returns a cause for each Output that no longer has its expected value in a run, up to maxCauses. The caller holds the lock.
func (o *Outputs) lostOutputs(m *mode) []runtimeapi.HoldCause {
	const maxCauses = 8
	if !m.supervisesOutputs() {
		return nil
	}
	var causes []runtimeapi.HoldCause
	for w, p := range m.points() {
		switch {
		case !p.isOutput() || !p.isLost():
			// Only an Output that has lost its value holds the Unit.
		case p.writeOnce() || w.outOfService():
			// The tag's onDifference allows another value, or people may be working on the device.
		case len(causes) < maxCauses:
			causes = append(causes, runtimeapi.HoldCause{
				Cause: v1alpha1.HoldCauseOutput, Object: p.tag.Path(), Message: p.tag.Path() + " has lost its value: " + p.commanded.lost,
			})
		}
	}
	return causes
}

// unsupervised reports whether the runtime cannot count on the server: the server has been unresponsive for too long, or has not moved the
// Unit to another runtime in time after this pod was asked to terminate.
func (m *mode) unsupervised(now time.Time) bool {
	return now.Sub(m.lastContact) > runtimeapi.ContactTimeout || m.sinceEndRequest(now) > runtimeapi.SwitchoverLimit
}

// sinceEndRequest returns the time since the process was asked to end, or 0.
func (m *mode) sinceEndRequest(now time.Time) time.Duration {
	if m.endRequested.IsZero() {
		return 0
	}
	return now.Sub(m.endRequested)
}
