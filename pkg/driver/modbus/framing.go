package modbus

import (
	"bufio"
	"bytes"
	"encoding/binary"

	"github.com/goburrow/modbus"
)

// Framing is the format of requests and replies on a connection.
type Framing string

const (
	// FramingTCP is Modbus TCP.
	FramingTCP Framing = "TCP"
	// FramingRTU is Modbus RTU inside a TCP connection.
	FramingRTU Framing = "RTU"
)

// maxNoise is how many bytes outside frames one request ignores. A peer that sends without end could use up a core.
const maxNoise = 64 << 10

// framer encodes requests, and finds frames in the data of a connection.
type framer interface {
	// packager returns the encoder and decoder for the next request.
	packager(unit byte) modbus.Packager
	// find returns the position of the first frame that can follow a request. That may be an echo: some serial lines return each request
	// before its reply. The bytes before start are noise, such as the banner or the heartbeat of a serial server. end is 0 if more bytes
	// are needed.
	find(request, data []byte) (start, end int)
	// body returns a frame from its unit ID on.
	body(frame []byte) []byte
	// confirmsByCopy reports whether the reply to a request can be equal to the request.
	confirmsByCopy(request []byte) bool
}

// frameReader reads the frames that follow one request.
type frameReader struct {
	framer  framer
	request []byte
	// source must have space for two frames.
	source *bufio.Reader
	// noise is the number of skipped bytes.
	noise int
}

// next returns the next frame. After an error, the beginning of a frame stays in the source.
func (r *frameReader) next() ([]byte, error) {
	for r.noise <= maxNoise {
		data, _ := r.source.Peek(r.source.Buffered())
		start, end := r.framer.find(r.request, data)
		r.noise += start
		if end > 0 {
			frame := bytes.Clone(data[start:end])
			_, _ = r.source.Discard(end)
			return frame, nil
		}
		_, _ = r.source.Discard(start)
		// Wait until at least one more byte has arrived.
		if _, err := r.source.Peek(r.source.Buffered() + 1); err != nil {
			return nil, err
		}
	}
	return nil, errEndlessNoise
}

// tcpFramer numbers its requests, so that late replies are recognized. The numbers go on in the next connection.
type tcpFramer struct {
	modbus.TCPClientHandler
	lastID uint16
}

func (f *tcpFramer) packager(unit byte) modbus.Packager {
	f.SlaveId = unit
	return f
}

// Encode implements modbus.Packager.
func (f *tcpFramer) Encode(pdu *modbus.ProtocolDataUnit) ([]byte, error) {
	request, err := f.TCPClientHandler.Encode(pdu)
	if err != nil {
		return nil, err
	}
	f.lastID++
	binary.BigEndian.PutUint16(request, f.lastID)
	return request, nil
}

// find implements framer. Modbus TCP has no start marker and no checksum, so noise can look like a header. find therefore tries each
// position, and prefers a frame with the transaction ID of the request. Other frames are usually late replies to earlier requests.
func (*tcpFramer) find(request, data []byte) (start, end int) {
	// incomplete is the first position at which a frame may begin that has not fully arrived.
	incomplete := len(data)
	for ; start < len(data); start++ {
		rest := data[start:]
		if !mayBeginFrame(request, rest) {
			continue
		}
		complete := len(rest) > headerSize && len(rest) >= frameSize(request, rest)
		hasRequestID := bytes.HasPrefix(rest, request[:2])
		if !hasRequestID && headerOverlapsReply(request, rest) {
			incomplete = min(incomplete, start)
			continue
		}
		// Inside an incomplete frame, accept only a frame with our transaction ID. The incomplete one may be noise, and must not hide the
		// reply.
		credible := hasRequestID || start < incomplete
		if complete && credible {
			return start, start + frameSize(request, rest)
		}
		incomplete = min(incomplete, start)
		// Our reply has begun. Wait for its rest, because its data could be mistaken for another frame.
		if hasRequestID {
			break
		}
	}
	return incomplete, 0
}

// headerOverlapsReply reports whether the reply to a request may begin within the apparent header at the start of data. A few bytes of
// noise and the first bytes of the reply can together look like a header. Accepting that header would swallow the reply.
func headerOverlapsReply(request, data []byte) bool {
	// These are the transaction ID, the protocol ID and the first byte of the length.
	begin := request[:5]
	for at := 1; at < min(len(data), headerSize+1); at++ {
		if bytes.HasPrefix(begin, data[at:min(len(data), at+len(begin))]) {
			return true
		}
	}
	return false
}

func (*tcpFramer) body(frame []byte) []byte { return frame[headerSize-1:] }

func (*tcpFramer) confirmsByCopy(request []byte) bool { return confirmsByCopy(request[headerSize:]) }

// confirmsByCopy reports whether a request PDU has the form of its own reply.
func confirmsByCopy(pdu []byte) bool {
	switch pdu[0] {
	case modbus.FuncCodeWriteSingleCoil, modbus.FuncCodeWriteSingleRegister, modbus.FuncCodeMaskWriteRegister:
		return true
	case modbus.FuncCodeReadCoils, modbus.FuncCodeReadDiscreteInputs:
		// Such a request has four bytes after its function, and so has a reply with a byte count and three data bytes. They can be equal if
		// the high byte of the address, which is in the position of the byte count, is 3.
		return pdu[1] == 3 && replySize(pdu) == 3 //nolint:gosec // The request of a read always has an address.
	default:
		return false
	}
}

func isRead(function byte) bool {
	return function >= modbus.FuncCodeReadCoils && function <= modbus.FuncCodeReadInputRegisters
}

// replySize returns the number of data bytes in the reply to the PDU of a read.
func replySize(pdu []byte) int {
	quantity := int(binary.BigEndian.Uint16(pdu[3:]))
	if pdu[0] <= modbus.FuncCodeReadDiscreteInputs {
		return (quantity + 7) / 8
	}
	return 2 * quantity
}
