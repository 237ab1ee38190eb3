// Package ethernetiptest has an EtherNet/IP device for tests. It has the tags of a Logix, Micro800 or Omron controller and faults on
// request, and shares no code with the driver.
//
// It does not support implicit (I/O) messages, UDP, and any parts of CIP that neither the driver nor its independent peers use.
package ethernetiptest

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/internal/devicetest"
)

// Malformation is a kind of invalid reply.
type Malformation int

// Kinds of invalid replies.
const (
	WellFormed Malformation = iota
	// WrongCommand has a different encapsulation command than the request.
	WrongCommand
	// WrongContext has a different sender context and sequence count.
	WrongContext
	// WrongService has a different CIP service than the request.
	WrongService
	// NoItems has an empty common packet format.
	NoItems
	// HugeItem has an item that is longer than the frame.
	HugeItem
	// HugeLength has a longer length than the data.
	HugeLength
	// HalfFrame sends the first half of a reply and then nothing.
	HalfFrame
	// Truncated has consistent lengths, but the end of the CIP data is missing.
	Truncated
	// Noise is not EtherNet/IP.
	Noise
)

// Identity is instance 1 of the Identity object (CIP class 0x01).
type Identity struct {
	Vendor, DeviceType, ProductCode uint16
	Major, Minor                    byte
	Status                          uint16
	Serial                          uint32
	Name                            string
}

// Values of Identity.Status of a Logix controller with its key in the remote position.
const (
	StatusRun        = 0x3060
	StatusProgram    = 0x3070
	StatusMajorFault = 0x3450
)

// Device is an EtherNet/IP device. Its methods may be called concurrently.
type Device struct {
	*devicetest.Port

	mu sync.Mutex

	family    Family
	identity  Identity
	templates map[uint16]*template
	scopes    map[string]*scope
	programs  []string
	// attributes has the attributes of all objects except symbols, by class, instance and attribute.
	attributes map[[3]uint32][]byte

	sessions    map[uint32]net.Conn
	nextSession uint32
	cip         map[uint32]*connection
	nextCIP     uint32

	route          []byte
	maxSessions    int
	maxConnections int
	linger         time.Duration
	refuseOpen     *failure
	refuseLarge    bool
	failures       map[byte]failure
	oldFirmware    bool
	noSymbols      bool
	endless        bool
	blackhole      bool
	deaf           bool
	delay          time.Duration
	delayOnce      []time.Duration
	malformed      Malformation
	mutate         func([]byte) []byte
	interceptor    Interceptor

	requests, opened int
	// messages has the services of the connected requests.
	messages []byte
}

// failure is a CIP status.
type failure struct {
	general  byte
	extended []uint16
}

// connection is a class 3 connection.
type connection struct {
	conn             net.Conn
	originatorID     uint32
	serial           uint16
	vendor           uint16
	originatorSerial uint32
	size             int
	// expires is when the device closes the connection after its session has ended.
	expires time.Time
}

// New returns a device for host:port. With port 0, the first Start chooses a port. The device is a Logix controller without tags and
// without a route.
func New(address string) *Device {
	d := &Device{
		identity: Identity{
			Vendor: 1, DeviceType: 0x0E, ProductCode: 166, Major: 33, Minor: 11, Status: StatusRun, Serial: 0x00C0FFEE,
			Name: "1756-L83E/B",
		},
		templates:   map[uint16]*template{},
		scopes:      map[string]*scope{"": newScope()},
		sessions:    map[uint32]net.Conn{},
		nextSession: 0x1000,
		cip:         map[uint32]*connection{},
		nextCIP:     0x20000000,
		failures:    map[byte]failure{},
	}
	d.Port = devicetest.NewPort(address, d.serve)
	d.defineString()
	return d
}

// Endpoint returns the endpoint for an IOModule.
func (d *Device) Endpoint() string { return "tcp://" + d.Addr() }

// Forget closes all CIP connections but keeps the sessions, like a device after a connection's timeout. It does not reply to requests on
// such connections.
func (d *Device) Forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.cip)
}

// ForgetSessions ends all sessions but keeps the TCP connections. Their requests get encapsulation status 0x64.
func (d *Device) ForgetSessions() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.cip)
	clear(d.sessions)
}

// set changes a setting under the lock.
func (d *Device) set(change func()) *Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
	return d
}

// SetIdentity sets the Identity object.
func (d *Device) SetIdentity(id Identity) *Device { return d.set(func() { d.identity = id }) }

// SetStatus sets the status of the Identity object. Like a real controller, the device reads and writes its tags in every mode.
func (d *Device) SetStatus(status uint16) *Device {
	return d.set(func() { d.identity.Status = status })
}

// Route sets the required route of a Forward Open as port segments. For example, 1, 0 is slot 0 of the backplane.
func (d *Device) Route(segments ...byte) *Device { return d.set(func() { d.route = segments }) }

// MaxClients limits the TCP connections to n; 0 is no limit. The device closes others at once.
func (d *Device) MaxClients(n int) *Device {
	d.Port.MaxClients(n)
	return d
}

// MaxSessions limits the sessions to n; 0 is no limit. Others get encapsulation status 2.
func (d *Device) MaxSessions(n int) *Device { return d.set(func() { d.maxSessions = n }) }

// MaxConnections limits the CIP connections to n; 0 is no limit. Others get status 0x01, 0x0113.
func (d *Device) MaxConnections(n int) *Device { return d.set(func() { d.maxConnections = n }) }

// Linger sets how long CIP connections stay open after their TCP connection has ended.
func (d *Device) Linger(t time.Duration) *Device { return d.set(func() { d.linger = t }) }

// RefuseForwardOpen sets the status of every Forward Open; general 0 resets it.
func (d *Device) RefuseForwardOpen(general byte, extended ...uint16) *Device {
	return d.set(func() {
		d.refuseOpen = nil
		if general != 0 {
			d.refuseOpen = &failure{general, extended}
		}
	})
}

// RefuseLarge refuses a Large Forward Open with status 0x08.
func (d *Device) RefuseLarge(on bool) *Device { return d.set(func() { d.refuseLarge = on }) }

// FailService sets the status of a CIP service; general 0 resets it.
func (d *Device) FailService(service, general byte, extended ...uint16) *Device {
	return d.set(func() {
		delete(d.failures, service)
		if general != 0 {
			d.failures[service] = failure{general, extended}
		}
	})
}

// SetAttribute sets an attribute of any object except symbols, by class, instance and attribute.
func (d *Device) SetAttribute(class, instance, attribute uint32, data []byte) *Device {
	return d.set(func() {
		if d.attributes == nil {
			d.attributes = map[[3]uint32][]byte{}
		}
		d.attributes[[3]uint32{class, instance, attribute}] = data
	})
}

// Attribute returns the value of an attribute.
func (d *Device) Attribute(class, instance, attribute uint32) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.attributes[[3]uint32{class, instance, attribute}]
}

// OldFirmware removes the external access (attribute 10) of symbols.
func (d *Device) OldFirmware(on bool) *Device { return d.set(func() { d.oldFirmware = on }) }

// NoSymbols removes the symbol objects, like in drives and I/O adapters.
func (d *Device) NoSymbols(on bool) *Device { return d.set(func() { d.noSymbols = on }) }

// EndlessList always returns the first page of the tag list.
func (d *Device) EndlessList(on bool) *Device { return d.set(func() { d.endless = on }) }

// Blackhole makes the device unresponsive on all connections. Requests during this time are lost.
func (d *Device) Blackhole(on bool) *Device { return d.set(func() { d.blackhole = on }) }

// Deaf makes the device ignore only connected messages.
func (d *Device) Deaf(on bool) *Device { return d.set(func() { d.deaf = on }) }

// Delay delays every reply.
func (d *Device) Delay(t time.Duration) *Device { return d.set(func() { d.delay = t }) }

// DelayNext delays only the next reply.
func (d *Device) DelayNext(t time.Duration) *Device {
	return d.set(func() { d.delayOnce = append(d.delayOnce, t) })
}

// Malform makes replies invalid until WellFormed is set.
func (d *Device) Malform(m Malformation) *Device { return d.set(func() { d.malformed = m }) }

// Mutate changes every frame with f before it is sent; nil ends this. f runs under the device's lock.
func (d *Device) Mutate(f func([]byte) []byte) *Device { return d.set(func() { d.mutate = f }) }

// Interceptor returns the CIP reply to a service of a tag, or nil for no reply. memory has the value of the tag, and execute does what the
// device would do. It runs under the device's lock.
type Interceptor func(service byte, tag string, memory []byte, execute func() []byte) []byte

// Intercept passes all requests for existing tags to an interceptor.
func (d *Device) Intercept(interceptor Interceptor) *Device {
	return d.set(func() { d.interceptor = interceptor })
}

// count returns a number under the lock.
func (d *Device) count(n func() int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return n()
}

// Requests returns the number of received frames.
func (d *Device) Requests() int { return d.count(func() int { return d.requests }) }

// Services returns the services of the connected requests since the last call.
func (d *Device) Services() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := d.messages
	d.messages = nil
	return all
}

// Sessions returns the number of sessions.
func (d *Device) Sessions() int { return d.count(func() int { return len(d.sessions) }) }

// Connections returns the number of open CIP connections.
func (d *Device) Connections() int {
	return d.count(func() int {
		d.expire()
		return len(d.cip)
	})
}

// Opened returns how many CIP connections were opened in total.
func (d *Device) Opened() int { return d.count(func() int { return d.opened }) }

// expire closes the CIP connections whose time after the end of the TCP connection is over. The caller holds the lock.
func (d *Device) expire() {
	for id, c := range d.cip {
		if !c.expires.IsZero() && time.Now().After(c.expires) {
			delete(d.cip, id)
		}
	}
}

func (d *Device) serve(_ context.Context, conn net.Conn) {
	defer d.hangUp(conn)
	for {
		header := make([]byte, headerSize)
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		data := make([]byte, binary.LittleEndian.Uint16(header[2:]))
		if _, err := io.ReadFull(conn, data); err != nil {
			return
		}
		reply, delay, end := d.handle(conn, header, data)
		time.Sleep(delay)
		if len(reply) > 0 {
			if _, err := conn.Write(reply); err != nil {
				return
			}
		}
		if end {
			return
		}
	}
}

// hangUp removes the session of a TCP connection. It also removes its CIP connections, unless Linger is set.
func (d *Device) hangUp(conn net.Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for handle, c := range d.sessions {
		if c == conn {
			delete(d.sessions, handle)
		}
	}
	for id, c := range d.cip {
		switch {
		case c.conn != conn:
		case d.linger > 0:
			c.expires = time.Now().Add(d.linger)
		default:
			delete(d.cip, id)
		}
	}
}
