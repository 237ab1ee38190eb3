package s7test

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// Types of TPDUs, and parameters of a connection request (ISO 8073, RFC 1006).
const (
	connectionRequest = 0xE0
	connectionConfirm = 0xD0
	disconnectRequest = 0x80
	dataTransfer      = 0xF0
	lastFragment      = 0x80

	parameterTPDUSize = 0xC0
	parameterCalling  = 0xC1
	parameterCalled   = 0xC2
)

// session is the state of a connection.
type session struct {
	*Device

	conn   net.Conn
	reader *bufio.Reader
	// tpduSize and negotiated are the agreed sizes of a TPDU and of an S7 PDU.
	tpduSize, negotiated int
	// rest is the part of a system status list that the client must still fetch with listNumber.
	rest       []byte
	listNumber byte
}

func (d *Device) serve(ctx context.Context, conn net.Conn) {
	s := &session{Device: d, conn: conn, reader: bufio.NewReader(conn)}
	confirm, accepted := s.connect(s.receive())
	if accepted {
		defer d.locked(func() { d.connections-- })
	}
	if !s.send(ctx, confirm) || !accepted {
		return
	}
	var pdu []byte
	for {
		tpdu := s.receive()
		if len(tpdu) < 3 || tpdu[1] != dataTransfer {
			return
		}
		pdu = append(pdu, tpdu[3:]...)
		if tpdu[2]&lastFragment == 0 {
			continue
		}
		request, ok := parse(pdu)
		if !ok {
			d.locked(func() { d.violations++ })
			return
		}
		pdu = nil
		response := s.respond(request)
		if request.Function == ReadList && s.family == LOGO {
			return
		}
		if response != nil && !s.send(ctx, s.fragments(response)) {
			return
		}
	}
}

// receive returns the next TPDU that is not lost, or nil if the connection ends.
func (s *session) receive() (tpdu []byte) {
	for lost := true; lost; {
		var header [4]byte
		if _, err := io.ReadFull(s.reader, header[:]); err != nil || header[0] != 3 {
			return nil
		}
		tpdu = make([]byte, max(word(header[2:])-len(header), 0))
		if _, err := io.ReadFull(s.reader, tpdu); err != nil {
			return nil
		}
		s.locked(func() {
			s.requests++
			lost = s.blackhole
		})
	}
	return tpdu
}

// connect returns the response to a connection request, if there is one.
func (s *session) connect(tpdu []byte) (response []byte, accepted bool) {
	if len(tpdu) < 7 || tpdu[1] != connectionRequest || int(tpdu[0]) != len(tpdu)-1 {
		return nil, false
	}
	parameters := map[byte][]byte{parameterTPDUSize: {7}}
	for rest := tpdu[7:]; len(rest) >= 2 && len(rest) >= 2+int(rest[1]); rest = rest[2+int(rest[1]):] {
		parameters[rest[0]] = rest[2 : 2+int(rest[1])]
	}
	size := parameters[parameterTPDUSize]
	calling := parameters[parameterCalling]
	called := parameters[parameterCalled]
	if len(size) != 1 || len(calling) != 2 || len(called) != 2 {
		return nil, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	full := s.maxConnections > 0 && s.connections >= s.maxConnections
	if full || !s.hasTSAPs(calling, called) {
		if s.family.classic() {
			return frame(nil, []byte{6, disconnectRequest, tpdu[4], tpdu[5], 0, 0, 0x80}), false
		}
		testnet.Reset(s.conn)
		return nil, false
	}
	s.connections++
	exponent := min(max(size[0], 7), 10)
	s.tpduSize = 1 << exponent
	return frame(nil,
		[]byte{17, connectionConfirm, tpdu[4], tpdu[5], 0x44, 0x31, 0, parameterTPDUSize, 1, exponent},
		[]byte{parameterCalling, 2}, calling,
		[]byte{parameterCalled, 2}, called,
	), true
}

func (d *Device) hasTSAPs(calling, called []byte) bool {
	if d.tsaps != nil {
		return word(calling) == int(d.tsaps[0]) && word(called) == int(d.tsaps[1])
	}
	// The resources 1 to 3 are for programming devices, panels and others. The second byte has rack and slot.
	return called[0] >= 1 && called[0] <= 3 && slices.Contains(d.family.model().slots, int(called[1]))
}

// fragments returns the frames of an S7 PDU.
func (s *session) fragments(pdu []byte) (frames []byte) {
	size := s.tpduSize - 3
	s.locked(func() {
		if s.fragmentSize > 0 {
			size = min(size, s.fragmentSize)
		}
		if s.emptyFrames {
			frames = frame(nil, []byte{2, dataTransfer, 0})
		}
	})
	for ; len(pdu) > size; pdu = pdu[size:] {
		frames = frame(frames, []byte{2, dataTransfer, 0}, pdu[:size])
	}
	return frame(frames, []byte{2, dataTransfer, lastFragment}, pdu)
}

// frame appends a TPKT header and the parts of a TPDU.
func frame(frames []byte, parts ...[]byte) []byte {
	tpdu := slices.Concat(parts...)
	return append(appendWords(append(frames, 3, 0), 4+len(tpdu)), tpdu...)
}

// send reports whether it has sent frames.
func (s *session) send(ctx context.Context, frames []byte) bool {
	if frames == nil {
		return false
	}
	s.mu.Lock()
	delay := s.delay
	mutate := s.mutate
	s.mu.Unlock()
	if mutate != nil {
		frames = mutate(frames)
	}
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return false
		}
	}
	_, err := s.conn.Write(frames)
	return err == nil
}

func word(data []byte) int { return int(binary.BigEndian.Uint16(data)) }

func appendWords(data []byte, words ...int) []byte {
	for _, w := range words {
		data = binary.BigEndian.AppendUint16(data, uint16(w))
	}
	return data
}
