package opcua

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// errMalformed is the error for replies that do not conform to OPC 10000-6.
var errMalformed = errors.New("malformed reply")

// maxDepth limits the nesting of variants and structures. A stack overflow would crash the process.
const maxDepth = 16

// maxElements limits the array elements that are kept from one message, because one byte can become 16 bytes in memory. Further elements
// are decoded but dropped.
const maxElements = address.MaxElements

// maxDecoded limits the bytes of one structure that gopcua decodes. Each of them can become 16 bytes in memory.
const maxDecoded = 1 << 20

// nullLength is the encoded length of a null string or array. Other negative lengths are malformed.
const nullLength = -1

// decoder reads a message. It decodes Variants, DataValues and ExtensionObjects itself, and leaves other structures to gopcua. After the
// first error, all reads return zero values.
type decoder struct {
	b   []byte
	err error
	// elements is the number of decoded array elements.
	elements int
	// respondedAt is the time in the header of the reply, by the server's clock.
	respondedAt time.Time
}

func (d *decoder) fail() {
	d.err = errMalformed
	d.b = nil
}

// decode lets gopcua fill target, and reports whether it is complete. target must not contain a Variant, DataValue or ExtensionObject:
// with those, one value that gopcua refuses would fail the whole reply.
func (d *decoder) decode(target any) bool {
	defer func() {
		if recover() != nil {
			d.fail()
		}
	}()
	buffer := ua.NewBuffer(d.b[:min(len(d.b), maxDecoded)])
	buffer.ReadStruct(target)
	if buffer.Error() != nil {
		d.fail()
		return false
	}
	d.take(buffer.Pos())
	return d.err == nil
}

// decodeResponse decodes a reply whose header is already consumed. gopcua expects a header, so it gets one of zeros. The real header has an
// ExtensionObject, which is unsafe to pass to decode.
func (d *decoder) decodeResponse(target ua.Response) bool {
	const emptyHeaderSize = 24
	d.b = slices.Concat(make([]byte, emptyHeaderSize), d.b)
	return d.decode(target)
}

// decoded returns the next value of a type, or the zero value after an error.
func decoded[T any](d *decoder) *T {
	if value := new(T); d.decode(value) {
		return value
	}
	return new(T)
}

func (d *decoder) take(n int) []byte {
	if n < 0 || n > len(d.b) {
		d.fail()
		return nil
	}
	raw := d.b[:n]
	d.b = d.b[n:]
	return raw
}

// fixed reads a field with a size of n bytes. After an error, they are all zero.
func (d *decoder) fixed(n int) []byte {
	if raw := d.take(n); raw != nil {
		return raw
	}
	return make([]byte, n)
}

func (d *decoder) u8() byte { return d.fixed(1)[0] }

func (d *decoder) u16() uint16 { return binary.LittleEndian.Uint16(d.fixed(2)) }

func (d *decoder) u32() uint32 { return binary.LittleEndian.Uint32(d.fixed(4)) }

func (d *decoder) u64() uint64 { return binary.LittleEndian.Uint64(d.fixed(8)) }

func (d *decoder) f64() float64 { return math.Float64frombits(d.u64()) }

// bytes reads a ByteString. Null and empty are both nil. The result shares memory with the message.
func (d *decoder) bytes() []byte {
	n := int32(d.u32())
	if n == 0 || n == nullLength {
		return nil
	}
	return d.take(int(n))
}

// textOf converts a string for users. The standard demands UTF-8, but many PLCs pass their own bytes on.
func textOf(raw string) string { return driver.Text([]byte(raw)) }

// count reads the length of an array with elements of at least size bytes.
func (d *decoder) count(size int) int {
	n := int32(d.u32())
	if n < nullLength || int64(n)*int64(size) > int64(len(d.b)) {
		d.fail()
		return 0
	}
	return max(0, int(n))
}

func (d *decoder) time() time.Time { return ua.NewBuffer(d.fixed(8)).ReadTime() }

// timestamp reads a time of the server's clock. gopcua turns invalid times into the last possible one, which counts as none here.
func (d *decoder) timestamp() time.Time {
	const lastYear = 9999
	if t := d.time(); t.Year() < lastYear {
		return t
	}
	return time.Time{}
}

func (d *decoder) status() ua.StatusCode { return ua.StatusCode(d.u32()) }

func (d *decoder) nodeID() nodeID { return nodeIDOf(decoded[ua.NodeID](d)) }

// extensionObject is a structure that is still encoded.
type extensionObject struct {
	encoding nodeID
	body     []byte
	// withoutLength is true if the length is -1. The body may then follow in the message.
	withoutLength bool
}

func (d *decoder) extensionObject() (x extensionObject) {
	x.encoding = d.nodeID()
	if mask := d.u8(); mask != 0 {
		x.withoutLength = bytes.HasPrefix(d.b, []byte{0xFF, 0xFF, 0xFF, 0xFF})
		x.body = d.bytes()
	}
	return x
}

// variant is a value with its built-in type. The value of an array is a []any.
type variant struct {
	typeID ua.TypeID
	array  bool
	value  any
}

func (d *decoder) variant(depth int) (v variant) {
	mask := d.u8()
	v.typeID = ua.TypeID(mask &^ (ua.VariantArrayValues | ua.VariantArrayDimensions))
	if v.typeID == 0 || d.err != nil {
		return v
	}
	if builtinTypes[v.typeID].size == 0 || depth > maxDepth {
		d.fail()
		return v
	}
	if mask&ua.VariantArrayValues == 0 {
		v.value = d.builtin(v.typeID, depth)
		return v
	}
	v.array = true
	n := d.count(builtinTypes[v.typeID].size)
	// Let the slice grow while reading: nested arrays may each claim the whole rest of the message.
	elements := make([]any, 0, min(n, 256))
	for range n {
		element := d.builtin(v.typeID, depth)
		if d.err != nil {
			return v
		}
		d.elements++
		if d.elements <= maxElements {
			elements = append(elements, element)
		}
	}
	if mask&ua.VariantArrayDimensions != 0 {
		d.take(4 * d.count(4)) // dimensions
	}
	v.value = elements
	return v
}

// builtin reads one value of a built-in type (OPC 10000-6, 5.2.2).
func (d *decoder) builtin(t ua.TypeID, depth int) any {
	switch t {
	case ua.TypeIDBoolean:
		return d.u8() != 0
	case ua.TypeIDSByte:
		return int8(d.u8())
	case ua.TypeIDByte:
		return d.u8()
	case ua.TypeIDInt16:
		return int16(d.u16())
	case ua.TypeIDUint16:
		return d.u16()
	case ua.TypeIDInt32:
		return int32(d.u32())
	case ua.TypeIDUint32:
		return d.u32()
	case ua.TypeIDInt64:
		return int64(d.u64())
	case ua.TypeIDUint64:
		return d.u64()
	case ua.TypeIDFloat:
		return math.Float32frombits(d.u32())
	case ua.TypeIDDouble:
		return d.f64()
	case ua.TypeIDString, ua.TypeIDXMLElement:
		return driver.Text(d.bytes())
	case ua.TypeIDDateTime:
		return d.time()
	default:
		return d.composite(t, depth)
	}
}

// composite reads one value of a built-in type that is not a plain number, text or time.
func (d *decoder) composite(t ua.TypeID, depth int) any {
	switch t {
	case ua.TypeIDGUID:
		if guid := new(ua.GUID); d.decode(guid) {
			return guid.String()
		}
	case ua.TypeIDByteString:
		return d.bytes()
	case ua.TypeIDNodeID:
		return d.nodeID()
	case ua.TypeIDExpandedNodeID:
		if expanded := new(ua.ExpandedNodeID); d.decode(expanded) {
			return nodeIDOf(expanded.NodeID)
		}
	case ua.TypeIDStatusCode:
		return d.status()
	case ua.TypeIDQualifiedName:
		return textOf(decoded[ua.QualifiedName](d).Name)
	case ua.TypeIDLocalizedText:
		return textOf(decoded[ua.LocalizedText](d).Text)
	case ua.TypeIDExtensionObject:
		return d.extensionObject()
	case ua.TypeIDDataValue:
		return d.dataValue(depth + 1)
	case ua.TypeIDVariant:
		return d.variant(depth + 1)
	case ua.TypeIDDiagnosticInfo:
		d.decode(new(ua.DiagnosticInfo))
	}
	return nil
}

// sample is a DataValue: a value with its status and source time.
type sample struct {
	variant
	status ua.StatusCode
	// request and delay are as in driver.Sample.
	request uint32
	delay   time.Duration
	source  time.Time
	// unanswered is set if the server has not returned the sample. status is then our own.
	unanswered *driver.Error
}

// severity returns the quality: 0 Good, 1 Uncertain, 2 and 3 Bad. Do not compare the whole code with Good, because there are several good
// codes.
func (s sample) severity() uint32 { return uint32(s.status) >> 30 }

func (s sample) bad() bool { return isBad(s.status) }

func (d *decoder) dataValue(depth int) (s sample) {
	if depth > maxDepth {
		d.fail()
		return s
	}
	mask := d.u8()
	if mask&ua.DataValueValue != 0 {
		s.variant = d.variant(depth + 1)
	}
	if mask&ua.DataValueStatusCode != 0 {
		s.status = d.status()
	}
	if mask&ua.DataValueSourceTimestamp != 0 {
		s.source = d.timestamp()
	}
	if mask&ua.DataValueSourcePicoseconds != 0 {
		d.u16()
	}
	if mask&ua.DataValueServerTimestamp != 0 {
		d.time()
	}
	if mask&ua.DataValueServerPicoseconds != 0 {
		d.u16()
	}
	return s
}

// response reads the type and header of a reply of type want. It returns the status if the server reports an error.
func (d *decoder) response(want uint32) error {
	id := d.nodeID()
	d.respondedAt = d.timestamp()
	d.u32() // request handle
	status := d.status()
	d.decode(new(ua.DiagnosticInfo))
	for range d.count(4) {
		d.bytes() // string table
	}
	d.extensionObject()
	switch {
	case d.err != nil:
		return d.err
	case isBad(status):
		return status
	case id != numeric(want):
		return errMalformed
	}
	return nil
}
