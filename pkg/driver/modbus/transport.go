package modbus

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// This file sends one request over the TCP connection of an endpoint, and decides when that connection is opened and closed. The peer is a
// device, or a gateway with several devices (units) on a serial bus. One dead unit must not cost the other units their connection, so a
// single timeout does not close it.
//
// send is the entry point. Its caller has acquired the endpoint's line, which is the lock that lets one request run at a time.

// flushWait is how long a new Modbus RTU connection waits before its first request. A serial server may have buffered replies for its
// previous client, and needs this time to deliver them, so that we can discard them.
const flushWait = 100 * time.Millisecond

// connection is the state of one TCP connection. connect fills it, and drop resets it to the zero value, which is a closed connection.
type connection struct {
	socket net.Conn
	reader *bufio.Reader
	// requests counts the requests that have ended on this connection, with or without a reply.
	requests int
	// listenedAt is when we last stopped reading the socket. A frame that we find later has arrived after this time.
	listenedAt time.Time
	// readyAt is the end of the delay between the connect and the first request. It is zero if no delay is needed.
	readyAt time.Time
	// unresponsiveSince is when the first request that has timed out since the last reply was sent. Each reply resets it to zero.
	unresponsiveSince time.Time
	// followsTimeout is true until the first reply, if the peer was unreachable before this connection.
	followsTimeout bool
	// unanswered is a ring buffer of the last requests that have timed out. It shows to which unit a late reply belongs.
	unanswered     [maxRemembered]unansweredRequest
	nextUnanswered int
}

type unansweredRequest struct {
	id   uint16
	unit *unit
	sent time.Time
}

// dialFailure is the last failed dial. Its zero value means that the last dial succeeded.
type dialFailure struct {
	device *device
	at     time.Time
	err    *driver.Error
	// hold is true if the dial was for a hold, whose timeout can be longer than the timeout of the device.
	hold bool
}

// recentDialFailure returns the error of another device's dial, if that dial has failed while d waited for the line, or just before. All
// devices of an endpoint dial the same address, so they need not each spend a timeout to find the same failure. A device never gets its own
// failure again, because one failed dial would then count twice.
func (e *endpoint) recentDialFailure(ctx context.Context, d *device, waitingSince time.Time) error {
	f := e.dialFailure
	if f.err == nil || f.device == d {
		return nil
	}
	if driver.OptionsOf(ctx).Hold {
		// A hold must not fail because of a dial with a shorter timeout. It reuses only the failure of another hold with at least its
		// timeout, and only if that happened while it waited.
		waitsAsLong := f.hold && f.device.timeout >= d.timeout
		if !waitsAsLong || f.at.Before(waitingSince) {
			return nil
		}
	}
	// A failure from before the wait is reused only for a tenth of a timeout, because the peer may have returned since.
	outdated := f.at.Before(waitingSince) && time.Since(f.at) > d.timeout/10
	if outdated {
		return nil
	}
	return f.err
}

// timeBudget is the time that one request may take.
type timeBudget struct {
	// slot is the time that the unit gets for its response. backlog is the time that the gateway probably still needs for older requests,
	// before it begins with this request.
	slot, backlog time.Duration
	// deadline is when the request times out. It starts as now + slot + backlog, and prepareConnection may move it.
	deadline time.Time
}

// send connects if necessary, and sends one request.
//
// Many devices close an idle connection, and we may notice that only when we use it again. send then tries once more on a new connection,
// if it has sent nothing yet or if the request may be repeated. So the loop runs at most twice.
func (e *endpoint) send(ctx context.Context, d *device, q query) error {
	if err := e.awaitPause(ctx); err != nil {
		return err
	}
	budget := timeBudget{slot: e.slot(ctx, d, q.trial), backlog: e.busyFor()}
	budget.deadline = time.Now().Add(budget.slot + budget.backlog)
	if q.writes {
		// A write is never sent again, so it must not get a connection that is known to be closed.
		e.dropIfEnded()
	}
	for {
		reused := e.conn.socket != nil
		if err := e.prepareConnection(ctx, d, &budget); err != nil {
			return err
		}
		if err := e.discardUnread(); err != nil {
			e.drop()
			if reused {
				continue
			}
			// The new connection has failed at once, perhaps because the serial server has another client. Send nothing, because later
			// requests would have to wait for the missing reply.
			return driver.LinkError(err, "unit %d at %s", d.unit.id, e.address)
		}
		if q.writes {
			// Ask at the last moment whether the caller still wants the write, because the waits above may have been long.
			if err := driver.MayWrite(ctx); err != nil {
				return err
			}
		}
		result := e.roundTrip(ctx, d, q, budget)
		if result.err == nil {
			e.recordSuspicion(d, budget.slot, result.elapsed, nil /* no failure */)
			return nil
		}
		closedWhileUnused := reused && result.unansweredBecause(driver.ReasonConnectionLost)
		if !closedWhileUnused || !e.mayRepeat(q) {
			return e.handleFailure(ctx, d, q, budget.slot, result)
		}
		e.drop()
	}
}

// dropIfEnded closes the connection if the peer has already closed its end.
func (e *endpoint) dropIfEnded() {
	if e.conn.socket != nil && line.EndedByPeer(e.conn.socket) {
		e.drop()
	}
}

// prepareConnection connects if necessary, and waits until the connection accepts requests. Both move the deadline of the budget.
func (e *endpoint) prepareConnection(ctx context.Context, d *device, budget *timeBudget) error {
	if e.conn.socket == nil {
		connectDeadline, err := e.connect(ctx, d)
		if err != nil {
			return err
		}
		// The dial and the request share one timeout. So the request gets its slot, but no more than the dial has left.
		budget.deadline = time.Now().Add(min(budget.slot, time.Until(connectDeadline)) + budget.backlog)
	}
	if time.Now().Before(e.conn.readyAt) {
		if !e.awaitReady(ctx) {
			return notMeasured("%s was just connected and accepts no request yet (spec.modbus.connectDelay)", e.address)
		}
		budget.deadline = time.Now().Add(budget.slot)
	}
	return nil
}

// mayRepeat reports whether a query may be sent again on a new connection.
func (e *endpoint) mayRepeat(q query) bool {
	if q.writes {
		return false
	}
	// With Modbus RTU, a repeated request may have to wait for the lost reply to the first request, because both replies look the same. An
	// optional request is not worth that delay.
	return e.serial == nil || !q.optional
}

// handleFailure records a failed request, closes the connection if necessary, and returns the error for the caller.
func (e *endpoint) handleFailure(ctx context.Context, d *device, q query, slot time.Duration, result outcome) error {
	err := result.err
	// With Modbus RTU, a reply may not be attributable to its request. A read then returns errMustWait, so that exchange repeats it. A
	// write must not be repeated, so it fails below.
	ambiguous := errors.Is(err, errAmbiguous) || errors.Is(err, errMayBeEcho)
	ambiguousRead := ambiguous && !q.writes
	if errors.Is(err, errMustWait) || ambiguousRead {
		return notMeasured("unit %d at %s %w", d.unit.id, e.address, errMustWait)
	}
	// If the caller's deadline has ended a read well before its timeout, do not count that against the device.
	// Bytes of another protocol do count, because more time would not have helped.
	cutShort := errors.Is(ctx.Err(), context.DeadlineExceeded) && result.elapsed < slot*9/10
	inconclusive := cutShort && !errors.Is(err, errNotModbus)
	if inconclusive && !q.writes {
		e.dropIfUnusable(driver.RequestTimeout(ctx, d.timeout), result)
		return notMeasured("no time for a response: the line to %s was busy", e.address)
	}

	failure := driver.LinkError(err, "unit %d at %s", d.unit.id, e.address)
	// An exception, a wrong size and an ambiguous reply all show that the connection works. Only other failures may close it.
	if exception, ok := errors.AsType[*modbus.ModbusError](err); ok {
		failure = exceptionError(exception)
	} else if size, ok := errors.AsType[*sizeError](err); ok {
		failure = &driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: size}
	} else if !ambiguous {
		e.dropIfUnusable(driver.RequestTimeout(ctx, d.timeout), result)
	}
	if !q.optional && !errors.Is(ctx.Err(), context.Canceled) {
		e.recordSuspicion(d, slot, result.elapsed, failure)
	}
	if driver.IsNoResponse(failure) {
		return e.noResponseError(d.unit)
	}
	return failure
}

// notMeasured returns an error that does not count against the device, because the device had no fair chance to respond.
func notMeasured(format string, args ...any) error {
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf(format, args...)}
}

// awaitReady waits until a new connection accepts requests. It returns false if ctx ends first. If the peer closes the connection, for
// example because it has too many, awaitReady returns true at once, so that the request fails with that cause.
func (e *endpoint) awaitReady(ctx context.Context) bool {
	_ = e.conn.socket.SetReadDeadline(e.conn.readyAt)
	defer line.InterruptOnCancel(ctx, e.conn.socket)()
	_, err := e.conn.reader.Peek(1)
	closed := err != nil && driver.LinkReason(err) == driver.ReasonConnectionLost
	return closed || sleepUntil(ctx, e.conn.readyAt)
}

// dropIfUnusable decides whether a failed request closes the connection:
//   - After a timeout without any byte of a reply, the connection stays. Other units still need it, and a late reply is recognized.
//   - If no unit has replied for twice the timeout, it is closed, because the peer may have lost the connection.
//   - After any other failure, it is closed at once, because the connection is broken or is in the middle of a frame.
func (e *endpoint) dropIfUnusable(timeout time.Duration, result outcome) {
	unresponsive := result.unansweredBecause(driver.ReasonTimeout)
	waitLimit := timeout * 19 / 10 // just under two timeouts
	if e.conn.followsTimeout {
		// Reconnecting has not helped, so keep this connection longer. A slow gateway can never reply if we close each connection early.
		waitLimit = max(waitLimit, maxBlocked)
	}
	// Subtract the time that the gateway still needs for older requests, because it cannot reply before then.
	if unresponsive && time.Since(e.conn.unresponsiveSince)-e.busyFor() < waitLimit {
		return
	}
	e.drop()
	if unresponsive {
		e.dialer.Unreachable = true
	}
}

// connect opens the connection. It returns the end of the timeout that the dial shares with the first request.
func (e *endpoint) connect(ctx context.Context, d *device) (time.Time, error) {
	socket, deadline, err := e.dialer.Connect(ctx, d.timeout, func(failure *driver.Error) {
		e.dialFailure = dialFailure{device: d, at: time.Now(), err: failure, hold: driver.OptionsOf(ctx).Hold}
	})
	if err != nil {
		return deadline, err
	}
	e.dialFailure = dialFailure{}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.conn = connection{socket: socket, reader: bufio.NewReaderSize(socket, 2*maxRTU), readyAt: e.readyTime(time.Now())}
	e.conn.followsTimeout = e.dialer.Unreachable
	e.dialer.Unreachable = false
	e.liveness.connectedAt = time.Now()
	e.liveness.readyAt = e.conn.readyAt
	return deadline, nil
}

// readyTime returns when a new connection accepts requests: after the longest connectDelay of its devices, or after flushWait. It returns
// zero if no delay is needed. The caller holds mu.
func (e *endpoint) readyTime(now time.Time) time.Time {
	var delay time.Duration
	for d := range e.devices {
		delay = max(delay, d.connectDelay)
	}
	if e.serial != nil && e.followsOtherProgram() {
		delay = max(delay, flushWait)
	}
	if delay == 0 {
		return time.Time{}
	}
	return now.Add(delay)
}

// followsOtherProgram reports whether another program may have used the serial line last. That is possible after Shutdown has freed the
// line for others, and before our very first request.
func (e *endpoint) followsOtherProgram() bool { return e.handedOver || e.serial.lastUse().IsZero() }

// drop closes the connection.
func (e *endpoint) drop() {
	if e.conn.socket != nil {
		_ = e.conn.socket.Close()
	}
	e.conn = connection{}
}

// outcome is the result of sending one request.
type outcome struct {
	err     error
	elapsed time.Duration
	// gotResponse is true if the peer has responded, even if only in part or with unusable data.
	gotResponse bool
}

// unansweredBecause reports whether the link has failed for a reason before the first byte of a reply.
func (o outcome) unansweredBecause(reason driver.Reason) bool {
	return !o.gotResponse && driver.LinkReason(o.err) == reason
}

// roundTrip sends one request and reads its reply.
func (e *endpoint) roundTrip(ctx context.Context, d *device, q query, budget timeBudget) outcome {
	started := time.Now()
	t := &transaction{
		Packager: e.framer.packager(d.unit.id), query: q, endpoint: e, device: d, ctx: ctx, deadline: budget.deadline, slot: budget.slot,
	}
	err := q.do(t)
	// The Modbus library checks the data of a reply after the transaction has received it. So if there is both a reply and an error, the
	// library has rejected the data. Only such errors are replaced here.
	if err != nil && t.reply != nil {
		err = rejectedReplyError(q, t.reply.Data, err)
	}
	return outcome{err: err, elapsed: time.Since(started), gotResponse: t.gotResponse}
}

// rejectedReplyError returns the error for a reply whose data the Modbus library has rejected with libraryErr.
func rejectedReplyError(q query, data []byte, libraryErr error) error {
	switch {
	case q.writes:
		// Replace the library's error, which includes the written value. It would change the status with each write of a watchdog.
		return fmt.Errorf("%w: it does not confirm the write", errMalformedReply)
	case isRead(q.function):
		return &sizeError{have: dataSize(data, q.size), want: q.size}
	}
	return libraryErr
}

// dataSize returns the wrong size to report for a rejected reply. A reply has one byte with the byte count, and then the data. If the data
// has the wanted length, the byte count must be what is wrong.
func dataSize(reply []byte, want int) int {
	if len(reply) == 1+want {
		return int(reply[0])
	}
	return max(0, len(reply)-1)
}

// sizeError means that a device has responded to a read with too many or too few bytes. That concerns the addresses, and not the link.
type sizeError struct{ have, want int }

func (e *sizeError) Error() string {
	return fmt.Sprintf("the device returns %d bytes instead of %d", e.have, e.want)
}
