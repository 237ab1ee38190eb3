package ethernetip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Encapsulation commands (CIP volume 2, 2-3.2).
const (
	commandNOP               = 0x00
	commandListIdentity      = 0x63
	commandRegisterSession   = 0x65
	commandUnregisterSession = 0x66
	commandSendRRData        = 0x6F
	commandSendUnitData      = 0x70
)

// headerSize has command and length (2 bytes each), session and status (4 each), sender context (8) and options (4).
const headerSize = 24

// Items of the common packet format (CIP volume 2, 2-6).
const (
	itemNull        = 0x00
	itemIdentity    = 0x0C
	itemConnection  = 0xA1
	itemConnected   = 0xB1
	itemUnconnected = 0xB2
)

var (
	errNotEtherNetIP  = errors.New("the peer does not speak EtherNet/IP")
	errMalformedReply = errors.New("malformed reply")
	errTooManyStale   = errors.New("too many replies to older requests")
)

// frame is one encapsulated message.
type frame struct {
	command uint16
	session uint32
	status  uint32
	context uint64
	data    []byte
}

// encode returns the frame in its binary form.
func (f frame) encode() []byte {
	b := make([]byte, 0, headerSize+len(f.data))
	b = binary.LittleEndian.AppendUint16(b, f.command)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(f.data)))
	b = binary.LittleEndian.AppendUint32(b, f.session)
	b = binary.LittleEndian.AppendUint32(b, f.status)
	b = binary.LittleEndian.AppendUint64(b, f.context)
	b = binary.LittleEndian.AppendUint32(b, 0)
	return append(b, f.data...)
}

// readFrame reads one frame. n is the number of received bytes, also after an error. Data that is not EtherNet/IP is refused at once,
// because its length is meaningless, and waiting for so many bytes would look like a timeout.
func readFrame(r io.Reader) (f frame, n int, err error) {
	header := make([]byte, headerSize)
	n, err = io.ReadFull(r, header)
	if err != nil {
		return frame{}, n, err
	}
	f = frame{
		command: binary.LittleEndian.Uint16(header),
		session: binary.LittleEndian.Uint32(header[4:]),
		status:  binary.LittleEndian.Uint32(header[8:]),
		context: binary.LittleEndian.Uint64(header[12:]),
	}
	switch f.command {
	case commandNOP, commandListIdentity, commandRegisterSession, commandSendRRData, commandSendUnitData:
	default:
		return frame{}, n, errNotEtherNetIP
	}
	f.data = make([]byte, binary.LittleEndian.Uint16(header[2:]))
	m, err := io.ReadFull(r, f.data)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return f, n + m, err
}

// item is one item of the common packet format.
type item struct {
	id   uint16
	data []byte
}

// packet encodes the interface handle, the timeout, an address item and a data item.
func packet(timeout uint16, items ...item) []byte {
	b := binary.LittleEndian.AppendUint32(nil, 0)
	b = binary.LittleEndian.AppendUint16(b, timeout)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(items)))
	for _, i := range items {
		b = binary.LittleEndian.AppendUint16(b, i.id)
		b = binary.LittleEndian.AppendUint16(b, uint16(len(i.data)))
		b = append(b, i.data...)
	}
	return b
}

// maxItems is the maximum number of items in a reply. No reply needs more than four.
const maxItems = 8

// parseItems parses the items of the common packet format.
func parseItems(data []byte) ([]item, error) {
	if len(data) < 2 {
		return nil, fmt.Errorf("%w: no items", errMalformedReply)
	}
	n := int(binary.LittleEndian.Uint16(data))
	if n > maxItems {
		return nil, fmt.Errorf("%w: %d items", errMalformedReply, n)
	}
	data = data[2:]
	items := make([]item, n)
	for i := range items {
		if len(data) < 4 || len(data) < 4+int(binary.LittleEndian.Uint16(data[2:])) {
			return nil, fmt.Errorf("%w: it ends within an item", errMalformedReply)
		}
		end := 4 + int(binary.LittleEndian.Uint16(data[2:]))
		items[i] = item{id: binary.LittleEndian.Uint16(data), data: data[4:end]}
		data = data[end:]
	}
	return items, nil
}

// parsePacket returns the address item and the data item of a reply to SendRRData or SendUnitData.
func parsePacket(data []byte, address, payload uint16) (item, item, error) {
	if len(data) < 6 {
		return item{}, item{}, fmt.Errorf("%w: no packet", errMalformedReply)
	}
	items, err := parseItems(data[6:])
	if err != nil {
		return item{}, item{}, err
	}
	if len(items) < 2 || [2]uint16{items[0].id, items[1].id} != [2]uint16{address, payload} {
		return item{}, item{}, fmt.Errorf("%w: unexpected items", errMalformedReply)
	}
	return items[0], items[1], nil
}
