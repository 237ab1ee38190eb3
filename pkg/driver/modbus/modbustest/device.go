// Package modbustest simulates a Modbus TCP device with faults, for tests and for the simulated plant. It shares no code with the driver.
package modbustest

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/internal/devicetest"
)

// AbsentUnit is the reaction to a request for a missing unit ID.
type AbsentUnit int

// Reactions to a request for a missing unit ID.
const (
	// NoResponse sends nothing, like pymodbus. The client times out.
	NoResponse AbsentUnit = iota
	// RespondTargetFailed returns exception 0x0B, like gateways.
	RespondTargetFailed
)

// Malformation is a kind of malformed reply.
type Malformation int

// Kinds of malformed replies.
const (
	WellFormed Malformation = iota
	// WrongUnit returns another unit ID.
	WrongUnit
	// WrongProtocol returns a protocol ID that is not zero.
	WrongProtocol
	// WrongFunction returns another function code.
	WrongFunction
	// ShortCount returns too few registers.
	ShortCount
	// HugeLength announces more bytes than Modbus allows.
	HugeLength
	// HalfFrame sends only the first half of a reply.
	HalfFrame
	// Noise sends something that is not Modbus.
	Noise
	// Padded has one more byte after the data of a read. The length in the header includes it.
	Padded
	// TrailingByte and TrailingNoise send one or many bytes after each frame.
	TrailingByte
	TrailingNoise
	// WrongTransaction returns another transaction ID.
	WrongTransaction
	// UncountedException leaves the code of an exception out of the length in the header.
	UncountedException
	// CopiedLength returns the length in the header of the request.
	CopiedLength
	// PreviousReply returns the reply to the request before, with the current transaction ID. Some gateways do that with a late reply.
	PreviousReply
)

// Device is a Modbus TCP server. All methods are safe for concurrent use.
type Device struct {
	*devicetest.Port

	mu    sync.Mutex
	units map[byte]*Unit

	absent    AbsentUnit
	blackhole bool
	delay     time.Duration
	delayOnce []time.Duration
	malformed Malformation
	requests  int
	// previous is the PDU of the last reply.
	previous []byte

	rtu    bool
	warmUp time.Duration
	// pause is how long after lastReply requests are lost. With busyInPause, they get exception 6.
	pause       time.Duration
	busyInPause bool
	lastReply   time.Time
	// bus is full while a gateway's serial bus is busy: for responseTime per request, or for missing if the unit is missing.
	bus                   chan struct{}
	responseTime, missing time.Duration
}

// New returns a device for host:port that is not started. With port 0, the first Start chooses a port and keeps it.
func New(address string) *Device {
	d := &Device{units: map[byte]*Unit{}, bus: make(chan struct{}, 1)}
	d.Port = devicetest.NewPort(address, d.serve)
	return d
}

// Endpoint returns the address for an IOModule.
func (d *Device) Endpoint() string { return "tcp://" + d.Addr() }

// Blackhole makes the device accept connections and requests without responding.
func (d *Device) Blackhole(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.blackhole = on
}

// Delay delays every reply.
func (d *Device) Delay(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = delay
}

// DelayNext delays the next reply only.
func (d *Device) DelayNext(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delayOnce = append(d.delayOnce, delay)
}

// Malform makes replies malformed until WellFormed is set.
func (d *Device) Malform(m Malformation) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.malformed = m
}

// SpeakRTU makes the device use Modbus RTU frames, like transparent serial gateways.
func (d *Device) SpeakRTU() *Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rtu = true
	return d
}

// WarmUp makes the device ignore requests for a time after each connect.
func (d *Device) WarmUp(t time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.warmUp = t
}

// NeedPause makes the device ignore requests for a time after each response, on all connections. With busy, it rejects them.
func (d *Device) NeedPause(pause time.Duration, busy bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pause = pause
	d.busyInPause = busy
}

// Bus makes the device a gateway with one serial bus for all connections. Each response takes responseTime. Each request to a missing or
// unresponsive unit blocks the bus for missing.
func (d *Device) Bus(responseTime, missing time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.responseTime = responseTime
	d.missing = missing
}

// Absent sets the reaction to requests for missing units.
func (d *Device) Absent(a AbsentUnit) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.absent = a
}

// Requests returns the total number of requests.
func (d *Device) Requests() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.requests
}

// Unit returns the unit with an ID. It adds the unit if necessary.
func (d *Device) Unit(id byte) *Unit {
	d.mu.Lock()
	defer d.mu.Unlock()
	u := d.units[id]
	if u == nil {
		u = newUnit()
		d.units[id] = u
	}
	return u
}

// RemoveUnit removes a unit.
func (d *Device) RemoveUnit(id byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.units, id)
}

func (d *Device) serve(_ context.Context, conn net.Conn) {
	d.mu.Lock()
	rtu := d.rtu
	ready := time.Now().Add(d.warmUp)
	d.mu.Unlock()
	if rtu {
		d.serveRTU(conn, ready)
		return
	}
	for {
		header := make([]byte, 7)
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		length := int(binary.BigEndian.Uint16(header[4:]))
		if length < 2 || length > 254 {
			return
		}
		pdu := make([]byte, length-1)
		if _, err := io.ReadFull(conn, pdu); err != nil {
			return
		}
		if time.Now().Before(ready) {
			continue
		}
		reply := d.handle(header, pdu)
		if reply == nil {
			continue
		}
		if _, err := conn.Write(reply); err != nil {
			return
		}
	}
}

// handle handles a request and returns the frame of the reply, or nil for no reply.
func (d *Device) handle(header, pdu []byte) []byte {
	d.mu.Lock()
	d.requests++
	early := time.Since(d.lastReply) < d.pause
	if early && d.busyInPause {
		d.mu.Unlock()
		return frame(header, exception(pdu[0], 6), WellFormed)
	}
	if d.blackhole || early {
		d.mu.Unlock()
		return nil
	}
	delay := d.delay
	if len(d.delayOnce) > 0 {
		delay = d.delayOnce[0]
		d.delayOnce = d.delayOnce[1:]
	}
	unit := d.units[header[6]]
	absent := d.absent
	malformed := d.malformed
	d.mu.Unlock()

	if delay > 0 {
		time.Sleep(delay)
	}
	var response []byte
	if responds, missing := d.busTime(); responds > 0 || missing > 0 {
		d.bus <- struct{}{}
		defer func() { <-d.bus }()
		if unit == nil || unit.isUnresponsive() {
			responds = missing
		}
		time.Sleep(responds)
	}
	switch {
	case unit != nil && !(absent == RespondTargetFailed && unit.isUnresponsive()):
		response = unit.respond(pdu)
	case absent == RespondTargetFailed:
		response = exception(pdu[0], 0x0B)
	}
	if response == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastReply = time.Now()
	previous := d.previous
	d.previous = response
	if malformed == PreviousReply && previous != nil {
		response = previous
	}
	return frame(header, response, malformed)
}

func (d *Device) busTime() (responseTime, missing time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.responseTime, d.missing
}

// frame adds the header to a PDU and applies the malformation.
func frame(header, pdu []byte, m Malformation) []byte {
	if m == Noise {
		return endAsNoise([]byte("HTTP/1.1 400 Bad Request\r\n\r\n"), header)
	}
	if m == ShortCount && len(pdu) > 3 {
		pdu = append([]byte{pdu[0], pdu[1] - 2}, pdu[2:len(pdu)-2]...)
	} else if m == ShortCount && len(pdu) > 1 {
		pdu = pdu[:len(pdu)-1]
	}
	if m == Padded && pdu[0] <= 4 {
		pdu = append(pdu, 0xA5)
	}
	adu := append(append([]byte{}, header...), pdu...)
	binary.BigEndian.PutUint16(adu[4:], uint16(len(pdu)+1))
	switch m {
	case WrongUnit:
		adu[6]++
	case WrongProtocol:
		adu[3] = 1
		adu = endAsNoise(adu, header)
	case WrongFunction:
		adu[7]++
	case HugeLength:
		binary.BigEndian.PutUint16(adu[4:], 0xFFFF)
		adu = endAsNoise(adu, header)
	case HalfFrame:
		adu = adu[:len(adu)/2]
	case TrailingByte:
		adu = append(adu, 0)
	case TrailingNoise:
		adu = append(adu, strings.Repeat("memory\x00\x00", 128)...)
	case WrongTransaction:
		adu[0] ^= 0x80
	case CopiedLength:
		copy(adu, header)
	case UncountedException:
		if pdu[0]&0x80 != 0 {
			adu[5]--
		}
	}
	return adu
}

// endAsNoise appends bytes that begin no frame, and not the reply to a request with this header. A client cannot know whether the last
// bytes of a malformed reply begin the real one, so it would otherwise report a timeout if they match its random transaction ID.
func endAsNoise(data, header []byte) []byte {
	// Both values are invalid as a protocol ID and as a length.
	filler := byte(0xFF)
	if header[0] == filler {
		filler = 1
	}
	return append(data, filler, filler, filler)
}
