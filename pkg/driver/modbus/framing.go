package modbus

import (
	"encoding/binary"
	"fmt"
	"io"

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

// framer finds the reply to a request in the data of a connection.
type framer interface {
	// packager returns the encoder and decoder for the next request.
	packager(unit byte) modbus.Packager
	// read reads one frame. On an error, it returns how many bytes it has read.
	read(r io.Reader) (frame []byte, n int, err error)
	// matches reports whether a frame can be the reply to a request.
	matches(request, frame []byte) bool
}

func newFramer(f Framing) framer {
	if f == FramingRTU {
		return rtuFramer{}
	}
	return tcpFramer{&modbus.TCPClientHandler{}}
}

// tcpFramer numbers its requests, so that late replies are recognized.
type tcpFramer struct{ handler *modbus.TCPClientHandler }

func (f tcpFramer) packager(unit byte) modbus.Packager {
	f.handler.SlaveId = unit
	return f.handler
}

func (tcpFramer) read(r io.Reader) ([]byte, int, error) {
	frame, n, err := readFrame(r)
	return withoutPadding(frame), n, err
}

func (tcpFramer) matches(request, frame []byte) bool {
	return transactionID(request) == transactionID(frame)
}

const (
	// rtuHead is the size of unit ID and function, rtuTail the size of the checksum.
	rtuHead = 2
	rtuTail = 2
)

// rtuFramer uses frames without a number or a length. The function determines the length of a reply.
type rtuFramer struct{}

func (rtuFramer) packager(unit byte) modbus.Packager {
	handler := &modbus.RTUClientHandler{}
	handler.SlaveId = unit
	return handler
}

func (rtuFramer) read(r io.Reader) ([]byte, int, error) {
	in := rtuReader{r: r}
	in.take(rtuHead)
	if in.err != nil {
		return nil, len(in.frame), in.err
	}
	switch function := in.frame[1]; {
	case function&functionException != 0:
		in.take(1)
	case function >= modbus.FuncCodeReadCoils && function <= modbus.FuncCodeReadInputRegisters:
		in.take(int(in.take(1)))
	case function == modbus.FuncCodeWriteSingleCoil, function == modbus.FuncCodeWriteSingleRegister,
		function == modbus.FuncCodeWriteMultipleCoils, function == modbus.FuncCodeWriteMultipleRegisters:
		in.take(4)
	case function == modbus.FuncCodeMaskWriteRegister:
		in.take(6)
	case function == functionEncapsulated:
		for range in.take(6) {
			in.take(1)
			in.take(int(in.take(1)))
		}
	default:
		return nil, len(in.frame), fmt.Errorf("%w: function 0x%02x", errNotRTU, function)
	}
	in.take(rtuTail)
	if in.err != nil {
		return nil, len(in.frame), in.err
	}
	if _, err := new(modbus.RTUClientHandler).Decode(in.frame); err != nil {
		return nil, len(in.frame), errChecksum
	}
	return in.frame, len(in.frame), nil
}

// rtuReader reads a frame whose length is only known while reading.
type rtuReader struct {
	r     io.Reader
	frame []byte
	err   error
}

// take reads n more bytes and returns the last byte of the frame.
func (in *rtuReader) take(n int) byte {
	if in.err == nil && len(in.frame)+n > maxRTU {
		in.err = errNotRTU
	}
	if in.err != nil {
		return 0
	}
	at := len(in.frame)
	in.frame = append(in.frame, make([]byte, n)...)
	read, err := io.ReadFull(in.r, in.frame[at:])
	if in.err = err; err != nil {
		in.frame = in.frame[:at+read]
		return 0
	}
	return in.frame[len(in.frame)-1]
}

// maxRTU is the maximum length of a frame.
const maxRTU = 256

// matches compares everything that a reply repeats from its request: unit, function, and the length of the data or the written address.
func (rtuFramer) matches(request, frame []byte) bool {
	function := request[1]
	if frame[0] != request[0] || frame[1]&^functionException != function {
		return false
	}
	if frame[1]&functionException != 0 {
		return true
	}
	switch function {
	case modbus.FuncCodeReadCoils, modbus.FuncCodeReadDiscreteInputs:
		return int(frame[2]) == (int(binary.BigEndian.Uint16(request[4:]))+7)/8
	case modbus.FuncCodeReadHoldingRegisters, modbus.FuncCodeReadInputRegisters:
		return int(frame[2]) == 2*int(binary.BigEndian.Uint16(request[4:]))
	case functionEncapsulated:
		return true
	default:
		return string(frame[2:4]) == string(request[2:4])
	}
}
