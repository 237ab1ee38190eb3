package s7

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// usualPDU is the largest message (protocol data unit, PDU) of small CPUs. It applies until the first connection has negotiated a size.
const usualPDU = 240

// noTrial is the value of exchange.trial for an ordinary request.
const noTrial = 0

// reconnectPause is the time between attempts to connect to a CPU that may not have freed the previous connection yet.
const reconnectPause = 50 * time.Millisecond

// endpoint is the only connection to a CPU. Every failure closes it, because a CPU accepts no request while one is unanswered.
type endpoint struct {
	line.Single
	key
	// cpu describes the CPU in messages.
	cpu string
	// pduSize is the size that was negotiated last.
	pduSize atomic.Int32
	lists   listSupport

	// Only the exchange that holds the line (the lock of the connection) may use the following fields.
	conn   net.Conn
	reader *bufio.Reader
	// reference numbers the requests. Each response repeats the number.
	reference uint16
	// hungUpAt is when we last ended a connection: by giving up on a request, or by asking for a system status list (the CPU's
	// identity or mode). CPUs without such lists, such as the LOGO!, then close the connection. See listSupport.
	hungUpAt time.Time
}

// exchange is a request with its response, or several that must follow each other.
type exchange struct {
	// size is the PDU size that the request and its response need.
	size   int
	writes bool
	// trial is the timeout of a request that the CPU may ignore, or 0.
	trial time.Duration
	// mayBeUnsupported is true if the CPU may not support the request at all. As with a trial, a failure then does not count for other
	// IOModules.
	mayBeUnsupported bool
	// do sends requests with ask, and parses the responses. All errors except a *driver.Error close the connection.
	do func(ask func(request pdu) (pdu, error)) error
}

// Shutdown waits for the current exchange and closes the connection.
func (e *endpoint) Shutdown() {
	_ = e.Line.Acquire(context.Background(), line.Request{Class: line.Healthy})
	defer e.Line.Release()
	e.drop()
}

func (e *endpoint) drop() {
	if e.conn != nil {
		_ = e.conn.Close()
		e.conn = nil
	}
}

// run waits for the line and runs an exchange.
func (e *endpoint) run(ctx context.Context, m *line.Module, q exchange) error {
	trial := q.trial != 0 || q.mayBeUnsupported
	return e.Run(ctx, m, line.Exchange{Writes: q.writes, Trial: trial, Send: func(ctx context.Context) *driver.Error {
		if q.writes {
			return e.sendWrite(ctx, m.Timeout, q)
		}
		return e.sendRead(ctx, m.Timeout, q)
	}})
}

// sendWrite never repeats a write. So it finds out before sending whether the CPU has closed the connection.
func (e *endpoint) sendWrite(ctx context.Context, timeout time.Duration, q exchange) *driver.Error {
	if e.conn != nil && line.EndedByPeer(e.conn) {
		e.drop()
	}
	return e.send(ctx, timeout, q)
}

// sendRead sends a read. If the CPU has closed the existing connection, it sends the read again on a new one.
func (e *endpoint) sendRead(ctx context.Context, timeout time.Duration, q exchange) *driver.Error {
	reused := e.conn != nil
	err := e.send(ctx, timeout, q)
	closed := err != nil && err.Reason == driver.ReasonConnectionLost
	if reused && closed {
		return e.send(ctx, timeout, q)
	}
	return err
}

// send connects if necessary, and runs an exchange once.
func (e *endpoint) send(ctx context.Context, timeout time.Duration, q exchange) *driver.Error {
	if e.conn == nil {
		if err := e.connectWithRetries(ctx, timeout); err != nil {
			e.drop()
			// After an outage, the status lists are tried again, because the CPU may have been replaced. A rejected connection does not
			// count as an outage, because our own request for a list may have caused it.
			if driver.ReasonOf(err) != driver.ReasonPathRejected {
				e.lists.recordOutage()
			}
			return e.handleError(err)
		}
	}
	if size := int(e.pduSize.Load()); q.size > size {
		return refusal(driver.ReasonConfigurationError, "the value does not fit into one request: the CPU accepts %d bytes", size)
	}
	ask := func(request pdu) (pdu, error) {
		if q.writes {
			if err := driver.MayWrite(ctx); err != nil {
				return pdu{}, err
			}
		}
		response, err := e.ask(ctx, request, cmp.Or(q.trial, driver.RequestTimeout(ctx, timeout)))
		if err != nil && driver.LinkReason(err) != driver.ReasonConnectionLost {
			// handleError will close the connection.
			e.hungUpAt = time.Now()
		}
		if err == nil && response.errorCode != 0 {
			return pdu{}, requestError(response.errorCode)
		}
		return response, err
	}
	return e.handleError(q.do(ask))
}

// handleError closes the connection after an error of the link, and describes the error. err may be nil.
func (e *endpoint) handleError(err error) *driver.Error {
	if err == nil {
		return nil
	}
	if failure, typed := errors.AsType[*driver.Error](err); typed {
		return failure
	}
	e.drop()
	return driver.LinkError(err, "%s", e.address)
}

// connectWithRetries connects, and retries for one timeout after hungUpAt. The CPU may need that time to free the old connection,
// and the next request must not fail because of that.
func (e *endpoint) connectWithRetries(ctx context.Context, timeout time.Duration) error {
	for {
		err := e.connect(ctx, timeout)
		rejected := err != nil && driver.ReasonOf(err).MayBeConnectionLimit()
		if !rejected || time.Since(e.hungUpAt) >= timeout {
			return err
		}
		e.drop()
		if !wakeup.Sleep(ctx, reconnectPause) {
			return ctx.Err()
		}
	}
}

// connect opens the TCP connection and the transport connection, and negotiates the PDU size. After each response, the timeout starts
// again. Otherwise a slow CPU could never be connected.
func (e *endpoint) connect(ctx context.Context, timeout time.Duration) error {
	conn, deadline, err := e.Dialer.Connect(ctx, timeout, nil /* no callback for a failure */)
	if err != nil {
		return err
	}
	e.conn = conn
	e.reader = bufio.NewReaderSize(conn, tpktHeader+maxUnit)
	frameSize, err := roundTrip(ctx, e, connectFrame(e.local, e.remote), deadline, readConfirm)
	if err != nil {
		return e.connectError(err)
	}
	response, err := e.ask(ctx, setupRequest(), driver.RequestTimeout(ctx, timeout))
	switch {
	case err != nil:
		return e.connectError(err)
	case response.errorCode>>8 == classNoResources:
		return &driver.Error{Reason: driver.ReasonTooManySessions, Err: fmt.Errorf("%s has no free connection", e.address)}
	case response.errorCode != 0:
		return e.rejected()
	}
	size, err := parseSetup(response)
	if err != nil {
		return err
	}
	if size = min(size, frameSize); size < minPDU {
		return malformed("a PDU size that is too small")
	}
	e.pduSize.Store(int32(size))
	return nil
}

// connectError explains why a device that has accepted the TCP connection does not accept the S7 connection.
func (e *endpoint) connectError(err error) error {
	if driver.LinkReason(err) == driver.ReasonConnectionLost {
		return e.rejected()
	}
	return err
}

// rejected returns the error for a refused S7 connection. It names both possible causes, because many CPUs just close the connection.
func (e *endpoint) rejected() error {
	return &driver.Error{
		Reason: driver.ReasonPathRejected,
		Err:    fmt.Errorf("%s refuses the connection to %s: no CPU is there, or it has no free connection", e.address, e.cpu),
	}
}

// ask sends a request and returns its response.
func (e *endpoint) ask(ctx context.Context, request pdu, timeout time.Duration) (pdu, error) {
	e.reference++
	request.reference = e.reference
	raw, err := roundTrip(ctx, e, dataFrame(request.encode()), time.Now().Add(timeout), readPDU)
	if err != nil {
		return pdu{}, err
	}
	return parseResponse(request, raw)
}

// roundTrip sends a frame, and reads the response before a deadline.
func roundTrip[T any](ctx context.Context, e *endpoint, frame []byte, deadline time.Time, read func(io.Reader) (T, error)) (T, error) {
	var none T
	if err := e.conn.SetDeadline(deadline); err != nil {
		return none, err
	}
	defer line.InterruptOnCancel(ctx, e.conn)()
	if _, err := e.conn.Write(frame); err != nil {
		return none, err
	}
	return read(e.reader)
}
