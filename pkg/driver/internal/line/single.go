package line

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Single is a line that leads to only one device, such as a PLC.
//
// Several IOModules can describe that device. If the device fails, ten IOModules would need ten timeouts in a row to notice that. So Single
// remembers the failure of one IOModule, and gives the same error to the waiting IOModules without sending their requests.
type Single struct {
	Line   Line
	Dialer Dialer

	mu      sync.Mutex
	failure linkFailure
}

// Module is an IOModule on a Single.
type Module struct {
	Timeout time.Duration
	// Closed is true if the IOModule must send nothing.
	Closed atomic.Bool
	// responsive is true if the device responded to the last request of this IOModule.
	responsive atomic.Bool
}

// Exchange is a request with its response.
type Exchange struct {
	// Writes is true if the request changes the device.
	Writes bool
	// Trial is true if the device may ignore the request. Its failure then does not count for other IOModules.
	Trial bool
	// Send sends the request and reads the response. It is called with the line acquired, so waiting does not use up its timeout.
	Send func(ctx context.Context) *driver.Error
}

// linkFailure describes the last exchange to which the device did not respond. Any response resets it to the zero value.
type linkFailure struct {
	module *Module
	at     time.Time
	err    *driver.Error
	// forCondition is true if the exchange had driver.Options.Condition.
	forCondition bool
}

// Run waits for the line, and runs an exchange.
func (s *Single) Run(ctx context.Context, m *Module, q Exchange) error {
	waitingSince := time.Now()
	ctx, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	acquired := s.acquire(ctx, m, q, interrupt) == nil
	if acquired {
		defer s.Line.Release()
	}
	// Even if the wait has failed, look for a more precise cause before reporting a busy line.
	switch recent := s.recentFailure(ctx, m, waitingSince); {
	case m.Closed.Load():
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: net.ErrClosed}
	case ctx.Err() != nil:
		return driver.LinkError(ctx.Err(), "waiting for %s", s.Dialer.Address)
	case recent != nil && !q.Trial:
		return recent
	case !acquired:
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("the line to %s stayed busy", s.Dialer.Address)}
	}
	return s.send(ctx, m, q)
}

// acquire waits for the line. A hold may later call interrupt to take the line over.
func (s *Single) acquire(ctx context.Context, m *Module, q Exchange, interrupt context.CancelCauseFunc) error {
	timeout := driver.RequestTimeout(ctx, m.Timeout)
	// Wait for one and a half timeouts, which is long enough for the current request to time out.
	waitCtx, cancel := context.WithTimeout(ctx, timeout*3/2)
	defer cancel()
	// All requests go to the same device, so none is more suspect than another.
	const suspect = false
	// A risky request may well block the line for its whole timeout.
	risky := q.Trial || !m.responsive.Load()
	request := Request{Class: ClassOf(ctx, q.Writes, suspect), Timeout: timeout, Risky: risky, Interrupt: interrupt}
	return s.Line.Acquire(waitCtx, request)
}

// send runs an exchange and records its result. The caller has the line.
func (s *Single) send(ctx context.Context, m *Module, q Exchange) error {
	err := q.Send(ctx)
	m.responsive.Store(err == nil || err.Responded)
	// Share the result with the other IOModules, except after a canceled call or a failed trial, which say nothing about the device.
	failedTrial := q.Trial && err != nil
	if ctx.Err() == nil && !failedTrial {
		s.record(ctx, m, err)
	}
	if err == nil {
		// A nil *driver.Error would be a non-nil error.
		return nil
	}
	if interruption := Interruption(ctx, q.Writes, err); interruption != nil {
		return interruption
	}
	return err
}

// recentFailure returns the failure of another IOModule if it happened while m waited for the line, or immediately before. It returns nil
// if m must send its own request. An IOModule never gets its own failure again, because one lost request would then count twice.
func (s *Single) recentFailure(ctx context.Context, m *Module, waitingSince time.Time) *driver.Error {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.failure
	if f.err == nil || f.module == m {
		return nil
	}
	options := driver.OptionsOf(ctx)
	// A failure from before the wait is shared only for a tenth of a timeout, because the device may have returned since. The request of a
	// hold is always sent, because it brings equipment into its safe state.
	beforeWait := f.at.Before(waitingSince)
	outdated := beforeWait && time.Since(f.at) > m.Timeout/10
	if outdated || options.Hold {
		return nil
	}
	moreUrgent := options.Condition && !f.forCondition
	if moreUrgent && driver.IsNoResponse(f.err) {
		// Send the read of a condition, such as an interlock, anyway. The device may have ignored only the less urgent request.
		return nil
	}
	return f.err
}

// record stores a failure of the link for recentFailure, or clears the stored failure if the device has responded. An exchange that was not
// measured shows nothing about the device, and changes nothing.
func (s *Single) record(ctx context.Context, m *Module, err *driver.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil || err.Responded {
		s.Dialer.Unreachable = false
		s.failure = linkFailure{}
	} else if err.Reason != driver.ReasonNotMeasured {
		s.failure = linkFailure{module: m, at: time.Now(), err: err, forCondition: driver.OptionsOf(ctx).Condition}
	}
}
