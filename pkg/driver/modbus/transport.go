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

// flushWait is how long a serial server may take to send what it has kept for an earlier program.
const flushWait = 100 * time.Millisecond

// connection is the state of one TCP connection. Its zero value is a closed connection.
type connection struct {
	socket net.Conn
	reader *bufio.Reader
	// requests counts the requests that have ended. listenedAt is when the connection was last read.
	requests   int
	listenedAt time.Time
	// readyAt is when the device accepts requests.
	readyAt time.Time
	// silentSince is when the first unanswered request since the last reply was sent.
	silentSince time.Time
	// followsSilence is true until the first reply, if the peer was unreachable before this connection.
	followsSilence bool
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
	hold   bool
}

// recentDialFailure returns the dial failure of another device while d waited, or just before. It is valid for all devices of the endpoint,
// so that they do not each wait for a timeout. A device never counts its own failure twice.
func (e *endpoint) recentDialFailure(ctx context.Context, d *device, waitingSince time.Time) error {
	f := e.dialFailure
	if f.err == nil || f.device == d {
		return nil
	}
	if driver.OptionsOf(ctx).Hold && (!f.hold || f.at.Before(waitingSince) || f.device.timeout < d.timeout) {
		return nil
	}
	if f.at.Before(waitingSince) && time.Since(f.at) > d.timeout/10 {
		return nil
	}
	return f.err
}

// send connects if necessary, and sends one request. A device may have closed an unused connection. Only then the request is sent again.
func (e *endpoint) send(ctx context.Context, d *device, q query) error {
	if err := e.awaitPause(ctx); err != nil {
		return err
	}
	slot := e.slot(ctx, d, q.trial)
	busy := e.busyFor()
	deadline := time.Now().Add(slot + busy)
	for {
		used := e.conn.socket != nil
		if used && q.writes && line.EndedByPeer(e.conn.socket) {
			e.drop()
			used = false
		}
		if !used {
			connectDeadline, err := e.connect(ctx, d)
			if err != nil {
				return err
			}
			deadline = time.Now().Add(slot)
			if connectDeadline.Before(deadline) {
				deadline = connectDeadline
			}
			deadline = deadline.Add(busy)
		}
		if time.Now().Before(e.conn.readyAt) {
			if !e.awaitReady(ctx) {
				return &driver.Error{
					Reason: driver.ReasonNotMeasured,
					Err:    fmt.Errorf("%s was just connected and accepts no request yet (spec.modbus.connectDelay)", e.address),
				}
			}
			deadline = time.Now().Add(slot)
		}
		if err := e.discardUnread(); err != nil {
			e.drop()
			if used {
				continue
			}
			// The serial server may have another client. A request would make the next ones wait for its reply.
			return driver.LinkError(err, "unit %d at %s", d.unit.id, e.address)
		}
		if q.writes {
			if err := driver.MayWrite(ctx); err != nil {
				return err
			}
		}
		sent := time.Now()
		untouched, err := e.roundTrip(ctx, d, q, deadline, slot)
		// With RTU, the second attempt must wait for the reply to the first. A trial is not worth that.
		repeatable := !q.writes && (e.serial == nil || !q.optional)
		if err != nil && used && untouched && repeatable && driver.LinkReason(err) == driver.ReasonConnectionLost {
			e.drop()
			continue
		}
		if err == nil {
			e.recordResult(d, slot, time.Since(sent), nil)
			return nil
		}
		ambiguous := errors.Is(err, errAmbiguous) || errors.Is(err, errMayBeEcho)
		if errors.Is(err, errMustWait) || (ambiguous && !q.writes) {
			return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("unit %d at %s %w", d.unit.id, e.address, errMustWait)}
		}
		cutShort := errors.Is(ctx.Err(), context.DeadlineExceeded) && time.Since(sent) < slot*9/10
		if cutShort && !q.writes && !errors.Is(err, errNotModbus) {
			e.afterFailure(driver.RequestTimeout(ctx, d.timeout), untouched, err)
			return &driver.Error{
				Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("no time for a response: the line to %s was busy", e.address),
			}
		}
		failure := driver.LinkError(err, "unit %d at %s", d.unit.id, e.address)
		if exception, ok := errors.AsType[*modbus.ModbusError](err); ok {
			failure = exceptionError(exception)
		} else if size, ok := errors.AsType[*sizeError](err); ok {
			failure = &driver.Error{Reason: driver.ReasonConfigurationError, Answered: true, Err: size}
		} else if !ambiguous {
			e.afterFailure(driver.RequestTimeout(ctx, d.timeout), untouched, err)
		}
		if !q.optional && !errors.Is(ctx.Err(), context.Canceled) {
			e.recordResult(d, slot, time.Since(sent), failure)
		}
		if driver.IsSilence(failure) {
			return e.silenceOf(d.unit)
		}
		return failure
	}
}

// awaitReady waits until a new connection accepts requests, or the peer closes it as a surplus one. It returns false if ctx ends first.
func (e *endpoint) awaitReady(ctx context.Context) bool {
	_ = e.conn.socket.SetReadDeadline(e.conn.readyAt)
	defer line.InterruptOnCancel(ctx, e.conn.socket)()
	_, err := e.conn.reader.Peek(1)
	closed := err != nil && driver.LinkReason(err) == driver.ReasonConnectionLost
	return closed || sleepUntil(ctx, e.conn.readyAt)
}

// afterFailure closes the connection, except after a clean timeout: late replies are recognized, and other units keep their
// connection. After two timeouts without any reply, it closes the connection too, because the peer may have lost it.
func (e *endpoint) afterFailure(timeout time.Duration, untouched bool, err error) {
	silent := untouched && driver.LinkReason(err) == driver.ReasonTimeout
	patience := timeout * 19 / 10
	if e.conn.followsSilence {
		// A new connection did not help. The reply of a slow gateway would never come on a connection that is closed each time.
		patience = max(patience, maxBlocked)
	}
	if silent && time.Since(e.conn.silentSince)-e.busyFor() < patience {
		return
	}
	e.drop()
	if silent {
		e.dialer.Unreachable = true
	}
}

// connect dials and returns the deadline for the request.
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
	e.conn.followsSilence = e.dialer.Unreachable
	e.dialer.Unreachable = false
	e.liveness.connectedAt = time.Now()
	e.liveness.readyAt = e.conn.readyAt
	return deadline, nil
}

// readyTime returns when a new connection accepts requests, after the longest delay of its devices. The caller holds mu.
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

// followsOtherProgram reports whether another program may have used the serial line last.
func (e *endpoint) followsOtherProgram() bool { return e.handedOver || e.serial.lastUse().IsZero() }

// drop closes the connection.
func (e *endpoint) drop() {
	if e.conn.socket != nil {
		_ = e.conn.socket.Close()
	}
	e.conn = connection{}
}

// roundTrip sends one request and reads its reply. untouched is true if no byte of a reply came.
func (e *endpoint) roundTrip(ctx context.Context, d *device, q query, deadline time.Time, slot time.Duration) (untouched bool, err error) {
	t := &transaction{Packager: e.framer.packager(d.unit.id), query: q, endpoint: e, device: d, ctx: ctx, deadline: deadline, slot: slot}
	err = q.do(t)
	switch {
	case err == nil || t.reply == nil:
	case q.writes:
		// The client's text has the written value. It would change the status with each write of a watchdog.
		err = fmt.Errorf("%w: it does not confirm the write", errMalformedReply)
	case isRead(q.function):
		err = &sizeError{have: dataSize(t.reply.Data, q.size), want: q.size}
	}
	return !t.received, err
}

// dataSize returns the size of the data in the reply to a read. If that is the wanted one, it returns the size that the reply states.
func dataSize(reply []byte, want int) int {
	if len(reply) == 1+want {
		return int(reply[0])
	}
	return max(0, len(reply)-1)
}

// sizeError means that a device has answered a read with too many or too few bytes. That concerns the addresses, and not the link.
type sizeError struct{ have, want int }

func (e *sizeError) Error() string {
	return fmt.Sprintf("the device returns %d bytes instead of %d", e.have, e.want)
}
