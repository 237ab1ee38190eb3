package outputs

import (
	"cmp"
	"context"
	"reflect"
	"time"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// About once a second, the server sends the runtime the desired state: the state that the Unit must have, such as Running or Held, and
// which runtime pod is the active one. This file checks that message, saves it to the disk, and puts it in effect.

// DrainTime is how long PutDesiredState waits for writes that began under the previous desired state. If they take longer, the response
// reports the new state as not applied yet. DrainTime plus saveTimeout is shorter than the request timeout of the controllers.
const DrainTime = 800 * time.Millisecond

// PutDesiredState applies a desired state from the controllers. When it returns, the state is stored and in effect, and no write that the
// state forbids is still on its way, unless a driver hangs.
func (o *Outputs) PutDesiredState(ctx context.Context, desired runtimeapi.DesiredState) *wire.Error {
	if refusal := o.accept(desired); refusal != nil {
		return refusal
	}
	o.await(ctx, DrainTime, func() bool { return o.current.drained() })
	return nil
}

// accept validates a desired state, puts it in effect, and renews the lease.
func (o *Outputs) accept(desired runtimeapi.DesiredState) *wire.Error {
	o.commitMu.Lock()
	defer o.commitMu.Unlock()
	previous := o.mode()
	if refusal := cmp.Or(o.checkUnit(desired.UID), permit.CheckDesiredState(desired, previous.Desired)); refusal != nil {
		return refusal
	}
	sentAt, sentAtKnown := o.sentAt(desired.LeaseStart)
	o.locked(func() { o.current.LastContact = times.Later(o.current.LastContact, sentAt) })
	if progress := desired.Previous; progress != nil && !previous.NamedByServer() {
		// A standby follows the wait too, because it writes safe values, and its report counts as soon as the server names it.
		o.locked(func() { o.stop.readback = safevalue.NewWait(o.now().Add(progress.ReadbackTimeLeft - progress.Age)) })
	}
	if desired.ActiveRuntime == previous.Pod && !previous.NamedByServer() {
		o.takeOver(desired, previous)
	}
	if desired.StepsDown(previous.Pod, previous.Desired) {
		o.StepDown()
	}
	desired = permit.Normalized(desired, &previous.Role)
	decision := permit.RemainingDecision(previous.Decision, &desired)
	repeated := previous.FromServer && reflect.DeepEqual(previous.Desired, &desired)
	if !repeated || decision != previous.Decision {
		o.change(&desired, decision)
	}
	// Renew the lease last, so that it cannot allow a write that this desired state forbids.
	if sentAtKnown && desired.Phase.GrantsLease() {
		o.renewLease(sentAt.Add(runtimeapi.Lease))
	}
	return nil
}

// change puts a new desired state in effect. The caller holds commitMu.
func (o *Outputs) change(desired *runtimeapi.DesiredState, decision *runtimeapi.LocalDecision) {
	o.locked(func() { o.stop.adopt(desired.FailedStop) })
	// If the Unit leaves a stopped state, record the result of the last run now, before RESET or a new run changes the values.
	if !isa88.Holds(desired.State) {
		o.recordResultIfFinished()
	}
	current := o.mode()
	if current.Desired == nil || current.Desired.State != desired.State {
		o.options.Log.Info("Desired state", "state", desired.State, "revision", desired.Revision, "episode", desired.Episode)
	}
	// Look for a new local decision on a trial copy of the mode, and commit it together with the desired state. So an interlock that is
	// already tripped holds the Unit before the desired state allows any write.
	next := *current
	next.Desired = desired
	next.Decision = decision
	next.FromServer = true
	next.schedule(current, o.now())
	o.commit(desired, o.nextDecision(&next), true /* fromServer */)
}

// sentAt returns the earliest time at which the server can have sent a desired state. The runtime puts its uptime in each report, and the
// server sends the last uptime that it has received back in the field LeaseStart. If leaseStart is 60 s, the message was sent no earlier
// than 60 s after the start of this process, whatever the server's clock shows. sentAt returns the current time and false if leaseStart is
// missing or cannot come from this process.
func (o *Outputs) sentAt(leaseStart time.Duration) (time.Time, bool) {
	if leaseStart <= 0 || leaseStart > o.Uptime() {
		return o.now(), false
	}
	return o.started.Add(leaseStart), true
}

// renewLease extends the lease, and wakes the writes that wait for one.
func (o *Outputs) renewLease(end time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.current.LeaseLeft(o.now()) == 0 {
		defer o.options.Changes.Notify()
	}
	o.current.LeaseEnd = times.Later(o.current.LeaseEnd, end)
}

// takeOver continues the work of the previous runtime, with the first desired state that names this pod.
func (o *Outputs) takeOver(desired runtimeapi.DesiredState, previous *mode) {
	if desired.Previous != nil {
		o.options.Conditions.Continue(*desired.Previous)
		// Continue the previous runtime's time to stop: 8 s left in a report that is 3 s old leave 5 s.
		left := min(desired.Previous.StopTimeLeft-desired.Previous.Age, previous.config.Logic.TimeToStop())
		o.locked(func() {
			o.stop.previousDeadline = o.now().Add(left)
			// Also take over the previous runtime's record of the values that it has been writing periodically.
			o.current.refreshed = desired.Previous.Refreshed
		})
	}
	// In a planned move (switchover), no sequence was running, so this runtime may execute the next one. Trust that only if this process
	// has already had a desired state as the standby. Otherwise it may have restarted in the middle of a sequence after the move.
	o.locked(func() { o.current.switchedOver = desired.Phase == runtimeapi.PhaseSwitchover && previous.FromServer })
}

// checkUnit refuses a request for another Unit.
func (o *Outputs) checkUnit(uid string) *wire.Error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if uid != o.unit.UID {
		return permit.Conflict("the request is for the Unit with UID %q, but this is the runtime of %s with UID %q",
			uid, o.unit.Name, o.unit.UID)
	}
	return nil
}

// commit saves a desired state, a local decision and the record of a failed stop, and puts them in effect. The order depends on the change:
//
//	a change that forbids users' writes:  activate, save, activate again as stored
//	any other change:                     save, activate as stored
//
// So a slow disk never prolongs a run, and a run does not begin before the save. If the disk fails, the runtime continues, because applying
// a desired state is more important than remembering it. The caller holds commitMu.
func (o *Outputs) commit(desired *runtimeapi.DesiredState, decision *runtimeapi.LocalDecision, fromServer bool) {
	activate := func(stored bool) {
		o.update(func(m *mode) {
			m.Desired = desired
			m.Decision = decision
			m.FromServer = fromServer
			m.stored = stored
		})
	}
	// Every path ends with this activation, also if the save is skipped or fails.
	defer activate(true /* stored */)
	s := statefile.State{Desired: desired, LocalDecision: decision, FailedStop: o.failedStop()}
	sameTask := s.SameTask(o.saved)
	// sameTask implies that both desired states exist. It ignores Stop, the progress of a stop, which must be saved too because the runtime
	// continues from it.
	if sameTask && desired.Stop == o.saved.Desired.Stop {
		// The file already asks for the same writes, so skip the save. The revision changes with every update of the Unit's status, and a
		// hold must not wait for a slow disk because of such a change.
		return
	}
	running := desired != nil && desired.State == isa88.Running
	forbidsWrites := !running || decision != nil
	if forbidsWrites && !sameTask {
		activate(false /* stored */)
	}
	o.saveState(s)
}

// saveState writes the state file, and only logs a failure. The caller holds commitMu.
func (o *Outputs) saveState(s statefile.State) {
	o.saved = s
	if err := o.options.State.Save(s); err != nil {
		// Forget the desired state, so that the next commit saves again. Keep the failed stop, because decideIfDue would otherwise retry
		// the save at every tick.
		o.saved = statefile.State{FailedStop: s.FailedStop}
		o.options.Metrics.StateErrors.Inc()
		o.options.Log.Error(err, "Could not store the desired state; it will be lost if the program restarts")
	}
}

// SetUnit sets the Unit of a new config file. The runtime steps down if the file names another active runtime: the kubelet updates the
// file even if the server cannot reach this pod. It forgets the desired state of a deleted Unit with the same name.
func (o *Outputs) SetUnit(unit configfile.Unit) {
	var previous string
	o.locked(func() {
		previous = o.unit.ActiveRuntime
		o.unit = unit
	})
	self := o.options.PodUID
	wasActive := self != "" && previous == self
	namesOther := unit.ActiveRuntime != "" && unit.ActiveRuntime != self
	if wasActive && namesOther {
		o.StepDown()
	}
	o.commitMu.Lock()
	defer o.commitMu.Unlock()
	if desired := o.mode().Desired; desired != nil && desired.UID != unit.UID {
		o.options.Log.Info("Ignoring the stored desired state of another Unit", "uid", desired.UID)
		o.locked(func() { o.stop = stop{} })
		o.commit(nil /* desired */, nil /* decision */, false /* fromServer */)
	}
}

// StepDown ends the open pulses at once, and forbids all other writes until the process exits.
func (o *Outputs) StepDown() {
	o.options.Log.Info("This runtime steps down", "pod", o.options.PodUID)
	o.update(func(m *mode) { m.SteppedDown = true })
}
