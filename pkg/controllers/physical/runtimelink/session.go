package runtimelink

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// silence is the time without a reported state after which contact is lost: three heartbeats. A shorter interruption has no effect.
	silence = wire.StaleAfter
	// maxDesiredAge is the maximum age of the last desired state that the runtime accepted. After that the runtime assumes that the server
	// is lost.
	maxDesiredAge = runtimeapi.ContactTimeout

	// changeBurst and changeInterval limit how often reported states cause a reconcile of the Unit. Otherwise a compromised pod could
	// overload the store. A change beyond the limit is not lost: the next periodic call of check announces it.
	changeBurst    = 100
	changeInterval = 100 * time.Millisecond

	// lastReconnect is the longest pause between two attempts to reach the runtime. It is short because the next desired state may be a
	// hold.
	lastReconnect = time.Second
)

// session is the connection to one runtime pod. It has four goroutines: follow receives the reported state, send sends the desired state,
// and syncAlarms and syncEvents exchange alarms and events.
//
// A Unit has several runtimes while one replaces another, and all get the same desired state. That state names the "active runtime", which
// operates the equipment. Only the active runtime gets a "lease": the permission, for a few seconds, to start equipment.
//
// What the session sends depends on its stage:
//
//	desired is nil        nothing: the Unit's controller has set no state yet, or has withdrawn it with forget
//	desired is set        that state, at once and then every runtimeapi.KeepAlive
//	abortingSince is set  Aborting, whatever desired is: the Unit was deleted while its equipment may run (see end)
//
// The runtime is "in contact" while both directions work, that is, while lastReportedAt and lastAcceptedAt are recent (see contact).
type session struct {
	unit types.NamespacedName
	pod  podFacts

	runtime    Runtime
	clock      clock.WithTicker
	listening  *listeningClock
	progresses *progresses
	journal    Journal
	coverage   *coverage
	unitOf     func(types.NamespacedName, types.UID) *v1alpha1.Unit
	// probeAddress is Options.ProbeAddress.
	probeAddress func(namespace, module string) string
	// storedAlarms is Options.StoredAlarms.
	storedAlarms func(types.NamespacedName) ([]runtimeapi.StoredAlarm, bool)
	// changed is called without the lock and must not block. distrusted is called after each handshake that failed because of a
	// certificate.
	changed    func(types.NamespacedName)
	distrusted func(namespace string)

	cancel  context.CancelFunc
	running sync.WaitGroup
	// wakeups wakes the sender, alarmWakeups wakes syncAlarms, and eventWakeups wakes syncEvents.
	wakeups, alarmWakeups, eventWakeups chan struct{}
	// lastEventAt caches the time of the Unit's last event in the journal. It is nil until lastEvent has looked it up. Only syncEvents uses
	// it.
	lastEventAt *time.Time
	// dismissed has the ids of the alarm occurrences that the runtime may forget once they have ended. DismissAlarms sets it.
	dismissed atomic.Pointer[[]string]
	// sentAlarms is the last list of alarms that the runtime has accepted. Only syncAlarms uses it.
	sentAlarms sentAlarms

	// mu guards all fields below.
	mu sync.Mutex
	// desired is the state to send, or nil.
	desired *runtimeapi.DesiredState
	// lastDesired is the last desired state of the Unit that owns the pod, or nil. Unlike desired, it survives forget, and a new Unit with
	// the same name does not overwrite it.
	lastDesired *runtimeapi.DesiredState
	lease       lease
	// deletedAt is when the session learned that its Unit was deleted. abortingSince is when it then began to send Aborting. Both are zero
	// before that.
	deletedAt, abortingSince time.Time
	// replacedAt is the time since which the desired state names another pod as the active runtime, or zero.
	replacedAt time.Time
	// interrupt cancels the request that is sending a desired state. It is nil between two requests.
	interrupt context.CancelFunc
	reported  runtimeapi.ReportedState
	alarms    alarmList
	// lastReportedAt is the time of the last reported state, lastAcceptedAt that of the last desired state that the runtime accepted.
	lastReportedAt, lastAcceptedAt time.Time
	// answeredAt is when the runtime last showed that it works. Contact.Silent counts from then. It is a reading of the listening clock,
	// which stands still while the server stalls, so that a stall of the server causes no failover.
	answeredAt time.Duration
	// inContact is the last result of the method contact. It serves only to detect a change.
	inContact bool
	// terminating is true while the pod is being deleted.
	terminating bool
	changes     changeLimit
}

// start begins to receive the reported state and to send the desired state.
func (s *session) start(ctx context.Context, desired *runtimeapi.DesiredState) {
	ctx, s.cancel = context.WithCancel(ctx)
	if desired != nil {
		s.setDesired(*desired)
	}
	unit := failure.Unit.Named(s.unit)
	s.running.Go(func() { failure.GuardLoop(ctx, s.clock, "reported state of "+string(s.pod.uid), unit, s.follow) })
	s.running.Go(func() { failure.GuardLoop(ctx, s.clock, "desired state of "+string(s.pod.uid), unit, s.send) })
	s.running.Go(func() { failure.GuardLoop(ctx, s.clock, "alarms of "+string(s.pod.uid), unit, s.syncAlarms) })
	s.running.Go(func() { failure.GuardLoop(ctx, s.clock, "events of "+string(s.pod.uid), unit, s.syncEvents) })
}

// stop returns when all goroutines of the session have ended.
func (s *session) stop() {
	s.cancel()
	s.running.Wait()
	s.runtime.Close()
}

// setDesired sets the desired state, and wakes the sender. If an older state is still being sent and the change is urgent, it cancels that
// request: a hold must not wait for a slow response.
func (s *session) setDesired(desired runtimeapi.DesiredState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Never cancel a request that aborts a deleted Unit, because such a request does not depend on s.desired.
	sending := s.interrupt != nil && s.abortingSince.IsZero()
	replacesRequest := sending && s.desired != nil
	if replacesRequest && !sameUrgentFields(*s.desired, desired) {
		s.interrupt()
	}
	s.desired = &desired
	if desired.UID == string(s.pod.unitUID) {
		s.lastDesired = &desired
		if desired.ActiveRuntime == string(s.pod.uid) {
			s.replacedAt = time.Time{}
		} else if desired.ActiveRuntime != "" {
			s.replacedAt = cmp.Or(s.replacedAt, s.clock.Now())
		}
	}
	s.wake()
}

// sameUrgentFields reports whether two desired states differ only in fields that are not urgent, so that the newer state can wait for the
// response to the older state. It excludes these fields from the comparison by making them equal in its copies.
func sameUrgentFields(a, b runtimeapi.DesiredState) bool {
	a.Revision = b.Revision
	a.Written = b.Written
	a.Check = b.Check
	a.Bypasses = b.Bypasses
	a.OutOfService = b.OutOfService
	return reflect.DeepEqual(a, b)
}

// grantsLease reports whether a desired state, which may be nil, permits the runtime of this session to start equipment.
func (s *session) grantsLease(desired *runtimeapi.DesiredState) bool {
	if desired == nil {
		return false
	}
	return desired.ActiveRuntime == string(s.pod.uid) && desired.Phase.GrantsLease()
}

// forget removes the desired state.
func (s *session) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.desired = nil
}

// end makes the runtime of a deleted Unit abort, and so write its hold values. The caller repeats the call until it returns true, which
// means that the pod may be deleted: the Unit was at rest, the equipment is in its safe state, or runtimeapi.EndLimit has passed.
func (s *session) end() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deletedAt.IsZero() {
		s.deletedAt = s.clock.Now()
	}
	// Each report echoes the desired state that the runtime last accepted.
	echoed := s.reported.Desired
	if s.abortingSince.IsZero() {
		if s.atRest() {
			return true
		}
		if s.lastDesired == nil && s.lastReportedAt.IsZero() {
			// The server has restarted, and knows nothing about the deleted Unit. Wait for the first reported state, because a Unit that
			// was Idle must not get hold values.
			return s.clock.Since(s.deletedAt) >= runtimeapi.EndLimit
		}
		s.abortingSince = s.clock.Now()
		if s.interrupt != nil {
			s.interrupt()
		}
		s.wake()
	}
	aborting := echoed != nil && echoed.State == isa88.Aborting
	done := s.reported.Applied && s.reported.AtGoal()
	aborted := aborting && done
	return aborted || s.clock.Since(s.abortingSince) >= runtimeapi.EndLimit
}

// atRest reports whether the deleted Unit is known to have been Idle, Complete, Stopped or Aborted, so that there is nothing to abort. In
// this function, "active" means any other state. The caller holds mu.
func (s *session) atRest() bool {
	echoed := s.reported.Desired
	reportedActive := echoed != nil && isa88.Active(echoed.State)
	desiredActive := s.desired != nil && isa88.Active(s.desired.State)
	if reportedActive || desiredActive {
		return false
	}
	// An old reported state is not enough: a silent runtime may have accepted a later desired state.
	recentlyReported := s.contact() && echoed != nil
	wasIdle := s.lastDesired != nil && s.lastDesired.State == isa88.Idle
	return wasIdle || recentlyReported
}

// current returns the desired state to send, or nil. The caller holds mu.
func (s *session) current() *runtimeapi.DesiredState {
	if s.abortingSince.IsZero() {
		return s.desired
	}
	return s.abortingState()
}

// abortingState builds the desired state Aborting for a deleted Unit, which no controller handles any longer. The caller holds mu.
//
// The other fields, such as the active runtime, must stay as they were. They are copied first from the state that the runtime has accepted,
// and then from the controller's last state, which may be newer. The revision is higher than both, because the runtime refuses an old
// revision. Once the runtime has accepted Aborting, only its own state is repeated.
func (s *session) abortingState() *runtimeapi.DesiredState {
	desired := &runtimeapi.DesiredState{UID: string(s.pod.unitUID), State: isa88.Aborting}
	for _, before := range []*runtimeapi.DesiredState{s.reported.Desired, s.lastDesired} {
		if before == nil {
			continue
		}
		desired.ActiveRuntime = before.ActiveRuntime
		desired.Phase = before.Phase
		desired.Skipped = before.Skipped
		desired.Run = before.Run
		desired.FailedStop = before.FailedStop
		// If the runtime already reports Aborting, keep its revision. Otherwise the revision would grow with each request.
		if before == s.reported.Desired && before.State == isa88.Aborting {
			desired.Revision = before.Revision
			break
		}
		desired.Revision = max(desired.Revision, before.Revision+1)
	}
	return desired
}

func (s *session) wake() { wakeup.Send(s.wakeups) }

// send sends the desired state at once, every runtimeapi.KeepAlive, and again soon after an error.
func (s *session) send(ctx context.Context) {
	log := klog.FromContext(ctx).WithValues("unit", klog.KRef(s.unit.Namespace, s.unit.Name))
	pause := wire.FirstDelay
	logged := ""
	for {
		err := s.sendDesired(ctx)
		wait := wire.UntilBeat(s.clock.Now(), runtimeapi.KeepAlive)
		if errors.Is(err, context.Canceled) {
			// A new desired state or the end of the session canceled the request.
			wait = 0
		} else if err != nil {
			// Log a repeated error only once. Log nothing before the first reported state, because errors are normal while the pod starts.
			text := err.Error()
			if text != logged && s.state().Reported.Runtime.BootID != "" {
				logged = text
				log.Info("The runtime did not accept the desired state", "address", s.pod.address, "err", text)
			}
			s.reportCertificateError(err)
			wait = pause
			pause = min(2*pause, lastReconnect)
		} else {
			pause = wire.FirstDelay
			logged = ""
		}
		timer := s.clock.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-s.wakeups:
			timer.Stop()
			pause = wire.FirstDelay
		case <-timer.C():
		}
	}
}

// beginSend returns the desired state to send, with a renewed lease, or false if there is none. It stores interrupt, so that a more urgent
// state can cancel the request.
func (s *session) beginSend(interrupt context.CancelFunc) (runtimeapi.DesiredState, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	current := s.current()
	if current == nil {
		return runtimeapi.DesiredState{}, false
	}
	desired := *current
	desired.Heard = s.lease.renew(s.grantsLease(current), s.clock.Now())
	desired.Previous = s.progresses.previous(s.pod.unitUID)
	desired.Probes = s.probes()
	s.interrupt = interrupt
	return desired, true
}

// sendDesired sends the current desired state, if any.
func (s *session) sendDesired(ctx context.Context) error {
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	desired, ok := s.beginSend(interrupt)
	if !ok {
		return nil
	}

	asked := s.clock.Now()
	response, err := s.runtime.Put(ctx, desired)
	if err == nil && response.Events == runtimeapi.EventsStored {
		// The runtime has no events waiting, so the journal is complete up to the time of the request.
		const ended = false // the runtime may have more events later
		s.cover(asked, ended)
	}

	s.mu.Lock()
	s.interrupt = nil
	if err == nil {
		s.lastAcceptedAt = s.clock.Now()
		// Use only the uptime for the lease, because the rest of the response can be older than the stream.
		s.hear(response.Runtime)
	}
	s.mu.Unlock()
	s.check()
	return err
}

// hear records the runtime's uptime, from which its next lease counts. If the lease could not be renewed because the last uptime was too
// old, hear wakes the sender to renew it at once. The caller holds mu.
func (s *session) hear(info runtimeapi.RuntimeInfo) {
	if s.lease.hear(info, s.clock.Now()) && s.grantsLease(s.desired) {
		s.wake()
	}
}

// follow receives reported states. After an error it connects again, with growing delays.
func (s *session) follow(ctx context.Context) {
	wire.Follower[runtimeapi.ReportedState]{
		Watch: s.runtime.WatchReportedState,
		Received: func(reported runtimeapi.ReportedState, first bool) {
			s.receive(reported)
			if first {
				// Send the desired state at once, because the runtime may have restarted and lost it.
				s.wake()
			}
		},
		Failed:   s.reportCertificateError,
		MaxDelay: lastReconnect,
		Clock:    s.clock,
		Log:      klog.FromContext(ctx).WithValues("unit", klog.KRef(s.unit.Namespace, s.unit.Name), "address", s.pod.address),
	}.Run(ctx)
}

func (s *session) reportCertificateError(err error) {
	if wire.IsCertificateError(err) {
		s.distrusted(s.unit.Namespace)
	}
}

// receive handles a reported state.
func (s *session) receive(reported runtimeapi.ReportedState) {
	if s.storeReported(reported) {
		s.changed(s.unit)
	}
}

// storeReported stores a reported state, and returns true if the Unit must be reconciled now.
func (s *session) storeReported(reported runtimeapi.ReportedState) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := !sameReportedState(s.reported, reported)
	s.reported = reported
	s.receiveAlarms(reported)
	if reported.Events == runtimeapi.EventsWaiting {
		wakeup.Send(s.eventWakeups)
	}
	s.lastReportedAt = s.clock.Now()
	s.hear(reported.Runtime)
	// A runtime that reports but accepts no desired state counts as silent, so that it gets replaced. The exception is a runtime that has
	// not loaded this Unit's configuration (Runtime.UID is the UID of the loaded Unit): another pod would do no better. s.desired is not
	// nil here if accepts is false.
	if s.accepts() || reported.Runtime.UID != s.desired.UID {
		s.answeredAt = s.listening.now()
	}
	// Keep the progress, such as running timers, for the next runtime. Only the active runtime knows it. A replaced runtime may still
	// believe that it is active, and must not overwrite the progress of its successor.
	replaced := s.lastDesired != nil && s.lastDesired.ActiveRuntime != string(s.pod.uid)
	if actsAsActive(&reported) && !replaced {
		s.progresses.record(s.pod.unitUID, reported.Progress)
	}
	contact := s.contact()
	changed = changed || contact != s.inContact
	s.inContact = contact
	if changed && !s.changes.allow(s.clock.Now()) {
		changed = false
		s.changes.pending = true
	}
	return changed
}

// actsAsActive reports whether a runtime regards itself as the active one.
func actsAsActive(reported *runtimeapi.ReportedState) bool {
	return reported.IsActiveRuntime && !reported.SteppedDown
}

// changeLimit is a token bucket that holds changeBurst tokens, and gains one in each changeInterval.
type changeLimit struct {
	// nextAt represents the tokens: each changeInterval between nextAt and now is one token. Taking a token moves nextAt forward.
	nextAt time.Time
	// pending is true if the limit has held back a change, which check must still announce.
	pending bool
}

// allow reports whether a reported state may cause a change now.
func (l *changeLimit) allow(now time.Time) bool {
	if earliest := now.Add(-changeBurst * changeInterval); l.nextAt.Before(earliest) {
		l.nextAt = earliest
	}
	if !l.nextAt.Add(changeInterval).Before(now) {
		return false
	}
	l.nextAt = l.nextAt.Add(changeInterval)
	return true
}

// check asks for a reconcile of the Unit if contact was lost or regained, or if the rate limit has held back a change. It runs
// periodically, because a runtime that falls silent causes no event.
func (s *session) check() {
	if s.updateContact() {
		s.changed(s.unit)
	}
}

// updateContact records the state of the contact, and reports whether the Unit must be reconciled now.
func (s *session) updateContact() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	contact := s.contact()
	changed := contact != s.inContact || s.changes.pending
	s.inContact = contact
	s.changes.pending = false
	return changed
}

// contact reports whether the runtime reports, accepts the desired state, and belongs to the Unit.
func (s *session) contact() bool {
	now := s.clock.Now()
	switch {
	case s.lastReportedAt.IsZero() || now.Sub(s.lastReportedAt) > silence:
		return false
	case s.pod.unitUID != "" && s.reported.Runtime.UID != string(s.pod.unitUID):
		// It has no configuration yet, or belongs to a deleted Unit of this name.
		return false
	case s.desired != nil && s.reported.Runtime.UID != s.desired.UID:
		// The Unit was deleted and created again, and this pod still serves the deleted Unit.
		return false
	default:
		return s.accepts()
	}
}

// accepts reports whether the runtime has accepted a desired state within maxDesiredAge. It is also true while there is nothing to send.
func (s *session) accepts() bool {
	return s.desired == nil || s.clock.Since(s.lastAcceptedAt) <= maxDesiredAge
}

// setTerminating records that the pod is being deleted, and reports whether that is new.
func (s *session) setTerminating() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.terminating
	s.terminating = true
	return !before
}

// state returns the current state of the runtime.
func (s *session) state() Contact {
	s.mu.Lock()
	defer s.mu.Unlock()
	reported := s.reported
	reported.Alarms = s.alarms.Alarms
	reported.AlarmCount = s.alarms.Count
	return Contact{
		Pod:         s.pod.name,
		UID:         s.pod.uid,
		Created:     s.pod.created,
		Terminating: s.terminating,
		Reported:    reported,
		InContact:   s.contact(),
		Silent:      s.listening.now() - s.answeredAt,
		Renewing:    s.grantsLease(s.desired),
		LeaseLeft:   max(s.lease.endsAt.Sub(s.clock.Now()), 0),
	}
}

// sameReportedState reports whether two reported states are equal, apart from the fields that change all the time and need no reconcile. It
// excludes these fields by making them equal in its copies.
func sameReportedState(a, b runtimeapi.ReportedState) bool {
	a.Runtime.Time = b.Runtime.Time
	a.Runtime.Uptime = b.Runtime.Uptime
	a.Progress = b.Progress
	a.Events = b.Events
	return reflect.DeepEqual(a, b)
}
