package opcua

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// describe reads the attributes of variables and returns them as channels.
func describe(ctx context.Context, b *browser, all []variable) ([]driver.ChannelInfo, error) {
	// Request three attributes for each variable. The replies have the same order, so those of all[i] begin at index 3*i.
	const perVariable = 3
	attributes := make([]attribute, 0, perVariable*len(all))
	for i := range all {
		for _, id := range [perVariable]ua.AttributeID{ua.AttributeIDDataType, ua.AttributeIDValueRank, ua.AttributeIDUserAccessLevel} {
			attributes = append(attributes, attribute{node: all[i].node, id: id})
		}
	}
	samples, err := b.attributes(ctx, attributes)
	if err != nil {
		return nil, err
	}
	types, err := b.types(ctx, samples, perVariable)
	if err != nil {
		return nil, err
	}

	items := make([]driver.ChannelInfo, len(all))
	// The sizes of arrays need a second request. dimensions[n] is the attribute with the size of items[arrays[n]].
	var arrays []int
	var ranks []int32
	var dimensions []attribute
	for i := range all {
		item := &items[i]
		item.Name = all[i].path
		item.Address = all[i].node.Address(b.session.namespaces())
		dataType := samples[perVariable*i]
		valueRank := samples[perVariable*i+1]
		access := samples[perVariable*i+2]
		if dataType.bad() {
			m := statusError(dataType.status)
			item.Problem = m.Reason
			item.Message = m.Err.Error()
		}
		if id, ok := dataType.value.(nodeID); ok {
			item.DataType = types[id].channelType
			item.DeviceType = types[id].name
		}
		if declared := all[i].declared; declared != nil {
			item.Declared = true
			item.Name = declared.Name
			item.DataType = cmp.Or(declared.DataType, item.DataType)
		}
		// A ValueRank of -1 means a single value, and 0 or more means an array. Other ranks allow both, so Count stays 0.
		const scalar = -1
		if rank, ok := valueRank.value.(int32); ok && rank == scalar {
			item.Count = 1
		} else if ok && rank >= 0 {
			arrays = append(arrays, i)
			ranks = append(ranks, rank)
			dimensions = append(dimensions, attribute{node: all[i].node, id: ua.AttributeIDArrayDimensions})
		}
		if level, ok := access.value.(byte); ok {
			const readAndWriteBits = 0b11
			item.Access = accessLevels[level&readAndWriteBits]
		}
	}
	if samples, err = b.attributes(ctx, dimensions); err != nil {
		return nil, err
	}
	for i, s := range samples {
		item := &items[arrays[i]]
		item.Count = elements(s)
		if item.DeviceType != "" {
			item.DeviceType = driver.ArrayType(item.DeviceType, lengths(s, ranks[i]))
		}
		if all[arrays[i]].hasElementNodes && item.Problem == "" {
			item.Problem = driver.ReasonElementsListed
			item.Message = "the server has a node for each element, and may not count them from 0: use those nodes"
		}
	}
	return items, b.units(ctx, all, items)
}

// accessLevels has the user's access for the bits CurrentRead and CurrentWrite of UserAccessLevel.
var accessLevels = [...]driver.Access{1: driver.AccessRead, 2: driver.AccessWrite, 3: driver.AccessReadWrite}

// elements returns the product of an array's dimensions, or 0 if one of them is variable.
func elements(dimensions sample) int {
	sizes, _ := dimensions.value.([]any)
	if len(sizes) == 0 {
		return 0
	}
	product := uint64(1)
	for _, size := range sizes {
		n, _ := size.(uint32)
		if product *= uint64(n); product > math.MaxInt32 {
			return 0
		}
	}
	return int(product)
}

// lengths returns an array's dimensions, with 0 for an unknown length. The rank 0 allows any number of dimensions.
func lengths(dimensions sample, rank int32) []uint32 {
	const maxRank = 8
	sizes, _ := dimensions.value.([]any)
	out := make([]uint32, min(max(int(rank), len(sizes), 1), maxRank))
	for i := range min(len(sizes), len(out)) {
		out[i], _ = sizes[i].(uint32)
	}
	return out
}

// dataType is a server's data type with the matching channel type.
type dataType struct {
	channelType driver.DataType
	name        string
}

// types resolves the data types of variables. Each variable has perVariable samples in a row, and the first one is its data type.
func (b *browser) types(ctx context.Context, samples []sample, perVariable int) (map[nodeID]dataType, error) {
	types := map[nodeID]dataType{}
	for group := range slices.Chunk(samples, perVariable) {
		if id, ok := group[0].value.(nodeID); ok {
			types[id] = dataType{}
		}
	}
	ids := slices.Collect(maps.Keys(types))
	builtins, err := b.builtins(ctx, ids)
	if err != nil {
		return nil, err
	}
	var names []attribute
	for _, id := range ids {
		// The names of the built-in types are known. DiagnosticInfo is the last of them. Ask the server for the names of all other types.
		if n, ok := builtinOf(id); ok && id.Number <= uint32(ua.TypeIDDiagnosticInfo) {
			types[id] = dataType{channelType: builtinTypes[n].channelType, name: typeName(n)}
		} else {
			names = append(names, attribute{node: id, id: ua.AttributeIDBrowseName})
		}
	}
	named, err := b.attributes(ctx, names)
	if err != nil {
		return nil, err
	}
	for i, s := range named {
		id := names[i].node
		name, _ := s.value.(string)
		name = cmp.Or(name, id.Address(b.session.namespaces()))
		types[id] = dataType{channelType: builtinTypes[builtins[id]].channelType, name: printable(name)}
	}
	return types, nil
}
