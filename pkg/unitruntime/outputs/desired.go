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
		o.locked(func() {
			o.stop.attempt.End()
			o.stop = unitStop{}
		})
		o.commit(nil /* desired */, nil /* decision */, false /* fromServer */)
	}
}

// StepDown ends the open pulses at once, and forbids all other writes until the process exits.
func (o *Outputs) StepDown() {
	o.options.Log.Info("This runtime steps down", "pod", o.options.PodUID)
	o.update(func(m *mode) { m.SteppedDown = true })
}
