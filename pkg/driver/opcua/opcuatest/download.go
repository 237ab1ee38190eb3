package opcuatest

import (
	"maps"
	"slices"

	"github.com/gopcua/opcua/ua"
)

// Structure is the value of a structured data type.
type Structure struct {
	// Type and Encoding are the numbers of the type's nodes.
	Type, Encoding uint32
	Members        []Member
}

// Member is a member of a Structure.
type Member struct {
	Name string
	// Value has a built-in type of OPC UA, or is a Structure.
	Value any
	// Alias is the number of the server's own subtype of the built-in type, or 0.
	Alias uint32
}

// Encode implements ua.BinaryEncoder.
func (s Structure) Encode() ([]byte, error) {
	body := ua.NewBuffer(nil)
	for _, member := range s.Members {
		body.WriteStruct(member.Value)
	}
	return body.Bytes(), body.Error()
}

// SetStructure sets the variable at a path and the definitions of its types at once, like a download. Sessions and subscriptions stay.
func (s *Server) SetStructure(path string, value Structure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setStructure(s.nodes[ua.NewStringNodeID(s.namespace, path).String()], value)
}

func (s *Server) setStructure(n *node, value Structure) {
	n.dataType = s.define(value)
	n.set(ua.MustVariant(&ua.ExtensionObject{
		EncodingMask: ua.ExtensionObjectBinary, TypeID: ua.NewNumericExpandedNodeID(1, value.Encoding), Value: value,
	}))
}

func (s *Server) define(value Structure) *ua.NodeID {
	base := ua.NewNumericNodeID(0, uint32(ua.TypeIDExtensionObject))
	definition := &ua.StructureDefinition{DefaultEncodingID: ua.NewNumericNodeID(1, value.Encoding), BaseDataType: base}
	for _, member := range value.Members {
		field := &ua.StructureField{Name: member.Name, Description: &ua.LocalizedText{}, ValueRank: -1}
		if nested, ok := member.Value.(Structure); ok {
			field.DataType = s.define(nested)
		} else {
			field.DataType = ua.NewNumericNodeID(0, uint32(ua.MustVariant(member.Value).Type()))
		}
		if member.Alias != 0 {
			field.DataType = s.addType(member.Alias, field.DataType, nil)
		}
		definition.Fields = append(definition.Fields, field)
	}
	return s.addType(value.Type, base, definition)
}

func (s *Server) addType(number uint32, supertype *ua.NodeID, definition *ua.StructureDefinition) *ua.NodeID {
	id := ua.NewNumericNodeID(1, number)
	s.nodes[id.String()] = &node{id: id, class: ua.NodeClassDataType, supertype: supertype, definition: definition}
	return id
}

// MoveNamespace gives Namespace the index 2, like a download. Index 1 then has other variables with the same names and the current values.
// Sessions and subscriptions stay.
func (s *Server) MoveNamespace() {
	s.mu.Lock()
	defer s.mu.Unlock()
	array := s.nodes[ua.NewNumericNodeID(0, namespaceArray).String()]
	array.value = ua.MustVariant(slices.Insert(slices.Clone(array.value.Value().([]string)), 1, "urn:fieldplane:other"))
	for id, n := range maps.Clone(s.nodes) {
		if n.id.Namespace() == 1 {
			s.nodes[id] = new(*n)
			n.id = ua.NewStringNodeID(2, n.id.StringID())
			s.nodes[n.id.String()] = n
		}
	}
	s.namespace = 2
}
