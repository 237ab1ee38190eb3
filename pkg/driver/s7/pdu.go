package s7

import (
	"bytes"
	"encoding/binary"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/address"
)

// A message (protocol data unit, PDU) has a header, parameters and data. Siemens has not published the protocol; Wireshark's s7comm
// describes it.
const (
	protocolID = 0x32

	kindJob      = 1
	kindAck      = 2
	kindAckData  = 3
	kindUserData = 7

	functionRead  = 0x04
	functionWrite = 0x05
	functionSetup = 0xF0

	// maxPDU is the size that the driver proposes. CPUs accept 240, 480 or 960 bytes. minPDU has space for a write of any number.
	maxPDU = 960
	minPDU = 64
	// MaxItems is the number of items that all CPUs accept in one request.
	MaxItems = 20
	// MaxReadBytes is the most data in a response.
	MaxReadBytes = maxPDU - readOverhead

	// The header of an acknowledgement also has an error code.
	jobHeader = 10
	ackHeader = 12
	// listHeader is the function and the number of items. Each item has an address in the request, and a header before its data.
	listHeader  = 2
	itemAddress = 12
	itemHeader  = 4
	// readOverhead is the size of a response with one item, without its data.
	readOverhead = ackHeader + listHeader + itemHeader

	// The address of an item has one of these types.
	typeBit  = 0x01
	typeByte = 0x02
	// The data of an item begins with one of these codes, which the protocol calls transport sizes. With transportOctets, the length that
	// follows counts bytes. With the others, it counts bits.
	transportBit    = 0x03
	transportByte   = 0x04
	transportOctets = 0x09

	itemOK = 0xFF
	// wholeBytes is the bit number in the address of an item of typeByte.
	wholeBytes = 0
)

// pdu is a request or a response.
type pdu struct {
	kind             byte
	reference        uint16
	parameters, data []byte
	// errorCode is the class and code with which an acknowledgement refuses the whole request, or 0.
	errorCode uint16
}

// encode returns the bytes of a request. The header has the protocol ID and the kind, and then four fields of two bytes: a reserved field,
// the reference (which the response repeats), the size of the parameters, and the size of the data.
func (p pdu) encode() []byte {
	b := append(make([]byte, 0, jobHeader+len(p.parameters)+len(p.data)), protocolID, p.kind, 0, 0)
	b = binary.BigEndian.AppendUint16(b, p.reference)
	b = binary.BigEndian.AppendUint16(b, uint16(len(p.parameters)))
	b = binary.BigEndian.AppendUint16(b, uint16(len(p.data)))
	return append(append(b, p.parameters...), p.data...)
}

// parseResponse parses the response to a request.
func parseResponse(request pdu, b []byte) (pdu, error) {
	if len(b) < ackHeader || b[0] != protocolID {
		return pdu{}, malformed("not the S7 protocol")
	}
	p := pdu{kind: b[1], reference: binary.BigEndian.Uint16(b[4:])}
	body := b[jobHeader:]
	if p.kind == kindAck || p.kind == kindAckData {
		p.errorCode = binary.BigEndian.Uint16(body)
		body = b[ackHeader:]
	}
	parametersSize := int(binary.BigEndian.Uint16(b[6:]))
	dataSize := int(binary.BigEndian.Uint16(b[8:]))
	function := request.parameters[:1]
	expected := byte(kindAckData)
	if request.kind == kindUserData {
		expected = kindUserData
	}
	switch {
	case p.reference != request.reference:
		return pdu{}, malformed("it belongs to another request")
	case parametersSize+dataSize != len(body):
		return pdu{}, malformed("wrong lengths")
	case p.errorCode != 0:
		return p, nil
	case p.kind != expected || !bytes.HasPrefix(body[:parametersSize], function):
		return pdu{}, malformed("another function")
	}
	p.parameters = body[:parametersSize]
	p.data = body[parametersSize:]
	return p, nil
}

// setupRequest proposes one job at a time in both directions, and a PDU size.
func setupRequest() pdu {
	// After the function come a reserved byte, and the number of jobs for each direction in two bytes.
	return pdu{kind: kindJob, parameters: binary.BigEndian.AppendUint16([]byte{functionSetup, 0, 0, 1, 0, 1}, maxPDU)}
}

// parseSetup returns the negotiated PDU size.
func parseSetup(response pdu) (int, error) {
	if len(response.parameters) != 8 {
		return 0, malformed("no PDU size")
	}
	return min(maxPDU, int(binary.BigEndian.Uint16(response.parameters[6:]))), nil
}

// span is a range of bytes, which is one item of a read.
type span struct {
	address.Position
	size int
}

func (s span) end() int { return s.Offset + s.size }

// appendAddress appends the address of an item in the form that Siemens calls an ANY pointer. itemAddress-2 is the number of bytes after
// the first two. The address ends with the area in one byte, and the position in bits in three bytes.
func appendAddress(b []byte, itemType byte, s span, bit int) []byte {
	const (
		variableSpecification = 0x12
		syntaxAny             = 0x10
	)
	b = append(b, variableSpecification, itemAddress-2, syntaxAny, itemType)
	b = binary.BigEndian.AppendUint16(b, uint16(s.size))
	b = binary.BigEndian.AppendUint16(b, uint16(s.Block))
	return binary.BigEndian.AppendUint32(b, uint32(s.Area)<<24|uint32(s.Offset<<3|bit))
}

func readRequest(blocks []block) pdu {
	parameters := append(make([]byte, 0, listHeader+len(blocks)*itemAddress), functionRead, byte(len(blocks)))
	for _, b := range blocks {
		parameters = appendAddress(parameters, typeByte, b.span, wholeBytes)
	}
	return pdu{kind: kindJob, parameters: parameters}
}

// item is the result of reading a span: all its bytes, or the refusal.
type item struct {
	data    []byte
	refused *driver.Error
}

// errItemCount is a refusal, so that the request is split. Some servers drop the items beyond their limit, and report no error.
var errItemCount = refusal(driver.ReasonProtocolError, "the CPU returns another number of items than requested")

// parseRead returns one item for each block.
func parseRead(response pdu, blocks []block) ([]item, error) {
	if len(response.parameters) != listHeader || int(response.parameters[1]) != len(blocks) {
		return nil, errItemCount
	}
	items := make([]item, len(blocks))
	rest := response.data
	for i, b := range blocks {
		var err error
		if items[i], rest, err = parseItem(rest, b.span); err != nil {
			return nil, err
		}
	}
	if len(rest) > 0 {
		return nil, malformed("data after the last item")
	}
	return items, nil
}

// parseItem parses the item at the start of b, and returns the bytes after it.
func parseItem(b []byte, requested span) (_ item, rest []byte, _ error) {
	if len(b) < itemHeader {
		return item{}, nil, errItemCount
	}
	code := b[0]
	transport := b[1]
	length := int(binary.BigEndian.Uint16(b[2:]))
	body := b[itemHeader:]
	if code != itemOK {
		// A refused item has no data, but many CPUs report a length of 4.
		return item{refused: itemError(code, requested.Position)}, body, nil
	}
	var size int
	switch {
	case transport == transportOctets:
		size = length
	case transport == transportByte && length%8 == 0:
		size = length / 8
	default:
		return item{}, nil, malformed("an item with another transport size")
	}
	if size > len(body) {
		return item{}, nil, malformed("an item is incomplete")
	}
	// Data of odd size has a fill byte, which the last item may omit.
	rest = body[min(size+size%2, len(body)):]
	if size != requested.size {
		return item{refused: refusal(driver.ReasonProtocolError, "the CPU returns another number of bytes than requested")}, rest, nil
	}
	return item{data: body[:size]}, rest, nil
}

// writeBytesRequest returns a write of one item. Its data has a reserved byte, the transport size, the length in bits, and the bytes.
func writeBytesRequest(at address.Position, data []byte) pdu {
	return pdu{
		kind:       kindJob,
		parameters: appendAddress([]byte{functionWrite, 1}, typeByte, span{at, len(data)}, wholeBytes),
		data:       append(binary.BigEndian.AppendUint16([]byte{0, transportByte}, uint16(8*len(data))), data...),
	}
}

// writeBitRequest lets the CPU change one bit, so that the other bits of the byte stay as the program sets them.
func writeBitRequest(at address.Position, bit int, on bool) pdu {
	// These are a reserved byte, the transport size, the length of 1 bit in two bytes, and the value.
	data := []byte{0, transportBit, 0, 1, 0}
	if on {
		data[itemHeader] = 1
	}
	return pdu{kind: kindJob, parameters: appendAddress([]byte{functionWrite, 1}, typeBit, span{at, 1}, bit), data: data}
}

// parseWrite returns the result of writing one item.
func parseWrite(response pdu, at address.Position) error {
	oneItem := len(response.parameters) == listHeader && response.parameters[1] == 1
	switch {
	case !oneItem || len(response.data) != 1:
		return malformed("another number of items")
	case response.data[0] != itemOK:
		return itemError(response.data[0], at)
	default:
		return nil
	}
}
