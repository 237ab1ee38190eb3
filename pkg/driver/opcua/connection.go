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
	"github.com/fieldplane/fieldplane/pkg/driver/call"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/silence"
)

const (
	// credentialsPeriod is how often the credentials are checked while a connection is open.
	credentialsPeriod = time.Second
	// firstBackoff and maxBackoff limit the delay after a server has refused us. The server may count attempts and lock the user. A
	// returning device must be Online within 15 s (P-16), so the delay must be shorter.
	firstBackoff = time.Second
	maxBackoff   = 8 * time.Second
	// openBound is how many timeouts it may take to open a session, because controllers need seconds for one RSA operation. Waiting calls
	// still end with their own timeout.
	openBound = 10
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

// connection is shared by all devices with the same endpoint, security and identity. It has at most one session. A separate goroutine opens
// the session, and continues if the caller gives up.
type connection struct {
	opener      opener
	credentials Credentials
	connects    *driver.ConnectLimit
	// connectPosition is the connection's position among all that wait for a place to connect.
	connectPosition driver.QueuePosition

	ctx     context.Context // ends with the last device
	cancel  context.CancelFunc
	workers sync.WaitGroup

	// browsing has one element while the session is being browsed, because it has few continuation points.
	browsing chan struct{}
	trials   silence.TrialLock
	// readLimit is the number of channels per read after the server closed a connection because of a large one, or 0.
	readLimit atomic.Int32
	monitor   *monitor

	mu      sync.Mutex
	current *session
	// lost is a session whose connection was lost. The server may keep it until lostUntil.
	lost      *session
	lostUntil time.Time
	attempt   *attempt
	hold      recentHold
	checkedAt time.Time
	// unreachable is true if the last attempt found no OPC UA server, or the session was closed because of silence.
	unreachable bool
	// refusal is the last error. Until notBefore, it is returned without a new attempt.
	refusal   error
	refusedBy [32]byte
	notBefore time.Time
	backoff   time.Duration
	// presented is the certificate that the server last presented, or nil.
	presented *driver.Certificate
}

// attempt is an attempt to open a session. Many calls may wait for it.
type attempt struct {
	done chan struct{}
	err  error
	// connecting is closed once there is a place to connect.
	connecting chan struct{}
	started    time.Time
	// timeout is the request timeout. forHold is true if it is that of a hold.
	timeout time.Duration
	forHold bool
	cancel  context.CancelCauseFunc
}

func newConnection(o opener, credentials Credentials, connects *driver.ConnectLimit) *connection {
	c := &connection{
		opener: o, credentials: credentials, connects: connects, browsing: make(chan struct{}, 1), trials: silence.NewTrialLock(),
	}
	c.monitor = newMonitor(o.config.Timeout)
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
	// An attempt may have attached its session meanwhile.
	c.monitor.detach()
}

// working returns the session if it is open, or nil.
func (c *connection) working() *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkCredentials()
	if c.current == nil || c.current.failure() != nil {
		return nil
	}
	return c.current
}

// acquire returns the session and opens it if necessary. fresh is true if the session was opened during this call.
func (c *connection) acquire(ctx context.Context) (s *session, fresh bool, err error) {
	c.mu.Lock()
	c.checkCredentials()
	if s := c.current; s != nil && s.failure() == nil {
		c.mu.Unlock()
		return s, false, nil
	}
	if c.current != nil {
		c.release(c.current)
	}
	if c.ctx.Err() != nil {
		c.mu.Unlock()
		return nil, false, &driver.Error{Reason: driver.ReasonConnectionLost, Err: errClosed}
	}
	if c.attempt == nil && time.Now().Before(c.notBefore) {
		err := c.refusal
		c.mu.Unlock()
		return nil, false, err
	}
	a := c.attempt
	if a == nil {
		a = c.startAttempt()
	}
	unreachable := c.unreachable
	c.mu.Unlock()

	select {
	case <-a.done:
		if a.err != nil {
			return nil, true, a.err
		}
		c.mu.Lock()
		s := c.current
		c.mu.Unlock()
		if s == nil {
			return nil, true, &driver.Error{Reason: driver.ReasonConnectionLost, Err: errClosed}
		}
		return s, true, nil
	case <-ctx.Done():
		select {
		case <-a.connecting:
		default:
			if !unreachable {
				return nil, true, &driver.Error{
					Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("no free slot to connect to %s: %w", c.opener.hostPort, ctx.Err()),
				}
			}
		}
		return nil, true, linkError(ctx.Err(), c.opener.hostPort, "")
	}
}

// startAttempt starts to open a session. The caller holds mu.
func (c *connection) startAttempt() *attempt {
	ctx, cancel := context.WithCancelCause(c.ctx)
	a := &attempt{
		done:       make(chan struct{}),
		connecting: make(chan struct{}),
		started:    time.Now(),
		timeout:    cmp.Or(c.hold.current(), c.opener.config.Timeout),
		forHold:    c.hold.current() > 0,
		cancel:     cancel,
	}
	c.attempt = a
	suspect := c.unreachable && !a.forHold
	c.workers.Go(func() {
		defer cancel(nil)
		c.open(ctx, a, suspect)
	})
	return a
}

// checkCredentials closes the session if the credentials have changed or were removed. The caller holds mu.
func (c *connection) checkCredentials() {
	if c.opener.config.CredentialsKey == "" && c.opener.config.TrustedCertificateKey == "" && c.opener.applicationKey == "" {
		return
	}
	now := time.Now()
	if now.Sub(c.checkedAt) < credentialsPeriod {
		return
	}
	c.checkedAt = now
	secrets, err := readSecrets(c.opener.config, c.opener.hostPort, c.opener.applicationKey, c.credentials)
	if c.current != nil && (err != nil || secrets.digest != c.current.secrets) {
		c.release(c.current)
	}
	if err == nil && secrets.digest != c.refusedBy {
		c.notBefore = time.Time{}
		c.backoff = 0
	}
}

// open opens a session for all calls that wait for a.
func (c *connection) open(ctx context.Context, a *attempt, unreachable bool) {
	ctx, cancel := context.WithTimeout(ctx, openBound*a.timeout)
	defer cancel()
	secrets, err := readSecrets(c.opener.config, c.opener.hostPort, c.opener.applicationKey, c.credentials)
	var s *session
	if err == nil {
		s, err = c.connect(ctx, a, unreachable, secrets)
	}
	if interruption, ok := errors.AsType[*driver.Error](context.Cause(ctx)); ok && err != nil {
		err = interruption
	}
	if err == nil {
		c.monitor.attach(s)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.attempt = nil
	if err == nil && c.ctx.Err() != nil {
		c.release(s)
		err = &driver.Error{Reason: driver.ReasonConnectionLost, Err: errClosed}
	}
	if err != nil {
		a.err = err
		c.recordFailure(err, secrets)
	} else {
		c.current = s
		c.unreachable = false
		c.refusal = nil
		c.notBefore = time.Time{}
		c.backoff = 0
	}
	close(a.done)
}

// connect waits for a place and opens the session.
func (c *connection) connect(ctx context.Context, a *attempt, unreachable bool, secrets secrets) (*session, error) {
	place, err := c.connects.Acquire(ctx, c.opener.hostPort, unreachable, &c.connectPosition)
	if err != nil {
		return nil, err
	}
	defer place.Release()
	close(a.connecting)
	lost := c.resumable()
	opener := c.opener
	opener.config.Timeout = a.timeout
	opener.presented = c.recordCertificate
	opener.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := place.Dial(ctx, c.opener.dial, network, address)
		if err != nil {
			return nil, err
		}
		// The next steps cost both sides much more than the dial.
		if err := place.Reacquire(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return conn, nil
	}
	s, err := opener.open(ctx, secrets, lost)
	if err != nil && lost != nil && !lost.resumed {
		// This attempt did not try to resume the lost session, so the next one may.
		c.mu.Lock()
		c.lost = lost
		c.mu.Unlock()
	}
	return s, err
}

// recordCertificate records the certificate that the server presents.
func (c *connection) recordCertificate(certificate []byte) {
	if len(certificate) == 0 {
		return
	}
	presented := identifyCertificate(certificate)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.presented = presented
}

// resumable returns the lost session if the server may still have it.
func (c *connection) resumable() *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.lost
	if c.lost = nil; s != nil && time.Now().Before(c.lostUntil) {
		return s
	}
	return nil
}

// recordFailure records a failed attempt. The caller holds mu.
func (c *connection) recordFailure(err error, secrets secrets) {
	switch reason := driver.ReasonOf(err); {
	case reason == driver.ReasonNotMeasured || reason == driver.ReasonConfigurationError:
	case backedOff[reason]:
		c.unreachable = false
		c.backoff = min(max(firstBackoff, 2*c.backoff), maxBackoff)
		c.refusal = err
		c.refusedBy = secrets.digest
		c.notBefore = time.Now().Add(c.backoff)
	default:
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
func (c *connection) drop(s *session, unreachable bool, cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != s {
		return
	}
	c.unreachable = c.unreachable || unreachable
	s.fail(cause)
	c.release(s)
}

// do calls f with the session, within timeout in total. The server may have closed an unused session. Only then, and only if f is
// repeatable, do calls f again with a new session.
func (c *connection) do(ctx context.Context, timeout time.Duration, repeatable bool, f func(context.Context, *session) error) error {
	timeout = call.Timeout(ctx, timeout)
	if driver.IsForHold(ctx) {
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
		// The session still works. A server with one connection may refuse the next one for a moment, and miss the other hold values.
		if errors.Is(err, errNoWriteResult) || errors.Is(err, errNoReadResults) {
			return failure
		}
		switch failure.Reason {
		case driver.ReasonTimeout:
			// A late reply is recognized by its ID. After two timeouts without any reply, close the connection, because the peer may have
			// lost it. After a part of a reply, the next request of a hold would fail too.
			blocksHold := driver.IsForHold(ctx) && s.withinChunk.Load()
			if s.silentFor() >= max(timeout*19/10, c.holdTimeout()) || blocksHold {
				c.drop(s, true, failure)
			}
			return failure
		case driver.ReasonConfigurationError, driver.ReasonServerNotRunning, driver.ReasonNotMeasured:
			return failure
		}
		c.drop(s, false, failure)
		// A second trial could close the connection again, while the other devices repeat their reads.
		if fresh || !repeatable || silence.IsTrial(ctx) || failure.Reason != driver.ReasonConnectionLost {
			return failure
		}
		repeatable = false
	}
}
