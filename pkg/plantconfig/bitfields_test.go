package plantconfig

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: F-09
func TestBitFieldsAndBCDLimitTheirTags(t *testing.T) {
	spec := modbusAt("tcp://plc")
	spec.Channels = []v1alpha1.Channel{
		{Name: "status", Address: "holding:0", DataType: v1alpha1.DataTypeUint32},
		{Name: "preset", Address: "holding:2", DataType: v1alpha1.DataTypeBCD16},
	}
	tenths := &v1alpha1.Scaling{Factor: new(0.1)}
	for _, c := range []struct {
		tag  v1alpha1.Tag
		rule string
	}{
		{v1alpha1.Tag{Channel: "status.20-22", SafeValue: new("7")}, ""},
		{v1alpha1.Tag{Channel: "status.20-22", SafeValue: new("8")}, "0 to 7"},
		{v1alpha1.Tag{Channel: "status.4-6", SafeValue: new("0.7"), Scaling: tenths}, ""},
		{v1alpha1.Tag{Channel: "status.4-6", SafeValue: new("0.8"), Scaling: tenths}, "0 to 7"},
		{v1alpha1.Tag{Channel: "status.14-17"}, "must end at bit 15"},
		{v1alpha1.Tag{Channel: "status.4-6", Role: v1alpha1.TagRoleWatchdog}, "bit field"},
		{v1alpha1.Tag{Address: "holding:3.6-4"}, "lowest and then"},
		{v1alpha1.Tag{Address: "holding:3.6-16"}, "0 to 15"},
		{v1alpha1.Tag{Address: "holding:3.4-6", DataType: v1alpha1.DataTypeInt16}, "must be uint16"},
		{v1alpha1.Tag{Channel: "preset", SafeValue: new("9999")}, ""},
		{v1alpha1.Tag{Channel: "preset", SafeValue: new("10000")}, "0 to 9999"},
		{v1alpha1.Tag{Channel: "preset", NoValue: []string{"0x9999"}}, "decimal number"},
		{v1alpha1.Tag{Channel: "preset.0-3"}, "only a part"},
	} {
		c.tag.Name = "out"
		c.tag.Access = v1alpha1.AccessReadWrite
		errs := ChannelsOf(&spec).Check(&c.tag, nil)
		if c.rule == "" {
			assert.Empty(t, errs)
		} else {
			assert.ErrorContains(t, errs.ToAggregate(), c.rule)
		}
	}
}
