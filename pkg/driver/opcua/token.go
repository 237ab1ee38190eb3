package opcua

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uapolicy"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// channelLifetime is the lifetime of a security token. After the share renewAfter of it, a new token is requested.
	channelLifetime = time.Hour
	renewAfter      = 0.75
	// minLifetime keeps a server from using up a core with renewals.
	minLifetime = time.Second
	// slowHandshake is how long a small PLC may compute for one token, or for one step of a login.
	slowHandshake = 10 * time.Second
)

// token is a security token of the channel with its keys.
type token struct {
	id        uint32
	algorithm *uapolicy.EncryptionAlgorithm
	renewAt   time.Time
}

// renewal is a request for a new token. done is closed when the token is stored, or the request has failed.
type renewal struct {
	started time.Time
	done    chan struct{}
}

// requestToken requests the first or a new security token.
func (c *channel) requestToken(ctx context.Context, kind ua.SecurityTokenRequestType, timeout time.Duration) (err error) {
	var nonce []byte
	if c.security.policy != PolicyNone {
		if nonce, err = c.opening.MakeNonce(); err != nil {
			return err
		}
	}
	d, err := c.exchange(ctx, "OPN", &ua.OpenSecureChannelRequest{
		RequestType:       kind,
		SecurityMode:      ua.MessageSecurityModeFromString(string(c.security.mode)),
		ClientNonce:       nonce,
		RequestedLifetime: uint32(c.lifetime / time.Millisecond),
	}, nil /* no session */, timeout)
	if err != nil {
		return err
	}
	var response ua.OpenSecureChannelResponse
	if !d.decodeResponse(&response) {
		return d.err
	}
	issued := response.SecurityToken
	if kind == ua.SecurityTokenRequestTypeRenew && issued.ChannelID != c.id.Load() {
		return fmt.Errorf("%w: a token of another channel", errMalformed)
	}
	lifetime := c.lifetime
	if revised := time.Duration(issued.RevisedLifetime) * time.Millisecond; revised > 0 {
		lifetime = min(lifetime, max(revised, minLifetime))
	}
	next := &token{id: issued.TokenID, renewAt: time.Now().Add(time.Duration(float64(lifetime) * renewAfter))}
	if c.security.policy != PolicyNone {
		if len(response.ServerNonce) < len(nonce) {
			return fmt.Errorf("%w: a nonce of %d bytes", errMalformed, len(response.ServerNonce))
		}
		if next.algorithm, err = uapolicy.Symmetric(c.security.policy.uri(), nonce, response.ServerNonce); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.id.Store(issued.ChannelID)
	c.previous = c.current
	c.current = next
	return nil
}

// keepRenewing renews each token until the channel ends. Meanwhile, requests use the current token, which is still valid.
func (c *channel) keepRenewing(timeout time.Duration) {
	for c.failure() == nil {
		select {
		case <-c.done:
		case <-time.After(time.Until(c.currentToken().renewAt)):
			c.renew(timeout)
		}
	}
}

// renew requests a new token. After a timeout, keepRenewing tries again. Other failures close the channel, because only a new channel can
// get a token then.
func (c *channel) renew(timeout time.Duration) {
	r := &renewal{started: time.Now(), done: make(chan struct{})}
	c.renewal.Store(r)
	defer close(r.done)
	defer c.renewal.Store(nil)
	defer c.failOnPanic()
	err := c.requestToken(context.Background(), ua.SecurityTokenRequestTypeRenew, timeout)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		c.fail(&driver.Error{Reason: driver.ReasonConnectionLost, Err: linkError(err, "renewing the security token", noStep).Err})
	}
}

// renewalBlocks reports whether a pending renewal explains why the server does not respond. A small PLC does not respond at all while it
// computes. The renewal explains the outage only if the outage has not begun earlier.
func (c *channel) renewalBlocks() bool {
	r := c.renewal.Load()
	return r != nil && c.unresponsiveFor() <= time.Since(r.started)
}

func (c *channel) currentToken() *token {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// token returns the current or the previous token by its ID, or nil.
func (c *channel) token(id uint32) *token {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range [...]*token{c.previous, c.current} {
		if t != nil && t.id == id {
			return t
		}
	}
	return nil
}
