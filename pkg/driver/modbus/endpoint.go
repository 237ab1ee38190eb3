package modbus

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// An endpoint is one host and port. It is either a single Modbus device, or a gateway with many devices on a serial bus. This file has the
// state that all requests to an endpoint share. The terms are:
//   - A unit is one physical device behind the endpoint, addressed by its Modbus unit ID.
//   - The type device is one IOModule. Several IOModules can describe the same unit.
//   - The line is the lock that lets one request use the connection at a time (queue.go).
//   - A slot is the time for which a request may wait for its response. It is usually the timeout of the IOModule (slot.go).
//   - A hold writes the values that bring equipment into its safe state.
//   - A check is the periodic read that shows whether a device is alive (check.go).

const (
	// maxStale is how many replies to older requests are ignored before the connection fails.
	maxStale = 8
	// maxRemembered is how many unanswered requests are remembered to recognize late replies.
	maxRemembered = 16
	// minSlot is the shortest slot when many unresponsive units share one timeout.
	minSlot = 50 * time.Millisecond
	// listenPeriod is how often a Modbus RTU request tries again while it must wait for the late reply to an older request.
	listenPeriod = 100 * time.Millisecond
)

// Dial opens a connection; network is always "tcp".
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// unit is the state of one unit ID. endpoint.mu guards it.
//
// A new unit is neither responsive nor suspect. A response makes it responsive, and clears the records of earlier failures. A timeout makes
// it suspect and not responsive. The two flags have different uses: suspect lowers the priority of the unit's requests and shortens their
// slots, whereas a unit that is not responsive must not take the line between the requests of a hold.
type unit struct {
	id byte
	// devices counts the IOModules that use this unit ID.
	devices int
	// suspect is true if the last request has timed out, or the gateway has reported that it cannot reach the unit.
	suspect bool
	// excusable is true if a suspect unit has missed only shortened slots. If the gateway turns out to have been busy with another unit,
	// the suspicion ends.
	excusable bool
	// slow becomes true when a reply arrives after its slot. The unit then gets its full timeout, until it misses the full timeout too.
	slow bool
	// blockedFor is how long the gateway waited for this unit when the unit last failed to respond.
	blockedFor time.Duration
	// responsive is true if the unit has responded to its last request. responsiveToHolds is the same, except that it stays true if the
	// unit misses a timeout below the default. A hold waits longer, so such a unit may still respond to the hold.
	responsive, responsiveToHolds bool
	// misses is the number of unanswered requests since the last response.
	misses int
	// requestedAt is when the last request to the unit ended.
	requestedAt time.Time
	// ambiguousSince is when keepsMissing first saw a check that could not be used because Modbus RTU replies were missing, or zero.
	ambiguousSince time.Time
	// gatewayCode is the exception (10 or 11) with which the gateway has last reported that it cannot reach the unit, or 0.
	gatewayCode byte
	// gatewayMisses is the value of misses at the time of that exception. It shows how old the exception is.
	gatewayMisses int
	// models caches where the unit has its SunSpec models. It has its own lock.
	models models
}

// endpoint is the connection to a host and port, which all units behind that address share.
//
// A request to a dead unit blocks the line until its timeout. These rules keep the other units working, and still detect in time that the
// whole endpoint is dead:
//   - Holds go first and always get their full timeout.
//   - Units that responded last time go next.
//   - Suspect units divide one timeout among themselves. While the whole endpoint may be dead (liveness.uncertain), all units do.
//   - A late reply is recognized by its transaction ID and ignored. Its unit then gets the full timeout. For RTU, see serialLine.
//   - If a request does not get the line, that counts against its device only if no unit has responded meanwhile.
//
// While a gateway waits for a missing unit, no other unit can respond. So the slot of a request starts only when the gateway has finished
// the earlier requests, and unresponsive units are asked less often (pace.go).
//
// The kernel enforces the deadlines of sockets, so this code uses the real time instead of an injected clock.
type endpoint struct {
	address string
	framing Framing
	// serial keeps the unanswered requests for Modbus RTU. It is nil for Modbus TCP.
	serial *serialLine
	// order shows which of two endpoints was opened first.
	order uint64
	line  line.Line

	// Only the holder of the line may use these fields.
	dialer      line.Dialer
	dialFailure dialFailure
	framer      framer
	conn        connection
	lastTraffic time.Time
	// hasHarmlessNoise becomes true when a valid frame follows bytes that form no frame, such as the banner of a serial server. From then
	// on, such bytes are no evidence that the peer speaks another protocol.
	hasHarmlessNoise bool
	// handedOver is true from Shutdown to the next request. Another program may use the line meanwhile.
	handedOver bool

	mu      sync.Mutex
	units   map[byte]*unit
	devices map[*device]struct{}
	load    load
	backlog backlog
	// gatewayWait is how long the gateway waits for a missing unit before it sends exception 10 or 11, or zero if that is unknown.
	gatewayWait time.Duration
	// exceptionAt is the time of the last such exception. gatewayWait is forgotten when exceptionAt is older than slowFor.
	exceptionAt time.Time
	liveness    liveness
}

// newEndpoint returns an endpoint without a connection. serial is nil for Modbus TCP, whose transaction IDs follow lastID.
func newEndpoint(at peer, serial *serialLine, lastID uint16, order uint64, dial Dial, connects *driver.ConnectLimit) *endpoint {
	e := &endpoint{
		address: at.address,
		framing: at.framing,
		serial:  serial,
		order:   order,
		dialer:  line.Dialer{Address: at.address, Dial: dial, Limit: connects},
		framer:  &tcpFramer{lastID: lastID},
		units:   map[byte]*unit{},
		devices: map[*device]struct{}{},
	}
	if serial != nil {
		e.framer = rtuFramer{asked: serial.asked}
	}
	return e
}

// attach adds a device with a unit ID.
func (e *endpoint) attach(d *device, id byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	u := e.units[id]
	if u == nil {
		u = &unit{id: id}
		e.units[id] = u
	}
	u.devices++
	e.devices[d] = struct{}{}
	d.unit = u
}

// detach removes a device with a unit ID.
func (e *endpoint) detach(d *device, u *unit) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.devices, d)
	if u.devices--; u.devices == 0 {
		delete(e.units, u.id)
	}
}

// Shutdown waits for the line and closes the connection.
func (e *endpoint) Shutdown() {
	_ = e.line.Acquire(context.Background(), line.Request{Class: line.Healthy})
	defer e.line.Release()
	e.drop()
	e.handedOver = true
}
