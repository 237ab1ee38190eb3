package ethernetip

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// vendorID identifies us as an originator. ODVA has not assigned it.
	vendorID = 0x9999
	// largeSize and smallSize are the maximum sizes of messages over a connection from either Forward Open.
	largeSize = 4000
	smallSize = 500
	// The device may close a connection without messages after requestedInterval × 2^(timeoutMultiplier+2), which is 2.5 s × 32 = 80 s.
	requestedInterval = 2500 * time.Millisecond
	timeoutMultiplier = 3
	// maxIdle is the maximum idle time of a connection before it is opened again. It must be less than the 80 s.
	maxIdle = 60 * time.Second
	// class3 is the transport class: server, triggered by the application (CIP volume 1, 3-4.4.3).
	class3 = 0xA3
	// variablePointToPoint has the other network connection parameters: no redundant owner, point to point, low priority, variable size.
	variablePointToPoint = 0x4200
	// priorityTick and ticks limit the time for bridges on the route: 2^2 ms × 250.
	priorityTick = 0x02
	ticks        = 250
)

// connection is a CIP connection of transport class 3, which carries requests and replies inside the TCP connection. We are its originator,
// and the device is its target. The service Forward Open creates it, and Forward Close ends it.
type connection struct {
	serial uint16
	// target is the connection ID in our messages, originator the one in the device's messages.
	target     uint32
	originator uint32
	sequence   uint16
	lastUsed   time.Time
}

// openConnection sends a Large Forward Open, and a small one if the device does not support it.
func (e *endpoint) openConnection(ctx context.Context, deadline time.Time) error {
	status, err := e.forwardOpen(ctx, gologix.CIPService_LargeForwardOpen, deadline)
	if status != (cipStatus{}) && status.mayConcernSize() {
		status, err = e.forwardOpen(ctx, gologix.CIPService_ForwardOpen, deadline)
	}
	if status != (cipStatus{}) {
		return status.openError(e.address, e.path)
	}
	return err
}

// mayConcernSize reports whether a device that refuses a Large Forward Open with this status may accept a small one.
func (s cipStatus) mayConcernSize() bool {
	// Try the small one after an unknown status, and if the device has not understood the service or its path. The other known statuses
	// name causes that a smaller size does not cure, such as an empty slot.
	m, known := openStatuses[s]
	if !known {
		return true
	}
	return s.general != gologix.CIPStatus_ConnectionFailure && m.reason == driver.ReasonPathRejected
}

// duplicateConnection is the status of a Forward Open if the device already has a connection with this number.
var duplicateConnection = cipStatus{gologix.CIPStatus_ConnectionFailure, 0x0100}

// forwardOpen opens a connection. If the device already has one with this number, it tries once more with another number.
func (e *endpoint) forwardOpen(ctx context.Context, service gologix.CIPService, deadline time.Time) (cipStatus, error) {
	status, err := e.forwardOpenOnce(ctx, service, deadline)
	if err == nil && status == duplicateConnection {
		return e.forwardOpenOnce(ctx, service, deadline)
	}
	return status, err
}

// forwardOpenOnce asks the connection manager for a connection to the message router at the end of the route.
// If the device refuses, it returns the status of the refusal and no error. Otherwise the status is zero.
func (e *endpoint) forwardOpenOnce(ctx context.Context, service gologix.CIPService, deadline time.Time) (cipStatus, error) {
	e.connections++
	size := smallSize
	if service == gologix.CIPService_LargeForwardOpen {
		size = largeSize
	}
	// Derive our connection ID from the serial numbers of the program and of the connection, so that it changes with each connection.
	c := &connection{serial: e.connections, originator: e.serial ^ uint32(e.connections)<<16, lastUsed: time.Now()}
	interval := uint32(requestedInterval.Microseconds())
	path := append(append([]byte{}, e.route...), messageRouter...)

	b := []byte{priorityTick, ticks}
	b = binary.LittleEndian.AppendUint32(b, 0) // the target chooses its own identifier
	b = binary.LittleEndian.AppendUint32(b, c.originator)
	b = e.triad(b, c.serial)
	b = append(b, timeoutMultiplier, 0, 0, 0)
	for range 2 { // originator to target, and back
		b = binary.LittleEndian.AppendUint32(b, interval)
		if service == gologix.CIPService_LargeForwardOpen {
			b = binary.LittleEndian.AppendUint32(b, variablePointToPoint<<16|largeSize)
		} else {
			b = binary.LittleEndian.AppendUint16(b, variablePointToPoint|smallSize)
		}
	}
	b = append(b, class3, byte(len(path)/2))
	b = append(b, path...)

	response, err := e.unconnected(ctx, request{service: service, path: object(gologix.CipObject_ConnectionManager, 1), data: b}, deadline)
	if err != nil {
		return cipStatus{}, fmt.Errorf("opening a connection: %w", err)
	}
	if response.status != (cipStatus{}) {
		return response.status, nil
	}
	// Two connection IDs, the triad, two intervals, and the size of an application reply.
	if len(response.data) < 24 {
		return cipStatus{}, fmt.Errorf("opening a connection: %w: too short", errMalformedReply)
	}
	if binary.LittleEndian.Uint16(response.data[8:]) != c.serial {
		return cipStatus{}, fmt.Errorf("opening a connection: %w: of another connection", errMalformedReply)
	}
	c.target = binary.LittleEndian.Uint32(response.data)
	// The device may replace the ID that we have proposed for its messages.
	if chosen := binary.LittleEndian.Uint32(response.data[4:]); chosen != 0 {
		c.originator = chosen
	}
	e.cip = c
	e.mu.Lock()
	defer e.mu.Unlock()
	e.messageSize = size
	return cipStatus{}, nil
}

// forwardClose returns the request that closes the connection.
func (e *endpoint) forwardClose() request {
	path := append(append([]byte{}, e.route...), messageRouter...)
	b := e.triad([]byte{priorityTick, ticks}, e.cip.serial)
	b = append(b, byte(len(path)/2), 0)
	return request{service: gologix.CIPService_ForwardClose, path: object(gologix.CipObject_ConnectionManager, 1), data: append(b, path...)}
}

// triad appends the unique identification of a connection: its serial number, our vendor ID and our serial number.
func (e *endpoint) triad(b []byte, serial uint16) []byte {
	b = binary.LittleEndian.AppendUint16(b, serial)
	b = binary.LittleEndian.AppendUint16(b, vendorID)
	return binary.LittleEndian.AppendUint32(b, e.serial)
}
