package runtimelink

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"time"

	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file is the sending half of a session. It repeats the desired state of the Unit. Each request can renew the active runtime's lease.

// setDesired sets the desired state, and wakes the sender. If an older state is still being sent and the change is urgent, it cancels that
// request: a hold must not wait for a slow response.
func (s *session) setDesired(desired runtimeapi.DesiredState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mustInterruptFor(desired) {
		s.interrupt()
	}
	s.desired = &desired
	if desired.UID == string(s.pod.unitUID) {
		s.lastDesired = &desired
		s.setReplacedAt(desired.ActiveRuntime)
	}
	s.wake()
}

// mustInterruptFor reports whether a request is under way for which a new desired state cannot wait. The caller holds mu.
func (s *session) mustInterruptFor(next runtimeapi.DesiredState) bool {
	if s.interrupt == nil {
		return false // no request is under way
	}
	if !s.abortingSince.IsZero() {
		return false // the request aborts a deleted Unit, and does not depend on s.desired
	}
	return s.desired != nil && !sameUrgentFields(*s.desired, next)
}

// setReplacedAt notes since when another runtime has been the active one. active is "" if there is none. The caller holds mu.
func (s *session) setReplacedAt(active string) {
	if active == string(s.pod.uid) {
		s.replacedAt = time.Time{}
	} else if active != "" {
		s.replacedAt = cmp.Or(s.replacedAt, s.clock.Now())
	}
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

// forget removes the desired state.
func (s *session) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.desired = nil
}

func (s *session) wake() { wakeup.Send(s.wakeups) }

// send sends the desired state at once, every runtimeapi.KeepAlive, and again soon after an error.
func (s *session) send(ctx context.Context) {
	log := klog.FromContext(ctx).WithValues("unit", klog.KRef(s.unit.Namespace, s.unit.Name))
	retryDelay := wire.FirstDelay
	loggedError := ""
	for {
		err := s.sendDesired(ctx)
		wait := wire.UntilBeat(s.clock.Now(), runtimeapi.KeepAlive)
		if errors.Is(err, context.Canceled) {
			// A new desired state or the end of the session canceled the request.
			wait = 0
		} else if err != nil {
			// Log a repeated error only once. Log nothing before the first reported state, because errors are normal while the pod starts.
			text := err.Error()
			if text != loggedError && s.state().Reported.Runtime.BootID != "" {
				loggedError = text
				log.Info("The runtime did not accept the desired state", "address", s.pod.address, "err", text)
			}
			s.reportCertificateError(err)
			wait = retryDelay
			retryDelay = min(2*retryDelay, maxReconnectDelay)
		} else {
			retryDelay = wire.FirstDelay
			loggedError = ""
		}
		timer := s.clock.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-s.wakeups:
			timer.Stop()
			retryDelay = wire.FirstDelay
		case <-timer.C():
		}
	}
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
		s.recordUptime(response.Runtime)
	}
	s.mu.Unlock()
	s.check()
	return err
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
	desired.LeaseStart = s.lease.renew(s.grantsLease(current), s.clock.Now())
	desired.Previous = s.progresses.previous(s.pod.unitUID)
	desired.Probes = s.probes()
	s.interrupt = interrupt
	return desired, true
}

// current returns the desired state to send, or nil. The caller holds mu.
func (s *session) current() *runtimeapi.DesiredState {
	if s.abortingSince.IsZero() {
		return s.desired
	}
	return s.abortingState()
}

// grantsLease reports whether a desired state, which may be nil, permits the runtime of this session to start equipment.
func (s *session) grantsLease(desired *runtimeapi.DesiredState) bool {
	if desired == nil {
		return false
	}
	return desired.ActiveRuntime == string(s.pod.uid) && desired.Phase.GrantsLease()
}
