package s7test

import (
	"cmp"
	"slices"
)

// Function is the function of a request.
type Function byte

// Functions. ReadList reads a system status list (SZL).
const (
	Read     Function = 0x04
	Write    Function = 0x05
	ReadList Function = 0x44
	Setup    Function = 0xF0
)

// Status is the return code of an item that fails.
type Status byte

// Return codes.
const (
	HardwareFault    Status = 0x01
	AccessDenied     Status = 0x03
	OutOfRange       Status = 0x05
	TypeNotSupported Status = 0x06
	TypeInconsistent Status = 0x07
	NoSuchObject     Status = 0x0A

	success Status = 0xFF
)

// Errors of a whole request.
const (
	NotPermitted = 0x8104
	WrongSize    = 0x8500
)

// Types of PDUs, and the limit of a read or write.
const (
	job      = 1
	ack      = 2
	ackData  = 3
	userData = 7

	maxItems = 20
)

// Request is a request of a client.
type Request struct {
	Function Function
	// Items are those of a Read or Write.
	Items []Item
	// List is the ID of a ReadList, or 0 in a follow-up request.
	List int

	reference, size  int
	parameters, data []byte
}

// Item is a range of bytes, or a bit.
type Item struct {
	Area        Area
	Start, Size int
	// Bit is the number of the bit, or -1 for whole bytes.
	Bit int
	// Data is what a Write sends. A bit is 0 or 1.
	Data []byte
	// Status makes the item fail, unless it is 0. An Interceptor may set it before it calls execute.
	Status Status

	// encoding is the transport size of the item's data in a response.
	encoding byte
}

// Covers reports whether the item includes a byte.
func (i Item) Covers(area Area, offset int) bool {
	return i.Area == area && offset >= i.Start && offset < i.Start+i.Size
}

// Refusal returns the PDU that refuses the whole request with an error such as NotPermitted.
func (r Request) Refusal(code int) []byte {
	return appendWords([]byte{0x32, ack}, 0, r.reference, 0, 0, code)
}

func (r Request) response(parameters, data []byte) []byte {
	return slices.Concat(appendWords([]byte{0x32, ackData}, 0, r.reference, len(parameters), len(data), 0), parameters, data)
}

// parse returns false for a malformed PDU.
func parse(pdu []byte) (Request, bool) {
	if len(pdu) < 12 || pdu[0] != 0x32 {
		return Request{}, false
	}
	end := 10 + word(pdu[6:])
	if end < 12 || len(pdu) != end+word(pdu[8:]) {
		return Request{}, false
	}
	r := Request{Function: Function(pdu[10]), reference: word(pdu[4:]), size: len(pdu), parameters: pdu[10:end], data: pdu[end:]}
	switch {
	case pdu[1] == userData && len(r.parameters) >= 8:
		r.Function = Function(r.parameters[5])
		if len(r.data) == 8 {
			r.List = word(r.data[4:])
		}
		return r, r.Function&0xF0 == 0x40
	case pdu[1] != job || r.Function == ReadList:
		return r, false
	case r.Function == Read || r.Function == Write:
		ok := r.parseItems()
		return r, ok
	default:
		return r, r.Function != Setup || len(r.parameters) == 8
	}
}

func (r *Request) parseItems() bool {
	count := int(r.parameters[1])
	if count == 0 || len(r.parameters) != 2+12*count {
		return false
	}
	r.Items = make([]Item, 0, count)
	data := r.data
	for pointer := range slices.Chunk(r.parameters[2:], 12) {
		if string(pointer[:3]) != "\x12\x0A\x10" {
			return false
		}
		item := parseItem(pointer)
		if r.Function == Write {
			if len(data) < 4 {
				return false
			}
			size := word(data[2:])
			if countsBits(data[1]) {
				size = (size + 7) / 8
			}
			end := 4 + size
			if len(r.Items) < count-1 {
				end += size % 2
			}
			if len(data) < end {
				return false
			}
			if size != item.Size || (data[1] == encodingBit) != (item.Bit >= 0) {
				item.Status = cmp.Or(item.Status, TypeInconsistent)
			}
			item.Data = data[4 : 4+size]
			data = data[end:]
		}
		r.Items = append(r.Items, item)
	}
	return len(data) == 0
}

// Transport sizes of data.
const (
	encodingBit     = 3
	encodingBytes   = 4
	encodingInteger = 5
	encodingReal    = 7
	encodingOctets  = 9
)

// countsBits reports whether the length of data is in bits.
func countsBits(encoding byte) bool { return encoding >= encodingBit && encoding <= encodingInteger }

func parseItem(pointer []byte) Item {
	// The types are BIT, BYTE, CHAR, WORD, INT, DWORD, DINT and REAL.
	sizes := [...]int{1: 1, 1, 1, 2, 2, 4, 4, 4}
	encodings := [...]byte{
		1: encodingBit, encodingBytes, encodingOctets, encodingBytes, encodingInteger, encodingBytes, encodingInteger, encodingReal,
	}
	kind := int(pointer[3])
	address := int(pointer[9])<<16 | word(pointer[10:])
	item := Item{Area: Area(pointer[8]) << 16, Start: address / 8, Bit: -1}
	if item.Area == dataBlocks {
		item.Area = DB(word(pointer[6:]))
	}
	if kind == 0 || kind >= len(sizes) {
		item.Status = TypeNotSupported
		return item
	}
	item.Size = sizes[kind] * word(pointer[4:])
	item.encoding = encodings[kind]
	switch {
	case item.encoding == encodingBit && item.Size == 1:
		item.Bit = address % 8
	case item.encoding == encodingBit:
		item.Status = TypeNotSupported
	case item.Size == 0 || address%8 != 0:
		item.Status = OutOfRange
	}
	return item
}

func (s *session) respond(r Request) []byte {
	s.mu.Lock()
	interceptor := s.interceptor
	if s.recording {
		recorded := r
		recorded.Items = slices.Clone(r.Items)
		s.record = append(s.record, recorded)
	}
	s.mu.Unlock()
	if interceptor == nil {
		return s.execute(r)
	}
	return interceptor(r, func() []byte { return s.execute(r) })
}

func (s *session) execute(r Request) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case r.Function == Setup:
		s.negotiated = min(s.pduSize, word(r.parameters[6:]))
		return r.response(appendWords([]byte{byte(Setup), 0}, 1, 1, s.negotiated), nil)
	case r.size > s.negotiated || len(r.Items) > maxItems || r.responseSize() > s.negotiated:
		s.violations++
		return r.Refusal(WrongSize)
	case r.Function == ReadList:
		return s.readList(r)
	case s.noPutGet || r.Items == nil:
		return r.Refusal(NotPermitted)
	case r.Function == Read:
		return r.response(r.parameters[:2], s.read(r.Items))
	default:
		return r.response(r.parameters[:2], s.write(r.Items))
	}
}

// responseSize returns the size of the response to a Read if all items exist.
func (r Request) responseSize() int {
	size := 14
	if r.Function == Read {
		for _, item := range r.Items {
			size += size%2 + 4 + item.Size
		}
	}
	return size
}

// locate returns the memory of an item.
func (d *Device) locate(item Item) ([]byte, Status) {
	memory, exists := d.memory[item.Area]
	switch {
	case item.Status != 0:
		return nil, item.Status
	case !exists && d.family != S71200:
		return nil, NoSuchObject
	case item.Start+item.Size > len(memory):
		return nil, OutOfRange
	default:
		return memory[item.Start : item.Start+item.Size], success
	}
}

func (d *Device) read(items []Item) (data []byte) {
	for _, item := range items {
		if len(data)%2 == 1 {
			data = append(data, 0xA5) // A fill byte can have any value.
		}
		memory, status := d.locate(item)
		switch {
		case status != success && d.family.classic():
			// These CPUs announce a length, although no data follows.
			data = append(data, byte(status), 0, 0, 4)
		case status != success:
			data = append(data, byte(status), 0, 0, 0)
		case item.Bit >= 0:
			data = append(data, byte(success), encodingBit, 0, 1, memory[0]>>item.Bit&1)
		default:
			length := item.Size
			if countsBits(item.encoding) {
				length *= 8
			}
			data = append(appendWords(append(data, byte(success), item.encoding), length), memory...)
		}
	}
	return data
}

func (d *Device) write(items []Item) (statuses []byte) {
	for _, item := range items {
		memory, status := d.locate(item)
		statuses = append(statuses, byte(status))
		if status == success && item.Bit >= 0 {
			setBit(&memory[0], item.Bit, item.Data[0]&1 == 1)
		} else {
			copy(memory, item.Data)
		}
	}
	return statuses
}
