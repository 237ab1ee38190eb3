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

const (
	// credentialsPeriod is how often the credentials are checked while a connection is open.
	credentialsPeriod = time.Second
	// firstBackoff and maxBackoff limit the delay after a server has refused us. The server may count attempts and lock the user. A
	// returning device must be Online within 15 s, so the delay must be shorter.
	firstBackoff = time.Second
	maxBackoff   = 8 * time.Second
	// openBound is how many timeouts it may take to open a session, besides the slowSteps. Waiting calls still end with their own timeout.
	openBound = 10
	// slowSteps is the number of steps in which a server computes: two tokens, CreateSession and ActivateSession.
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

// connection is shared by all devices with the same endpoint, security and identity. It has at most one session. A separate goroutine opens
// the session, and continues if the caller gives up.
type connection struct {
	opener opener
	// connectPosition is the connection's position among all that wait for a slot to connect.
	connectPosition driver.QueuePosition

	ctx     context.Context // ends with the last device
	cancel  context.CancelFunc
	workers sync.WaitGroup

	// browsing has one element while the session is being browsed, because it has few continuation points.
	browsing chan struct{}
	stalls   stalls
	// readLimit is the number of channels per read after the server closed a connection because of a large one, or 0.
	readLimit atomic.Int32
	// responses counts the responses to reads.
	responses atomic.Uint32
	monitor   *monitor
	// presented is the certificate that the server last presented, or nil.
	presented atomic.Pointer[driver.Certificate]

	mu      sync.Mutex
	current *session
	// lost is a session whose connection was lost. The server may keep it until lostUntil.
	lost      *session
	lostUntil time.Time
	attempt   *attempt
	hold      atomic.Pointer[recentHold]
	// checkedAt is when the credentials were last read.
	checkedAt time.Time
	// unreachable is true if the last attempt found no OPC UA server, or the session was closed because of silence.
	unreachable bool
	// tried is true after the first attempt that has dialed.
	tried bool
	// patience is how long the server may compute for each step of the next attempt. It is short after a quick handshake: silence is then
	// more likely a network failure.
	patience time.Duration
	// refusal is the last error. Until notBefore, it is returned without a new attempt. refusedBy is the digest of the refused credentials.
	refusal   error
	refusedBy [32]byte
	notBefore time.Time
	backoff   time.Duration
}

// attempt is an attempt to open a session. Many calls may wait for it.
type attempt struct {
	done    chan struct{}
	session *session
	err     error
	// connecting is true once the attempt has a slot of the connect limit. unreachable is the connection's value at its start.
	connecting  atomic.Bool
	unreachable bool
	// first is true if nothing is known about the server yet. acknowledged is true once it has answered a Hello.
	first        bool
	acknowledged atomic.Bool
	started      time.Time
	patience     time.Duration
	// timeout is the request timeout. forHold is true if it is that of a hold.
	timeout time.Duration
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
	// A call that has joined an older attempt gets a second chance. A hold does not need one, because it repeats its calls itself.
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
	// The caller has run out of time. If the attempt has not even got a slot to connect, that shows nothing about the server. But a server
	// that was already unreachable keeps its error.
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

// noFreeSlot returns the error of a call that has ended while it waited for others.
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
	// Suspect servers get a slot last. A hold, which writes safe values, must not be delayed like that.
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
		// A slow dial has lost its slot. Get one again, because the handshake costs both sides much more than the dial.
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

// release closes a session in the background. The caller holds mu.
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

// drop closes the connection after a failure. The session itself may continue on a new connection.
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

// replace ends an outdated session. All that the driver has stored about the server ends with it, also the subscription.
func (c *connection) replace(s *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == s {
		c.release(s)
	}
}

// seemsLost reports whether a connection should be closed after a timeout. A late reply is recognized by its ID, so one timeout is no
// reason. After two without any reply, the peer may have lost the connection.
func (c *connection) seemsLost(ctx context.Context, s *session, timeout time.Duration) bool {
	almostTwoTimeouts := timeout * 19 / 10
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

// do calls f with the session, within timeout in total. The session may be outdated, or the server may have closed it. Only then, and only
// if f is repeatable, do calls f again with a new session.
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
		// Keep the session, which still works. A server with one connection may refuse the next one for a moment, and would then miss the
		// other writes of a hold.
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

// doDespiteRenewal is do for a repeatable f. It retries f after each timeout that a token renewal causes. A hold retries by itself.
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
