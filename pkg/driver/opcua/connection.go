package opcua

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// PLCs allow few OPC UA sessions, and a small PLC needs seconds for one login. So IOModules share a session, and the driver gives it up
// only with good reason. This file decides when a session is opened, kept and replaced. do is the entry point for all calls.
//
// A hold writes the values that bring equipment into its safe state. Its calls are urgent, and its caller repeats them if they fail. The
// connect limit restricts how many servers the driver connects to at the same time. A slot is the permission for one such connect.

const (
	// credentialsPeriod is how often the credentials are checked while a connection is open.
	credentialsPeriod = time.Second
	// After a server has refused a login, the next attempt is delayed, because the server may count attempts and lock the user. The delay
	// doubles from firstBackoff to maxBackoff. maxBackoff is short, because a repaired device must be Online within 15 s.
	firstBackoff = time.Second
	maxBackoff   = 8 * time.Second
	// An attempt to open a session may take openBound request timeouts, plus the computing time for the slowSteps. A call that waits for
	// the attempt still ends after its own timeout.
	openBound = 10
	// slowSteps is the number of steps in which a server may compute for long: opening two channels (the first is for the list of
	// endpoints), CreateSession and ActivateSession.
	slowSteps = 4
)

// backedOff are refusals after which the next attempt is delayed.
var backedOff = map[driver.Reason]bool{
	driver.ReasonTooManySessions:           true,
	driver.ReasonCredentialsRejected:       true,
	driver.ReasonCredentialsNotBound:       true,
	driver.ReasonCertificateUntrusted:      true,
	driver.ReasonCertificateMissing:        true,
	driver.ReasonCertificateUnusable:       true,
	driver.ReasonClientCertificateRejected: true,
	driver.ReasonSecurityModeRejected:      true,
	driver.ReasonInsecureAuthentication:    true,
}

var errShutDown = &driver.Error{Reason: driver.ReasonConnectionLost, Err: errClosed}

// connection is shared by all devices with the same endpoint, security and identity. It is in one of four states:
//
//	idle         The next call starts an attempt.
//	opening      attempt is set. A goroutine opens the session, and continues even if all waiting calls give up.
//	open         current is set, until the session fails, is outdated, or its credentials change. Then the connection is idle again.
//	backing off  The server has refused the last attempt. Until notBefore, calls get refusal without a new attempt.
type connection struct {
	opener opener
	// connectPosition is the connection's position among all that wait for a slot to connect.
	connectPosition driver.QueuePosition

	ctx     context.Context // ends with the last device
	cancel  context.CancelFunc
	workers sync.WaitGroup

	// browsing is a lock that allows one browse at a time, because a server keeps only few unfinished browses for each session.
	browsing chan struct{}
	// stalls has the nodes that reads leave out, because the server does not respond for them.
	stalls stalls
	// readLimit limits the attributes of one Read request. It is 0 (no limit) until a large request makes the server close the connection.
	readLimit atomic.Int32
	// responses numbers the responses to reads. Samples with the same number come from the same response.
	responses atomic.Uint32
	monitor   *monitor
	// presented is the certificate that the server last presented, or nil.
	presented atomic.Pointer[driver.Certificate]

	mu      sync.Mutex
	current *session
	// lost is the last session whose TCP connection has failed, or nil. The server may keep that session until lostUntil, so the next
	// attempt tries to resume it.
	lost      *session
	lostUntil time.Time
	attempt   *attempt
	// hold has the time and the timeout of the last call of a hold, or is nil.
	hold atomic.Pointer[recentHold]
	// checkedAt is when the credentials were last read.
	checkedAt time.Time
	// unreachable is true if the last attempt found no OPC UA server, or the session was closed because of silence. Such a server gets its
	// slot after the other servers.
	unreachable bool
	// tried becomes true when the first attempt that has got a slot ends.
	tried bool
	// patience is how long the server may compute for each step of the next attempt. It starts as slowHandshake. After a login, it is at
	// most twice the measured time: if a quick server is silent for longer, the network has probably failed, and a new attempt is better.
	patience time.Duration
	// refusal is the error with which the server has last refused a login. A successful login clears it.
	refusal error
	// refusedBy is the digest of the credentials that were refused.
	refusedBy [32]byte
	// notBefore is the end of the current delay, and backoff is its length.
	notBefore time.Time
	backoff   time.Duration
}

// attempt is an attempt to open a session. Many calls may wait for it. It first waits for a slot, then dials (connecting), then logs in
// (acknowledged). At the end, it sets either session or err, and closes done.
type attempt struct {
	done    chan struct{}
	session *session
	err     error
	// connecting becomes true when the attempt has got its slot.
	connecting atomic.Bool
	// unreachable is a copy of connection.unreachable from the start of the attempt.
	unreachable bool
	// first is true if no earlier attempt of this connection has dialed.
	first bool
	// acknowledged becomes true when the server answers the Hello, which is the first message of a connection.
	acknowledged atomic.Bool
	started      time.Time
	patience     time.Duration
	// timeout is the request timeout for this attempt.
	timeout time.Duration
	// forHold is true if timeout comes from a hold instead of the IOModule.
	forHold bool
	cancel  context.CancelCauseFunc
}

// timedOut reports whether an attempt that is done got no response.
func (a *attempt) timedOut() bool {
	return a.err != nil && driver.ReasonOf(a.err) == driver.ReasonTimeout
}

func (d *Driver) newConnection(config Config, hostPort string) *connection {
	c := &connection{browsing: make(chan struct{}, 1), monitor: newMonitor(config.Timeout), patience: slowHandshake}
	c.opener = opener{driver: d, config: config, hostPort: hostPort, presented: c.recordCertificate}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Shutdown closes the session and waits for all goroutines of the connection.
func (c *connection) Shutdown() {
	c.cancel()
	c.monitor.detach()
	c.mu.Lock()
	s := c.current
	c.current = nil
	c.mu.Unlock()
	if s != nil {
		s.end(c.opener.config.Timeout)
	}
	c.workers.Wait()
	// Detach again, because an attempt may have attached its session meanwhile.
	c.monitor.detach()
}

// acquire returns the session and opens it if necessary. fresh is true if the session was opened during this call.
func (c *connection) acquire(ctx context.Context) (s *session, fresh bool, err error) {
	called := time.Now()
	s, a, err := c.sessionOrAttempt()
	if a == nil {
		return s, false, err
	}
	// joined is true if an ordinary call waits for an attempt that an earlier call has started. Holds are excluded from the two allowances
	// below, because the caller of a hold retries by itself.
	joined := a.started.Before(called) && !driver.OptionsOf(ctx).Hold
	select {
	case <-a.done:
		// Try again, because the older attempt may have lost its first message in a network outage that is now over.
		if joined && a.timedOut() {
			return c.acquire(ctx)
		}
		return a.session, true, a.err
	case <-ctx.Done():
	}
	// The caller has run out of time. If the attempt is still waiting for its slot, the server was not asked, so report NotMeasured. A
	// server that was already unreachable gets a timeout instead, so that the wait does not hide its fault.
	if !a.connecting.Load() && !a.unreachable {
		return nil, true, c.noFreeSlot(ctx, "connect to")
	}
	// A first login that is in progress is no failure. Otherwise each new probe would report a fault of a slow PLC.
	firstLogin := a.first && a.acknowledged.Load()
	if firstLogin && joined {
		return nil, true, &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("still logging in to %s", c.opener.hostPort)}
	}
	return nil, true, linkError(ctx.Err(), c.opener.hostPort, "")
}

// noFreeSlot returns the error of a call that has ended while it waited for its turn. This error does not count against the server.
func (c *connection) noFreeSlot(ctx context.Context, action string) error {
	err := fmt.Errorf("no free slot to %s %s: %w", action, c.opener.hostPort, ctx.Err())
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: err}
}

// sessionOrAttempt returns the working session, or the attempt to open one, or why there is no attempt now.
func (c *connection) sessionOrAttempt() (*session, *attempt, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkCredentials()
	if c.current != nil && c.current.failure() != nil {
		c.release(c.current)
	}
	switch {
	case c.current != nil:
		return c.current, nil, nil
	case c.ctx.Err() != nil:
		return nil, nil, errShutDown
	case c.attempt != nil:
		return nil, c.attempt, nil
	case time.Now().Before(c.notBefore):
		return nil, nil, c.refusal
	default:
		return nil, c.startAttempt(), nil
	}
}

// startAttempt starts to open a session. The caller holds mu.
func (c *connection) startAttempt() *attempt {
	ctx, cancel := context.WithCancelCause(c.ctx)
	holdTimeout := c.waitingHoldTimeout()
	a := &attempt{
		done:        make(chan struct{}),
		unreachable: c.unreachable,
		first:       !c.tried,
		started:     time.Now(),
		patience:    c.patience,
		timeout:     cmp.Or(holdTimeout, c.opener.config.Timeout),
		forHold:     holdTimeout > 0,
		cancel:      cancel,
	}
	c.attempt = a
	// A lost session is resumed at most once, and only while the server may still keep it.
	resumable := c.lost != nil && !c.lost.resumed
	if !resumable || time.Now().After(c.lostUntil) {
		c.lost = nil
	}
	lost := c.lost
	c.workers.Go(func() {
		defer cancel(nil)
		c.open(ctx, a, lost)
	})
	return a
}

// checkCredentials closes the session if the credentials have changed or were removed. The caller holds mu.
func (c *connection) checkCredentials() {
	anyKey := cmp.Or(c.opener.config.CredentialsKey, c.opener.config.TrustedCertificateKey, c.opener.driver.options.ApplicationKey)
	if anyKey == "" {
		return
	}
	now := time.Now()
	if now.Sub(c.checkedAt) < credentialsPeriod {
		return
	}
	c.checkedAt = now
	secrets, err := readSecrets(c.opener.config, c.opener.hostPort, c.opener.driver.options)
	if c.current != nil {
		unchanged := err == nil && secrets.digest == c.current.secrets
		if !unchanged {
			c.release(c.current)
		}
	}
	// End the backoff if the credentials are no longer those that the server has refused.
	if err == nil && secrets.digest != c.refusedBy {
		c.notBefore = time.Time{}
		c.backoff = 0
	}
}

// open opens a session for all calls that wait for a. lost is the session to resume, or nil.
func (c *connection) open(ctx context.Context, a *attempt, lost *session) {
	ctx, cancel := context.WithTimeout(ctx, openBound*a.timeout+slowSteps*a.patience)
	defer cancel()
	secrets, err := readSecrets(c.opener.config, c.opener.hostPort, c.opener.driver.options)
	var s *session
	if err == nil {
		s, err = c.connect(ctx, a, secrets, lost)
	}
	// If a hold has canceled the attempt (see connectForHold), report that instead of a failure of the server.
	if interruption, ok := errors.AsType[*driver.Error](context.Cause(ctx)); ok && err != nil {
		err = interruption
	}
	if err == nil {
		c.monitor.attach(s)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.attempt = nil
	c.tried = c.tried || a.connecting.Load()
	if err == nil && c.ctx.Err() != nil {
		c.release(s)
		err = errShutDown
	}
	if err != nil {
		a.err = err
		c.recordFailure(err, secrets)
		// The server has answered the Hello, so it may only be slow. Give the next attempt the longest time for its handshake.
		if a.timedOut() && a.acknowledged.Load() {
			c.patience = slowHandshake
		}
	} else {
		a.session = s
		c.current = s
		c.patience = min(2*s.handshake, slowHandshake)
		c.lost = nil
		c.unreachable = false
		c.refusal = nil
		c.notBefore = time.Time{}
		c.backoff = 0
	}
	close(a.done)
}

// connect waits for a slot and opens the session.
func (c *connection) connect(ctx context.Context, a *attempt, secrets secrets, lost *session) (*session, error) {
	// Servers that were unreachable get a slot last, so that they do not delay working servers. A hold is too urgent for that rule.
	suspect := a.unreachable && !a.forHold
	slot, err := c.opener.driver.connects.Acquire(ctx, c.opener.hostPort, suspect, &c.connectPosition)
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	a.connecting.Store(true)
	opener := c.opener
	opener.config.Timeout = a.timeout
	opener.patience = a.patience
	opener.acknowledged = func() { a.acknowledged.Store(true) }
	opener.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := slot.Dial(ctx, c.opener.driver.dial, network, address)
		if err != nil {
			return nil, err
		}
		// A dial that takes long gives its slot up, so that dead hosts do not block other connects. Get a slot again, because the handshake
		// costs both sides much more than the dial.
		if err := slot.Reacquire(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return conn, nil
	}
	return opener.open(ctx, secrets, lost)
}

// recordCertificate records the certificate that the server presents.
func (c *connection) recordCertificate(certificate []byte) {
	if len(certificate) > 0 {
		c.presented.Store(identifyCertificate(certificate))
	}
}

// recordFailure records a failed attempt. The caller holds mu.
func (c *connection) recordFailure(err error, secrets secrets) {
	switch reason := driver.ReasonOf(err); {
	case reason == driver.ReasonNotMeasured || reason == driver.ReasonConfigurationError:
		// These errors do not show whether the server is reachable.
	case backedOff[reason]:
		c.unreachable = false
		c.backoff = min(max(firstBackoff, 2*c.backoff), maxBackoff)
		c.refusal = err
		c.refusedBy = secrets.digest
		c.notBefore = time.Now().Add(c.backoff)
	default:
		// The server is unreachable, unless our own shutdown has ended the attempt.
		c.unreachable = c.ctx.Err() == nil
	}
}

// release stops using a session, and closes it in the background. If its TCP connection has failed, the server cannot learn of the close,
// so the session is remembered for resuming. The caller holds mu.
func (c *connection) release(s *session) {
	if c.current == s {
		c.current = nil
	}
	if s.failure() != nil {
		c.lost = s
		c.lostUntil = time.Now().Add(sessionTimeout)
	}
	c.workers.Go(func() { s.end(c.opener.config.Timeout) })
}

// drop closes the TCP connection of a session after a failure. The login stays on the server, and the next attempt can resume it.
func (c *connection) drop(s *session, cause *driver.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != s {
		return
	}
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
// For example, with a timeout of 1 s, the limit is 1.9 s of silence. If the server has needed 3 s for our handshake, it is 4 s.
func (c *connection) seemsLost(ctx context.Context, s *session, timeout time.Duration) bool {
	almostTwoTimeouts := timeout * 19 / 10
	// After a recent hold, wait at least the hold's timeout, so that a call with a short timeout does not close the hold's session.
	limit := max(almostTwoTimeouts, c.holdTimeout())
	// Also allow the time of one handshake: a slow server may be busy with that of another client, and reconnecting would add one more.
	busyLimit := max(limit, timeout+min(s.handshake, slowHandshake))
	if !driver.OptionsOf(ctx).Hold {
		return s.silentFor() >= busyLimit && !s.renewalBlocks()
	}
	// A hold is urgent, so it allows that extra time only while the server is known to compute a new security token.
	if s.renewalBlocks() {
		limit = busyLimit
	}
	// A hold also gives up a connection that is stuck in the middle of a reply, because its next request would fail there too.
	return s.silentFor() >= limit || s.withinChunk.Load()
}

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
		failure := linkError(err, c.opener.hostPort, "")
		if failure.Answered || errors.Is(ctx.Err(), context.Canceled) {
			return failure
		}
		// The reply was complete, but had no usable result. Keep the session, which still works. A server that allows only one connection
		// may refuse a new connection for a moment, and would then miss the remaining writes of a hold.
		if errors.Is(err, errNoWriteResult) || errors.Is(err, errNoReadResults) {
			return failure
		}
		switch failure.Reason {
		case driver.ReasonTimeout:
			if c.seemsLost(ctx, s, timeout) {
				c.drop(s, failure)
			}
			return failure
		case driver.ReasonConfigurationError, driver.ReasonServerNotRunning:
			// A new session would get the same error.
			return failure
		case driver.ReasonNotMeasured:
			if failure == errOutdated {
				c.replace(s)
			}
		default:
			c.drop(s, failure)
		}
		closedWhileUnused := !fresh && failure.Reason == driver.ReasonConnectionLost
		newSessionHelps := closedWhileUnused || failure == errOutdated
		if rule == onlyOnce || !newSessionHelps {
			return failure
		}
		rule = onlyOnce
	}
}

// doDespiteRenewal is do for a repeatable f. The channel renews its security token periodically, and a small PLC answers nothing while it
// computes the new token. So f is called again after each timeout during a renewal, except for a hold, whose caller retries by itself.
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
