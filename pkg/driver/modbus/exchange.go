package modbus

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// Every request to a Modbus device goes through exchange. Devices with the same host and port share one connection, so a request first
// waits for the line, which is the lock of that connection.

// query is a request with its options.
type query struct {
	function byte
	// size is the number of data bytes in the reply to a read.
	size int
	// writes is true for a write. It is not sent twice, because a lost request may have been executed.
	writes bool
	// do sends the request and parses the reply. A malformed reply closes the connection.
	do func(modbus.ClientHandler) error
	purpose
}

// purpose describes why a request is sent.
type purpose struct {
	// trial is zero for an ordinary request. A trial is a read of addresses that the device may ignore, and the value is its timeout. A
	// trial is always optional.
	trial time.Duration
	// optional is true if a working device may ignore the request, such as a request for its identity. A timeout is then no fault.
	optional bool
	// proven is true if the device has responded to this optional request last time, so the request is unlikely to block the line.
	proven bool
	// more is true if other requests follow at once. The connection then stays open even with closeAfterPoll.
	more bool
	// precaution is true for a read that only safeguards the write that follows. A hold skips such a read rather than wait long.
	precaution bool
}

// exchange sends a query and parses its reply. d's timeout starts when it gets the line.
//
// With Modbus RTU, an attempt returns errMustWait while the reply could be confused with the late reply to an older request. exchange then
// tries again, as long as the caller has time.
func (e *endpoint) exchange(ctx context.Context, d *device, q query) error {
	if d.otherFraming() {
		return driver.ConfigurationError(
			"spec.modbus.framing is %s, but other IOModules at %s use another one. All IOModules of one endpoint need the same framing",
			e.framing, e.address)
	}
	q.optional = q.optional || q.trial > 0
	started := time.Now()
	for {
		// Other requests can use the line while this one waits for a late reply.
		err := e.attempt(ctx, d, q)
		if !errors.Is(err, errMustWait) || !d.mayWaitLonger(ctx, q, started) {
			return err
		}
		if sleep(ctx, listenPeriod) != nil {
			return err
		}
	}
}

// mayWaitLonger reports whether a query has the time to wait one more listenPeriod for the late reply to an older request.
func (d *device) mayWaitLonger(ctx context.Context, q query, started time.Time) bool {
	deadline, limited := ctx.Deadline()
	timeForRequest := min(d.timeout, defaultTimeout) / 2
	if limited && time.Until(deadline) < listenPeriod+timeForRequest {
		return false
	}
	if q.precaution && driver.OptionsOf(ctx).Hold {
		// The write of the hold is waiting, and can do without this read.
		return time.Since(started)+2*listenPeriod <= driver.RequestTimeout(ctx, d.timeout)
	}
	return true
}

// attempt waits for the line, sends a query, and releases the line.
func (e *endpoint) attempt(ctx context.Context, d *device, q query) error {
	ctx, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	waitingSince := time.Now()
	if err := e.acquireLine(ctx, d, q, interrupt); err != nil {
		return err
	}
	defer e.line.Release()
	if d.closed.Load() {
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: net.ErrClosed}
	}
	if err := e.recentDialFailure(ctx, d, waitingSince); err != nil {
		return err
	}

	err := e.send(ctx, d, q)
	if errors.Is(err, errMustWait) {
		return err
	}
	e.recordResponsiveness(ctx, d, q, err)
	if interruption := line.Interruption(ctx, q.writes, err); interruption != nil {
		err = interruption
	}
	// closeAfterPoll frees the only connection of a device for other clients. Keep the connection while more requests are coming.
	pollEnded := d.closeAfterPoll && !q.more
	if pollEnded && !e.line.HasWaiters() {
		e.drop()
	}
	return err
}

// disconnectAfterPoll closes the connection if the device uses closeAfterPoll, unless another request uses it.
func (e *endpoint) disconnectAfterPoll(d *device) {
	if !d.closeAfterPoll {
		return
	}
	// With a canceled context, Acquire succeeds only if the line is free now.
	withoutWaiting, cancel := context.WithCancel(context.Background())
	cancel()
	if e.line.Acquire(withoutWaiting, line.Request{Class: line.Healthy}) == nil {
		e.drop()
		e.line.Release()
	}
}
