package opcua

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// retryAfter is when a session searches again for an address that it did not find.
const retryAfter = 10 * time.Second

// location is the location of an address in a session. The address may name a part of a node.
type location struct {
	node  nodeID
	parts []address.Part
	// structure is the definition of the node's data type, if the address names a member and the server describes the type.
	structure *structure
	// refused is the reason why the address has no value. It is valid until the time.
	refused *driver.Error
	until   time.Time
}

// attribute returns the attribute to read: one element if the address names one.
func (p *location) attribute() attribute {
	return attribute{node: p.node, id: ua.AttributeIDValue, elements: rangeOf(p.parts)}
}

// rangeOf returns the index range of the first part, or "".
func rangeOf(parts []address.Part) string {
	if len(parts) == 0 {
		return ""
	}
	return parts[0].Range()
}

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
	// wholeArrays is true if the server ignores index ranges, and so returns and overwrites whole arrays.
	wholeArrays bool
}

// get returns the location of an address, or nil if it is unknown.
func (p *locations) get(id locationKey) *location {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := p.known[id]
	if found != nil && found.refused != nil && time.Now().After(found.until) {
		delete(p.known, id)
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

func (p *locations) ignoresRanges() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.wholeArrays
}

// isUnknownNode reports whether a server does not know a node.
func isUnknownNode(status ua.StatusCode) bool {
	status &= statusCodeMask
	return status == ua.StatusBadNodeIDUnknown || status == ua.StatusBadNodeIDInvalid
}

// locate finds the nodes of resolved addresses and the definitions of the structures that they need. It uses one request unless the
// server limits the number of nodes.
func (s *session) locate(ctx context.Context, timeout time.Duration, addresses map[locationKey]address.Address) error {
	b := newBrowser(s, timeout, 0)
	b.keepAll = true
	s.reads.mu.Lock()
	if s.reads.batch.size > 0 {
		b.read = s.reads.batch
	}
	s.reads.mu.Unlock()

	// Every server has at least two namespaces. If it returns both when only the second is requested, it ignores index ranges.
	attributes := []attribute{{node: numeric(nodeNamespaceArray), id: ua.AttributeIDValue, elements: "1"}}
	asked := map[nodeID]int{}
	candidates := map[locationKey][]*location{}
	refused := map[locationKey]*driver.Error{}
	for id, a := range addresses {
		all := a.Shorter()
		if a.Parts != nil {
			all = []address.Address{a}
		}
		refused[id] = statusError(ua.StatusBadNodeIDUnknown)
		for _, candidate := range all {
			node := candidate.Node
			if _, ok := asked[node]; !ok {
				asked[node] = len(attributes)
				attributes = append(attributes, attribute{node: node, id: ua.AttributeIDDataType})
			}
			candidates[id] = append(candidates[id], &location{node: node, parts: candidate.Parts})
		}
	}
	samples, err := b.attributes(ctx, attributes)
	if err != nil {
		return err
	}

	found := map[locationKey]*location{}
	structured := map[*location]nodeID{}
	for id := range addresses {
		for _, candidate := range candidates[id] {
			sample := samples[asked[candidate.node]]
			if dataType, ok := sample.value.(nodeID); ok && !sample.bad() {
				found[id] = candidate
				if namesMember(candidate.parts) {
					structured[candidate] = dataType
				}
				break
			}
			if !isUnknownNode(sample.status) && sample.bad() && addresses[id].Parts != nil {
				refused[id] = statusError(sample.status)
			}
		}
	}
	structures, err := b.structures(ctx, slices.Collect(maps.Values(structured)))
	if err != nil {
		return err
	}
	for at, dataType := range structured {
		at.structure = structures[dataType]
	}

	s.locations.mu.Lock()
	defer s.locations.mu.Unlock()
	if s.locations.known == nil {
		s.locations.known = map[locationKey]*location{}
	}
	elements, _ := samples[0].value.([]any)
	s.locations.wholeArrays = !samples[0].bad() && len(elements) > 1
	for id := range addresses {
		at := found[id]
		if at == nil {
			at = &location{refused: refused[id], until: time.Now().Add(retryAfter)}
		}
		s.locations.known[id] = at
	}
	return nil
}

func namesMember(parts []address.Part) bool {
	return slices.ContainsFunc(parts, func(p address.Part) bool { return p.Member != "" })
}

// part returns the value of the location's part. Some servers return a whole array instead of one element.
func (p *location) part(v variant, wholeArrays bool) (variant, error) {
	parts := p.parts
	if len(parts) > 0 && parts[0].Index != nil {
		length, element := elementsOf(v)
		switch index := int(parts[0].Index[0]); {
		case element == nil:
			return v, deviceError(driver.ReasonConfigurationError, "the node has a single value and no elements: leave out %s", parts[0])
		case length == 1 && !wholeArrays:
			v = element(0)
		case len(parts[0].Index) > 1:
			return v, deviceError(driver.ReasonNotSupported, "the server does not return single elements of arrays with several dimensions")
		case index >= length:
			return v, deviceError(driver.ReasonConfigurationError, "the array has %d elements, but none at %s", length, parts[0])
		default:
			v = element(index)
		}
		parts = parts[1:]
	}
	for _, part := range parts {
		if v.typeID == ua.TypeIDVariant && !v.array {
			v, _ = v.value.(variant)
		}
		elements, _ := v.value.([]any)
		switch {
		case part.Index != nil && (!v.array || len(part.Index) > 1 || int(part.Index[0]) >= len(elements)):
			return v, deviceError(driver.ReasonConfigurationError, "the value has no element %s", part)
		case part.Index != nil:
			v = variant{typeID: v.typeID, value: elements[part.Index[0]]}
		case part.Member != "":
			member, err := p.structure.member(v, part.Member)
			if err != nil {
				return v, err
			}
			v = member
		default:
			bit, err := bitOf(v, part.Bit)
			if err != nil {
				return v, err
			}
			v = variant{typeID: ua.TypeIDBoolean, value: bit}
		}
	}
	return v, nil
}

// elementsOf returns the elements of an array; element is nil for other values. Some servers return arrays of Byte as a ByteString,
// because both have the same structure (OPC 10000-4, 5.11.4).
func elementsOf(v variant) (length int, element func(int) variant) {
	switch all := v.value.(type) {
	case []byte:
		return len(all), func(i int) variant { return variant{typeID: ua.TypeIDByte, value: all[i]} }
	case []any:
		return len(all), func(i int) variant { return variant{typeID: v.typeID, value: all[i]} }
	}
	return 0, nil
}

// bitOf returns a bit of an integer.
func bitOf(v variant, bit int) (bool, error) {
	if v.array {
		return false, deviceError(driver.ReasonConfigurationError,
			"the value is an array: name one of its elements, for example [0].%d", bit)
	}
	var bits uint64
	n := reflect.ValueOf(v.value)
	switch {
	case n.CanInt():
		bits = uint64(n.Int())
	case n.CanUint():
		bits = n.Uint()
	}
	if (!n.CanInt() && !n.CanUint()) || bit >= n.Type().Bits() {
		return false, deviceError(driver.ReasonConfigurationError, "the value is a %s, which has no bit %d", typeName(v.typeID), bit)
	}
	return bits>>bit&1 == 1, nil
}
