package runtimelink

import (
	"context"
	"reflect"

	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file is the receiving half of a session. It stores each reported state, and asks for a reconcile of the Unit if the state has
// changed.

// follow receives reported states. After an error it connects again, with backoff.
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
		MaxDelay: maxReconnectDelay,
		Clock:    s.clock,
		Log:      klog.FromContext(ctx).WithValues("unit", klog.KRef(s.unit.Namespace, s.unit.Name), "address", s.pod.address),
	}.Run(ctx)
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
	stateChanged := !sameReportedState(s.reported, reported)
	s.reported = reported
	s.receiveAlarms(reported)
	s.wakeExchanges(&reported)
	s.lastReportedAt = s.clock.Now()
	s.recordUptime(reported.Runtime)
	if s.countsAsResponse(&reported) {
		s.respondedAt = s.listening.now()
	}
	// Keep the progress, such as running timers, for the next runtime. Only the active runtime knows it. A replaced runtime may still
	// believe that it is active, and must not overwrite the progress of its successor.
	replaced := s.lastDesired != nil && s.lastDesired.ActiveRuntime != string(s.pod.uid)
	if actsAsActive(&reported) && !replaced {
		s.progresses.record(s.pod.unitUID, reported.Progress)
	}
	contact := s.hasContact()
	contactChanged := contact != s.hadContact
	s.hadContact = contact
	if !stateChanged && !contactChanged {
		return false
	}
	allowed := s.changeLimit.AllowN(s.clock.Now(), 1)
	if !allowed {
		s.changePending = true
	}
	return allowed
}

// wakeExchanges starts the exchanges of alarms and events that a reported state asks for. The caller holds mu.
//
// When a whole site fails, these requests and their TLS handshakes would delay the holds. So they wait for a later report, except during
// a takeover, a termination or an alarm flood.
func (s *session) wakeExchanges(reported *runtimeapi.ReportedState) {
	canWait := actsAsActive(reported) && reported.AlarmsKnown && !s.terminating && s.deletedAt.IsZero()
	flood := s.alarms.outdated(reported)
	if s.yields() && canWait && !flood {
		return
	}
	if reported.IsActiveRuntime || flood {
		wakeup.Send(s.alarmWakeups)
	}
	if reported.Events == runtimeapi.EventsWaiting {
		wakeup.Send(s.eventWakeups)
	}
}

// countsAsResponse reports whether a reported state resets the runtime's response timeout. A runtime that reports but accepts no desired
// state counts as unresponsive, so that it gets replaced. The caller holds mu.
func (s *session) countsAsResponse(reported *runtimeapi.ReportedState) bool {
	if s.desired == nil || s.acceptsDesired() {
		return true
	}
	// Exempt a runtime that has not loaded this Unit's configuration, because another pod would do no better.
	loadedUnit := reported.Runtime.UID
	return loadedUnit != s.desired.UID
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

// actsAsActive reports whether a runtime regards itself as the active one.
func actsAsActive(reported *runtimeapi.ReportedState) bool {
	return reported.IsActiveRuntime && !reported.SteppedDown
}
