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

	// changeBurst and changeInterval limit the reported states that may cause a write of the Unit's status.
	// Otherwise a compromised pod could overload the store. The next check of the contact handles the latest of the others.
	changeBurst    = 100
	changeInterval = 100 * time.Millisecond

	// lastReconnect is short because the next desired state may be a hold.
	lastReconnect = time.Second
)

// session is the connection to one runtime pod. It has four goroutines: follow receives the reported state, send sends the desired state,
// and syncAlarms and syncEvents exchange alarms and events.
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
	// lastEventAt is the result of lastEvent, or nil. Only syncEvents uses it.
	lastEventAt *time.Time
	// dismissed has the occurrences of the last DismissAlarms, or nil.
	dismissed atomic.Pointer[[]string]
	// sentAlarms belongs to syncAlarms.
	sentAlarms sentAlarms

	mu sync.Mutex
	// desired is the state to send, or nil.
	desired *runtimeapi.DesiredState
	// lastDesired is the last desired state for the pod's Unit, or nil. It stays after forget.
	lastDesired *runtimeapi.DesiredState
	lease       lease
	// deletedAt is the time of the first call of end. endingSince is the time at which it requested hold values.
	deletedAt, endingSince time.Time
	// replacedAt is the time since which desired states name another active runtime, or zero.
	replacedAt time.Time
	// interrupt cancels the current request.
	interrupt context.CancelFunc
	reported  runtimeapi.ReportedState
	alarms    alarmList
	// lastReportedAt is the time of the last reported state, lastAcceptedAt that of the last desired state that the runtime accepted.
	lastReportedAt, lastAcceptedAt time.Time
	// answeredAt is the time of the listening clock from which Contact.Silent counts.
	answeredAt time.Duration
	// inContact is the last result of contact.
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

// setDesired sets the desired state. It cancels a request with a different one, because the runtime may answer slowly and the new one may
// be a hold.
func (s *session) setDesired(desired runtimeapi.DesiredState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// After end has been called, the requests no longer depend on s.desired.
	sending := s.interrupt != nil && s.endingSince.IsZero()
	replacesRequest := sending && s.desired != nil
	if replacesRequest && !sameTask(*s.desired, desired) {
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

// sameTask reports whether two desired states differ only in fields that are not urgent, so that the newer one can wait for the response
// to the older one. It excludes these fields from the comparison by making them equal in its copies.
func sameTask(a, b runtimeapi.DesiredState) bool {
	a.Revision = b.Revision
	a.Written = b.Written
	a.Check = b.Check
	a.Bypasses = b.Bypasses
	a.OutOfService = b.OutOfService
	return reflect.DeepEqual(a, b)
}

// grantsLease reports whether a desired state is a lease for this runtime. It may be nil.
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
	if s.endingSince.IsZero() {
		if s.atRest() {
			return true
		}
		if s.lastDesired == nil && s.lastReportedAt.IsZero() {
			// After a restart of the server, only the first reported state shows whether the Unit was Idle.
			return s.clock.Since(s.deletedAt) >= runtimeapi.EndLimit
		}
		s.endingSince = s.clock.Now()
		if s.interrupt != nil {
			s.interrupt()
		}
		s.wake()
	}
	aborting := echoed != nil && echoed.State == isa88.Aborting
	done := s.reported.Applied && s.reported.AtGoal()
	aborted := aborting && done
	return aborted || s.clock.Since(s.endingSince) >= runtimeapi.EndLimit
}

// atRest reports whether the runtime needs no desired state to write hold values. The caller holds mu.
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
	if s.endingSince.IsZero() {
		return s.desired
	}
	return s.abortingState()
}

// abortingState returns the desired state for a deleted Unit, for which no controller sets one. It continues the state that the runtime has
// accepted and the last one from the controller. The latter wins, unless the runtime is already aborting. The caller holds mu.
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
			// Log a repeated error once, and only if the program has started.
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

// beginSend returns the desired state to send, if any. A new one calls interrupt.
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
	// Count the report as an answer also if the runtime lacks the Unit's configuration. It cannot accept a desired state then, but a
	// failover to another pod would not help.
	if s.accepts() || reported.Runtime.UID != s.desired.UID {
		s.answeredAt = s.listening.now()
	}
	// Record only the progress of the active runtime, which has taken over the previous progress. Skip a replaced runtime, although it may
	// still believe that it is active.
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
	// pending is true if a change was not reported yet.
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

// check reports changes of the contact and delayed changes.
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
		return false
	default:
		return s.accepts()
	}
}

// accepts reports whether the runtime accepts the desired state, or there is none.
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

// sameReportedState reports whether two reported states are equal except for their times, progress and events.
func sameReportedState(a, b runtimeapi.ReportedState) bool {
	a.Runtime.Time = b.Runtime.Time
	a.Runtime.Uptime = b.Runtime.Uptime
	a.Progress = b.Progress
	a.Events = b.Events
	return reflect.DeepEqual(a, b)
}
