package opcua

import (
	"context"
	"errors"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// holdLasts is how long after the call of a hold its timeout applies to the open session. Otherwise the other calls of an IOModule with
// a short timeout would close the session again and again.
const holdLasts = 15 * time.Second

// holdTimeout returns the timeout of a recent hold, or zero.
func (c *connection) holdTimeout() time.Duration {
	if h := c.hold.Load(); h != nil && time.Since(h.at) <= holdLasts+h.timeout {
		return h.timeout
	}
	return 0
}

// waitingHoldTimeout returns the timeout of a hold that may still wait for a session, or zero. Later attempts have their usual timeout,
// because a lost Hello makes a gap that much longer.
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

// connectForHold opens the session if necessary. The attempt of another call may have far too little or too much time, so only its success
// counts.
func (c *connection) connectForHold(ctx context.Context, timeout time.Duration) error {
	c.mu.Lock()
	c.hold.Store(&recentHold{time.Now(), timeout})
	// More attempts with a wrong password could lock the user.
	if driver.ReasonOf(c.refusal) != driver.ReasonCredentialsRejected {
		c.notBefore = time.Time{}
	}
	other := c.attempt
	c.mu.Unlock()

	if other != nil && !other.forHold {
		select {
		case <-other.done:
		case <-ctx.Done():
		case <-time.After(time.Until(other.started.Add(timeout))):
			if other.timeout > timeout {
				other.cancel(&driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("interrupted, because a hold connects again")})
				select {
				case <-other.done:
				case <-ctx.Done():
				}
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, openBound*timeout)
	defer cancel()
	_, _, err := c.acquire(ctx)
	return err
}

// unreadWrite returns the write of a whole node whose type could not be read. The server refuses a value with a wrong type.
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
