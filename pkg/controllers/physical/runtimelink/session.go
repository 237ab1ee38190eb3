package runtimelink

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/field/wire"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const (
	// silence is the time without reports after which contact is lost: three heartbeats. A shorter interruption has no effect.
	silence = wire.StaleAfter
	// orderAge is the maximum age of the last order that the runtime took. After that the runtime assumes that the server is lost.
	orderAge = runtimeapi.Contact

	// changeBurst and changeInterval limit the reports that may cause a write of the Unit's status.
	// Otherwise a compromised pod could overload the store. The next check of the contact handles the latest of the others.
	changeBurst    = 100
	changeInterval = 100 * time.Millisecond

	// lastReconnect is short because the next order may be to hold.
	lastReconnect = time.Second
)

// session is the connection to one pod.
type session struct {
	unit types.NamespacedName
	pod  podFacts

	runtime   Runtime
	clock     clock.WithTicker
	startedAt time.Time
	delays    *delays
	// changed is called without the lock and must not block. distrusted is called after each handshake that failed because of a
	// certificate.
	changed    func(types.NamespacedName)
	distrusted func(namespace string)

	cancel  context.CancelFunc
	running sync.WaitGroup
	// wakeups wakes the sender.
	wakeups chan struct{}

	mu    sync.Mutex
	order *runtimeapi.Order
	// orderedState is the state in the last order for the pod's Unit, or empty. It stays after forget.
	orderedState isa88.State
	// deletedAt is the time of the first call of end. endingSince is the time at which it ordered hold values.
	deletedAt, endingSince time.Time
	// interrupt cancels the current request.
	interrupt context.CancelFunc
	report    runtimeapi.Report
	// lastReportAt is the time of the last report, lastOrderAt that of the last order that the runtime took.
	lastReportAt, lastOrderAt time.Time
	// inContact is the last reported state.
	inContact bool
	// terminating is true while the pod is being deleted.
	terminating bool
	changes     changeLimit
}

// start begins to receive reports and to send the order.
func (s *session) start(ctx context.Context, order *runtimeapi.Order) {
	ctx, s.cancel = context.WithCancel(ctx)
	if order != nil {
		s.setOrder(*order)
	}
	unit := failure.Unit.Named(s.unit)
	s.running.Go(func() { failure.GuardLoop(ctx, s.clock, "reports of "+string(s.pod.uid), unit, s.follow) })
	s.running.Go(func() { failure.GuardLoop(ctx, s.clock, "orders to "+string(s.pod.uid), unit, s.send) })
}

// stop returns when all goroutines of the session have ended.
func (s *session) stop() {
	s.cancel()
	s.running.Wait()
	s.runtime.Close()
}

// setOrder sets the order. It cancels a request with a different order, because the runtime may answer slowly and the new order may be to
// hold.
func (s *session) setOrder(order runtimeapi.Order) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.order != nil && s.order.Handover && s.order.Writer == order.Writer {
		// The runtime has not taken the order that this one replaces.
		order.Handover = true
	}
	if s.interrupt != nil && s.endingSince.IsZero() && s.order != nil && !s.order.SameTask(&order) {
		s.interrupt()
	}
	s.order = &order
	if order.UID == string(s.pod.unitUID) {
		s.orderedState = order.State
	}
	s.wake()
}

// forget removes the order.
func (s *session) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.order = nil
}

// end makes the runtime write its hold values. It reports whether the pod may be deleted: the Unit was at rest, the equipment is in its
// safe state, or runtimeapi.EndLimit has passed.
func (s *session) end() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deletedAt.IsZero() {
		s.deletedAt = s.clock.Now()
	}
	report := s.report.Order
	if s.endingSince.IsZero() {
		if s.atRest() {
			return true
		}
		if s.orderedState == "" && s.lastReportAt.IsZero() {
			// After a restart of the server, only the first report shows whether the Unit was Idle.
			return s.clock.Since(s.deletedAt) >= runtimeapi.EndLimit
		}
		s.endingSince = s.clock.Now()
		if s.interrupt != nil {
			s.interrupt()
		}
		s.wake()
	}
	aborted := report != nil && report.State == isa88.Aborting && s.report.Applied && s.report.AtGoal()
	return aborted || s.clock.Since(s.endingSince) >= runtimeapi.EndLimit
}

// atRest reports whether the runtime needs no order to write hold values. The caller holds mu.
func (s *session) atRest() bool {
	reported := s.report.Order
	reportedActive := reported != nil && isa88.Active(reported.State)
	orderedActive := s.order != nil && isa88.Active(s.order.State)
	if reportedActive || orderedActive {
		return false
	}
	// An old report is not enough: a silent runtime may have taken a later order.
	recentlyReported := s.contact() && reported != nil
	return s.orderedState == isa88.Idle || recentlyReported
}

// current returns the order to send, or nil. The caller holds mu.
func (s *session) current() *runtimeapi.Order {
	if s.endingSince.IsZero() {
		return s.order
	}
	order := &runtimeapi.Order{UID: string(s.pod.unitUID), State: isa88.Aborting}
	if last := s.report.Order; last != nil && last.State == isa88.Aborting {
		order.Revision = last.Revision
		order.Writer = last.Writer
		order.Skipped = last.Skipped
		return order
	}
	for _, before := range []*runtimeapi.Order{s.report.Order, s.order} {
		if before != nil {
			order.Revision = max(order.Revision, before.Revision+1)
			order.Writer = before.Writer
			order.Skipped = before.Skipped
		}
	}
	return order
}

func (s *session) wake() {
	select {
	case s.wakeups <- struct{}{}:
	default:
	}
}

// send sends the order at once, every runtimeapi.KeepAlive, and again soon after an error.
func (s *session) send(ctx context.Context) {
	log := klog.FromContext(ctx).WithValues("unit", klog.KRef(s.unit.Namespace, s.unit.Name))
	pause := wire.FirstDelay
	logged := ""
	for {
		wait := runtimeapi.KeepAlive
		if err := s.sendOrder(ctx); errors.Is(err, context.Canceled) {
			// A new order or the end of the session canceled the request.
			wait = 0
		} else if err != nil {
			// Log a repeated error once, and only if the program has started.
			text := err.Error()
			if text != logged && s.state().Report.Runtime.BootID != "" {
				logged = text
				log.Info("The runtime did not take an order", "address", s.pod.address, "err", text)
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

// beginOrder returns the order to send, if any. A new order calls interrupt.
func (s *session) beginOrder(interrupt context.CancelFunc) (runtimeapi.Order, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	current := s.current()
	if current == nil {
		return runtimeapi.Order{}, false
	}
	order := *current
	order.Heard = s.report.Runtime.Uptime
	order.Delays = s.delays.encode(s.unit)
	if s.lastReportAt.IsZero() {
		// The runtime cannot know the age of this order. It is repeated after the first report.
		order.Contested = true
	}
	s.interrupt = interrupt
	return order, true
}

// sendOrder sends the current order, if any.
func (s *session) sendOrder(ctx context.Context) error {
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	order, ok := s.beginOrder(interrupt)
	if !ok {
		return nil
	}

	_, err := s.runtime.Put(ctx, order)

	s.mu.Lock()
	s.interrupt = nil
	if err == nil {
		s.lastOrderAt = s.clock.Now()
		if order.Handover && s.order != nil {
			s.order.Handover = false
		}
	}
	s.mu.Unlock()
	s.check()
	return err
}

// follow receives reports. After an error it connects again, with growing delays.
func (s *session) follow(ctx context.Context) {
	wire.Follower[runtimeapi.Report]{
		Watch: s.runtime.WatchReports,
		Received: func(report runtimeapi.Report, first bool) {
			s.receive(report)
			if first {
				// The runtime may have restarted without an order.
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

// receive handles a report.
func (s *session) receive(report runtimeapi.Report) {
	s.delays.record(s.unit, &report)
	if s.storeReport(report) {
		s.changed(s.unit)
	}
}

// storeReport stores a report, and returns true if the Unit must be reconciled now.
func (s *session) storeReport(report runtimeapi.Report) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := !sameReport(s.report, report)
	s.report = report
	s.lastReportAt = s.clock.Now()
	contact := s.contact()
	changed = changed || contact != s.inContact
	s.inContact = contact
	if changed && !s.changes.allow(s.clock.Now()) {
		changed = false
		s.changes.pending = true
	}
	return changed
}

// changeLimit enforces changeBurst and changeInterval.
type changeLimit struct {
	// nextAt is the time at which the next report may cause a change.
	nextAt time.Time
	// pending is true if a change was not reported yet.
	pending bool
}

// allow reports whether a report may cause a change now.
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

// contact reports whether the runtime sends reports, takes orders and belongs to the Unit.
func (s *session) contact() bool {
	now := s.clock.Now()
	switch {
	case s.lastReportAt.IsZero() || now.Sub(s.lastReportAt) > silence:
		return false
	case s.pod.unitUID != "" && s.report.Runtime.UID != string(s.pod.unitUID):
		// It has no configuration yet, or belongs to a deleted Unit of this name.
		return false
	case s.order == nil:
		return true
	default:
		return s.report.Runtime.UID == s.order.UID && !s.lastOrderAt.IsZero() && now.Sub(s.lastOrderAt) <= orderAge
	}
}

// silence returns the time since the last report.
func (s *session) silence() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lastReportAt.IsZero() {
		return s.clock.Since(s.startedAt)
	}
	return s.clock.Since(s.lastReportAt)
}

// setTerminating reports whether the value changed.
func (s *session) setTerminating(terminating bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.terminating
	s.terminating = terminating
	return before != terminating
}

// state returns the current state of the runtime.
func (s *session) state() Contact {
	silent := s.silence()
	s.mu.Lock()
	defer s.mu.Unlock()
	return Contact{
		Pod:         s.pod.name,
		UID:         s.pod.uid,
		Created:     s.pod.created,
		Terminating: s.terminating,
		Report:      s.report,
		InContact:   s.contact(),
		Silent:      silent,
	}
}

// sameReport reports whether two reports are equal except for their times and delays.
func sameReport(a, b runtimeapi.Report) bool {
	a.Runtime.Time = b.Runtime.Time
	a.Runtime.Uptime = b.Runtime.Uptime
	a.Delays = b.Delays
	return reflect.DeepEqual(a, b)
}
