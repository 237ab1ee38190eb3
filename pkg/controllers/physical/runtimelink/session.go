package runtimelink

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// responseTimeout is the time without a reported state after which contact is lost: three heartbeats. A shorter interruption has no
	// effect.
	responseTimeout = wire.StaleAfter
	// maxDesiredAge is the maximum age of the last desired state that the runtime accepted. After that the runtime assumes that the server
	// has failed.
	maxDesiredAge = runtimeapi.ContactTimeout

	// changeBurst and changeInterval limit how often reported states cause a reconcile of the Unit. Otherwise a compromised pod could
	// overload the store. A change beyond the limit is not lost: the next periodic call of check announces it.
	changeBurst    = 100
	changeInterval = 100 * time.Millisecond

	// longestYield limits how long alarms and events wait for urgent Units. It is shorter than the 8 s for which a runtime delays the MQTT
	// messages of alarms that the server may merge.
	longestYield = 5 * time.Second

	// maxReconnectDelay is the longest pause between two attempts to reach the runtime. It is short because the next desired state may be a
	// hold.
	maxReconnectDelay = time.Second
)

// session is the connection to one runtime pod. It has four goroutines: follow receives the reported state, send sends the desired state,
// and syncAlarms and syncEvents exchange alarms and events.
//
// A Unit has several runtimes while one replaces another, and all get the same desired state. Only the active runtime gets a lease.
//
// What the session sends depends on its stage:
//
//	desired is nil        nothing: the Unit's controller has set no state yet, or has withdrawn it with forget
//	desired is set        that state, at once and then every runtimeapi.KeepAlive
//	abortingSince is set  Aborting, whatever desired is: the Unit was deleted while its equipment may run (see end)
//
// The runtime is in contact while both directions work, that is, while lastReportedAt and lastAcceptedAt are recent (see hasContact).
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
	// probeAddress returns the address of the probe that checks an IOModule.
	probeAddress func(namespace, module string) string
	// storedAlarms returns the stored Alarms of a Unit, and false until their cache has synced.
	storedAlarms func(types.NamespacedName) ([]runtimeapi.StoredAlarm, bool)
	// changed asks for a reconcile of the Unit. It is called without the lock and must not block. untrusted is called after each handshake
	// that failed because of a certificate.
	changed   func(types.NamespacedName)
	untrusted func(namespace string)
	// yields reports whether alarms and events must wait, because Units wait for a hold or a command. The caller holds mu.
	yields func() bool

	cancel  context.CancelFunc
	running sync.WaitGroup
	// wakeups wakes the sender, alarmWakeups wakes syncAlarms, and eventWakeups wakes syncEvents.
	wakeups, alarmWakeups, eventWakeups chan struct{}
	// lastEventAt caches the time of the Unit's last event in the journal. It is nil until timeOfLastEvent has looked it up. Only
	// syncEvents uses it.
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
	// respondedAt is when the runtime last showed that it works. Contact.UnresponsiveFor counts from then. It is a reading of the listening
	// clock, which pauses while the server stalls, so that a server stall causes no failover.
	respondedAt time.Duration
	// hadContact is the last result of hasContact. It serves only to detect a change.
	hadContact bool
	// terminating is true while the pod is being deleted.
	terminating bool
	changeLimit *rate.Limiter
	// changePending is true if changeLimit has held back a change, which check must still announce.
	changePending bool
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

// recordUptime records the uptime that the runtime has reported. A lease counts from such an uptime, so it cannot be renewed while the last
// one is too old. If that was the case, recordUptime wakes the sender to renew the lease at once. The caller holds mu.
func (s *session) recordUptime(info runtimeapi.RuntimeInfo) {
	if s.lease.observe(info, s.clock.Now()) && s.grantsLease(s.desired) {
		s.wake()
	}
}

func (s *session) reportCertificateError(err error) {
	if wire.IsCertificateError(err) {
		s.untrusted(s.unit.Namespace)
	}
}

// check asks for a reconcile of the Unit if contact was lost or regained, or if the rate limit has held back a change. It runs
// periodically, because a runtime that stops responding causes no event.
func (s *session) check() {
	if s.updateContact() {
		s.changed(s.unit)
	}
}

// updateContact records the state of the contact, and reports whether the Unit must be reconciled now.
func (s *session) updateContact() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	contact := s.hasContact()
	changed := contact != s.hadContact || s.changePending
	s.hadContact = contact
	s.changePending = false
	return changed
}

// hasContact reports whether the runtime reports, accepts the desired state, and belongs to the Unit.
func (s *session) hasContact() bool {
	now := s.clock.Now()
	switch {
	case s.lastReportedAt.IsZero() || now.Sub(s.lastReportedAt) > responseTimeout:
		return false
	case s.pod.unitUID != "" && s.reported.Runtime.UID != string(s.pod.unitUID):
		// It has no configuration yet, or belongs to a deleted Unit of this name.
		return false
	case s.desired != nil && s.reported.Runtime.UID != s.desired.UID:
		// The Unit was deleted and created again, and this pod still serves the deleted Unit.
		return false
	default:
		return s.acceptsDesired()
	}
}

// acceptsDesired reports whether the runtime has accepted a desired state within maxDesiredAge. It is also true while there is nothing to
// send.
func (s *session) acceptsDesired() bool {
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
	leaseLeft := max(s.lease.endsAt.Sub(s.clock.Now()), 0)
	if s.acceptedAbort() {
		leaseLeft = 0 // The runtime no longer starts anything, so a new Unit with the same name need not wait for its lease.
	}
	return Contact{
		Pod:             s.pod.name,
		UID:             s.pod.uid,
		Created:         s.pod.created,
		Terminating:     s.terminating,
		Reported:        reported,
		InContact:       s.hasContact(),
		UnresponsiveFor: s.listening.now() - s.respondedAt,
		Renewing:        s.grantsLease(s.desired),
		LeaseLeft:       leaseLeft,
	}
}
