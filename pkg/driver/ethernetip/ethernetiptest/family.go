package ethernetiptest

import (
	"bytes"
	"encoding/binary"
)

// Family is a family of controllers. They differ in their services and in the forms of their values.
type Family int

const (
	// Logix has its arrays of BOOLs in DWORDs, and its strings in structures.
	Logix Family = iota
	// Micro800 has real arrays of BOOLs, which it does not list, and SHORT_STRINGs. It serves one tag per request, and no single bits.
	Micro800
	// Omron is an NJ or NX. It has real arrays of BOOLs, BOOLs of two bytes and the STRING of CIP. An array without an index is the whole
	// array. It lists no symbols, and changes no single bits.
	Omron
)

// Codes of the string types of CIP.
const (
	cipString      Type = 0xD0
	cipShortString Type = 0xDA
)

// SetFamily makes the device a controller of a family, with its identity. Call it before tags are added.
func (d *Device) SetFamily(family Family) *Device {
	return d.set(func() {
		d.family = family
		switch family {
		case Micro800:
			d.identity = Identity{Vendor: 1, DeviceType: 0x0E, ProductCode: 259, Major: 12, Status: 0x0034, Name: "2080-LC50-48QWB"}
			d.oldFirmware = true
		case Omron:
			d.identity = Identity{Vendor: 47, DeviceType: 0x0C, ProductCode: 1640, Major: 2, Status: 0x0034, Name: "NJ501-1500"}
		}
	})
}

// lacks reports whether the family does not have a service.
func (f Family) lacks(service byte) bool {
	const multipleServices, readModifyWrite, listSymbols = 0x0A, 0x4E, 0x55
	switch f {
	case Micro800:
		return service == readModifyWrite || service == multipleServices
	case Omron:
		return service == readModifyWrite || service == listSymbols
	default:
		return false
	}
}

// typeOf returns the type that the family shows for a type in memory.
func (f Family) typeOf(t Type) Type {
	switch {
	case t == STRING && f == Micro800:
		return cipShortString
	case t == STRING && f == Omron:
		return cipString
	default:
		return t
	}
}

// familyService handles a service of a tag. It converts the values whose form differs from that in a Logix controller.
func (d *Device) familyService(service byte, p place, data []byte, size int) ([]byte, failure) {
	const readTag, writeTag = 0x4C, 0x4D
	value, store := d.familyForm(p)
	head := d.head(d.family.typeOf(p.typ))
	switch {
	case value == nil:
		return d.tagService(service, p, data, size)
	case service == readTag && len(head)+len(value) > size:
		return nil, failure{general: 0x11}
	case service == readTag:
		return append(head, value...), failure{}
	case service != writeTag:
		return nil, failure{general: 0x08}
	}
	written, sameType := bytes.CutPrefix(data, u16(head, 1))
	switch {
	case !sameType:
		return nil, failure{0x20, []uint16{0x8022}}
	case !store(written):
		return nil, failure{general: 0x13}
	default:
		return nil, failure{}
	}
}

// familyForm returns a value as the family sends it, or nil if it has the form of Logix. store reports whether it has accepted a new one.
func (d *Device) familyForm(p place) (value []byte, store func([]byte) bool) {
	memory := p.tag.data[p.offset:]
	count := 1
	if p.whole {
		count = p.count
	}
	switch {
	case p.typ == STRING && d.family == Micro800:
		return textForm(memory, 1)
	case d.family != Omron:
		return nil, nil
	case p.typ == STRING:
		return textForm(memory, 2)
	case p.typ == BOOL:
		return bitsForm(memory[:count], p.bit)
	case p.whole:
		value = memory[:count*d.sizeOf(p.typ)]
		return value, func(written []byte) bool { return len(written) == len(value) && copy(value, written) > 0 }
	default:
		return nil, nil
	}
}

// textForm is the form of a string whose length has prefix bytes.
func textForm(memory []byte, prefix int) ([]byte, func([]byte) bool) {
	const capacity = 82
	value := append(bytes.Clone(memory[:prefix]), memory[4:4+memory[0]]...)
	return value, func(written []byte) bool {
		if len(written) < prefix || int(written[0]) != len(written)-prefix || written[0] > capacity {
			return false
		}
		binary.LittleEndian.PutUint32(memory, uint32(written[0]))
		copy(memory[4:], written[prefix:])
		return true
	}
}

// bitsForm is the form of BOOLs that are packed into words of 16 bits. In memory, each is one bit of its own byte.
func bitsForm(memory []byte, bit int) ([]byte, func([]byte) bool) {
	value := make([]byte, (len(memory)+15)/16*2)
	for i, b := range memory {
		value[i/8] |= b >> bit & 1 << (i % 8)
	}
	return value, func(written []byte) bool {
		if len(written) != len(value) {
			return false
		}
		for i := range memory {
			memory[i] &^= 1 << bit
			memory[i] |= written[i/8] >> (i % 8) & 1 << bit
		}
		return true
	}
}
