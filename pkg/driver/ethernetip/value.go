package ethernetip

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// Type codes on the wire that differ from the constants of gologix.
const (
	// firstStandardCode is the lowest code that CIP defines. Vendors give their own meanings to lower ones.
	firstStandardCode = 0xA0
	// codeStructure is followed by a structure's handle.
	codeStructure = 0x02A0
	// handleString is the handle of the STRING in every Logix controller.
	handleString = 0x0FCE
	// codeString and codeShortString are the string types of CIP itself, with a length of two bytes and one byte.
	codeString      = 0xD0
	codeShortString = 0xDA
)

// kind is the interpretation of a number's bits.
type kind int

const (
	boolean kind = iota
	signed
	unsigned
	float
)

// elementary is an elementary type of CIP.
type elementary struct {
	name     string
	size     int
	kind     kind
	dataType driver.DataType
}

var elementaries = map[gologix.CIPType]elementary{
	gologix.CIPTypeBOOL:  {"BOOL", 1, boolean, driver.Bool},
	gologix.CIPTypeSINT:  {"SINT", 1, signed, driver.Int8},
	gologix.CIPTypeINT:   {"INT", 2, signed, driver.Int16},
	gologix.CIPTypeDINT:  {"DINT", 4, signed, driver.Int32},
	gologix.CIPTypeLINT:  {"LINT", 8, signed, driver.Int64},
	gologix.CIPTypeUSINT: {"USINT", 1, unsigned, driver.Uint8},
	gologix.CIPTypeUINT:  {"UINT", 2, unsigned, driver.Uint16},
	gologix.CIPTypeUDINT: {"UDINT", 4, unsigned, driver.Uint32},
	gologix.CIPTypeULINT: {"ULINT", 8, unsigned, driver.Uint64},
	gologix.CIPTypeREAL:  {"REAL", 4, float, driver.Float32},
	gologix.CIPTypeLREAL: {"LREAL", 8, float, driver.Float64},
	gologix.CIPTypeBYTE:  {"BYTE", 1, unsigned, driver.Uint8},
	gologix.CIPTypeWORD:  {"WORD", 2, unsigned, driver.Uint16},
	gologix.CIPTypeDWORD: {"DWORD", 4, unsigned, driver.Uint32},
	gologix.CIPTypeLWORD: {"LWORD", 8, unsigned, driver.Uint64},
}

// elementaryOf returns the elementary type for a code.
func elementaryOf(code uint16) (elementary, bool) {
	if code > math.MaxUint8 {
		return elementary{}, false
	}
	e, ok := elementaries[gologix.CIPType(code)]
	return e, ok
}

// reading is a value as the device has sent it. code is its CIP type. For a structure, handle identifies the definition.
type reading struct {
	code   uint16
	handle uint16
	data   []byte
	// padded is true if a BOOL has a second byte, as in Omron controllers. A write needs it too.
	padded bool
	// several is true if the reply had more than this value. Omron controllers return a whole array if the address has no index.
	several bool
}

// parseReading parses the reply to Read Tag.
func parseReading(data []byte) (reading, error) {
	if len(data) < 2 {
		return reading{}, fmt.Errorf("%w: no type", errMalformedReply)
	}
	r := reading{code: binary.LittleEndian.Uint16(data), data: data[2:]}
	if r.code == codeStructure {
		if len(r.data) < 2 {
			return reading{}, fmt.Errorf("%w: no structure handle", errMalformedReply)
		}
		r.handle = binary.LittleEndian.Uint16(r.data)
		r.data = r.data[2:]
	}
	r.normalize()
	if e, ok := elementaryOf(r.code); ok && len(r.data) != e.size {
		return reading{}, fmt.Errorf("%w: %d bytes for a %s", errMalformedReply, len(r.data), e.name)
	}
	return r, nil
}

// timeCodes are the types of times and durations. Their sizes and units depend on the vendor.
var timeCodes = []uint16{0xC0, 0xCC, 0xCE, 0xD6, 0xD7, 0xD8, 0xDB, 0xDF}

// timeIntegers are the types as which times are read, by size.
var timeIntegers = map[int]gologix.CIPType{2: gologix.CIPTypeINT, 4: gologix.CIPTypeDINT, 8: gologix.CIPTypeLINT}

// normalize converts the forms of some vendors to elementary types. Of an array it keeps the first element.
func (r *reading) normalize() {
	// Bits 8 to 10 of a BOOL's type code may have its position in a byte (Rockwell manual 1756-PM020). Remove them.
	if r.code&^0x0700 == uint16(gologix.CIPTypeBOOL) {
		r.code = uint16(gologix.CIPTypeBOOL)
	}
	if integer, ok := timeIntegers[len(r.data)]; ok && slices.Contains(timeCodes, r.code) {
		r.code = uint16(integer)
	}
	e, ok := elementaryOf(r.code)
	if !ok {
		return
	}
	r.keepFirstElement(e)
}

// keepFirstElement cuts the data to one value of type e, and records whether the rest was padding or further elements.
func (r *reading) keepFirstElement(e elementary) {
	hasMoreElements := len(r.data) > e.size && len(r.data)%e.size == 0
	switch {
	case !hasMoreElements:
		return
	case e.kind == boolean:
		// Two bytes can be one padded BOOL, or an array of up to 16 with one bit each. Only more bytes or a higher bit prove an array.
		r.padded = true
		r.several = len(r.data) > 2 || binary.LittleEndian.Uint16(r.data) > 1
		r.data = []byte{r.data[0] & 1}
	default:
		// A second byte after a value of one byte only fills the 16-bit word, and is no further element.
		padding := e.size == 1 && len(r.data) == 2
		r.several = !padding
		r.data = r.data[:e.size]
	}
}

// typeName returns the device's name for the type.
func (r reading) typeName() string {
	switch e, ok := elementaryOf(r.code); {
	case ok:
		return e.name
	case r.isText():
		return "STRING"
	case r.code == codeStructure:
		return "structure"
	default:
		return fmt.Sprintf("type 0x%02x", r.code)
	}
}

// isText reports whether the value is a string of CIP or Logix.
func (r reading) isText() bool {
	logixString := r.code == codeStructure && r.handle == handleString
	cipString := r.code == codeString || r.code == codeShortString
	return cipString || logixString
}

// lengthSize returns the size of the length before a string. All string types of Logix have the layout of STRING: LEN as a DINT, then DATA.
func (r reading) lengthSize() int {
	switch r.code {
	case codeShortString:
		return 1
	case codeString:
		return 2
	default:
		return 4
	}
}

// text returns the value as text.
func (r reading) text() (string, error) {
	prefix := r.lengthSize()
	if len(r.data) < prefix {
		return "", mismatchError("the tag is a %s without a string length", r.typeName())
	}
	var n uint64
	for i := prefix - 1; i >= 0; i-- {
		n = n<<8 | uint64(r.data[i])
	}
	rest := r.data[prefix:]
	if n > uint64(len(rest)) {
		return "", mismatchError("the tag is a %s whose length is more than its size", r.typeName())
	}
	text := rest[:n]
	if r.code == codeString {
		// In Omron controllers a string ends at a zero byte. The rest of an older text may follow it.
		text, _, _ = bytes.Cut(text, []byte{0})
	}
	return driver.Text(text), nil
}

// mismatch returns the error of a channel whose type does not match the device.
func (r reading) mismatch(t driver.DataType) *driver.Error {
	return mismatchError("the tag is a %s and cannot be read as %s", r.typeName(), t)
}

// mismatchError returns the error of a channel that does not match the device's response.
func mismatchError(format string, args ...any) *driver.Error {
	return &driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: fmt.Errorf(format, args...)}
}

// value returns the value as type t, or as the type in the device if t is empty. It only converts without loss: a number to another one
// with at least the same width, or to true if it is not zero.
func (r reading) value(t driver.DataType, bit int) (any, error) {
	if bit != address.NoBit {
		return r.bitValue(t, bit)
	}
	e, ok := elementaryOf(r.code)
	if !ok {
		return r.otherValue(t)
	}
	t = cmp.Or(t, e.dataType)
	bits := r.bits(e)
	switch {
	case t == driver.Bool:
		if e.kind == float {
			return nil, r.mismatch(t)
		}
		return bits != 0, nil
	case e.kind == boolean || t == driver.String:
		return nil, r.mismatch(t)
	case e.dataType == driver.Float32 && t == driver.Float64:
		return driver.Widen(math.Float32frombits(uint32(bits))), nil
	}
	if to, ok := numberOf(t); !ok || !e.convertsTo(to) {
		return nil, r.mismatch(t)
	}
	v, _ := driver.FromBits(t, bits)
	return v, nil
}

// bitValue returns one bit of an integer as a bool.
func (r reading) bitValue(t driver.DataType, bit int) (any, error) {
	e, _ := elementaryOf(r.code)
	isInteger := e.kind == signed || e.kind == unsigned
	if !isInteger || bit >= 8*e.size {
		return nil, mismatchError("the tag is a %s, which has no bit %d", r.typeName(), bit)
	}
	if t != "" && t != driver.Bool {
		return nil, mismatchError("a bit cannot be read as %s", t)
	}
	return r.data[bit/8]>>(bit%8)&1 == 1, nil
}

// convertsTo reports whether a number may be read as another type. An integer of the same size keeps its bits, whatever its sign.
func (e elementary) convertsTo(to elementary) bool {
	switch {
	case (to.kind == float) != (e.kind == float):
		return false
	case e.kind == signed && to.kind == unsigned:
		// A wider type would lose the sign.
		return to.size == e.size
	default:
		return to.size >= e.size
	}
}

// otherValue returns a value whose type is not elementary.
func (r reading) otherValue(t driver.DataType) (any, error) {
	// Users can define their own string types in Logix, which look like any structure. Read one as a string only if it is declared so.
	declaredStructure := t == driver.String && r.code == codeStructure
	wantedText := r.isText() && cmp.Or(t, driver.String) == driver.String
	if declaredStructure || wantedText {
		text, err := r.text()
		if err != nil {
			return nil, err
		}
		return text, nil
	}
	number, isNumber := numberOf(t)
	ofVendor := r.code < firstStandardCode
	sameSize := isNumber && number.size == len(r.data)
	switch {
	case ofVendor && sameSize:
		v, _ := driver.FromBits(t, r.bits(number))
		return v, nil
	case ofVendor:
		return nil, mismatchError("the tag has the vendor's own %s with %d bytes: if it is a number, set a dataType of this size",
			r.typeName(), len(r.data))
	case t == "" && r.code == codeStructure:
		return nil, mismatchError("the tag is a structure; name one of its members")
	case t == "":
		return nil, mismatchError("the tag has %s, which is not supported", r.typeName())
	default:
		return nil, r.mismatch(t)
	}
}

// numberOf returns the elementary type of a numeric channel type.
func numberOf(t driver.DataType) (elementary, bool) {
	e, ok := elementaries[attributeTypes[t]]
	return e, ok && e.kind != boolean
}

// bits returns the sign-extended bits of the number.
func (r reading) bits(e elementary) uint64 {
	var bits uint64
	for i := e.size - 1; i >= 0; i-- {
		bits = bits<<8 | uint64(r.data[i])
	}
	if e.kind == signed {
		shift := 64 - 8*e.size
		bits = uint64(int64(bits<<shift) >> shift)
	}
	return bits
}
