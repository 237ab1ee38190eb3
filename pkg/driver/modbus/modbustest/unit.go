package modbustest

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Unit is one unit ID with four tables and an identity. The tables have only values that were set. All methods are safe for concurrent use.
type Unit struct {
	interceptor atomic.Pointer[Interceptor]

	mu           sync.Mutex
	coils        map[uint16]bool
	discretes    map[uint16]bool
	inputs       map[uint16]uint16
	holdings     map[uint16]uint16
	objects      map[byte]string
	perReply     int
	endless      bool
	unresponsive bool
	failure      byte
	failures     map[byte]byte
	// most is the maximum number of elements in a read, or 0 for the limit of the standard. For longer reads, the unit does not respond if
	// mute is set.
	most int
	mute bool
	// busy is the number of requests that the unit still rejects as busy.
	busy int
	// forced are holding registers that a program in the device overwrites after each write of a client.
	forced map[uint16]uint16
	// writes are the last executed writes.
	writes []Write
	// blocks are written only as a whole. ignored are the function codes without a reply.
	blocks  []Block
	ignored []byte
	// bitsFromZero ignores the address in reads of bits.
	bitsFromZero bool
}

// Write is a write that a unit executed.
type Write struct {
	At time.Time
	// Coils is true for coils and false for holding registers.
	Coils   bool
	Address uint16
	// Values are the written values, starting at Address. A coil is 0 or 1.
	Values []uint16
}

// maxWrites is how many writes a unit remembers.
const maxWrites = 1024

func newUnit() *Unit {
	return &Unit{
		coils:     map[uint16]bool{},
		discretes: map[uint16]bool{},
		inputs:    map[uint16]uint16{},
		holdings:  map[uint16]uint16{},
		failures:  map[byte]byte{},
		forced:    map[uint16]uint16{},
	}
}

// SetHolding sets holding registers, starting at address.
func (u *Unit) SetHolding(address uint16, values ...uint16) *Unit {
	return set(u, u.holdings, address, values)
}

// Force keeps a holding register at a value until Release. Writes are confirmed but have no effect.
func (u *Unit) Force(address, value uint16) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.forced[address] = value
	u.holdings[address] = value
	return u
}

// Release ends Force.
func (u *Unit) Release(address uint16) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.forced, address)
	return u
}

// SetInput sets input registers, starting at address.
func (u *Unit) SetInput(address uint16, values ...uint16) *Unit {
	return set(u, u.inputs, address, values)
}

// SetCoil sets coils, starting at address.
func (u *Unit) SetCoil(address uint16, values ...bool) *Unit {
	return set(u, u.coils, address, values)
}

// SetDiscrete sets discrete inputs, starting at address.
func (u *Unit) SetDiscrete(address uint16, values ...bool) *Unit {
	return set(u, u.discretes, address, values)
}

func set[V any](u *Unit, table map[uint16]V, address uint16, values []V) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	for i, v := range values {
		table[address+uint16(i)] = v
	}
	return u
}

// Holding returns the value of a holding register.
func (u *Unit) Holding(address uint16) uint16 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.holdings[address]
}

// Input returns the value of an input register.
func (u *Unit) Input(address uint16) uint16 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.inputs[address]
}

// Discrete returns the value of a discrete input.
func (u *Unit) Discrete(address uint16) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.discretes[address]
}

// Coil returns the value of a coil.
func (u *Unit) Coil(address uint16) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.coils[address]
}

// Writes returns the last 1024 writes in their order.
func (u *Unit) Writes() []Write {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.writes)
}

// SetIdentity sets the objects of FC 43/14 by object ID. Without objects, the unit returns exception 1.
func (u *Unit) SetIdentity(objects map[byte]string) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.objects = objects
	return u
}

// IdentityInParts returns at most n objects per reply to FC 43/14. With endless, "more follows" is always set.
func (u *Unit) IdentityInParts(n int, endless bool) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.perReply = n
	u.endless = endless
	return u
}

// IgnoreBitAddresses makes each read of coils or discrete inputs start at address 0.
func (u *Unit) IgnoreBitAddresses() *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.bitsFromZero = true
	return u
}

// Unresponsive stops or restarts the replies of this unit.
func (u *Unit) Unresponsive(on bool) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.unresponsive = on
	return u
}

func (u *Unit) isUnresponsive() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.unresponsive
}

// Fail returns an exception to every request; 0 ends that.
func (u *Unit) Fail(exception byte) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.failure = exception
	return u
}

// FailFunction returns an exception to one function code; 0 ends that.
func (u *Unit) FailFunction(function, exception byte) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.failures[function] = exception
	return u
}

// AtMost rejects reads of more than n elements with exception 3, or ignores them if silently is set; 0 ends that.
func (u *Unit) AtMost(n int, silently bool) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.most = n
	u.mute = silently
	return u
}

// Busy rejects the next n requests with exception 6.
func (u *Unit) Busy(n int) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.busy = n
	return u
}

func exception(function, code byte) []byte { return []byte{function | 0x80, code} }

// Interceptor returns the reply PDU to a request PDU, or nil for no reply. execute does what the unit would do.
type Interceptor func(request []byte, execute func() []byte) []byte

// Intercept passes all requests to an interceptor.
func (u *Unit) Intercept(interceptor Interceptor) { u.interceptor.Store(&interceptor) }

// respond returns the reply PDU to a request PDU, or nil for no reply.
func (u *Unit) respond(pdu []byte) []byte {
	if intercept := u.interceptor.Load(); intercept != nil {
		return (*intercept)(pdu, func() []byte { return u.execute(pdu) })
	}
	return u.execute(pdu)
}

func (u *Unit) execute(pdu []byte) []byte {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.unresponsive || slices.Contains(u.ignored, pdu[0]) {
		return nil
	}
	function := pdu[0]
	if u.failure != 0 {
		return exception(function, u.failure)
	}
	if code := u.failures[function]; code != 0 {
		return exception(function, code)
	}
	if u.busy > 0 {
		u.busy--
		return exception(function, 6)
	}
	if function == 0x2B {
		return u.identification(pdu)
	}
	if len(pdu) < 5 || slices.ContainsFunc(u.blocks, func(b Block) bool { return b.splitBy(pdu) }) {
		return exception(function, 3)
	}
	address := binary.BigEndian.Uint16(pdu[1:])
	quantity := int(binary.BigEndian.Uint16(pdu[3:]))
	if u.bitsFromZero && function <= 2 {
		address = 0
	}
	if u.most > 0 && function <= 4 && quantity > u.most {
		if u.mute {
			return nil
		}
		return exception(function, 3)
	}
	switch function {
	case 1:
		return readBits(function, u.coils, address, quantity)
	case 2:
		return readBits(function, u.discretes, address, quantity)
	case 3:
		return readRegisters(function, u.holdings, address, quantity)
	case 4:
		return readRegisters(function, u.inputs, address, quantity)
	case 5:
		if quantity != 0 && quantity != 0xFF00 {
			return exception(function, 3)
		}
		return u.writeCoils(pdu, address, []bool{quantity == 0xFF00})
	case 6:
		return u.writeHoldings(pdu, address, []uint16{uint16(quantity)})
	case 15:
		if quantity < 1 || quantity > 1968 || len(pdu) != 6+(quantity+7)/8 {
			return exception(function, 3)
		}
		values := make([]bool, quantity)
		for i := range values {
			values[i] = pdu[6+i/8]>>(i%8)&1 == 1
		}
		return u.writeCoils(pdu, address, values)
	case 16:
		if quantity < 1 || quantity > 123 || len(pdu) != 6+2*quantity {
			return exception(function, 3)
		}
		values := make([]uint16, quantity)
		for i := range values {
			values[i] = binary.BigEndian.Uint16(pdu[6+2*i:])
		}
		return u.writeHoldings(pdu, address, values)
	case 22:
		if len(pdu) != 7 {
			return exception(function, 3)
		}
		and := uint16(quantity)
		or := binary.BigEndian.Uint16(pdu[5:])
		return u.writeHoldings(pdu, address, []uint16{u.holdings[address]&and | or&^and})
	default:
		return exception(function, 1)
	}
}

func readBits(function byte, table map[uint16]bool, address uint16, quantity int) []byte {
	if quantity < 1 || quantity > 2000 {
		return exception(function, 3)
	}
	n := (quantity + 7) / 8
	reply := append([]byte{function, byte(n)}, make([]byte, n)...)
	for i := range quantity {
		v, ok := table[address+uint16(i)]
		if !ok {
			return exception(function, 2)
		}
		if v {
			reply[2+i/8] |= 1 << (i % 8)
		}
	}
	return reply
}

func readRegisters(function byte, table map[uint16]uint16, address uint16, quantity int) []byte {
	if quantity < 1 || quantity > 125 {
		return exception(function, 3)
	}
	reply := []byte{function, byte(2 * quantity)}
	for i := range quantity {
		v, ok := table[address+uint16(i)]
		if !ok {
			return exception(function, 2)
		}
		reply = binary.BigEndian.AppendUint16(reply, v)
	}
	return reply
}

func (u *Unit) writeCoils(pdu []byte, address uint16, values []bool) []byte {
	if !write(u.coils, address, values) {
		return exception(pdu[0], 2)
	}
	numbers := make([]uint16, len(values))
	for i, v := range values {
		if v {
			numbers[i] = 1
		}
	}
	return u.written(pdu, Write{Coils: true, Address: address, Values: numbers})
}

func (u *Unit) writeHoldings(pdu []byte, address uint16, values []uint16) []byte {
	if !write(u.holdings, address, values) {
		return exception(pdu[0], 2)
	}
	maps.Copy(u.holdings, u.forced)
	return u.written(pdu, Write{Address: address, Values: values})
}

// written records a write and returns the reply.
func (u *Unit) written(pdu []byte, w Write) []byte {
	w.At = time.Now()
	if len(u.writes) == maxWrites {
		u.writes = slices.Delete(u.writes, 0, 1)
	}
	u.writes = append(u.writes, w)
	if pdu[0] == 22 {
		return slices.Clone(pdu)
	}
	return slices.Clone(pdu[:5])
}

// write changes existing elements. If one is missing, it changes nothing.
func write[V any](table map[uint16]V, address uint16, values []V) bool {
	for i := range values {
		if _, ok := table[address+uint16(i)]; !ok {
			return false
		}
	}
	for i, v := range values {
		table[address+uint16(i)] = v
	}
	return true
}

// identification returns the reply to FC 43/14 for a category (1 basic, 2 regular, 3 extended).
func (u *Unit) identification(pdu []byte) []byte {
	if len(u.objects) == 0 {
		return exception(pdu[0], 1)
	}
	if len(pdu) != 4 || pdu[1] != 0x0E || pdu[2] < 1 || pdu[2] > 3 {
		return exception(0x2B, 3)
	}
	conformity := byte(1)
	var ids []byte
	for id := range u.objects {
		if id > 2 {
			conformity = 2
		}
		last := map[byte]byte{1: 2, 2: 6, 3: 255}[pdu[2]]
		if id >= pdu[3] && id <= last {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	more := byte(0)
	next := byte(0)
	if u.perReply > 0 && len(ids) > u.perReply {
		more = 0xFF
		next = ids[u.perReply]
		ids = ids[:u.perReply]
	}
	if u.endless {
		more = 0xFF
		next = pdu[3] + 1
	}
	reply := []byte{0x2B, 0x0E, pdu[2], 0x80 | conformity, more, next, byte(len(ids))}
	for _, id := range ids {
		reply = append(append(reply, id, byte(len(u.objects[id]))), u.objects[id]...)
	}
	return reply
}
