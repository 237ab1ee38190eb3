package opcua

import (
	"context"
	"slices"
	"strings"

	"github.com/gopcua/opcua/ua"
	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A server sends a structure as bytes without names or types. This file reads the definitions of the server's data types, and uses them to
// decode one member of such a value.

const (
	attributeDataTypeDefinition = 23
	encodingStructureDefinition = 122
	// maxStructures limits the stored definitions of a server.
	maxStructures = 1000
	// maxFields limits the members of all these definitions, and maxVisits the members and nested structures of one value.
	maxFields = 1 << 17
	maxVisits = 1 << 20
	// maxNamed is the maximum number of members in an error.
	maxNamed = 20
)

// Values of StructureType (OPC 10000-3, 8.48).
const (
	plainStructure = iota
	withOptionalFields
	union
)

// structure is the definition of a structured data type (OPC 10000-3, 8.49).
type structure struct {
	// encoding is the NodeId of its binary encoding.
	encoding nodeID
	kind     uint32
	fields   []structureField
}

type structureField struct {
	name     string
	dataType nodeID
	// builtin type of the field. Another structure is TypeIDExtensionObject, and nested is its definition.
	builtin  ua.TypeID
	nested   *structure
	rank     int32
	optional bool
}

// structureDefinition decodes the value of a DataTypeDefinition attribute. It returns nil if the type is not a structure.
func structureDefinition(value any) *structure {
	x, ok := value.(extensionObject)
	if !ok || x.encoding != numeric(encodingStructureDefinition) {
		return nil
	}
	d := decoder{b: x.body}
	var described ua.StructureDefinition
	if !d.decode(&described) || described.StructureType > union {
		return nil
	}
	t := &structure{encoding: nodeIDOf(described.DefaultEncodingID), kind: uint32(described.StructureType)}
	for _, f := range described.Fields {
		field := structureField{name: clip(f.Name, maxName), dataType: nodeIDOf(f.DataType), rank: f.ValueRank, optional: f.IsOptional}
		t.fields = append(t.fields, field)
	}
	return t
}

// structures reads the definitions of data types and of their nested types. The result is nil for a type without a description.
func (b *browser) structures(ctx context.Context, types []nodeID) (map[nodeID]*structure, error) {
	// Mark the abstract type Structure as known, so that it is not read. It has no members: each of its values names its own type.
	all := map[nodeID]*structure{numeric(uint32(ua.TypeIDExtensionObject)): nil}
	var fields []*structureField
	// Each round reads one level of nesting, and collects the types of the next one.
	for range maxDepth {
		var attributes []attribute
		for _, t := range types {
			if _, known := all[t]; !known && len(all) < maxStructures {
				// Mark the type as requested. The entry stays nil if the server does not describe it.
				all[t] = nil
				attributes = append(attributes, attribute{node: t, id: attributeDataTypeDefinition})
			}
		}
		if len(attributes) == 0 {
			break
		}
		added, err := b.readDefinitions(ctx, attributes, all, maxFields-len(fields))
		if err != nil {
			return nil, err
		}
		fields = append(fields, added...)
		if types, err = b.resolveFieldTypes(ctx, added); err != nil {
			return nil, err
		}
	}
	for _, f := range fields {
		f.nested = all[f.dataType]
	}
	return all, nil
}

// readDefinitions reads definitions of structures into all, and returns their fields. It skips a structure whose fields would bring the
// result above fieldLimit.
func (b *browser) readDefinitions(
	ctx context.Context, attributes []attribute, all map[nodeID]*structure, fieldLimit int,
) ([]*structureField, error) {
	samples, err := b.attributes(ctx, attributes)
	if err != nil {
		return nil, err
	}
	var fields []*structureField
	for i, sample := range samples {
		if err := b.session.locations.confirm(attributes[i], sample); err != nil {
			return nil, err
		}
		if sample.bad() {
			continue
		}
		t := structureDefinition(sample.value)
		if t == nil || len(fields)+len(t.fields) > fieldLimit {
			continue
		}
		all[attributes[i].node] = t
		for j := range t.fields {
			fields = append(fields, &t.fields[j])
		}
	}
	return fields, nil
}

// resolveFieldTypes sets the built-in type of each field, and returns the data types of the fields that are structures themselves.
func (b *browser) resolveFieldTypes(ctx context.Context, fields []*structureField) (nested []nodeID, err error) {
	builtins, err := b.builtins(ctx, xslices.Map(fields, func(f *structureField) nodeID { return f.dataType }))
	if err != nil {
		return nil, err
	}
	for _, f := range fields {
		f.builtin = builtins[f.dataType]
		if f.builtin == ua.TypeIDExtensionObject {
			nested = append(nested, f.dataType)
		}
	}
	return nested, nil
}

// layout is the definition of a node's data type, with all that it depends on. A new PLC program can change any of that.
type layout struct {
	// structure is nil if the server does not describe the type.
	structure *structure
	// sources are the attributes with the definitions of the type and of its nested types.
	sources attributeList
	// aliases has the built-in type behind each simple type that the server defines itself and that a member uses.
	aliases map[nodeID]ua.TypeID
}

// add adds a type and its nested types.
func (l *layout) add(dataType nodeID, t *structure) {
	source := attribute{node: dataType, id: attributeDataTypeDefinition}
	_, known := l.sources.indexes[source]
	if _, builtin := builtinOf(dataType); builtin || known {
		return
	}
	if len(l.sources.all) == maxStructures {
		return
	}
	l.sources.add(source)
	if t == nil {
		return
	}
	for _, f := range t.fields {
		if f.builtin == ua.TypeIDExtensionObject {
			l.add(f.dataType, f.nested)
		} else if f.dataType.Namespace != 0 {
			l.aliases[f.dataType] = f.builtin
		}
	}
}

// encodedStructure is a nested structure that is not decoded yet.
type encodedStructure struct {
	definition *structure
	body       []byte
}

// member returns one member of a value. t is the definition of the node's data type, or nil.
func (t *structure) member(v variant, name string) (variant, error) {
	// v is itself a member of the node, as Motor in .Motor.Speed. It carries its own definition, so t does not apply.
	if nested, ok := v.value.(encodedStructure); ok {
		return nested.member(name)
	}
	x, ok := v.value.(extensionObject)
	switch {
	case v.array:
		return v, deviceError(driver.ReasonConfigurationError, "the value is an array: name one of its elements, for example [0].%s", name)
	case !ok:
		return v, deviceError(driver.ReasonConfigurationError,
			"the value is a %s and has no members: leave out .%s", typeName(v.typeID), name)
	case t == nil || t.encoding != x.encoding:
		return v, deviceError(driver.ReasonNotSupported,
			"the server does not describe the structure (attribute DataTypeDefinition of OPC UA 1.04), so its members cannot be read: "+
				"name a node that has only this value")
	}
	return encodedStructure{definition: t, body: x.body}.member(name)
}

// member decodes one member and skips the others. A missing optional member has no value.
func (s encodedStructure) member(name string) (variant, error) {
	wanted := slices.IndexFunc(s.definition.fields, func(f structureField) bool { return f.name == name })
	if wanted < 0 {
		return variant{}, deviceError(driver.ReasonConfigurationError,
			"the structure has no member %q; it has %s", name, s.definition.names())
	}
	d := newStructureDecoder(s.body)
	member := d.structure(s.definition, wanted, 0 /* depth */)
	if d.err != nil || len(d.b) > 0 {
		return variant{}, deviceError(driver.ReasonDeviceFailure, "the structure does not match the server's description")
	}
	return member, nil
}

// structureDecoder decodes structures. Its time and memory depend on the size of the value, not on that of the definitions.
type structureDecoder struct {
	decoder
	// visits is the number of members and structures that may still be decoded. Empty and missing ones take time, but no bytes.
	visits int
}

func newStructureDecoder(body []byte) *structureDecoder {
	// Allow one member and one structure on each level of nesting for each byte. This limits the work for a hostile definition.
	return &structureDecoder{decoder: decoder{b: body}, visits: min(2*maxDepth*(len(body)+1), maxVisits)}
}

// visit counts a member or a structure. It reports whether decoding continues.
func (d *structureDecoder) visit() bool {
	d.visits--
	if d.visits < 0 {
		d.fail()
	}
	return d.err == nil
}

// noMember is the index of the wanted member in a structure that is skipped.
const noMember = -1

// structure reads a structure (OPC 10000-6, 5.2.6 to 5.2.8), and returns the member at the index wanted.
func (d *structureDecoder) structure(t *structure, wanted, depth int) (member variant) {
	if depth > maxDepth || !d.visit() {
		d.fail()
		return member
	}
	if t.kind == union {
		return d.unionMember(t, wanted, depth)
	}
	// mask has one bit for each optional member.
	var mask uint32
	if t.kind == withOptionalFields {
		mask = d.u32()
	}
	for i := range t.fields {
		if !d.visit() {
			break
		}
		if t.kind == withOptionalFields && t.fields[i].optional {
			present := mask&1 == 1
			mask >>= 1
			if !present {
				continue
			}
		}
		if value := d.field(t.fields[i], i == wanted, depth); i == wanted {
			member = value
		}
	}
	return member
}

// unionMember reads the only member of a union, and returns it if it has the index wanted.
func (d *structureDecoder) unionMember(t *structure, wanted, depth int) variant {
	// A union begins with the number of its member, counted from 1. An empty union has 0.
	number := d.u32()
	if int64(number) > int64(len(t.fields)) {
		d.fail()
		return variant{}
	}
	if number == 0 || !d.visit() {
		return variant{}
	}
	i := int(number) - 1
	value := d.field(t.fields[i], i == wanted, depth)
	if i != wanted {
		return variant{}
	}
	return value
}

// field reads one member. If keep is false, it only advances past the member, and the caller must ignore the result.
func (d *structureDecoder) field(f structureField, keep bool, depth int) variant {
	if builtinTypes[f.builtin].size == 0 {
		d.fail()
		return variant{}
	}
	// The rank is the number of dimensions of an array. Lower values count as a single value.
	if f.rank < 1 {
		return variant{typeID: f.builtin, value: d.element(f, keep, depth)}
	}
	var elements []any
	for n := d.length(f); n > 0 && d.err == nil; n-- {
		keep = keep && len(elements) < maxElements
		if element := d.element(f, keep, depth); keep {
			elements = append(elements, element)
		}
	}
	return variant{typeID: f.builtin, array: true, value: elements}
}

// element reads a single value of a member. A nested structure stays encoded.
func (d *structureDecoder) element(f structureField, keep bool, depth int) any {
	if f.nested == nil {
		return d.builtin(f.builtin, depth)
	}
	// Skip the nested structure, to find out where its bytes end.
	body := d.b
	d.structure(f.nested, noMember, depth+1)
	if !keep {
		return nil
	}
	return encodedStructure{definition: f.nested, body: body[:len(body)-len(d.b)]}
}

// length reads the number of elements of a member. A matrix begins with the sizes of its dimensions.
func (d *structureDecoder) length(f structureField) int {
	// size is the least number of bytes of an element. It serves to reject a length that the remaining bytes cannot hold.
	size := 1
	if f.nested == nil {
		size = builtinTypes[f.builtin].size
	}
	if f.rank == 1 {
		return d.count(size)
	}
	const bytesPerDimension = 4
	dimensions := d.count(bytesPerDimension)
	// The product begins at 1, except that a matrix without dimensions has no elements.
	n := int64(min(dimensions, 1))
	for range dimensions {
		n *= int64(d.u32())
		if n*int64(size) > int64(len(d.b)) {
			d.fail()
			return 0
		}
	}
	return int(n)
}

// names returns the names of the first members for an error.
func (t *structure) names() string {
	names := xslices.Map(t.fields[:min(len(t.fields), maxNamed)], func(f structureField) string { return f.name })
	slices.Sort(names)
	if len(t.fields) > maxNamed {
		names = append(names, "…")
	}
	return strings.Join(names, ", ")
}
