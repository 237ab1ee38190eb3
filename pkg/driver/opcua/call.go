package opcua

import (
	"context"
	"errors"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file runs one call on the shared session of a connection, and decides whether the session can stay after a failure. A small PLC
// needs seconds for a login, so the session is kept if possible. do is the entry point.
//
// The calls of a hold are urgent, and their caller repeats them if they fail.

// repetition defines whether a call may be sent again on a new session.
type repetition int

const (
	onlyOnce repetition = iota
	repeatable
)

// do opens the session if necessary and calls f, both within timeout. A hold gets extra time to connect. If f fails, do decides whether the
// session can stay.
//
// A repeatable f is called a second time, with a new session, in two cases: the session was outdated, or the server had closed an existing
// session without our noticing.
func (c *connection) do(ctx context.Context, timeout time.Duration, rule repetition, f func(context.Context, *session) error) error {
	timeout = driver.RequestTimeout(ctx, timeout)
	if driver.OptionsOf(ctx).Hold {
		if err := c.connectForHold(ctx, timeout); err != nil {
			return err
		}
	}
	callCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		s, fresh, err := c.acquire(callCtx)
		if err != nil {
			return err
		}
		err = f(callCtx, s)
		if err == nil {
			return nil
		}
		failure := linkError(err, c.opener.hostPort, noStep)
		if failure.Responded || errors.Is(ctx.Err(), context.Canceled) {
			return failure
		}
		// The reply was complete, but had no usable result. Keep the session, which still works. A server that allows only one connection
		// may refuse a new connection for a moment, and would then miss the remaining writes of a hold.
		if errors.Is(err, errNoWriteResult) || errors.Is(err, errNoReadResults) {
			return failure
		}
		c.closeIfUnusable(ctx, s, timeout, failure)
		closedWhileUnused := !fresh && failure.Reason == driver.ReasonConnectionLost
		newSessionHelps := closedWhileUnused || failure == errOutdated
		if rule == onlyOnce || !newSessionHelps {
			return failure
		}
		// The second call is the last.
		rule = onlyOnce
	}
}

// closeIfUnusable gives up a session if the failure of a call shows that the session is broken or outdated.
func (c *connection) closeIfUnusable(ctx context.Context, s *session, timeout time.Duration, failure *driver.Error) {
	switch failure.Reason {
	case driver.ReasonTimeout:
		if c.seemsLost(ctx, s, timeout) {
			c.drop(s, failure)
		}
	case driver.ReasonConfigurationError, driver.ReasonServerNotRunning:
		// A new session would get the same error.
	case driver.ReasonNotMeasured:
		if failure == errOutdated {
			c.replace(s)
		}
	default:
		c.drop(s, failure)
	}
}

// doDespiteRenewal is do for a repeatable f. The channel renews its security token periodically, and a small PLC does not respond at all
// while it computes the new token. So f is called again after each timeout during a renewal, except for a hold, whose caller retries.
func (c *connection) doDespiteRenewal(ctx context.Context, timeout time.Duration, f func(context.Context, *session) error) error {
	for {
		var blocked bool
		err := c.do(ctx, timeout, repeatable, func(ctx context.Context, s *session) error {
			// Ask before and after the call, because a renewal may end or begin during it.
			renewing := s.renewalBlocks()
			err := f(ctx, s)
			renewing = renewing || s.renewalBlocks()
			blocked = renewing && errors.Is(err, context.DeadlineExceeded)
			return err
		})
		mayRepeat := ctx.Err() == nil && !driver.OptionsOf(ctx).Hold
		if !blocked || !mayRepeat {
			return err
		}
	}
}

// drop closes the TCP connection of a session after a failure. The login stays on the server, and the next attempt can resume it.
func (c *connection) drop(s *session, cause *driver.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != s {
		return
	}
	// An unresponsive server is connected after the other servers, so that it does not delay them.
	c.unreachable = c.unreachable || cause.Reason == driver.ReasonTimeout
	s.fail(cause)
	c.release(s)
}

// errOutdated means that something that the session has stored about the server has changed, usually by a download of a new PLC program.
var errOutdated = &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("the server has changed its namespaces or data types")}

// replace logs out of an outdated session, so that the next call opens a new one. Unlike drop, it discards all that the driver has cached
// about the server, and the subscription.
func (c *connection) replace(s *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == s {
		c.release(s)
	}
}

// seemsLost reports whether the TCP connection should be closed after a call has timed out. One timeout is no reason, because a late reply
// is recognized by its ID and does no harm. But after two timeouts without any reply, the server may have lost the connection.
//
// For example, with a timeout of 1 s, the limit is 1.9 s without a response. If the server has needed 3 s for our handshake, it is 4 s.
func (c *connection) seemsLost(ctx context.Context, s *session, timeout time.Duration) bool {
	almostTwoTimeouts := timeout * 19 / 10
	// After a recent hold, wait at least the hold's timeout, so that a call with a short timeout does not close the hold's session.
	limit := max(almostTwoTimeouts, c.holdTimeout())
	// Also allow the time of one handshake: a slow server may be busy with that of another client, and reconnecting would add one more.
	busyLimit := max(limit, timeout+min(s.handshake, slowHandshake))
	if !driver.OptionsOf(ctx).Hold {
		return s.unresponsiveFor() >= busyLimit && !s.renewalBlocks()
	}
	// A hold is urgent, so it allows that extra time only while the server is known to compute a new security token.
	if s.renewalBlocks() {
		limit = busyLimit
	}
	// A hold also gives up a connection that is stuck in the middle of a reply, because its next request would fail there too.
	return s.unresponsiveFor() >= limit || s.withinChunk.Load()
}
