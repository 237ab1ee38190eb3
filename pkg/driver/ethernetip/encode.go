package ethernetip

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// A write must have exactly the type and size that the tag has in the device. So a new value is encoded by the methods of a reading, which
// is the old value as the device has sent it.

// head returns the data before the value in a write: the type, and a structure's handle.
func (r reading) head() []byte {
	b := binary.LittleEndian.AppendUint16(nil, r.code)
	if r.code == codeStructure {
		b = binary.LittleEndian.AppendUint16(b, r.handle)
	}
	return b
}

// bitOfBool decides how a bool is written to this value. It returns the bit to change, or address.NoBit to write the whole value.
//
//	BOOL tag                                   the whole value
//	bool attribute that is now 0 or 1          the whole value
//	integer that is now 0 or 1                 bit 0
//	integer or attribute with another value    an error, because its other bits are in use
//	any other type                             the whole value, which encode then refuses
func (r reading) bitOfBool(attribute bool) (int, error) {
	e, ok := elementaryOf(r.code)
	boolTag := e.kind == boolean && !attribute
	hasBits := ok && e.kind != float
	switch {
	case !hasBits || boolTag:
		return address.NoBit, nil
	case r.bits(e)&^1 != 0:
		return address.NoBit, fmt.Errorf("its value is the number %d, and a bool would overwrite its other bits: "+
			"name one bit, for example .0, or declare it as a number", int64(r.bits(e)))
	case e.kind == boolean:
		return address.NoBit, nil
	default:
		return 0, nil
	}
}

// encode returns value in the binary form of the device's type.
func (r reading) encode(value any) ([]byte, error) {
	e, ok := elementaryOf(r.code)
	if !ok {
		text, isString := value.(string)
		if !isString {
			return nil, fmt.Errorf("a %s cannot hold %T", r.typeName(), value)
		}
		return r.encodeText(text)
	}
	bits, err := e.bitsOf(value)
	if err != nil {
		return nil, err
	}
	if r.padded {
		return []byte{byte(bits), 0}, nil
	}
	return binary.LittleEndian.AppendUint64(nil, bits)[:e.size], nil
}

// bitsOf converts a bool or a number to the bits of this type. It fails if the type cannot hold the value.
func (e elementary) bitsOf(value any) (uint64, error) {
	v := reflect.ValueOf(value)
	var bits uint64
	fits := true
	switch {
	case v.Kind() == reflect.Bool && e.kind != float:
		if v.Bool() {
			bits = 1
		}
	case e.kind == boolean:
		return 0, fmt.Errorf("a BOOL cannot hold %T", value)
	case v.CanFloat() && e.dataType == driver.Float64:
		bits = math.Float64bits(v.Float())
	case v.CanFloat() && e.kind == float:
		bits = uint64(math.Float32bits(float32(v.Float())))
		fits = math.IsInf(v.Float(), 0) || !math.IsInf(float64(float32(v.Float())), 0)
	case v.CanInt() && e.kind != float:
		bits, fits = driver.ToBits(e.dataType, v.Int())
	case v.CanUint() && e.kind != float:
		bits, fits = driver.ToBits(e.dataType, v.Uint())
	default:
		return 0, fmt.Errorf("a %s cannot hold %T", e.name, value)
	}
	if !fits {
		return 0, fmt.Errorf("a %s cannot hold %v", e.name, value)
	}
	return bits, nil
}

// encodeText returns a string in the binary form of the device's type.
func (r reading) encodeText(text string) ([]byte, error) {
	if r.code != codeStructure && !r.isText() {
		return nil, fmt.Errorf("a %s cannot hold a string", r.typeName())
	}
	prefix := r.lengthSize()
	length := binary.LittleEndian.AppendUint32(nil, uint32(len(text)))[:prefix]
	if r.code != codeStructure {
		if len(text) >= 1<<(8*prefix) || len(text) > maxText {
			return nil, fmt.Errorf("a string of %d characters is too long", len(text))
		}
		return append(length, text...), nil
	}
	// The value that was read shows the available size. A STRING ends with two bytes of padding.
	capacity := len(r.data) - prefix
	if r.handle == handleString {
		const stringCharacters = 82
		capacity = min(capacity, stringCharacters)
	}
	if len(text) > capacity {
		return nil, fmt.Errorf("the tag's capacity is %d characters, but the string has %d", max(0, capacity), len(text))
	}
	data := make([]byte, len(r.data))
	copy(data, length)
	copy(data[prefix:], text)
	return data, nil
}

// maxText is the maximum length of a string that is written to a string without a fixed size.
const maxText = 400
