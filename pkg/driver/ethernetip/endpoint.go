package ethernetip

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

const (
	// maxStale is how many replies to older requests are ignored in one exchange, before the connection counts as broken.
	maxStale = 8
	// maxLate is how many requests ago a late reply may have been requested. Older ones are invalid.
	maxLate = 64
	// closeTimeout is how long closing a connection may wait for the device.
	closeTimeout = 200 * time.Millisecond
)

// Dial opens a connection; network is always "tcp".
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// endpoint is the only connection to a host:port and route: a TCP connection with a session and a CIP connection. Each is opened when it is
// first needed. All IOModules that share an endpoint succeed or fail together.
//
// Time is always the real time, because the kernel applies the deadlines.
type endpoint struct {
	address string
	path    string
	route   []byte
	// serial is our serial number as an originator of connections.
	serial uint32
	line.Single

	// The following fields belong to the current exchange.
	transport
	// context is the sender context of the last request: a number that the device repeats in its reply.
	context uint64
	// connections is the serial number of the last CIP connection.
	connections uint16
	sent        time.Time

	mu sync.Mutex
	batching
}

// transport is a TCP connection with the state that ends with it.
type transport struct {
	conn    net.Conn
	session uint32
	cip     *connection
	// kind is that of the device at the end of the CIP connection.
	kind deviceKind
	// acceptsMultiple is true if the device has accepted a packet with several services.
	acceptsMultiple bool
	// silentSince is when the first unanswered request since the last reply was sent.
	silentSince time.Time
}

// batching determines how many reads fit into one packet.
type batching struct {
	// messageSize is the maximum size of a message of the last CIP connection.
	messageSize int
	// No packet has more than maxServices until limitedUntil.
	maxServices  int
	limitedUntil time.Time
	// ignoresPackets is true if the device has not responded to a packet, and has accepted none since.
	ignoresPackets atomic.Bool
	// replySizes has the largest sizes of replies by path. Usual sizes are not stored.
	replySizes map[string]int
}

func newEndpoint(address, path string, route []byte, d *Driver) *endpoint {
	return &endpoint{
		address: address,
		path:    path,
		route:   route,
		Single:  line.Single{Dialer: line.Dialer{Address: address, Dial: d.dial, Limit: d.connects}},
		serial:  d.serial,
	}
}

// Shutdown waits for the current exchange and closes the connection.
func (e *endpoint) Shutdown() {
	_ = e.Line.Acquire(context.Background(), line.Request{Class: line.Healthy})
	defer e.Line.Release()
	if e.conn != nil && e.silentSince.IsZero() {
		e.closeSession()
	}
	e.drop()
}

// closeSession closes the CIP connection and the session, so that the device can free them at once.
func (e *endpoint) closeSession() {
	deadline := time.Now().Add(closeTimeout)
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if e.cip != nil {
		if _, err := e.unconnected(ctx, e.forwardClose(), deadline); err != nil {
			return
		}
	}
	if e.session != 0 && e.conn.SetDeadline(deadline) == nil {
		// There is no reply: the device closes the connection.
		_, _ = e.conn.Write(frame{command: commandUnregisterSession, session: e.session}.encode())
	}
}

// drop closes the connection.
func (e *endpoint) drop() {
	if e.conn != nil {
		_ = e.conn.Close()
	}
	e.transport = transport{}
}

// layer is the connection that an exchange needs.
type layer int

const (
	// overTCP needs only a TCP connection.
	overTCP layer = iota
	// overCIP also needs a session and a CIP connection.
	overCIP
)

// exchange is a request with its reply.
type exchange struct {
	layer layer
	// do sends the request and parses the reply before the deadline. All errors except a *driver.Error close the connection.
	do func(ctx context.Context, deadline time.Time) error
	// writes is true if the request must not be repeated.
	writes bool
	// trial is set if the device may ignore the request. It is then the timeout, and a failure says nothing about the device.
	trial time.Duration
}

// request sends a CIP request over the CIP connection and parses the reply. It returns an error if the device refuses.
func (e *endpoint) request(ctx context.Context, d *device, r request) error {
	return e.run(ctx, d, exchange{
		layer:  overCIP,
		writes: r.writes,
		trial:  r.trial,
		do: func(ctx context.Context, deadline time.Time) error {
			response, err := e.connected(ctx, r, deadline)
			partialRead := !r.writes && response.status.general == gologix.CIPStatus_PartialTransfer
			switch {
			case err != nil:
				return err
			case response.status.general != 0 && !partialRead:
				return response.status.requestError()
			case r.parse == nil:
				return nil
			default:
				return r.parse(response.data, partialRead)
			}
		},
	})
}

// listIdentity reads the identity of the device at the endpoint. This needs neither a session nor a CIP connection.
func (e *endpoint) listIdentity(ctx context.Context, d *device) (id identity, err error) {
	err = e.run(ctx, d, exchange{
		layer: overTCP,
		do: func(ctx context.Context, deadline time.Time) error {
			f, err := e.roundTrip(ctx, frame{command: commandListIdentity}, deadline, nil)
			if err != nil {
				return err
			}
			id, err = parseListIdentity(f.data)
			return err
		},
	})
	return id, err
}

// run waits for other exchanges to end and runs q. The timeout of d starts after the wait.
func (e *endpoint) run(ctx context.Context, d *device, q exchange) error {
	send := func(ctx context.Context) *driver.Error { return e.send(ctx, d, q) }
	return e.Run(ctx, &d.Module, line.Exchange{Writes: q.writes, Trial: q.trial != 0, Send: send})
}

// send connects if necessary and runs an exchange. The device may have closed an unused connection. Only then does send try once more.
func (e *endpoint) send(ctx context.Context, d *device, q exchange) *driver.Error {
	timeout := driver.RequestTimeout(ctx, d.Timeout)
	deadline := time.Now().Add(timeout)
	// nextDeadline returns the deadline of the next request. Normally, connecting and the exchange share one timeout. In a hold, which
	// writes safe values, each request gets a new timeout, so that a slow connect cannot make the write fail.
	nextDeadline := func() time.Time {
		if driver.OptionsOf(ctx).Hold {
			deadline = time.Now().Add(timeout)
		}
		return deadline
	}
	for {
		reused := e.conn != nil
		sent := false
		err := func() (err error) {
			if !reused {
				if e.conn, deadline, err = e.Dialer.Connect(ctx, d.Timeout, nil); err != nil {
					return err
				}
			}
			if q.layer == overCIP {
				if err = e.establish(ctx, nextDeadline); err != nil {
					return err
				}
			}
			if q.writes {
				if err = driver.MayWrite(ctx); err != nil {
					return err
				}
			}
			sent = true
			if q.trial != 0 {
				return q.do(ctx, time.Now().Add(q.trial))
			}
			return q.do(ctx, nextDeadline())
		}()
		if err == nil {
			return nil
		}
		// A *driver.Error is already classified, such as a refusal by the device. Any other error is from the socket or from a malformed
		// reply, and afterFailure decides whether the connection is still usable.
		failure, classified := errors.AsType[*driver.Error](err)
		if !classified {
			failure = driver.LinkError(err, "%s", e.address)
			if refused, ok := errors.AsType[encapsulationError](err); ok {
				failure.Reason = refused.reason()
			}
		}
		// Never repeat a write that was sent, unless the device has rejected its session, and so has not executed it.
		writeSent := sent && q.writes
		repeatable := !writeSent || isForgotten(err)
		closedWhileUnused := reused && failure.Reason == driver.ReasonConnectionLost
		retry := closedWhileUnused && repeatable
		if !classified || retry {
			e.afterFailure(timeout, sent, err)
		}
		if retry && time.Now().Before(deadline) {
			e.drop()
			continue
		}
		return failure
	}
}

// isForgotten reports whether the device refused the request because it no longer knew the session.
func isForgotten(err error) bool {
	refused, ok := errors.AsType[encapsulationError](err)
	return ok && refused == statusInvalidSession
}

// noReplyError is the error of a request without any reply.
type noReplyError struct{ error }

// Unwrap returns the cause.
func (s noReplyError) Unwrap() error { return s.error }

// afterFailure closes the connection, with one exception: it stays open after the first request that times out without any reply. That is
// safe, because a late reply is recognized by its number. If the silence lasts for a second timeout, the device may have lost the
// connection, so it is closed.
func (e *endpoint) afterFailure(timeout time.Duration, sent bool, err error) {
	timedOut := driver.LinkReason(err) == driver.ReasonTimeout
	_, noReply := errors.AsType[noReplyError](err)
	unanswered := sent && noReply
	if timedOut && unanswered {
		patience := timeout * 19 / 10 // just under two timeouts
		if e.silentSince.IsZero() || time.Since(e.silentSince) < patience {
			return
		}
	}
	e.drop()
	if timedOut {
		e.Dialer.Unreachable = true
	}
}

// establish opens the session and the CIP connection if they are missing or too old.
func (e *endpoint) establish(ctx context.Context, deadline func() time.Time) error {
	if e.session == 0 {
		// The data is the protocol version 1 and no options, with two bytes each.
		f, err := e.roundTrip(ctx, frame{command: commandRegisterSession, data: []byte{1, 0, 0, 0}}, deadline(), nil)
		if err != nil {
			return fmt.Errorf("registering a session: %w", err)
		}
		if f.session == 0 {
			return fmt.Errorf("registering a session: %w: session 0", errMalformedReply)
		}
		e.session = f.session
	}
	if e.cip != nil && time.Since(e.cip.lastUsed) < maxIdle {
		return nil
	}
	if e.cip != nil {
		// Close the idle connection. Ignore the status of the reply, because the device may have closed it already.
		if _, err := e.unconnected(ctx, e.forwardClose(), deadline()); err != nil {
			return fmt.Errorf("closing an idle connection: %w", err)
		}
		e.cip = nil
	}
	// Forget the kind, because the device at the end of the route may have been exchanged while TCP stayed connected.
	e.kind = unknownKind
	return e.openConnection(ctx, deadline())
}

// unconnected sends a CIP request without a CIP connection, for example to the connection manager.
func (e *endpoint) unconnected(ctx context.Context, r request, deadline time.Time) (reply, error) {
	// The device's timeout is in whole seconds and must not end before ours.
	data := packet(uint16(max(0, time.Until(deadline))/time.Second)+1, item{id: itemNull}, item{id: itemUnconnected, data: r.encode()})
	f, err := e.roundTrip(ctx, frame{command: commandSendRRData, session: e.session, data: data}, deadline, nil)
	if err != nil {
		return reply{}, err
	}
	_, payload, err := parsePacket(f.data, itemNull, itemUnconnected)
	if err != nil {
		return reply{}, err
	}
	return parseReply(r.service, payload.data)
}

// connected sends a CIP request over the CIP connection.
func (e *endpoint) connected(ctx context.Context, r request, deadline time.Time) (reply, error) {
	c := e.cip
	c.sequence++
	c.lastUsed = time.Now()
	data := packet(0,
		item{id: itemConnection, data: binary.LittleEndian.AppendUint32(nil, c.target)},
		item{id: itemConnected, data: append(binary.LittleEndian.AppendUint16(nil, c.sequence), r.encode()...)})
	var response []byte
	_, err := e.roundTrip(ctx, frame{command: commandSendUnitData, session: e.session, data: data}, deadline, func(f frame) (match, error) {
		address, payload, err := parsePacket(f.data, itemConnection, itemConnected)
		if err != nil {
			return otherReply, err
		}
		if len(address.data) != 4 || len(payload.data) < 2 {
			return otherReply, fmt.Errorf("%w: no connection or no sequence count", errMalformedReply)
		}
		// The age is the number of requests since the one for this reply.
		age := c.sequence - binary.LittleEndian.Uint16(payload.data)
		switch {
		case binary.LittleEndian.Uint32(address.data) != c.originator:
			return otherReply, fmt.Errorf("%w: for another connection", errMalformedReply)
		case age > maxLate:
			return otherReply, fmt.Errorf("%w: to a request that was never sent", errMalformedReply)
		case age > 0:
			return lateReply, nil
		}
		response = payload.data[2:]
		return expectedReply, nil
	})
	if err != nil {
		return reply{}, err
	}
	a, err := parseReply(r.service, response)
	if err != nil {
		return reply{}, err
	}
	connectionNotFound := cipStatus{gologix.CIPStatus_ConnectionFailure, 0x0107}
	if a.status.general == gologix.CIPStatus_ConnectionLost || a.status == connectionNotFound {
		e.cip = nil
	}
	return a, nil
}

// match is the result of comparing a frame with the expected reply.
type match int

const (
	otherReply match = iota
	lateReply
	expectedReply
)

// byContext matches a reply by its sender context.
func (e *endpoint) byContext(f frame) (match, error) {
	switch age := e.context - f.context; {
	case age == 0:
		return expectedReply, nil
	case age <= maxLate:
		return lateReply, nil
	default:
		return otherReply, fmt.Errorf("%w: to a request that was never sent", errMalformedReply)
	}
}

// roundTrip sends a frame and returns its reply. It skips late replies to earlier requests.
//
// A request over the CIP connection passes matching, which recognizes the reply by its sequence number. All other requests pass nil: their
// reply repeats the sender context of the frame.
func (e *endpoint) roundTrip(ctx context.Context, f frame, deadline time.Time, matching func(frame) (match, error)) (frame, error) {
	conn := e.conn
	if err := conn.SetDeadline(deadline); err != nil {
		return frame{}, err
	}
	defer line.InterruptOnCancel(ctx, conn)()

	e.context++
	f.context = e.context
	e.sent = time.Now()
	if _, err := conn.Write(f.encode()); err != nil {
		return frame{}, err
	}
	for range maxStale {
		response, n, err := readFrame(conn)
		if err != nil {
			// After a part of a frame, the next frame could not be found. Return a plain error, so that the connection is closed.
			if n > 0 {
				return frame{}, err
			}
			if e.silentSince.IsZero() && !errors.Is(ctx.Err(), context.Canceled) {
				e.silentSince = e.sent
			}
			return frame{}, noReplyError{err}
		}
		e.silentSince = time.Time{}
		if response.command == commandNOP {
			continue
		}
		matched := lateReply
		refused := response.command == f.command && response.status != 0
		// A refusal has no sequence number to match. So over the CIP connection, assume that it concerns the current request.
		mayConcernRequest := matching != nil || response.context == f.context
		switch {
		case refused && mayConcernRequest:
			return frame{}, encapsulationError(response.status)
		case response.command == f.command && matching != nil:
			matched, err = matching(response)
		case response.command == commandSendUnitData:
			// Skip this late reply to a connected request. It cannot be matched by its sender context, which devices ignore for this
			// command.
		default:
			matched, err = e.byContext(response)
		}
		if err != nil {
			return frame{}, err
		}
		if matched == expectedReply {
			otherSession := f.command == commandSendRRData && response.session != f.session
			if response.command != f.command || otherSession {
				return frame{}, fmt.Errorf("%w: of another command or session", errMalformedReply)
			}
			return response, nil
		}
	}
	return frame{}, errTooManyStale
}
