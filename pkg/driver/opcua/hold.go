package opcua

import (
	"context"
	"errors"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// The writes of a hold must reach the server even if ordinary calls fail. This file has the exceptions for that: a hold has its own
// timeout, connects without a backoff, and writes nodes that it cannot read.

// holdLasts is how long the open session keeps using the timeout of a hold after the hold's last call. An IOModule may have a much shorter
// timeout than the hold. Without this rule, its ordinary calls would time out and close the session repeatedly.
const holdLasts = 15 * time.Second

// holdTimeout returns the hold's timeout for use on the open session, or zero if there was no recent hold. The hold's call may itself take
// one timeout, so holdLasts counts from then.
func (c *connection) holdTimeout() time.Duration {
	if h := c.hold.Load(); h != nil && time.Since(h.at) <= holdLasts+h.timeout {
		return h.timeout
	}
	return 0
}

// waitingHoldTimeout returns the hold's timeout for use in an attempt to connect, or zero if no hold is likely to wait for a session.
//
// It applies only for two timeouts after the hold's call, because a long timeout has a cost here. If a network outage swallows the first
// message of an attempt, the next attempt cannot begin until that timeout has passed.
func (c *connection) waitingHoldTimeout() time.Duration {
	if h := c.hold.Load(); h != nil && time.Since(h.at) <= 2*h.timeout {
		return h.timeout
	}
	return 0
}

// recentHold is the last call of a hold.
type recentHold struct {
	at      time.Time
	timeout time.Duration
}

// connectForHold opens the session if necessary. If another call is already connecting, its timeout may be far too short or too long. So
// the hold uses that attempt if it succeeds in time, and otherwise makes its own.
func (c *connection) connectForHold(ctx context.Context, timeout time.Duration) error {
	c.mu.Lock()
	c.hold.Store(&recentHold{time.Now(), timeout})
	// Skip the backoff, except after a wrong password: more attempts could lock the user.
	if driver.ReasonOf(c.refusal) != driver.ReasonCredentialsRejected {
		c.notBefore = time.Time{}
	}
	other := c.attempt
	c.mu.Unlock()

	// An ordinary call is already connecting. Wait for its attempt, but only until the attempt is as old as the hold's timeout.
	if other != nil && !other.forHold {
		select {
		case <-other.done:
		case <-ctx.Done():
		case <-time.After(time.Until(other.started.Add(timeout))):
			// The other attempt has used up the hold's timeout. Cancel it if its own timeout is longer, so that the hold can make a new
			// one.
			if other.timeout > timeout {
				other.cancel(&driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("interrupted, because a hold connects again")})
				select {
				case <-other.done:
				case <-ctx.Done():
				}
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeouts*timeout)
	defer cancel()
	_, _, err := c.acquire(ctx)
	return err
}

// unreadWrite returns the write of a whole node whose type could not be read. It uses the channel's declared type t, or the value's own
// type if t is empty. A wrong guess does no harm, because the server refuses a value with a wrong type.
func unreadWrite(t driver.DataType, value any) (request writeRequest, err error) {
	if t != "" {
		if value, err = convert(value, t); err != nil {
			return request, err
		}
	}
	v, err := ua.NewVariant(value)
	if err == nil {
		request.value, err = v.Encode()
	}
	if err != nil {
		return request, driver.ConfigurationError("a %T cannot be written: %w", value, err)
	}
	request.id = ua.AttributeIDValue
	return request, nil
}
