package ethernetip

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// This file sends one frame and finds its reply. The TCP connection stays open after a timeout, so the next frame may be the late reply to
// an older request. Each request therefore has a number, which the device repeats:
//   - A connected request goes through a CIP connection (a logical connection inside TCP), and has a sequence number in its data.
//   - For all other requests, the number is in the field "sender context" of the frame's header.

// unconnected sends a CIP request without a CIP connection, for example to the connection manager.
func (e *endpoint) unconnected(ctx context.Context, r request, deadline time.Time) (reply, error) {
	// The device's timeout is in whole seconds and must not end before ours.
	data := packet(uint16(max(0, time.Until(deadline))/time.Second)+1, item{id: itemNull}, item{id: itemUnconnected, data: r.encode()})
	f, err := e.roundTrip(ctx, frame{command: commandSendRRData, session: e.session, data: data}, deadline, nil /* matchSequence */)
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
	const noTimeout = 0 // Only unconnected requests use the timeout field.
	data := packet(noTimeout,
		item{id: itemConnection, data: binary.LittleEndian.AppendUint32(nil, c.target)},
		item{id: itemConnected, data: append(binary.LittleEndian.AppendUint16(nil, c.sequence), r.encode()...)})
	var response []byte
	_, err := e.roundTrip(ctx, frame{command: commandSendUnitData, session: e.session, data: data}, deadline, func(f frame) (match, error) {
		address, payload, err := parsePacket(f.data, itemConnection, itemConnected)
		if err != nil {
			return invalidReply, err
		}
		if len(address.data) != 4 || len(payload.data) < 2 {
			return invalidReply, fmt.Errorf("%w: no connection or no sequence count", errMalformedReply)
		}
		// The age is the number of requests since the one for this reply.
		age := c.sequence - binary.LittleEndian.Uint16(payload.data)
		switch {
		case binary.LittleEndian.Uint32(address.data) != c.originator:
			return invalidReply, fmt.Errorf("%w: for another connection", errMalformedReply)
		case age > maxReplyAge:
			return invalidReply, fmt.Errorf("%w: to a request that was never sent", errMalformedReply)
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
		// The device no longer has the CIP connection. Forget it too, so that the next exchange opens a new one.
		e.cip = nil
	}
	return a, nil
}

// match is the result of comparing a frame with the expected reply.
type match int

const (
	// invalidReply is returned only together with an error.
	invalidReply match = iota
	lateReply
	expectedReply
)

// byContext matches a reply by its sender context.
func (e *endpoint) byContext(f frame) (match, error) {
	switch age := e.senderContext - f.context; {
	case age == 0:
		return expectedReply, nil
	case age <= maxReplyAge:
		return lateReply, nil
	default:
		return invalidReply, fmt.Errorf("%w: to a request that was never sent", errMalformedReply)
	}
}

// roundTrip sends a frame and returns its reply. It skips late replies to earlier requests.
//
// A request over the CIP connection passes matchSequence, which recognizes the reply by its sequence number. All other requests pass nil:
// their reply repeats the sender context of the frame.
func (e *endpoint) roundTrip(ctx context.Context, f frame, deadline time.Time, matchSequence func(frame) (match, error)) (frame, error) {
	conn := e.conn
	if err := conn.SetDeadline(deadline); err != nil {
		return frame{}, err
	}
	defer line.InterruptOnCancel(ctx, conn)()

	e.senderContext++
	f.context = e.senderContext
	e.sent = time.Now()
	if _, err := conn.Write(f.encode()); err != nil {
		return frame{}, err
	}
	for range maxFramesPerExchange {
		response, err := e.receive(ctx, conn)
		if err != nil {
			return frame{}, err
		}
		if response.command == commandNOP {
			continue
		}
		matched, err := e.matchReply(f, response, matchSequence)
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

// receive reads the next frame, and records since when the device is unresponsive.
func (e *endpoint) receive(ctx context.Context, conn net.Conn) (frame, error) {
	response, n, err := readFrame(conn)
	if err != nil {
		// If only a part of a frame has arrived, the start of the next frame is unknown. Return the error without marking it as a
		// noReplyError, so that the caller closes the connection.
		if n > 0 {
			return frame{}, err
		}
		if e.unresponsiveSince.IsZero() && !errors.Is(ctx.Err(), context.Canceled) {
			e.unresponsiveSince = e.sent
		}
		return frame{}, noReplyError{err}
	}
	e.unresponsiveSince = time.Time{}
	return response, nil
}

// matchReply decides whether response is the reply to the frame sent. It returns an error for a refusal. matchSequence is as in roundTrip.
func (e *endpoint) matchReply(sent, response frame, matchSequence func(frame) (match, error)) (match, error) {
	isConnected := matchSequence != nil
	sameCommand := response.command == sent.command
	refused := sameCommand && response.status != 0
	// A refusal has no sequence number. So after a connected request, we must assume that the refusal concerns that request.
	mayConcernRequest := isConnected || response.context == sent.context
	switch {
	case refused && mayConcernRequest:
		return invalidReply, encapsulationError(response.status)
	case sameCommand && isConnected:
		return matchSequence(response)
	case response.command == commandSendUnitData:
		// This is the reply to a connected request, but the current request is of another kind. So the reply is late.
		return lateReply, nil
	default:
		return e.byContext(response)
	}
}
