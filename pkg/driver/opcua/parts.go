package opcua

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// An address can name a part of a node's value: an element of an array, a member of a structure, or a bit. This file finds the node of such
// an address, remembers it for the session, and extracts the part from the node's value.

// retryAfter is when a session searches again for an address that it did not find.
const retryAfter = 10 * time.Second

// location is the location of an address in a session. The address may name a part of a node.
type location struct {
	node  nodeID
	parts []address.Part
	// wholeArray is true if the server ignores index ranges, and so returns and overwrites the whole array.
	wholeArray bool
	// layout describes how the node's structure is encoded. It is nil unless the address names a member of a structure.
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

// sources returns the attributes that the location of a member depends on.
func (p *location) sources() []attribute {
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
	// Hash the encoded bytes of a structure, or the printed form of any other value.
	encoded, isStructure := reply.value.(extensionObject)
	if !isStructure {
		encoded.body = fmt.Append(nil, reply.value)
	}
	digest := sha256.Sum256(encoded.body)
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

// locate finds the nodes of resolved addresses, and the layouts that they need.
func (d *device) locate(ctx context.Context, s *session, addresses map[locationKey]address.Address) error {
	// Every server has at least two namespaces. If it returns both when only the second is requested, it ignores index ranges.
	var list attributeList
	list.add(attribute{node: numeric(nodeNamespaceArray), id: ua.AttributeIDValue, elements: "1"})
	// Read the data type of each node that an address may refer to. The reply also shows whether that node exists.
	candidates := map[locationKey][]address.Address{}
	for id, a := range addresses {
		if a.Parts != nil {
			candidates[id] = []address.Address{a}
		} else {
			// In s=Motor.Speed[2], the node may be Motor.Speed or Motor. The longest one that the server knows is used.
			candidates[id] = a.Shorter()
		}
		for _, candidate := range candidates[id] {
			list.add(dataTypeOf(candidate.Node))
		}
	}
	samples, _, err := d.readAttributes(ctx, s, list.all)
	if err != nil {
		return err
	}
	namespaces, _ := samples[0].value.([]any)
	ignoresRanges := len(namespaces) > 1
	found := map[locationKey]*location{}
	layouts := map[nodeID]*layout{}
	for id := range addresses {
		// The address counts as unknown unless one of its candidates exists.
		found[id] = &location{refused: statusError(ua.StatusBadNodeIDUnknown), until: time.Now().Add(retryAfter)}
		for _, candidate := range candidates[id] {
			// The attribute is already in the list, so add only returns its index.
			reply := samples[list.add(dataTypeOf(candidate.Node))]
			if reply.unanswered != nil {
				// This candidate may exist, so a shorter one must not be used in its place. Search again after one timeout.
				found[id] = &location{refused: errNoResponse, until: time.Now().Add(d.timeout)}
				break
			}
			unreadable := reply.bad() && !isUnknownNode(reply.status)
			if unreadable && addresses[id].Parts != nil {
				// The address names its node explicitly, so report why that node cannot be read.
				found[id].refused = statusError(reply.status)
			}
			dataType, ok := reply.value.(nodeID)
			if !ok || reply.bad() {
				continue
			}
			found[id] = &location{node: candidate.Node, parts: candidate.Parts, wholeArray: ignoresRanges}
			if slices.ContainsFunc(candidate.Parts, func(p address.Part) bool { return p.Member != "" }) {
				if err := s.locations.confirm(dataTypeOf(candidate.Node), reply); err != nil {
					return err
				}
				// Nodes of the same data type share one layout, which is filled in below.
				if layouts[dataType] == nil {
					layouts[dataType] = &layout{aliases: map[nodeID]ua.TypeID{}}
				}
				found[id].layout = layouts[dataType]
			}
			break
		}
	}
	b := newBrowser(s, d.timeout)
	b.keepAll = true
	structures, err := b.structures(ctx, slices.Collect(maps.Keys(layouts)))
	if err != nil {
		return err
	}
	for dataType, l := range layouts {
		l.structure = structures[dataType]
		l.add(dataType, l.structure)
	}

	s.locations.mu.Lock()
	defer s.locations.mu.Unlock()
	maps.Copy(s.locations.known, found)
	return nil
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

// elementAt returns an element of an array. selectedByServer is true if the server should have returned only that element.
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
