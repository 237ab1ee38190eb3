package modbus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A Modbus TCP frame (ADU) is a header and a protocol data unit (PDU), which has the function code and its data.
const (
	// headerSize is the size of transaction ID, protocol ID, length (two bytes each) and unit ID.
	headerSize = 7
	// These are the positions of the low byte of the length, the unit ID, the function, and the byte count in the reply to a read.
	lengthAt    = 5
	unitAt      = 6
	functionAt  = 7
	byteCountAt = 8
	// maxLength is the maximum of the length field: unit ID and a PDU of 253 bytes.
	maxLength = 254
	// exceptionSize is the size of a frame with an exception: header, function and code.
	exceptionSize = headerSize + 2
	// dataStart is the position of the data in the reply to a read, after function and byte count.
	dataStart = headerSize + 2

	functionException       = 0x80
	functionEncapsulated    = 0x2B
	meiDeviceIdentification = 0x0E
)

// recentIDs is how many of the latest transaction IDs count as recent. A frame with such an ID may be a late reply.
const recentIDs = 256

var (
	errNotModbus      = errors.New("the peer does not speak Modbus TCP")
	errEndlessNoise   = errors.New("the peer sends too many bytes that are not replies")
	errMalformedReply = errors.New("malformed reply")
	errTooManyStale   = errors.New("too many replies to older requests")
)

// mayBeginFrame reports whether the bytes received so far can be the start of a Modbus TCP frame. It rejects frames that state too short a
// length, because Verify and Decode of the library goburrow/modbus do not check that.
func mayBeginFrame(request, data []byte) bool {
	// The protocol ID and the first byte of the length are zero.
	for i := 2; i < min(len(data), lengthAt); i++ {
		if data[i] != 0 {
			return false
		}
	}
	if len(data) <= headerSize {
		return true
	}
	function := data[functionAt] &^ functionException
	validLength := data[lengthAt] >= 2 && data[lengthAt] <= maxLength
	if !validLength || function == 0 {
		return false
	}
	// To distinguish a frame from noise, require a recent transaction ID, or the unit and function of the request.
	recent := transactionID(request)-transactionID(data) < recentIDs
	sameKind := data[unitAt] == request[unitAt] && function == request[functionAt]
	return recent || sameKind
}

// frameSize returns the size of the Modbus TCP frame that begins with a header and a function.
func frameSize(request, data []byte) int {
	// The length field counts the bytes after itself, which include the last byte of the header.
	size := headerSize - 1 + int(binary.BigEndian.Uint16(data[4:]))
	switch function := data[functionAt]; {
	case function&functionException != 0:
		// Ignore the length field, because some devices fill it wrongly in exceptions.
		return exceptionSize
	case isRead(function) && copiesHeader(request, data):
		// Wait only for the bytes that the byte count announces. If the length field claims more, include those that have already arrived.
		sizeByCount := dataStart + int(data[byteCountAt])
		arrived := min(size, len(data))
		return max(sizeByCount, arrived)
	}
	return size
}

// copiesHeader reports whether a reply has the header of its request, including the length field.
func copiesHeader(request, data []byte) bool {
	// A frame can begin exactly like the request for two reasons. It may be an echo: some serial lines return the whole request, whose
	// length field is correct. Or a faulty device has copied the header into its reply, and the length field is wrong.
	mayBeEcho := bytes.HasPrefix(request, data[:min(len(data), len(request))])
	return bytes.HasPrefix(data, request[:headerSize+1]) && !mayBeEcho
}

// normalized corrects the length in the header of a frame. It also removes the bytes after the counted data of a read: some gateways leave
// a part of the serial checksum there.
func normalized(adu []byte) []byte {
	if len(adu) >= dataStart && adu[functionAt] <= modbus.FuncCodeReadInputRegisters {
		adu = adu[:min(len(adu), dataStart+int(adu[byteCountAt]))]
	}
	binary.BigEndian.PutUint16(adu[4:], uint16(len(adu)-headerSize+1))
	return adu
}

func transactionID(adu []byte) uint16 { return binary.BigEndian.Uint16(adu) }

// parseReply returns the PDU of the reply, or the exception as a *modbus.ModbusError. It is stricter than the client of
// goburrow, which takes a reply with any other function for an exception.
func parseReply(p modbus.Packager, function byte, request, reply []byte) (*modbus.ProtocolDataUnit, error) {
	if err := p.Verify(request, reply); err != nil {
		return nil, err
	}
	pdu, err := p.Decode(reply)
	if err != nil {
		return nil, err
	}
	switch {
	case pdu.FunctionCode == function:
		return pdu, nil
	case pdu.FunctionCode == function|functionException && len(pdu.Data) == 1:
		return nil, &modbus.ModbusError{FunctionCode: function, ExceptionCode: pdu.Data[0]}
	default:
		return nil, fmt.Errorf("%w: function 0x%02x to a request of 0x%02x", errMalformedReply, pdu.FunctionCode, function)
	}
}

// identification is one reply to FC 43/14: read device identification.
type identification struct {
	conformity byte
	more       bool
	next       byte
	objects    map[byte]string
}

// parseIdentification parses the reply to FC 43/14.
func parseIdentification(data []byte) (identification, error) {
	// MEI type, code, conformity level, more follows, next object ID, number of objects.
	if len(data) < 6 || data[0] != meiDeviceIdentification {
		return identification{}, fmt.Errorf("%w: no device identification", errMalformedReply)
	}
	id := identification{
		conformity: data[2],
		more:       data[3] == 0xFF,
		next:       data[4],
		objects:    map[byte]string{},
	}
	rest := data[6:]
	for range data[5] {
		if len(rest) < 2 || len(rest) < 2+int(rest[1]) {
			return identification{}, fmt.Errorf("%w: device identification ends within an object", errMalformedReply)
		}
		size := int(rest[1])
		id.objects[rest[0]] = driver.Printable(rest[2:2+size], maxNameplate)
		rest = rest[2+size:]
	}
	return id, nil
}

// maxNameplate is the maximum length of one field of an identity, which becomes part of a status.
const maxNameplate = 64
