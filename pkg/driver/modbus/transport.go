package modbus

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/call"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// connection is the state of one TCP connection. Its zero value is a closed connection.
type connection struct {
	socket net.Conn
	// reader buffers the socket. It is longer than a frame, so it also receives what a device sends after a reply.
	reader *bufio.Reader
	// readyAt is when the device accepts requests.
	readyAt time.Time
	// silentSince is when the first unanswered request since the last reply was sent.
	silentSince    time.Time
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
	if driver.IsForHold(ctx) && (!f.hold || f.at.Before(waitingSince) || f.device.timeout < d.timeout) {
		return nil
	}
	if f.at.Before(waitingSince) && time.Since(f.at) > d.timeout/10 {
		return nil
	}
	return f.err
}

// send connects if necessary, and sends one request. A device may have closed an unused connection. Only then the request is sent again.
func (e *endpoint) send(ctx context.Context, d *device, q query) error {
	if err := e.awaitPause(ctx, d); err != nil {
		return err
	}
	slot := e.slot(ctx, d)
	busy := e.busyFor()
	deadline := time.Now().Add(slot + busy)
	for {
		used := e.conn.socket != nil
		if used && q.writes && endedByPeer(e.conn.socket) {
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
			if !sleepUntil(ctx, e.conn.readyAt) {
				return &driver.Error{
					Reason: driver.ReasonNotMeasured,
					Err:    fmt.Errorf("%s was just connected and accepts no request yet (spec.modbus.connectDelay)", e.address),
				}
			}
			deadline = time.Now().Add(slot)
		}
		if q.writes {
			if err := call.MayWrite(ctx); err != nil {
				return err
			}
		}
		sent := time.Now()
		untouched, err := e.roundTrip(ctx, d, q, deadline, slot)
		if err != nil && used && untouched && !q.writes && driver.LinkReason(err) == driver.ReasonConnectionLost {
			e.drop()
			continue
		}
		if err == nil {
			e.recordResult(d, slot, time.Since(sent), nil)
			return nil
		}
		if !q.writes && errors.Is(ctx.Err(), context.DeadlineExceeded) && time.Since(sent) < slot*9/10 {
			e.afterFailure(call.Timeout(ctx, d.timeout), untouched, err)
			return &driver.Error{
				Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("no time for a response: the line to %s was busy", e.address),
			}
		}
		failure := driver.LinkError(err, "unit %d at %s", d.unit.id, e.address)
		if exception, ok := errors.AsType[*modbus.ModbusError](err); ok {
			failure = exceptionError(exception)
		} else {
			e.afterFailure(call.Timeout(ctx, d.timeout), untouched, err)
		}
		if !q.optional && !errors.Is(ctx.Err(), context.Canceled) {
			e.recordResult(d, slot, time.Since(sent), failure)
		}
		return failure
	}
}

// afterFailure closes the connection, except after a clean timeout: late replies are recognized by their transaction ID, and other units
// keep their connection. After two timeouts without any reply, it closes the connection too, because the peer may have lost it.
func (e *endpoint) afterFailure(timeout time.Duration, untouched bool, err error) {
	silent := untouched && driver.LinkReason(err) == driver.ReasonTimeout
	if silent && e.framing == FramingRTU {
		// A late reply could be taken for the reply to a newer request.
		e.drop()
		return
	}
	if silent && time.Since(e.conn.silentSince)-e.busyFor() < timeout*19/10 {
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
		e.dialFailure = dialFailure{device: d, at: time.Now(), err: failure, hold: driver.IsForHold(ctx)}
	})
	if err != nil {
		return deadline, err
	}
	e.dialer.Unreachable = false
	e.dialFailure = dialFailure{}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.conn = connection{socket: socket, reader: bufio.NewReaderSize(socket, 2*maxRTU), readyAt: e.readyTime(time.Now())}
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
	if delay == 0 {
		return time.Time{}
	}
	return now.Add(delay)
}

// drop closes the connection.
func (e *endpoint) drop() {
	if e.conn.socket != nil {
		_ = e.conn.socket.Close()
	}
	e.conn = connection{}
}

// roundTrip sends one request and reads its reply. untouched is true if no byte of a reply came.
func (e *endpoint) roundTrip(ctx context.Context, d *device, q query, deadline time.Time, slot time.Duration) (untouched bool, err error) {
	t := &transaction{
		Packager: e.framer.packager(d.unit.id),
		function: q.function,
		endpoint: e,
		ctx:      ctx,
		deadline: deadline,
		slot:     slot,
		timeout:  call.Timeout(ctx, d.timeout),
		unit:     d.unit,
	}
	err = q.do(t)
	if err != nil && q.writes && t.delivered {
		// The client's text has the written value. It would change the status with each write of a watchdog.
		err = fmt.Errorf("%w: it does not confirm the write", errMalformedReply)
	}
	if t.received && e.hasNoise() {
		// The reply is valid, but the next one could not be found in the stream.
		e.drop()
	}
	return !t.received, err
}

// hasNoise reports whether the connection has unread bytes that are not a frame.
func (e *endpoint) hasNoise() bool {
	unread, _ := e.conn.reader.Peek(e.conn.reader.Buffered())
	if len(unread) == 0 {
		return false
	}
	_, _, err := e.framer.read(bytes.NewReader(unread))
	return err != nil
}

// transaction is the modbus.ClientHandler for one request over the endpoint's connection.
type transaction struct {
	modbus.Packager
	function byte
	endpoint *endpoint
	ctx      context.Context
	deadline time.Time
	// slot is the time for a response. It starts again when the gateway has finished an older request. timeout is the device's timeout.
	slot, timeout time.Duration
	unit          *unit
	// received is true if at least a part of a reply came.
	received bool
	// delivered is true if Send returned a reply.
	delivered bool
}

// Send writes the request and returns its reply, or the exception as a *modbus.ModbusError.
func (t *transaction) Send(request []byte) (_ []byte, err error) {
	defer func() { t.delivered = err == nil }()
	e := t.endpoint
	conn := t.endpoint.conn.socket
	if err := conn.SetDeadline(t.deadline); err != nil {
		return nil, err
	}
	defer line.InterruptOnCancel(t.ctx, conn)()

	sent := time.Now()
	e.lastTraffic = sent
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	for range maxStale {
		reply, n, err := e.framer.read(e.conn.reader)
		if n > 0 {
			e.lastTraffic = time.Now()
		}
		if err != nil {
			t.received = n > 0
			if n == 0 && driver.LinkReason(err) == driver.ReasonTimeout {
				t.recordTimeout(request, sent)
			}
			return nil, err
		}
		matches := e.framer.matches(request, reply)
		expected := matches || e.recordLateReply(reply)
		e.recordReply(!matches || time.Since(sent) > minSlot, expected)
		if matches {
			t.received = true
			_, err := parseReply(t.Packager, t.function, request, reply)
			return reply, err
		}
		if t.ctx.Err() == nil {
			// The gateway starts to work on this request now.
			_ = conn.SetReadDeadline(time.Now().Add(t.slot))
		}
	}
	t.received = true
	return nil, errTooManyStale
}

// recordTimeout records that no reply came.
func (t *transaction) recordTimeout(request []byte, sent time.Time) {
	e := t.endpoint
	e.recordSilence(t.unit, sent)
	if e.conn.silentSince.IsZero() {
		e.conn.silentSince = sent
	}
	if e.framing == FramingRTU {
		e.mu.Lock()
		t.unit.missed[t.function] = missedRequest{sent, t.timeout}
		e.mu.Unlock()
		return
	}
	e.conn.unanswered[e.conn.nextUnanswered%maxRemembered] = unansweredRequest{id: transactionID(request), unit: t.unit, sent: sent}
	e.conn.nextUnanswered++
}

// recordLateReply records a reply to an older request. It returns false if no unanswered request has its transaction ID.
func (e *endpoint) recordLateReply(reply []byte) bool {
	if e.framing == FramingRTU {
		return true
	}
	for i := range e.conn.unanswered {
		if r := &e.conn.unanswered[i]; r.unit != nil && r.id == transactionID(reply) {
			e.mu.Lock()
			r.unit.slow = true
			function := reply[headerSize]
			code := reply[len(reply)-1]
			if function&functionException != 0 && exceptions[code].reason == driver.ReasonUnitNotResponding {
				e.gatewayWait = min(maxBlocked, time.Since(r.sent))
			}
			e.mu.Unlock()
			r.unit = nil
			return true
		}
	}
	return false
}
