package opcua

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
)

func arrayHeader(t ua.TypeID, length uint32) []byte {
	return binary.LittleEndian.AppendUint32([]byte{ua.VariantArrayValues | byte(t)}, length)
}

func TestDecoderAcceptsLongAndEmptyArrays(t *testing.T) {
	for name, value := range map[string][]byte{
		"long array":   append(arrayHeader(ua.TypeIDByte, 1<<16), make([]byte, 1<<16)...),
		"empty matrix": slices.Concat(arrayHeader(ua.TypeIDByte|ua.VariantArrayDimensions, 0), []byte{2, 0, 0, 0}, make([]byte, 8)),
	} {
		d := decoder{b: value}
		d.variant(0)
		assert.NoError(t, d.err, name)
	}
}

func TestReadRequestAllocatesNothingPerNode(t *testing.T) {
	const nodes = 1000
	var request readRequest
	for n := range uint32(nodes) {
		request.attributes = append(request.attributes, attribute{node: numeric(n)})
	}
	assert.Less(t, testing.AllocsPerRun(1, func() { _, _ = encode(request, nil, 0, 0) }), float64(nodes))
}
