package ethernetiptest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// Type is a tag's type in its symbol object without dimensions: the code of an elementary type, or a structure.
type Type uint16

// Elementary types with their CIP codes, and the STRING structure.
const (
	BOOL   Type = 0xC1
	SINT   Type = 0xC2
	INT    Type = 0xC3
	DINT   Type = 0xC4
	LINT   Type = 0xC5
	USINT  Type = 0xC6
	UINT   Type = 0xC7
	UDINT  Type = 0xC8
	ULINT  Type = 0xC9
	REAL   Type = 0xCA
	LREAL  Type = 0xCB
	DWORD  Type = 0xD3
	STRING Type = 0x8FCE
	// OmronTime is a duration in nanoseconds. Only Omron has this code.
	OmronTime Type = 0x09
)

// structure is the bit that is set for structures.
const structure = 0x8000

// Access is a tag's external access.
const (
	ReadWrite byte = 0
	ReadOnly  byte = 2
	NoAccess  byte = 3
)

// boolsPerWord is the number of BOOLs in one DWORD of an array. Logix controllers have no other arrays of BOOLs.
const boolsPerWord = 32

// words returns the number of DWORDs for n BOOLs.
func words(n int) int { return (n + boolsPerWord - 1) / boolsPerWord }

// Member is a structure member. Count is 0 for a single value.
type Member struct {
	Name  string
	Type  Type
	Count int
}

// template is a structure's definition.
type template struct {
	name    string
	handle  uint16
	size    int
	members []member
}

type member struct {
	Member
	offset int
	bit    int
}

// tag is a symbol with its value.
type tag struct {
	instance uint32
	name     string
	typ      Type
	dims     []int
	access   byte
	data     []byte
	system   bool
}

// scope has the symbols of the controller or of a program.
type scope struct {
	tags   []*tag
	byName map[string]*tag
}

func newScope() *scope { return &scope{byName: map[string]*tag{}} }

func (d *Device) defineString() {
	t := &template{name: "STRING", handle: 0x0FCE, size: 88, members: []member{
		{Member: Member{Name: "LEN", Type: DINT}},
		{Member: Member{Name: "DATA", Type: SINT, Count: 82}, offset: 4},
	}}
	d.templates[0x0FCE] = t
}

// Define defines a structure and returns its type. BOOLs share hidden bytes, as in a controller.
func (d *Device) Define(name string, members ...Member) Type {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := uint16(0x100 + len(d.templates))
	t := &template{name: name, handle: 0xA000 | id}
	bits := 8
	host := 0
	for _, m := range members {
		if m.Type == BOOL && m.Count > 0 && d.family == Logix {
			m.Type = DWORD
			m.Count = words(m.Count)
		}
		if m.Type == BOOL && m.Count == 0 {
			if bits == 8 {
				host = t.size
				bits = 0
				t.members = append(t.members, member{
					Member: Member{Name: fmt.Sprintf("ZZZZZZZZZZ%s%d", name, len(t.members)), Type: SINT}, offset: host,
				})
				t.size++
			}
			t.members = append(t.members, member{Member: m, offset: host, bit: bits})
			bits++
			continue
		}
		bits = 8
		align := d.sizeOf(m.Type)
		if m.Type&structure != 0 || m.Count > 0 || align > 4 {
			align = 4
		}
		t.size = (t.size + align - 1) / align * align
		t.members = append(t.members, member{Member: m, offset: t.size})
		t.size += d.sizeOf(m.Type) * max(1, m.Count)
	}
	t.size = (t.size + 3) / 4 * 4
	d.templates[id] = t
	return structure | Type(id)
}

// DefineRecursive defines an invalid structure that contains itself.
func (d *Device) DefineRecursive(name string) Type {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := uint16(0x100 + len(d.templates))
	typ := structure | Type(id)
	d.templates[id] = &template{name: name, handle: 0xB000 | id, size: 8, members: []member{
		{Member: Member{Name: "Value", Type: DINT}},
		{Member: Member{Name: "Self", Type: typ}, offset: 4},
	}}
	return typ
}

// sizeOf returns the size of one element. The caller holds the lock.
func (d *Device) sizeOf(t Type) int {
	if t&structure != 0 {
		return d.templates[uint16(t)&0x0FFF].size
	}
	switch t {
	case BOOL, SINT, USINT:
		return 1
	case INT, UINT:
		return 2
	case DINT, UDINT, REAL, DWORD:
		return 4
	default:
		return 8
	}
}

// Add adds a tag with zero values. "Program:Main.X" adds X to the program Main, and the program if it is missing. In a Logix controller, an
// array of BOOLs becomes one of DWORDs.
func (d *Device) Add(name string, t Type, dims ...int) *Device {
	return d.add(name, t, dims, ReadWrite, false)
}

// AddWithAccess adds a tag with limited external access.
func (d *Device) AddWithAccess(name string, t Type, access byte, dims ...int) *Device {
	return d.add(name, t, dims, access, false)
}

// AddSystem adds a tag that the controller marks as internal.
func (d *Device) AddSystem(name string, t Type) *Device { return d.add(name, t, nil, ReadWrite, true) }

func (d *Device) add(name string, t Type, dims []int, access byte, system bool) *Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.scopes[""]
	if rest, ok := strings.CutPrefix(name, "Program:"); ok {
		program, local, _ := strings.Cut(rest, ".")
		name = local
		key := strings.ToLower(program)
		if d.scopes[key] == nil {
			d.scopes[key] = newScope()
			d.programs = append(d.programs, program)
			s.put(&tag{name: "Program:" + program, typ: 0x68, system: true})
		}
		s = d.scopes[key]
	}
	if t == BOOL && len(dims) == 1 && d.family == Logix {
		t = DWORD
		dims = []int{words(dims[0])}
	}
	n := 1
	for _, dim := range dims {
		n *= dim
	}
	s.put(&tag{name: name, typ: t, dims: dims, access: access, system: system, data: make([]byte, n*d.sizeOf(t))})
	return d
}

// put adds a tag with the next instance number. There are gaps between the numbers, as in a controller.
func (s *scope) put(t *tag) {
	t.instance = 3
	if n := len(s.tags); n > 0 {
		t.instance = s.tags[n-1].instance + 2
	}
	s.tags = append(s.tags, t)
	s.byName[strings.ToLower(t.name)] = t
}

// symbolType returns attribute 2 of the symbol.
func (d *Device) symbolType(t *tag) uint16 {
	v := uint16(d.family.typeOf(t.typ)) | uint16(len(t.dims))<<13
	if t.system {
		v |= 0x1000
	}
	return v
}

// definition returns the template's data for Read Template. Its size is a multiple of four plus one, which the size formula requires.
func (t *template) definition() []byte {
	var data []byte
	for _, m := range t.members {
		info := uint16(m.Count)
		typ := uint16(m.Type)
		if m.Type == BOOL {
			info = uint16(m.bit)
		} else if m.Count > 0 {
			typ |= 0x2000
		}
		data = u32(u16(u16(data, info), typ), uint32(m.offset))
	}
	data = append(append(data, t.name...), ";nEBCEFEE\x00"...)
	for _, m := range t.members {
		data = append(append(data, m.Name...), 0)
	}
	for len(data)%4 != 0 {
		data = append(data, 0)
	}
	return data
}

// Set sets a value. Its Go type must match the tag's type. Addresses are the same as for users: Alarms[40] with a bool is BOOL 40 of an
// array, and Word.5 is a bit.
func (d *Device) Set(address string, value any) *Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, isBool := value.(bool)
	p := d.mustPlace(address, isBool)
	switch v := value.(type) {
	case bool:
		p.tag.data[p.offset] &^= 1 << p.bit
		if v {
			p.tag.data[p.offset] |= 1 << p.bit
		}
	case string:
		binary.LittleEndian.PutUint32(p.tag.data[p.offset:], uint32(len(v)))
		copy(p.tag.data[p.offset+4:p.offset+86], v)
	default:
		raw, err := binary.Append(nil, binary.LittleEndian, value)
		if err != nil || len(raw) > len(p.tag.data)-p.offset {
			panic(fmt.Sprintf("%s cannot hold %T: %v", address, value, err))
		}
		copy(p.tag.data[p.offset:], raw)
	}
	return d
}

// Bytes returns the raw value of one element.
func (d *Device) Bytes(address string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.mustPlace(address, false)
	return bytes.Clone(p.tag.data[p.offset : p.offset+d.sizeOf(p.typ)])
}

// Bit returns the value of a BOOL, or of a bit of a number.
func (d *Device) Bit(address string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.mustPlace(address, true)
	return p.tag.data[p.offset]>>p.bit&1 == 1
}

// mustPlace returns the location of an address such as Program:Main.Motors[2].Speed, or of one bit of it.
func (d *Device) mustPlace(address string, isBool bool) place {
	var segments []segment
	bit := 0
	for i, part := range strings.Split(address, ".") {
		name, indices, _ := strings.Cut(part, "[")
		if n, err := strconv.Atoi(name); err == nil && i > 0 {
			bit = n
			break
		}
		segments = append(segments, segment{kind: 's', name: name})
		for index := range strings.SplitSeq(strings.TrimSuffix(indices, "]"), ",") {
			if n, err := strconv.ParseUint(index, 10, 32); err == nil {
				segments = append(segments, segment{kind: 'e', number: uint32(n)})
			}
		}
	}
	if last := len(segments) - 1; isBool && d.family == Logix && strings.HasSuffix(address, "]") {
		// The type of the first element shows whether this is an array of BOOLs.
		array := append(segments[:last:last], segment{kind: 'e'})
		if p, f := d.place(array); f.general == 0 && p.typ == DWORD {
			bit = int(segments[last].number % boolsPerWord)
			segments[last].number /= boolsPerWord
		}
	}
	p, f := d.place(segments)
	if f.general != 0 {
		panic(fmt.Sprintf("no tag %s: status 0x%02x", address, f.general))
	}
	p.offset = p.offset + (p.bit+bit)/8
	p.bit = (p.bit + bit) % 8
	return p
}

// place is the location of a value.
type place struct {
	tag    *tag
	typ    Type
	offset int
	bit    int
	count  int // elements from here to the end
	// whole is true if the path names an array without an index.
	whole bool
}

// scopeOf removes the program from the beginning of a path.
func (d *Device) scopeOf(segments []segment) (*scope, []segment) {
	first := segments[0]
	if program, ok := strings.CutPrefix(strings.ToLower(first.name), "program:"); ok && first.kind == 's' {
		return d.scopes[program], segments[1:]
	}
	if (first == segment{kind: 'c', number: 0x68}) && len(segments) > 2 {
		if n := segments[1].number; segments[1].kind == 'i' && n >= 1 && int(n) <= len(d.programs) {
			return d.scopes[strings.ToLower(d.programs[n-1])], segments[2:]
		}
		return nil, nil
	}
	return d.scopes[""], segments
}

// place returns the location for a path.
func (d *Device) place(segments []segment) (place, failure) {
	s, segments := d.scopeOf(segments)
	unknown := failure{general: 0x05}
	if s == nil || len(segments) == 0 {
		return place{}, unknown
	}
	var t *tag
	switch first := segments[0]; {
	case first.kind == 's':
		t = s.byName[strings.ToLower(first.name)]
		segments = segments[1:]
	case first == segment{kind: 'c', number: 0x6B} && len(segments) > 1:
		for _, candidate := range s.tags {
			if candidate.instance == segments[1].number {
				t = candidate
			}
		}
		segments = segments[2:]
	}
	if t == nil || t.data == nil || t.access == NoAccess {
		return place{}, failure{general: 0x04}
	}
	p := place{tag: t, typ: t.typ, count: 1}
	dims := t.dims
	for _, n := range dims {
		p.count *= n
	}
	for {
		if len(dims) > 0 && len(segments) > 0 && segments[0].kind == 'e' {
			index := 0
			total := 1
			for _, dim := range dims {
				if len(segments) == 0 || segments[0].kind != 'e' || int(segments[0].number) >= dim {
					return place{}, failure{0xFF, []uint16{0x2105}}
				}
				index = index*dim + int(segments[0].number)
				total *= dim
				segments = segments[1:]
			}
			p.offset += index * d.sizeOf(p.typ)
			p.count = total - index
			dims = nil
		}
		if len(segments) == 0 {
			p.whole = len(dims) > 0
			return p, failure{}
		}
		if segments[0].kind != 's' || p.typ&structure == 0 {
			return place{}, failure{general: 0x04}
		}
		found := false
		for _, m := range d.templates[uint16(p.typ)&0x0FFF].members {
			if strings.EqualFold(m.Name, segments[0].name) {
				p.offset = p.offset + m.offset
				p.bit = m.bit
				p.typ = m.Type
				p.count = max(1, m.Count)
				dims = nil
				found = true
				if m.Count > 0 {
					dims = []int{m.Count}
				}
				break
			}
		}
		if !found || p.offset+d.sizeOf(p.typ) > len(t.data) {
			return place{}, unknown
		}
		segments = segments[1:]
	}
}

// head returns the data before a value: its type, and the handle of a structure.
func (d *Device) head(t Type) []byte {
	if t&structure != 0 {
		return u16(u16(nil, 0x02A0), d.templates[uint16(t)&0x0FFF].handle)
	}
	return u16(nil, uint16(t))
}

// tagService handles the services of tags: read and write, also fragmented, and read-modify-write.
func (d *Device) tagService(service byte, p place, data []byte, size int) ([]byte, failure) {
	head := d.head(p.typ)
	width := d.sizeOf(p.typ)
	switch service {
	case 0x4C, 0x52:
		badFragment := service == 0x52 && len(data) != 6
		if len(data) < 2 || badFragment {
			return nil, failure{general: 0x13}
		}
		n := int(binary.LittleEndian.Uint16(data))
		offset := 0
		if service == 0x52 {
			offset = int(binary.LittleEndian.Uint32(data[2:]))
		}
		if n < 1 || n > p.count || offset > n*width {
			return nil, failure{0xFF, []uint16{0x2105}}
		}
		if p.typ == BOOL {
			return append(head, p.tag.data[p.offset]>>p.bit&1), failure{}
		}
		value := p.tag.data[p.offset+offset : p.offset+n*width]
		if capacity := max(0, size-len(head)); len(value) > capacity {
			return append(head, value[:capacity/width*width]...), failure{general: 0x06}
		}
		return append(head, value...), failure{}
	case 0x4D, 0x53:
		if p.tag.access == ReadOnly {
			return nil, failure{general: 0x0F}
		}
		if !bytes.HasPrefix(data, head) {
			return nil, failure{0xFF, []uint16{0x2107}}
		}
		data = data[len(head):]
		shortFragment := service == 0x53 && len(data) < 6
		if len(data) < 2 || shortFragment {
			return nil, failure{general: 0x13}
		}
		n := int(binary.LittleEndian.Uint16(data))
		offset := 0
		data = data[2:]
		if service == 0x53 {
			offset = int(binary.LittleEndian.Uint32(data))
			data = data[4:]
		}
		incomplete := service == 0x4D && len(data) != n*width
		if n < 1 || n > p.count || offset+len(data) > n*width || incomplete {
			return nil, failure{0xFF, []uint16{0x2105}}
		}
		if p.typ == BOOL {
			p.tag.data[p.offset] &^= 1 << p.bit
			if data[0] != 0 {
				p.tag.data[p.offset] |= 1 << p.bit
			}
			return nil, failure{}
		}
		copy(p.tag.data[p.offset+offset:], data)
		return nil, failure{}
	case 0x4E:
		if p.tag.access == ReadOnly {
			return nil, failure{general: 0x0F}
		}
		if len(data) < 2 || int(binary.LittleEndian.Uint16(data)) != width || len(data) != 2+2*width {
			return nil, failure{general: 0x03}
		}
		for i := range width {
			b := &p.tag.data[p.offset+i]
			*b = (*b | data[2+i]) & data[2+width+i]
		}
		return nil, failure{}
	default:
		return nil, failure{general: 0x08}
	}
}
