package ethernetip

import (
	"context"
	"errors"
	"time"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// An exchange is one request with its reply. This file waits until the endpoint is free, opens the connections that are missing, runs the
// exchange, and decides after a failure whether the TCP connection stays open.

// layer is the connection that an exchange needs.
type layer int

const (
	// overTCP needs only a TCP connection.
	overTCP layer = iota
	// overCIP also needs a session and a CIP connection.
	overCIP
)

// exchange is a request with its reply.
type exchange struct {
	layer layer
	// do sends the request and parses the reply before the deadline. All errors except a *driver.Error close the connection.
	do func(ctx context.Context, deadline time.Time) error
	// writes is true if the request must not be repeated.
	writes bool
	// trialTimeout is noTrial, or the timeout of a trial: a request that the device may ignore, so that a failure says nothing about the
	// device.
	trialTimeout time.Duration
}

// request sends a CIP request over the CIP connection and parses the reply. It returns an error if the device refuses.
func (e *endpoint) request(ctx context.Context, d *device, r request) error {
	return e.run(ctx, d, exchange{
		layer:        overCIP,
		writes:       r.writes,
		trialTimeout: r.trialTimeout,
		do: func(ctx context.Context, deadline time.Time) error {
			response, err := e.connected(ctx, r, deadline)
			partialRead := !r.writes && response.status.general == gologix.CIPStatus_PartialTransfer
			switch {
			case err != nil:
				return err
			case response.status.general != 0 && !partialRead:
				return response.status.requestError()
			case r.parse == nil:
				return nil
			default:
				return r.parse(response.data, partialRead)
			}
		},
	})
}

// listIdentity reads the identity of the device at the endpoint. This needs neither a session nor a CIP connection.
func (e *endpoint) listIdentity(ctx context.Context, d *device) (id identity, err error) {
	err = e.run(ctx, d, exchange{
		layer: overTCP,
		do: func(ctx context.Context, deadline time.Time) error {
			f, err := e.roundTrip(ctx, frame{command: commandListIdentity}, deadline, nil /* matchSequence */)
			if err != nil {
				return err
			}
			id, err = parseListIdentity(f.data)
			return err
		},
	})
	return id, err
}

// run waits for other exchanges to end and runs exch. The timeout of d starts after the wait.
func (e *endpoint) run(ctx context.Context, d *device, exch exchange) error {
	send := func(ctx context.Context) *driver.Error { return e.send(ctx, d, exch) }
	return e.Run(ctx, &d.Module, line.Exchange{Writes: exch.writes, Trial: exch.trialTimeout != noTrial, Send: send})
}

// send runs an exchange. A device may close an idle connection, and we notice that only when the next request fails. In this one case, send
// tries again on a new connection, so the loop runs at most twice.
func (e *endpoint) send(ctx context.Context, d *device, exch exchange) *driver.Error {
	timeout := driver.RequestTimeout(ctx, d.Timeout)
	limit := &timeLimit{timeout: timeout, deadline: time.Now().Add(timeout), restarts: driver.OptionsOf(ctx).Hold}
	for {
		reused := e.conn != nil
		sent, err := e.attempt(ctx, d, exch, limit)
		if err == nil {
			return nil
		}
		failure, isDriverError := e.classify(err)
		// Never repeat a write that was sent, unless the device has rejected its session, and so has not executed it.
		writeSent := sent && exch.writes
		repeatable := !writeSent || isSessionForgotten(err)
		closedWhileUnused := reused && failure.Reason == driver.ReasonConnectionLost
		retry := closedWhileUnused && repeatable
		// A *driver.Error normally leaves the connection usable. The exception is one that reports a lost connection and leads to a retry.
		if !isDriverError || retry {
			e.dropUnlessBriefOutage(timeout, sent, err)
		}
		if retry && time.Now().Before(limit.deadline) {
			e.drop()
			continue
		}
		return failure
	}
}

// classify returns err as a *driver.Error. isDriverError is true if it already was one, such as a refusal by the device. Any other error is
// from the socket or from a malformed reply, so the connection may no longer be usable.
func (e *endpoint) classify(err error) (failure *driver.Error, isDriverError bool) {
	if known, ok := errors.AsType[*driver.Error](err); ok {
		return known, true
	}
	failure = driver.LinkError(err, "%s", e.address)
	if refused, ok := errors.AsType[encapsulationError](err); ok {
		failure.Reason = refused.reason()
	}
	return failure, false
}

// attempt opens the connections that an exchange needs, and runs the exchange once. sent is false if it has failed before its request.
func (e *endpoint) attempt(ctx context.Context, d *device, exch exchange, limit *timeLimit) (sent bool, err error) {
	if e.conn == nil {
		if e.conn, limit.deadline, err = e.Dialer.Connect(ctx, d.Timeout, nil /* onFailure */); err != nil {
			return false, err
		}
	}
	if exch.layer == overCIP {
		if err := e.establish(ctx, limit.beginRequest); err != nil {
			return false, err
		}
	}
	if exch.writes {
		if err := driver.MayWrite(ctx); err != nil {
			return false, err
		}
	}
	if exch.trialTimeout != noTrial {
		return true, exch.do(ctx, time.Now().Add(exch.trialTimeout))
	}
	return true, exch.do(ctx, limit.beginRequest())
}

// timeLimit is the time for an exchange, including the requests that open the session and the CIP connection. They normally share one
// timeout.
type timeLimit struct {
	timeout  time.Duration
	deadline time.Time
	// restarts gives each request a new timeout. It is set for a hold, which must not fail after a slow connect.
	restarts bool
}

// beginRequest restarts the timeout if necessary, and returns the deadline for the next request.
func (l *timeLimit) beginRequest() time.Time {
	if l.restarts {
		l.deadline = time.Now().Add(l.timeout)
	}
	return l.deadline
}

// isSessionForgotten reports whether the device refused the request because it no longer knew the session.
func isSessionForgotten(err error) bool {
	refused, ok := errors.AsType[encapsulationError](err)
	return ok && refused == statusInvalidSession
}

// noReplyError is the error of a request without any reply.
type noReplyError struct{ error }

// Unwrap returns the cause.
func (s noReplyError) Unwrap() error { return s.error }

// dropUnlessBriefOutage closes the connection, with one exception: it stays open after the first request that times out without any reply.
// That is safe, because a late reply is recognized by its number. If no response arrives for a second timeout, the device may have lost the
// connection, so it is closed.
func (e *endpoint) dropUnlessBriefOutage(timeout time.Duration, sent bool, err error) {
	timedOut := driver.LinkReason(err) == driver.ReasonTimeout
	_, noReply := errors.AsType[noReplyError](err)
	unanswered := sent && noReply
	if timedOut && unanswered {
		waitLimit := timeout * 19 / 10 // just under two timeouts
		if e.unresponsiveSince.IsZero() || time.Since(e.unresponsiveSince) < waitLimit {
			return
		}
	}
	e.drop()
	if timedOut {
		// Let devices that respond go first when connections are established.
		e.Dialer.Unreachable = true
	}
}
