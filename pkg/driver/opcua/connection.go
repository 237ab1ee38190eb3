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
// only with good reason. This file decides when a session is opened. The entry point for all calls is do, in call.go.
//
// The calls of a hold are urgent, and their caller repeats them if they fail. The connect limit restricts how many servers the driver
// connects to at the same time. A slot is the permission for one such connect.

const (
	// credentialsPeriod is how often the credentials are checked while a connection is open.
	credentialsPeriod = time.Second
	// After a server has refused a login, the next attempt is delayed, because the server may count attempts and lock the user. The delay
	// doubles from firstBackoff to maxBackoff. maxBackoff is short, because a repaired device must be Online within 15 s.
	firstBackoff = time.Second
	maxBackoff   = 8 * time.Second
	// An attempt to open a session may take openTimeouts times the request timeout, plus the computing time for the slowSteps. A call that
	// waits for the attempt still ends after its own timeout.
	openTimeouts = 10
	// slowSteps is the number of steps in which a server may compute for long: opening two channels (the first is for the endpoint list),
	// CreateSession and ActivateSession.
	slowSteps = 4
)

// causesBackoff has the refusals after which the next attempt is delayed.
var causesBackoff = map[driver.Reason]bool{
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
	// unreachable is true if the last attempt found no OPC UA server, or the session was closed because the server did not respond. Such a
	// server gets its slot after the other servers.
	unreachable bool
	// tried becomes true when the first attempt that has got a slot ends.
	tried bool
	// waitLimit is how long the server may compute for each step of the next attempt. It starts as slowHandshake. After a login, it is at
	// most twice the measured time: if a quick server is unresponsive for longer, the network has probably failed, and a new attempt is
	// better.
	waitLimit time.Duration
	// refusal is the error with which the server has last refused a login. A successful login clears it.
	refusal error
	// refusedDigest is the digest of the credentials that were refused.
	refusedDigest [32]byte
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
	// accepted becomes true when the server accepts the TCP connection.
	accepted atomic.Bool
	// acknowledged becomes true when the server responds to the Hello, which is the first message of a connection.
	acknowledged atomic.Bool
	started      time.Time
	waitLimit    time.Duration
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
	c := &connection{browsing: make(chan struct{}, 1), monitor: newMonitor(config.Timeout), waitLimit: slowHandshake}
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
	// joined is true if an ordinary call waits for an attempt that an earlier call has started. If that attempt times out, the call gets
	// another attempt. A hold does not, because its caller retries.
	joined := a.started.Before(called) && !driver.OptionsOf(ctx).Hold
	select {
	case <-a.done:
		// Try again, because the older attempt may have lost its first message in a network outage that is now over.
		if joined && a.timedOut() {
			return c.acquire(ctx)
		}
		return a.session, true, a.err
	case <-ctx.Done():
		return nil, true, c.unfinishedAttemptError(ctx, a, joined)
	}
}

// unfinishedAttemptError returns the error of a call whose ctx has ended while it waited for a. joined is true if an earlier call has
// started the attempt, and this call is not part of a hold.
func (c *connection) unfinishedAttemptError(ctx context.Context, a *attempt, joined bool) error {
	// If the attempt is still waiting for its slot, the server was not asked, so report NotMeasured. A server that was already
	// unreachable gets a timeout instead, so that the wait does not hide its fault.
	if !a.connecting.Load() && !a.unreachable {
		return c.noFreeSlot(ctx, "connect to")
	}
	// A first login that is in progress is no failure. Otherwise each start of our program would report a fault of a slow PLC.
	firstLogin := a.first && a.acknowledged.Load()
	if firstLogin && joined {
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("still logging in to %s", c.opener.hostPort)}
	}
	if !a.accepted.Load() {
		return dialError(ctx.Err(), c.opener.hostPort)
	}
	return linkError(ctx.Err(), c.opener.hostPort, noStep)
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
		waitLimit:   c.waitLimit,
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
	// Each of these keys names an entry of the credentials. Without any key, nothing can change.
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
	if err == nil && secrets.digest != c.refusedDigest {
		c.notBefore = time.Time{}
		c.backoff = 0
	}
}

// open opens a session for all calls that wait for a. lost is the session to resume, or nil.
func (c *connection) open(ctx context.Context, a *attempt, lost *session) {
	ctx, cancel := context.WithTimeout(ctx, openTimeouts*a.timeout+slowSteps*a.waitLimit)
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
	c.finishAttempt(a, s, secrets, err)
}

// finishAttempt records the session or the error of an attempt, and wakes the calls that wait for it.
func (c *connection) finishAttempt(a *attempt, s *session, secrets secrets, err error) {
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
		// The server has responded to the Hello, so it may only be slow. Give the next attempt the longest time for its handshake.
		if a.timedOut() && a.acknowledged.Load() {
			c.waitLimit = slowHandshake
		}
	} else {
		a.session = s
		c.current = s
		c.waitLimit = min(2*s.handshake, slowHandshake)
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
	opener.waitLimit = a.waitLimit
	opener.acknowledged = func() { a.acknowledged.Store(true) }
	opener.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := slot.Dial(ctx, c.opener.driver.dial, network, address)
		if err != nil {
			return nil, err
		}
		a.accepted.Store(true)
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
	case causesBackoff[reason]:
		c.unreachable = false
		c.backoff = min(max(firstBackoff, 2*c.backoff), maxBackoff)
		c.refusal = err
		c.refusedDigest = secrets.digest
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
