// Package s7test simulates a Siemens PLC with faults, for tests and for the simulated plant. It shares no code with the driver.
//
// It has no timers and counters, no transfer of blocks, and no S7CommPlus.
package s7test

import (
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/internal/devicetest"
)

// Area is a memory area: its code, and in the lower 16 bits the number of a data block.
type Area uint32

// The areas I, Q and M.
const (
	Inputs  Area = 0x81 << 16
	Outputs Area = 0x82 << 16
	Flags   Area = 0x83 << 16
)

const dataBlocks Area = 0x84 << 16

// DB returns the area of a data block.
func DB(number int) Area { return dataBlocks | Area(number) }

// Device is a CPU. Its methods may be called concurrently.
type Device struct {
	*devicetest.Port

	family Family

	mu       sync.Mutex
	memory   map[Area][]byte
	identity Identity
	mode     Mode
	pduSize  int
	// tsaps has the TSAPs of client and CPU of a configured connection, or is nil.
	tsaps []uint16

	connections, maxConnections int
	noPutGet                    bool

	blackhole    bool
	delay        time.Duration
	fragmentSize int
	emptyFrames  bool
	mutate       func([]byte) []byte
	interceptor  Interceptor

	requests, violations int
	recording            bool
	record               []Request
}

// New returns a CPU in RUN for host:port that is not started. With port 0, the first Start chooses a port and keeps it. The CPU has the
// areas I, Q and M, and only a LOGO! has a data block.
func New(address string, family Family) *Device {
	m := family.model()
	d := &Device{
		family:   family,
		memory:   map[Area][]byte{Inputs: make([]byte, m.image), Outputs: make([]byte, m.image), Flags: make([]byte, m.flags)},
		identity: m.identity,
		mode:     Run,
		pduSize:  m.pduSize,
	}
	if family == LOGO {
		d.Resize(DB(1), 1470).TSAPs(0x0100, 0x0200)
	}
	d.Port = devicetest.NewPort(address, d.serve)
	return d
}

// Endpoint returns the endpoint for an IOModule.
func (d *Device) Endpoint() string { return "tcp://" + d.Addr() }

func (d *Device) locked(do func()) *Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
	return d
}

// Resize creates an area or changes its size, like a download. Connections and the remaining bytes stay.
func (d *Device) Resize(area Area, size int) *Device {
	return d.locked(func() {
		resized := make([]byte, size)
		copy(resized, d.memory[area])
		d.memory[area] = resized
	})
}

// Optimize gives a data block optimized access. It then has no byte that clients can address.
func (d *Device) Optimize(block Area) *Device { return d.Resize(block, 0) }

// Delete removes a data block.
func (d *Device) Delete(block Area) *Device { return d.locked(func() { delete(d.memory, block) }) }

// Set changes bytes of an area. It creates or extends the area if necessary.
func (d *Device) Set(area Area, start int, data ...byte) *Device {
	return d.locked(func() { copy(d.extend(area, start+len(data))[start:], data) })
}

// SetBit is like Set for one bit.
func (d *Device) SetBit(area Area, start, bit int, on bool) *Device {
	return d.locked(func() { setBit(&d.extend(area, start+1)[start], bit, on) })
}

func setBit(b *byte, bit int, on bool) {
	*b &^= 1 << bit
	if on {
		*b |= 1 << bit
	}
}

func (d *Device) extend(area Area, size int) []byte {
	if missing := size - len(d.memory[area]); missing > 0 {
		d.memory[area] = append(d.memory[area], make([]byte, missing)...)
	}
	return d.memory[area]
}

// Get returns a copy of bytes that exist.
func (d *Device) Get(area Area, start, size int) (data []byte) {
	d.locked(func() { data = slices.Clone(d.memory[area][start : start+size]) })
	return data
}

// Identity returns the identity.
func (d *Device) Identity() (identity Identity) {
	d.locked(func() { identity = d.identity })
	return identity
}

// SetIdentity changes the identity.
func (d *Device) SetIdentity(identity Identity) *Device {
	return d.locked(func() { d.identity = identity })
}

// Mode returns the operating mode.
func (d *Device) Mode() (mode Mode) {
	d.locked(func() { mode = d.mode })
	return mode
}

// SetMode changes the operating mode. Like a real CPU, the device reads and writes its memory in every mode.
func (d *Device) SetMode(mode Mode) *Device { return d.locked(func() { d.mode = mode }) }

// PDUSize sets the largest PDU size that new connections get.
func (d *Device) PDUSize(size int) *Device { return d.locked(func() { d.pduSize = size }) }

// TSAPs makes the CPU accept only a configured connection.
func (d *Device) TSAPs(client, cpu uint16) *Device {
	return d.locked(func() { d.tsaps = []uint16{client, cpu} })
}

// MaxConnections limits the ISO connections; 0 is no limit. Further clients get a TCP connection, and are refused like a wrong slot.
func (d *Device) MaxConnections(n int) *Device { return d.locked(func() { d.maxConnections = n }) }

// ForbidPutGet refuses reads and writes with error 0x8104. Connections and system status lists still work.
func (d *Device) ForbidPutGet(on bool) *Device { return d.locked(func() { d.noPutGet = on }) }

// Blackhole makes the device accept TCP connections and lose all frames.
func (d *Device) Blackhole(on bool) *Device { return d.locked(func() { d.blackhole = on }) }

// Delay delays every response.
func (d *Device) Delay(delay time.Duration) *Device { return d.locked(func() { d.delay = delay }) }

// Fragment splits responses into COTP fragments of at most size bytes. With 0, only the negotiated TPDU size splits them.
func (d *Device) Fragment(size int) *Device { return d.locked(func() { d.fragmentSize = size }) }

// EmptyFrames sends a COTP fragment without data before each response, as WinAC and some CPs do.
func (d *Device) EmptyFrames(on bool) *Device { return d.locked(func() { d.emptyFrames = on }) }

// Mutate changes all bytes of each response, from the TPKT header on, with f; nil ends this.
func (d *Device) Mutate(f func([]byte) []byte) *Device { return d.locked(func() { d.mutate = f }) }

// Interceptor returns the S7 PDU that responds to a request, or nil for no response. execute does what the CPU would do. An Interceptor may
// sleep and call the device's methods, except Stop and Close. Those of several connections run concurrently.
type Interceptor func(request Request, execute func() []byte) []byte

// Intercept passes all requests to an interceptor; nil ends this.
func (d *Device) Intercept(interceptor Interceptor) *Device {
	return d.locked(func() { d.interceptor = interceptor })
}

// Requests returns the number of received frames, including lost ones.
func (d *Device) Requests() (n int) {
	d.locked(func() { n = d.requests })
	return n
}

// Violations returns the number of requests that no client may send: malformed ones, and those beyond the limits of the connection.
func (d *Device) Violations() (n int) {
	d.locked(func() { n = d.violations })
	return n
}

// Record starts to record requests.
func (d *Device) Record() *Device { return d.locked(func() { d.recording = true }) }

// Recorded returns the recorded requests since its last call.
func (d *Device) Recorded() (requests []Request) {
	d.locked(func() {
		requests = d.record
		d.record = nil
	})
	return requests
}
