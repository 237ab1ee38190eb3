package modbus

import (
	"bytes"
	"context"
	"errors"
	"os"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

const (
	// echoMemory is how many replies without an echo show that a line no longer echoes.
	echoMemory = 3
	// secondReplyWait is added to the latency of a unit while the driver waits for a second reply.
	secondReplyWait = 5 * time.Millisecond
)

var (
	// errMustWait means that a Modbus RTU request was not sent, because its reply could be confused with a reply that is still missing.
	errMustWait = errors.New("may still respond to an older request")
	// errAmbiguous and errMayBeEcho mean that the request was sent and a frame has arrived, but the frame cannot be trusted.
	errAmbiguous = errors.New("the reply may belong to an older request")
	errMayBeEcho = errors.New("the reply may be an echo of the request")
)

// transaction sends one request over the endpoint's connection and waits for the reply. The Modbus library calls it as a
// modbus.ClientHandler.
//
// Behind a gateway or serial server, the next bytes that arrive need not be the reply. They can also be:
//   - a late reply to an older request that has timed out, perhaps from another unit (a device behind the gateway)
//   - an echo, which is a copy of the request that some serial lines return before the reply
//   - noise, which is bytes that form no frame, such as the banner of a serial server
//
// With Modbus TCP, the transaction ID identifies the reply. Modbus RTU has no such ID, so endpoint.serial keeps a list of the unanswered
// requests and evaluates each frame. endpoint.serial is nil for Modbus TCP.
//
// An echo is hard to recognize, because a device also confirms some writes with an exact copy of the request. Three steps handle echoes:
//  1. nextFrame skips each copy that must be an echo.
//  2. awaitSerial refuses a remaining copy as long as it is unknown whether the line echoes.
//  3. Send records whether an echo came before the reply. Steps 1 and 2 use this knowledge for later requests.
type transaction struct {
	modbus.Packager
	query    query
	endpoint *endpoint
	device   *device
	ctx      context.Context
	deadline time.Time
	// slot is the time that the unit gets for its response. Each late reply restarts this time (see recordFrame).
	slot time.Duration

	frames frameReader
	sent   time.Time
	// echoed is true if the line has returned the request.
	echoed bool
	// gotResponse is true if the peer has responded: with the reply, with a part of a frame, or with data that makes the request fail.
	// Echoes, late replies and noise do not count if they are just skipped.
	gotResponse bool
	// reply is the PDU of the reply that Send has returned, or nil.
	reply *modbus.ProtocolDataUnit
}

// Send writes the request and returns its reply, or the exception as a *modbus.ModbusError.
func (t *transaction) Send(request []byte) ([]byte, error) {
	e := t.endpoint
	conn := e.conn.socket
	t.sent = time.Now()
	await := t.awaitNumbered
	if e.serial != nil {
		// The write of a hold is urgent, so it does not wait for late replies to older requests.
		urgent := t.query.writes && driver.OptionsOf(t.ctx).Hold
		if !urgent && e.serial.mustWait(request, t.query, t.sent) {
			return nil, errMustWait
		}
		current := e.serial.add(request, t.query, t.device.timeout, t.sent)
		await = func() ([]byte, error) { return t.awaitSerial(current) }
	}
	if err := conn.SetDeadline(t.deadline); err != nil {
		return nil, err
	}
	defer line.InterruptOnCancel(t.ctx, conn)()

	e.lastTraffic = t.sent
	// Shutdown may have handed the line over to other processes. With this request, we are its last user again.
	e.handedOver = false
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	t.frames = frameReader{framer: e.framer, request: request, source: e.conn.reader}
	reply, err := await()
	e.conn.listenedAt = time.Now()
	e.conn.requests++
	if err != nil {
		if t.ctx.Err() != nil {
			// The caller has given up, but the device will still reply. The pause before the next request must allow for that reply.
			e.expectReply(t.device)
		}
		return nil, err
	}
	e.recordEcho(t.echoed)
	t.reply, err = parseReply(t.Packager, t.query.function, request, reply)
	return reply, err
}

// awaitNumbered returns the Modbus TCP frame with the transaction ID of the request.
func (t *transaction) awaitNumbered() ([]byte, error) {
	e := t.endpoint
	for range maxStale {
		frame, err := t.nextFrame()
		if err != nil {
			return nil, t.handleReadError(err)
		}
		own := transactionID(frame) == transactionID(t.frames.request)
		matchesRequest := true
		if !own {
			matchesRequest = e.recordLateReply(frame)
		}
		t.recordFrame(own, matchesRequest)
		if own {
			return normalized(frame), nil
		}
	}
	t.gotResponse = true
	return nil, errTooManyStale
}

// awaitSerial returns the Modbus RTU frame that is the reply to the request, and skips the replies to other requests. current is the group
// of unanswered requests whose replies look like ours, including our request.
func (t *transaction) awaitSerial(current *lookalikes) ([]byte, error) {
	e := t.endpoint
	for range maxStale {
		frame, err := t.nextFrame()
		if err != nil {
			return nil, t.handleReadError(err)
		}
		// Some writes are confirmed with a copy of the request. Trust such a copy only if we know whether the line echoes.
		confirmedByCopy := t.query.writes && bytes.Equal(frame, t.frames.request)
		if confirmedByCopy && !e.knowsEcho() {
			t.gotResponse = true
			return nil, errMayBeEcho
		}
		found := e.serial.attributeNow(frame, current)
		own := found != otherReply
		// Only an unknown transaction ID counts as a mismatch, and Modbus RTU has no such IDs.
		const matchesRequest = true
		t.recordFrame(own, matchesRequest)
		// A likelyReply could also be a very late reply to an older request. Our real reply would then follow, so listen for a second
		// frame. If one arrives, neither frame is used.
		if found == likelyReply && t.hasSecondReply(current) {
			found = ambiguousReply
		}
		switch found {
		case ownReply, likelyReply:
			return frame, nil
		case ambiguousReply:
			return nil, errAmbiguous
		}
	}
	t.gotResponse = true
	return nil, errTooManyStale
}

// hasSecondReply reports whether another frame arrives that could be the reply to the request. It listens a quarter longer than the unit
// usually needs for a reply.
func (t *transaction) hasSecondReply(current *lookalikes) bool {
	e := t.endpoint
	id := t.device.unit.id
	latency, _ := e.serial.timing(id, time.Now())
	_ = e.conn.socket.SetReadDeadline(time.Now().Add(min(t.slot, latency*5/4+secondReplyWait)))
	for range maxStale {
		frame, err := t.nextFrame()
		if err != nil {
			return false
		}
		// The first frame was already counted as our reply, so record this one as a frame between two requests.
		e.serial.attributeBetweenRequests(frame, time.Now())
		if frame[0] == id && current.matchesFrame(frame) {
			return true
		}
	}
	// So many other frames have arrived that a second reply cannot be ruled out.
	return true
}

// nextFrame returns the next frame that is not the echo of the request.
func (t *transaction) nextFrame() ([]byte, error) {
	e := t.endpoint
	for copies := 0; ; copies++ {
		frame, err := t.frames.next()
		if err != nil {
			return nil, err
		}
		e.lastTraffic = time.Now()
		if !bytes.Equal(frame, t.frames.request) {
			e.recordException(e.framer.body(frame))
			return frame, nil
		}
		// The frame is a copy of the request. On a line that is known to echo, the first copy is the echo. Any other copy is the reply if
		// this kind of request is confirmed with a copy. If it is not, the copy can only be an echo.
		isEcho := !t.echoed && e.currentLiveness().echoes > 0
		if !isEcho && e.framer.confirmsByCopy(frame) {
			return frame, nil
		}
		if copies == maxStale {
			return nil, errEndlessNoise
		}
		t.echoed = true
		e.recordEcho(true)
	}
}

// recordFrame records that a reply has arrived, which shows that the endpoint is alive. own is true for the reply to this request.
// matchesRequest is false if the frame's transaction ID belongs neither to this request nor to a known older request.
func (t *transaction) recordFrame(own, matchesRequest bool) {
	e := t.endpoint
	t.gotResponse = own
	// Once a valid frame has followed noise, noise from this peer does not mean that it speaks another protocol.
	e.hasHarmlessNoise = e.hasHarmlessNoise || t.frames.noise > 0
	// Only a prompt reply to this very request shows that the gateway was idle.
	gatewayWasBusy := !own || time.Since(t.sent) > minSlot
	e.recordReply(gatewayWasBusy, matchesRequest)
	if !own && t.ctx.Err() == nil {
		// Restart the timeout, because the gateway has just finished an older request and only now begins with this one.
		_ = e.conn.socket.SetReadDeadline(time.Now().Add(t.slot))
	}
}

// handleReadError is called when reading has failed with err, usually a timeout, before the reply was complete. It examines the bytes that
// did arrive, sets t.gotResponse, and records a timeout. It returns err, or errNotModbus if the peer seems to speak another protocol.
func (t *transaction) handleReadError(err error) error {
	e := t.endpoint
	// Do not record noise during the first request, because a serial server may greet a new connection with a banner.
	if t.frames.noise > 0 && e.conn.requests > 0 {
		e.recordNoise()
	}
	if e.serial == nil {
		// A partial frame must not count as a missing response, because endpoint.dropIfUnusable keeps an unresponsive connection open.
		// Modbus TCP has no checksum, so the next reply on that connection would be taken for the rest of this frame.
		t.gotResponse = t.hasPartialFrame()
		// The peer probably speaks another protocol if it has sent only noise, and no frame has ever followed its noise.
		unexplainedNoise := t.frames.noise > 0 && !e.hasHarmlessNoise
		if unexplainedNoise && !t.gotResponse {
			t.gotResponse = true
			return errNotModbus
		}
	}
	if t.gotResponse {
		e.lastTraffic = time.Now()
	} else if driver.LinkReason(err) == driver.ReasonTimeout {
		t.recordTimeout()
	}
	return err
}

// hasPartialFrame reports whether the unread bytes are as long as a Modbus TCP header, or include the start of our reply.
func (t *transaction) hasPartialFrame() bool {
	reader := t.endpoint.conn.reader
	unread, _ := reader.Peek(reader.Buffered())
	// Our reply begins with the two bytes of the transaction ID. The second byte may still be missing.
	id := t.frames.request[:2]
	beginsReply := bytes.Contains(unread, id) || bytes.HasSuffix(unread, id[:1])
	return len(unread) >= headerSize || beginsReply
}

// recordTimeout records that no reply came, and remembers the request, so that recordLateReply can recognize its reply later.
func (t *transaction) recordTimeout() {
	e := t.endpoint
	e.recordNoResponse(t.device.unit, t.sent)
	if e.conn.unresponsiveSince.IsZero() {
		e.conn.unresponsiveSince = t.sent
	}
	request := unansweredRequest{id: transactionID(t.frames.request), unit: t.device.unit, sent: t.sent}
	e.conn.unanswered[e.conn.nextUnanswered%maxRemembered] = request
	e.conn.nextUnanswered++
}

// recordLateReply records a Modbus TCP reply to an older request. It returns false if no unanswered request has its transaction ID.
func (e *endpoint) recordLateReply(reply []byte) bool {
	for i := range e.conn.unanswered {
		if r := &e.conn.unanswered[i]; r.unit != nil && r.id == transactionID(reply) {
			e.mu.Lock()
			// The request needed more time than it got, so exempt the unit from shortened timeouts.
			r.unit.slow = true
			function := reply[headerSize]
			code := reply[len(reply)-1]
			// If the gateway reports that it cannot reach the unit, the delay shows how long the gateway waits for a missing unit.
			if function&functionException != 0 && exceptions[code].reason == driver.ReasonUnitNotResponding {
				e.gatewayWait = min(maxBlocked, time.Since(r.sent))
			}
			e.mu.Unlock()
			// Free the entry of the ring buffer.
			r.unit = nil
			return true
		}
	}
	return false
}

// discardUnread reads and drops all that a Modbus RTU line has sent since the last request, so that none of it can pass for the reply to
// the next request. Late replies among the data are still recorded, because other requests may be waiting for them.
func (e *endpoint) discardUnread() error {
	if e.serial == nil {
		return nil
	}
	// Allow one millisecond, because a read whose deadline has passed does not even return the bytes that have arrived.
	if err := e.conn.socket.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
		return err
	}
	frames := frameReader{framer: e.framer, source: e.conn.reader}
	for {
		frame, err := frames.next()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			_, _ = e.conn.reader.Discard(e.conn.reader.Buffered())
			e.conn.listenedAt = time.Now()
			return nil
		}
		if err != nil {
			return err
		}
		// The frame has arrived at some time since we last read from the socket.
		e.serial.attributeBetweenRequests(frame, e.conn.listenedAt)
		e.recordException(frame)
		// A reply between two requests is late, which counts as a sign of a busy gateway.
		const gatewayWasBusy = true
		e.endBacklog(gatewayWasBusy)
	}
}
