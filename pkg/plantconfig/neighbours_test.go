package plantconfig

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
)

func withWriteQuirks(c *v1alpha1.ModbusConnection) {
	c.BitWrite = v1alpha1.ModbusBitWriteReadModifyWrite
	c.WriteBlocks = []v1alpha1.ModbusWriteBlock{
		{Address: "holding:10", Count: 3, Constants: []v1alpha1.ModbusConstant{{Address: "holding:12", Value: new(int32(1))}}},
	}
}

func fittingOutput(tag *v1alpha1.Tag) {
	switch {
	case strings.HasSuffix(tag.Address, ".low"):
		tag.DataType = v1alpha1.DataTypeUint8
	case strings.Contains(tag.Address, "."), strings.HasPrefix(tag.Address, "coil"):
		tag.DataType = ""
	}
	tag.SafeValue = new("0")
}

// Req: F-09
func TestRewrittenNeighboursBelongToOneUnit(t *testing.T) {
	for _, c := range []struct {
		name, first, second, unit, module string
		conflicts                         int
	}{
		{"block of two Units", "holding:10", "holding:11", "b", "quirks", 1},
		{"block of one Unit", "holding:10", "holding:11", "a", "quirks", 0},
		{"block through two modules", "holding:10", "holding:11", "a", "plain", 1},
		{"constant of a block", "holding:10", "holding:12", "b", "plain", 1},
		{"after a block", "holding:10", "holding:13", "b", "quirks", 0},
		{"one register of a block", "holding:10", "holding:10", "a", "quirks", 1},
		{"bits of two Units", "holding:1.0", "holding:1.1", "b", "quirks", 1},
		{"bits of one Unit", "holding:1.0", "holding:1.1", "a", "quirks", 0},
		{"bit by function 22", "holding:1.0", "holding:1.1", "b", "plain", 1},
		{"bit in a byte", "holding:1.low", "holding:1.3", "a", "quirks", 1},
	} {
		x := NewIndex()
		x.Update(nil, module("quirks", modbusAt("tcp://plc", withWriteQuirks)))
		x.Update(nil, module("plain", modbusAt("tcp://plc")))
		older := writer("a", 1, "quirks", c.first, fittingOutput)
		newer := writer("b", 2, c.module, c.second, fittingOutput)
		newer.Spec.UnitRef.Name = c.unit
		x.Update(nil, older)
		assert.Len(t, x.Conflicts(newer), c.conflicts, c.name)
		x.Update(nil, newer)
		assert.Len(t, x.Conflicts(older), c.conflicts, c.name)
		taken := x.TakenOutputs(types.NamespacedName{Namespace: ns, Name: c.unit}, func(string) bool { return false })
		assert.Len(t, taken, c.conflicts, c.name)
		x.Update(older, nil)
		x.Update(newer, nil)
		assert.Empty(t, x.outputs.writers, c.name)
	}
}

// Req: F-09
func TestImpossibleRewritesInvalidateTheTag(t *testing.T) {
	spec := modbusAt("tcp://plc", withWriteQuirks)
	spec.Channels = []v1alpha1.Channel{{Name: "command", Address: "holding:11", DataType: "uint16", Access: v1alpha1.AccessWrite}}
	for want, tag := range map[string]v1alpha1.Tag{
		"has a constant":           {Address: "holding:12", DataType: "uint16", Access: v1alpha1.AccessReadWrite},
		"only partly in the block": {Address: "holding:9", Access: v1alpha1.AccessReadWrite, DataType: v1alpha1.DataTypeInt32},
		"declare constants":        {Address: "holding:10", DataType: "uint16", Access: v1alpha1.AccessReadWrite},
		"write the whole register": {Address: "holding:1.2", Access: v1alpha1.AccessWrite},
	} {
		tag.Name = "out"
		assert.ErrorContains(t, ChannelsOf(&spec).Check(&tag, nil).ToAggregate(), want)
	}
}

// Req: F-09
func TestWriteSettingsChangePlanButKeepState(t *testing.T) {
	tags := tagsOf(writer("a", 1, "m", "holding:10", fittingOutput))
	digest := func(spec *v1alpha1.IOModuleSpec) string {
		return Config{Tags: tags}.HoldPlan(func(string) *v1alpha1.IOModuleSpec { return spec }).Digest
	}
	before := modbusAt("tcp://plc", withWriteQuirks)
	assert.Equal(t, digest(&before), digest(before.DeepCopy()))
	target := protocol.NetworkOf(&before).WriteTarget
	for name, edit := range map[string]func(*v1alpha1.ModbusConnection){
		"coils":     func(c *v1alpha1.ModbusConnection) { c.CoilWriteFunction = new(int32(15)) },
		"registers": func(c *v1alpha1.ModbusConnection) { c.RegisterWriteFunction = new(int32(16)) },
		"bits":      func(c *v1alpha1.ModbusConnection) { c.BitWrite = "" },
		"constant":  func(c *v1alpha1.ModbusConnection) { *c.WriteBlocks[0].Constants[0].Value = 2 },
	} {
		after := modbusAt("tcp://plc", withWriteQuirks, edit)
		assert.NotEqual(t, digest(&before), digest(&after), name)
		assert.NotEqual(t, target(&before), target(&after), name)
		assert.NotEmpty(t, difference.Describe(before, after), name)
		assert.True(t, SameDevice(&before, &after), name)
	}
}

// Req: F-09
func TestLaterBlockGetsOneOwner(t *testing.T) {
	plain := module("m", modbusAt("tcp://plc"))
	plain.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "p"}
	edited := plain.DeepCopy()
	withWriteQuirks(edited.Spec.Modbus)
	profile := &v1alpha1.DeviceProfile{}
	profile.Namespace = ns
	profile.Name = "p"
	profile.Spec.Protocol = v1alpha1.ProtocolModbus
	profile.Spec.Modbus = &v1alpha1.ModbusSettings{WriteBlocks: edited.Spec.Modbus.WriteBlocks}
	for name, addBlock := range map[string]func(*Index){
		"module":  func(x *Index) { x.Update(plain, edited) },
		"profile": func(x *Index) { x.Update(nil, profile) },
	} {
		x := NewIndex()
		x.Update(nil, plain)
		newer := writer("b", 2, "m", "holding:11", fittingOutput)
		newer.Spec.UnitRef.Name = "b"
		x.Update(nil, writer("a", 1, "m", "holding:10", fittingOutput))
		x.Update(nil, newer)
		assert.Empty(t, x.Conflicts(newer), name)
		addBlock(x)
		assert.Len(t, x.Conflicts(newer), 1, name)
		assert.Len(t, x.TakenOutputs(types.NamespacedName{Namespace: ns, Name: "b"}, func(string) bool { return false }), 1, name)
	}
}
