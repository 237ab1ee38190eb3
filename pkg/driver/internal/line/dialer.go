package line

import (
	"context"
	"net"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Dialer opens the connections of one line. Only the holder of the line may use it.
type Dialer struct {
	Address string
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	Limit   *driver.ConnectLimit
	// Unreachable makes other peers connect first. Connect sets it after a failed dial, and the driver resets it.
	Unreachable bool

	position driver.QueuePosition
}

// Connect dials within the timeout of an IOModule, and returns the deadline for the first request. It calls onFailure, which may be nil, if
// the peer is the cause of the error.
func (d *Dialer) Connect(ctx context.Context, timeout time.Duration, onFailure func(*driver.Error)) (net.Conn, time.Time, error) {
	timeout = driver.RequestTimeout(ctx, timeout)
	// Unreachable peers wait longer for a slot to connect, except for a hold.
	suspect := d.Unreachable && !driver.OptionsOf(ctx).Hold

	deadline := time.Now().Add(timeout)
	waitCtx, cancel := context.WithDeadline(ctx, deadline)
	slot, err := d.Limit.Acquire(waitCtx, d.Address, suspect, &d.position)
	cancel()
	if err != nil {
		return nil, deadline, err
	}
	defer slot.Release()
	if !suspect {
		// Waiting for a slot must not count against a peer that was reachable.
		deadline = time.Now().Add(timeout)
	}

	dialCtx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := slot.Dial(dialCtx, d.Dial, "tcp", d.Address)
	if err == nil {
		return conn, deadline, nil
	}
	failure := driver.ConnectError(err, d.Address)
	if ctx.Err() == nil {
		d.Unreachable = true
		if onFailure != nil {
			onFailure(failure)
		}
	}
	return nil, deadline, failure
}

// InterruptOnCancel ends reads and writes on conn when ctx ends, until stop is called.
func InterruptOnCancel(ctx context.Context, conn net.Conn) (stop func()) {
	interrupted := make(chan struct{})
	unregister := context.AfterFunc(ctx, func() {
		defer close(interrupted)
		// A deadline in the past ends blocked reads and writes at once.
		_ = conn.SetDeadline(time.Unix(1, 0))
	})
	return func() {
		if !unregister() {
			// Wait, so that the interruption does not affect the next request.
			<-interrupted
		}
	}
}
