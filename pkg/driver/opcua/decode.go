package opcua

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// errMalformed is the error for replies that do not conform to OPC 10000-6.
var errMalformed = errors.New("malformed reply")

// maxDepth limits the nesting of variants, diagnostics and similar types. A stack overflow would crash the process.
const maxDepth = 16

// maxElements limits the array elements that are kept from one message, because one byte can become 16 bytes in memory. Further elements
// are decoded but dropped.
const maxElements = address.MaxElements

// decoder decodes the binary encoding. It checks every length before it allocates memory. After the first error, all reads return zero
// values.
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
	if n <= 0 {
		if n < -1 {
			d.fail()
		}
		return nil
	}
	return d.take(int(n))
}

// string reads an identifier, whose bytes must stay as they are.
func (d *decoder) string() string { return string(d.bytes()) }

// text reads a text for users. The standard demands UTF-8, but many PLCs pass their own bytes on.
func (d *decoder) text() string { return driver.Text(d.bytes()) }

// count reads the length of an array with elements of at least size bytes.
func (d *decoder) count(size int) int {
	n := int32(d.u32())
	if n < -1 || int64(n)*int64(size) > int64(len(d.b)) {
		d.fail()
		return 0
	}
	return max(0, int(n))
}

// epoch is the start of DateTime, in 100 ns before 1970.
const epoch = 116444736000000000

func (d *decoder) time() time.Time {
	ticks := int64(d.u64())
	if ticks <= 0 || ticks == math.MaxInt64 {
		return time.Time{}
	}
	ticks -= epoch
	return time.Unix(ticks/1e7, ticks%1e7*100).UTC()
}

func (d *decoder) status() ua.StatusCode { return ua.StatusCode(d.u32()) }

// nodeID reads a NodeId. flags are the flags of an ExpandedNodeId.
func (d *decoder) nodeID() (id nodeID, flags byte) {
	encoding := d.u8()
	id.Kind = 'i'
	switch encoding & 0x3F {
	case 0:
		id.Number = uint32(d.u8())
	case 1:
		id.Namespace = uint16(d.u8())
		id.Number = uint32(d.u16())
	case 2:
		id.Namespace = d.u16()
		id.Number = d.u32()
	case 3:
		id.Kind = 's'
		id.Namespace = d.u16()
		id.Text = d.string()
	case 4:
		id.Kind = 'g'
		id.Namespace = d.u16()
		id.Text = d.guid()
	case 5:
		id.Kind = 'b'
		id.Namespace = d.u16()
		id.Text = d.string()
	default:
		d.fail()
	}
	return id, encoding & 0xC0
}

func (d *decoder) guid() string {
	raw := d.fixed(16)
	ordered := []byte{raw[3], raw[2], raw[1], raw[0], raw[5], raw[4], raw[7], raw[6]}
	return address.GUID(append(ordered, raw[8:]...))
}

// expandedNodeID reads an ExpandedNodeId. uri or server is set if the node is not local.
func (d *decoder) expandedNodeID() (id nodeID, uri string, server uint32) {
	id, flags := d.nodeID()
	if flags&0x80 != 0 {
		uri = d.string()
	}
	if flags&0x40 != 0 {
		server = d.u32()
	}
	return id, uri, server
}

func (d *decoder) qualifiedName() (namespace uint16, name string) {
	namespace = d.u16()
	return namespace, d.text()
}

func (d *decoder) localizedText() string {
	mask := d.u8()
	if mask&1 != 0 {
		d.bytes()
	}
	if mask&2 != 0 {
		return d.text()
	}
	return ""
}

// extensionObject is a structure that is still encoded.
type extensionObject struct {
	encoding nodeID
	body     []byte
}

func (d *decoder) extensionObject() (x extensionObject) {
	x.encoding, _ = d.nodeID()
	if mask := d.u8(); mask != 0 {
		x.body = d.bytes()
	}
	return x
}

func (d *decoder) diagnosticInfo(depth int) {
	if depth > maxDepth {
		d.fail()
		return
	}
	mask := d.u8()
	for _, bit := range [...]byte{0x01, 0x02, 0x08, 0x04} {
		if mask&bit != 0 {
			d.u32()
		}
	}
	if mask&0x10 != 0 {
		d.bytes()
	}
	if mask&0x20 != 0 {
		d.u32()
	}
	if mask&0x40 != 0 {
		d.diagnosticInfo(depth + 1)
	}
}

// variant is a value with its built-in type. The value of an array is a []any.
type variant struct {
	typeID ua.TypeID
	array  bool
	value  any
}

func (d *decoder) variant(depth int) (v variant) {
	mask := d.u8()
	v.typeID = ua.TypeID(mask & 0x3F)
	if v.typeID == 0 || d.err != nil {
		return v
	}
	if builtinTypes[v.typeID].size == 0 || depth > maxDepth {
		d.fail()
		return v
	}
	if mask&0x80 == 0 {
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
		if d.elements++; d.elements <= maxElements {
			elements = append(elements, element)
		}
	}
	if mask&0x40 != 0 {
		d.take(4 * d.count(4)) // dimensions
	}
	v.value = elements
	return v
}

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
		return d.text()
	case ua.TypeIDDateTime:
		return d.time()
	case ua.TypeIDGUID:
		return d.guid()
	case ua.TypeIDByteString:
		return d.bytes()
	case ua.TypeIDNodeID:
		id, _ := d.nodeID()
		return id
	case ua.TypeIDExpandedNodeID:
		id, _, _ := d.expandedNodeID()
		return id
	case ua.TypeIDStatusCode:
		return d.status()
	case ua.TypeIDQualifiedName:
		_, name := d.qualifiedName()
		return name
	case ua.TypeIDLocalizedText:
		return d.localizedText()
	case ua.TypeIDExtensionObject:
		return d.extensionObject()
	case ua.TypeIDDataValue:
		return d.dataValue(depth + 1)
	case ua.TypeIDVariant:
		return d.variant(depth + 1)
	case ua.TypeIDDiagnosticInfo:
		d.diagnosticInfo(depth + 1)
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

func (s sample) bad() bool { return s.severity() >= 2 }

func (d *decoder) dataValue(depth int) (s sample) {
	if depth > maxDepth {
		d.fail()
		return s
	}
	mask := d.u8()
	if mask&0x01 != 0 {
		s.variant = d.variant(depth + 1)
	}
	if mask&0x02 != 0 {
		s.status = d.status()
	}
	if mask&0x04 != 0 {
		// A wrong clock must not spoil other values: JSON has no later years.
		if source := d.time(); source.Year() <= 9999 {
			s.source = source
		}
	}
	if mask&0x10 != 0 {
		d.u16()
	}
	if mask&0x08 != 0 {
		d.time()
	}
	if mask&0x20 != 0 {
		d.u16()
	}
	return s
}

// response reads the type and header of a reply of type want. It returns the status if the server reports an error.
func (d *decoder) response(want uint32) error {
	id, _ := d.nodeID()
	d.respondedAt = d.time()
	d.u32()
	status := d.status()
	d.diagnosticInfo(0)
	for range d.count(4) {
		d.bytes()
	}
	d.extensionObject()
	switch {
	case d.err != nil:
		return d.err
	case uint32(status)>>30 >= 2:
		return status
	case id != numeric(want):
		return errMalformed
	}
	return nil
}
