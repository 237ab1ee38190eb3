package ethernetip

import (
	"encoding/binary"
	"fmt"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// Drives and I/O adapters have their values in attributes of CIP objects. Unlike a tag, an attribute is returned as bytes without a type.
// This file finds a channel's value in those bytes by its declared type.

// attributeTypes are the CIP types for reading attributes, because devices do not report them.
var attributeTypes = map[driver.DataType]gologix.CIPType{
	driver.Bool:    gologix.CIPTypeBOOL,
	driver.Int8:    gologix.CIPTypeSINT,
	driver.Uint8:   gologix.CIPTypeUSINT,
	driver.Int16:   gologix.CIPTypeINT,
	driver.Uint16:  gologix.CIPTypeUINT,
	driver.Int32:   gologix.CIPTypeDINT,
	driver.Uint32:  gologix.CIPTypeUDINT,
	driver.Int64:   gologix.CIPTypeLINT,
	driver.Uint64:  gologix.CIPTypeULINT,
	driver.Float32: gologix.CIPTypeREAL,
	driver.Float64: gologix.CIPTypeLREAL,
	driver.String:  codeShortString,
}

// narrowTypes are the CIP types of an attribute with only one byte that is declared with two.
var narrowTypes = map[driver.DataType]gologix.CIPType{driver.Int16: gologix.CIPTypeSINT, driver.Uint16: gologix.CIPTypeUSINT}

// valueAt returns the value of an address.
func (r reading) valueAt(a address.Address, t driver.DataType) (any, error) {
	// A reading has a type code if it is from a tag, or if attributeValue has already converted it.
	hasType := r.code != 0
	if !a.Attribute || hasType {
		return r.value(t, a.Bit)
	}
	typed, err := r.attributeValue(a, t)
	if err != nil {
		return nil, err
	}
	if a.Bit != address.NoBit {
		// attributeValue has kept only the byte with the bit, so bit 9 of the attribute is now bit 1.
		return typed.value(t, a.Bit%8)
	}
	return typed.value(t, address.NoBit)
}

// typeName returns the device's name for the type, or the size of an attribute, which has none.
func (l *locatedValue) typeName() string {
	if l.location.Attribute {
		return fmt.Sprintf("%d bytes", len(l.reading.data))
	}
	return l.reading.typeName()
}

// attributeValue returns the value of type t in an attribute's bytes, as if it had been read from a tag.
func (r reading) attributeValue(a address.Address, t driver.DataType) (reading, error) {
	if !a.Attribute {
		return r, nil
	}
	// address.WholeAttribute is negative. Such a value begins at byte 0.
	offset := max(a.Offset, 0)
	if a.Bit != address.NoBit {
		offset += a.Bit / 8
		if offset >= len(r.data) {
			return reading{}, mismatchError("the attribute has %d bytes, but no bit %d", len(r.data), a.Bit)
		}
		return reading{code: uint16(gologix.CIPTypeBYTE), data: r.data[offset : offset+1]}, nil
	}
	code, ok := attributeTypes[t]
	if !ok {
		return reading{}, mismatchError("a device does not report the type of an attribute: it must be declared")
	}
	singleByte := a.Offset == address.WholeAttribute && len(r.data) == 1
	if singleByte && narrowTypes[t] != 0 {
		code = narrowTypes[t]
	}
	if offset > len(r.data) {
		return reading{}, mismatchError("the attribute has %d bytes, but none at %d", len(r.data), offset)
	}
	data := r.data[offset:]
	if t == driver.String {
		return attributeText(data, a.Offset == address.WholeAttribute)
	}
	e, _ := elementaryOf(uint16(code))
	switch {
	case a.Offset == address.WholeAttribute && len(data) != e.size:
		return reading{}, mismatchError("the attribute has %d bytes, but %s has %d; add %s with the number of its first byte",
			len(r.data), t, e.size, "[n]")
	case len(data) < e.size:
		return reading{}, mismatchError("the attribute has %d bytes, too few for %s at %d", len(r.data), t, offset)
	}
	return reading{code: uint16(code), data: data[:e.size]}, nil
}

// attributeText returns the STRING or SHORT_STRING at the beginning of data. whole is true if the address names the whole attribute.
func attributeText(data []byte, whole bool) (reading, error) {
	if size := longTextSize(data, whole); size > 0 {
		return reading{code: codeString, data: data[:size]}, nil
	}
	if len(data) == 0 || len(data) < 1+int(data[0]) {
		return reading{}, mismatchError("the attribute has no string with its length in the first byte")
	}
	return reading{code: codeShortString, data: data[:1+int(data[0])]}, nil
}

// longTextSize returns the size of the STRING at the beginning of data, or 0 if there is none. A STRING begins with a length of two bytes,
// and a SHORT_STRING with a length of one byte. The device does not report which it is.
func longTextSize(data []byte, whole bool) int {
	if len(data) < 2 {
		return 0
	}
	n := int(binary.LittleEndian.Uint16(data))
	// For example, "AB" is 02 00 41 42 as a STRING, and 02 41 42 as a SHORT_STRING. A second byte of zero shows a STRING, because no text
	// begins with that character. If the text is the whole attribute, it is enough that n fits: for the SHORT_STRING, n would be 0x4102,
	// far beyond the end.
	twoBytes := whole || data[1] == 0
	plausibleLength := n > 0 && 2+n <= len(data)
	if !twoBytes || !plausibleLength {
		return 0
	}
	return 2 + n
}
