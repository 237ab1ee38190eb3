package sandbox

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// opcuaSimulator is a server. An address with a string, such as s=Motors[2].Speed, is a separate node.
type opcuaSimulator struct {
	server     *opcuatest.Server
	namespaces []string
	// cells has the values by their address with a namespace index.
	cells      map[string]cell
	structures map[string]*opcuatest.Structure
}

func newOPCUA(modules []*Module) (*opcuaSimulator, error) {
	server, err := opcuatest.New(opcuatest.Options{Address: listenAddress, Name: "Simulator", NodesPerRead: 1000})
	o := &opcuaSimulator{
		server: server, namespaces: []string{"http://opcfoundation.org/UA/", "urn:fieldplane:simulated:1"},
		cells: map[string]cell{}, structures: map[string]*opcuatest.Structure{},
	}
	// Reserve the indices that addresses name. URIs get the indices after them.
	for _, module := range modules {
		for _, p := range module.points {
			parsed, _ := address.Parse(p.Channel.Address)
			for len(o.namespaces) <= int(parsed.Node.Namespace) {
				o.namespaces = append(o.namespaces, fmt.Sprint("urn:fieldplane:simulated:", len(o.namespaces)))
			}
		}
	}
	return o, err
}

func (o *opcuaSimulator) finish() (Server, error) {
	o.server.SetNamespaces(o.namespaces)
	return o.server, nil
}

func (o *opcuaSimulator) place(_ *v1alpha1.IOModuleSpec, channel driver.Channel) (cell, error) {
	at, err := address.Parse(channel.Address)
	if err != nil {
		return cell{}, err
	}
	if at.URI != "" {
		if !slices.Contains(o.namespaces, at.URI) {
			o.namespaces = append(o.namespaces, at.URI)
		}
		at.Node.Namespace = uint16(slices.Index(o.namespaces, at.URI))
		at.URI = ""
	}
	if channel.Count > 1 && at.Parts == nil {
		o.server.Put(nodeID(at.Node), "", arrayOf(zeroOf(channel.DataType), channel.Count))
		return cell{}, nil
	}
	// s=Status.5 is a bit if the manifests also have the integer s=Status.
	if shorter := at.Shorter(); shorter != nil && !channel.Access.Writable() {
		part := shorter[0].Parts[0]
		if part.IsBit() && hasBit(o.cells[shorter[0].Node.String()].dataType, part.Bit) {
			at = shorter[0]
		}
	}
	return o.cellAt(at, channel.DataType)
}

func (o *opcuaSimulator) cellAt(at address.Address, dataType driver.DataType) (cell, error) {
	if known, ok := o.cells[at.String()]; ok {
		return known, nil
	}
	id := nodeID(at.Node)
	last := len(at.Parts) - 1
	var placed cell
	switch {
	case len(at.Parts) == 0:
		placed = o.variable(id)
	case at.Parts[last].IsBit():
		bit := at.Parts[last].Bit
		whole, err := o.cellAt(address.Address{Node: at.Node, Parts: at.Parts[:last]}, driver.Int64)
		if err == nil && !hasBit(whole.dataType, bit) {
			err = fmt.Errorf("a %s has no bit %d: correct the address or the dataType", whole.dataType, bit)
		}
		return whole.field(driver.Bool, bit, 1), err
	case len(at.Parts) > 1:
		return cell{}, errors.New("the simulator has nested members and elements only after s=: name the node of the value itself")
	case at.Parts[0].Member != "":
		placed = o.member(id, at.Parts[0].Member)
	default:
		if o.server.Get(id, "") == nil {
			o.server.Put(id, "", arrayOf(zeroOf(dataType), 1))
		}
		placed = o.element(id, at.Parts[0].Range())
	}
	placed.dataType = dataType
	o.cells[at.String()] = placed
	return placed, placed.set(zeroOf(dataType))
}

func (o *opcuaSimulator) variable(id *ua.NodeID) cell {
	return cell{
		get: func() any { return o.server.Get(id, "") },
		set: func(raw any) error {
			o.server.Put(id, "", raw)
			return nil
		},
	}
}

func (o *opcuaSimulator) element(id *ua.NodeID, index string) cell {
	return cell{
		get: func() any {
			value := reflect.ValueOf(o.server.Get(id, index))
			for value.Kind() == reflect.Slice { // A client writes one level for each dimension.
				value = value.Index(0)
			}
			return value.Interface()
		},
		set: func(raw any) error {
			o.server.Put(id, index, arrayOf(raw, 1))
			return nil
		},
	}
}

func (o *opcuaSimulator) member(id *ua.NodeID, name string) cell {
	structure := o.structures[id.String()]
	if structure == nil {
		// Types get the highest numbers, which manifests are unlikely to use.
		number := math.MaxUint32 - 2*uint32(len(o.structures))
		structure = &opcuatest.Structure{Type: number, Encoding: number - 1}
		o.structures[id.String()] = structure
	}
	i := len(structure.Members)
	structure.Members = append(structure.Members, opcuatest.Member{Name: name})
	return cell{
		get: func() any { return structure.Members[i].Value },
		set: func(raw any) error {
			structure.Members = slices.Clone(structure.Members) // The server may be sending the previous ones.
			structure.Members[i].Value = raw
			o.server.Put(id, "", *structure)
			return nil
		},
	}
}

// arrayOf returns an array with a first element.
func arrayOf(first any, length int) any {
	array := reflect.MakeSlice(reflect.SliceOf(reflect.TypeOf(first)), length, length)
	array.Index(0).Set(reflect.ValueOf(first))
	if data, ok := array.Interface().([]byte); ok {
		return ua.ByteArray(data) // A []byte would be a ByteString.
	}
	return array.Interface()
}

func nodeID(n address.NodeID) *ua.NodeID {
	switch n.Kind {
	case 's':
		return ua.NewStringNodeID(n.Namespace, n.Text)
	case 'g':
		return ua.NewGUIDNodeID(n.Namespace, n.Text)
	case 'b':
		return ua.NewByteStringNodeID(n.Namespace, []byte(n.Text))
	default:
		return ua.NewNumericNodeID(n.Namespace, n.Number)
	}
}
