package opcua

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// An address can name a part of a node's value: an array element, a structure member, or a bit. A location records which node
// has that part. This file caches the locations that locate.go has found, and extracts a part from the value of its node.

// retryAfter is when a session searches again for an address that it did not find.
const retryAfter = 10 * time.Second

// location is the location of an address in a session. The address may name a part of a node.
type location struct {
	node  nodeID
	parts []address.Part
	// wholeArray is true if the server ignores index ranges, and so returns and overwrites the whole array.
	wholeArray bool
	// layout describes how the node's structure is encoded. It is nil unless the address names a structure member.
	layout *layout
	// refused is the reason why the address has no value, or nil. A refusal expires at until, and the session then searches again.
	refused *driver.Error
	until   time.Time
}

// attribute returns the attribute to read: one element if the address names one.
func (p *location) attribute() attribute {
	a := attribute{node: p.node, id: ua.AttributeIDValue}
	if len(p.parts) > 0 {
		a.elements = p.parts[0].Range()
	}
	return a
}

func (p *location) isMember() bool { return p != nil && p.layout != nil }

// layoutSources returns the attributes from which the layout was learned: the data type of the node, and the definitions of types.
func (p *location) layoutSources() []attribute {
	return append([]attribute{dataTypeOf(p.node)}, p.layout.sources.all...)
}

func dataTypeOf(node nodeID) attribute { return attribute{node: node, id: ua.AttributeIDDataType} }

// locationKey is the text of an address, and the index of its namespace in the session. The index may differ between devices.
type locationKey struct {
	text      string
	namespace uint16
}

func keyOf(text string, resolved address.Address) locationKey {
	return locationKey{text, resolved.Node.Namespace}
}

// locations are the known locations of a session.
type locations struct {
	mu    sync.Mutex
	known map[locationKey]*location
	// digests has a hash of the first reply for each attribute that a layout depends on.
	digests map[attribute][sha256.Size]byte
}

func newLocations() *locations {
	return &locations{known: map[locationKey]*location{}, digests: map[attribute][sha256.Size]byte{}}
}

// confirm compares a data type or its definition with the first reply in this session, because an old layout would decode wrong values. It
// returns errOutdated after a change. Another error means that the server has refused to return the attribute this time.
func (p *locations) confirm(a attribute, reply sample) *driver.Error {
	digest := digestOfValue(reply.value)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch first, known := p.digests[a]; {
	case !known:
		p.digests[a] = digest
	case digest != first && reply.bad():
		return reply.failure()
	case digest != first:
		return errOutdated
	}
	return nil
}

// digestOfValue hashes the encoded bytes of a structure, or the printed form of any other value.
func digestOfValue(value any) [sha256.Size]byte {
	if encoded, isStructure := value.(extensionObject); isStructure {
		return sha256.Sum256(encoded.body)
	}
	return sha256.Sum256(fmt.Append(nil, value))
}

// get returns the location of an address, or nil if it is unknown.
func (p *locations) get(id locationKey) *location {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := p.known[id]
	refused := found != nil && found.refused != nil
	if refused && time.Now().After(found.until) {
		return nil
	}
	return found
}

// forget removes the location of an address, so that the session searches again.
func (p *locations) forget(id locationKey) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.known, id)
}

// isUnknownNode reports whether a server does not know a node.
func isUnknownNode(status ua.StatusCode) bool {
	status &= statusCodeMask
	return status == ua.StatusBadNodeIDUnknown || status == ua.StatusBadNodeIDInvalid
}

// part returns the value of the location's part. A nil location is the whole node.
func (p *location) part(v variant) (_ variant, err error) {
	if p == nil {
		return v, nil
	}
	for i := 0; i < len(p.parts) && err == nil; i++ {
		// A value of the type Variant only wraps another value. Unwrap it.
		if v.typeID == ua.TypeIDVariant && !v.array {
			v, _ = v.value.(variant)
		}
		switch part := p.parts[i]; {
		case part.Index != nil:
			// Only the first part is sent to the server as an index range (see location.attribute).
			selectedByServer := i == 0 && !p.wholeArray
			v, err = elementAt(v, part, selectedByServer)
		case part.Member != "":
			v, err = p.layout.structure.member(v, part.Member)
		default:
			v, err = bitOf(v, part.Bit)
		}
	}
	return v, err
}

// elementAt returns an array element. selectedByServer is true if the server should have returned only that element.
func elementAt(v variant, part address.Part, selectedByServer bool) (variant, error) {
	elements, isArray := v.value.([]any)
	// Some servers return arrays of Byte as a ByteString, because both have the same structure (OPC 10000-4, 5.11.4).
	bytes, isBytes := v.value.([]byte)
	length := len(elements)
	if isBytes {
		length = len(bytes)
	}
	index := int(part.Index[0])
	switch {
	case !isArray && !isBytes:
		return v, deviceError(driver.ReasonConfigurationError, "the node has a single value and no elements: leave out %s", part)
	case length == 1 && selectedByServer:
		index = 0
	case len(part.Index) > 1:
		return v, deviceError(driver.ReasonNotSupported, "the server does not return single elements of arrays with several dimensions")
	case index >= length:
		return v, deviceError(driver.ReasonConfigurationError, "the array has %d elements, but none at %s", length, part)
	}
	if isBytes {
		return variant{typeID: ua.TypeIDByte, value: bytes[index]}, nil
	}
	return variant{typeID: v.typeID, value: elements[index]}, nil
}

// bitOf returns a bit of an integer.
func bitOf(v variant, bit int) (variant, error) {
	switch n := reflect.ValueOf(v.value); {
	case v.array:
		return v, deviceError(driver.ReasonConfigurationError, "the value is an array: name one of its elements, for example [0].%d", bit)
	case n.CanInt() && bit < n.Type().Bits():
		return variant{typeID: ua.TypeIDBoolean, value: n.Int()>>bit&1 == 1}, nil
	case n.CanUint() && bit < n.Type().Bits():
		return variant{typeID: ua.TypeIDBoolean, value: n.Uint()>>bit&1 == 1}, nil
	}
	return v, deviceError(driver.ReasonConfigurationError, "the value is a %s, which has no bit %d", typeName(v.typeID), bit)
}
