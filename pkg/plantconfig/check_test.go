package plantconfig

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func text(value any) string { return fmt.Sprint(value) }

func between(low, high float64) *v1alpha1.ValueRange {
	return &v1alpha1.ValueRange{Low: &low, High: &high}
}

// Req: P-14, F-01, F-03
func TestCheckTag(t *testing.T) {
	modbus := modbusAt("tcp://192.0.2.1")
	tenth := &v1alpha1.Scaling{Factor: new(0.1)}
	modbus.Channels = []v1alpha1.Channel{
		{Name: "level", Address: "holding:1", DataType: v1alpha1.DataTypeUint16, Access: v1alpha1.AccessRead},
		{Name: "flow", Address: "holding:2", DataType: "uint16", Range: between(0, 80)},
		{Name: "heat", Address: "holding:3", DataType: v1alpha1.DataTypeInt16, Range: between(0, 150), Scaling: tenth},
		{Name: "power", Address: "holding:4", DataType: v1alpha1.DataTypeInt16, ScaleFrom: "power_SF", NoValue: []string{"0x8000"}},
		{Name: "power_SF", Address: "holding:5", DataType: v1alpha1.DataTypeInt16},
		{Name: "mode", Address: "holding:6", DataType: v1alpha1.DataTypeUint16, Texts: map[string]string{"0": "Off", "3": "Running"}},
		{Name: "command", Address: "holding:7", DataType: v1alpha1.DataTypeUint16, Access: v1alpha1.AccessWrite},
		{Name: "open", Address: "coil:0", DataType: v1alpha1.DataTypeBool},
		{Name: "temperatures", Address: "holding:20", DataType: v1alpha1.DataTypeInt16, Count: ptr.To[int32](4)},
		{Name: "counters", Address: "holding:50", DataType: v1alpha1.DataTypeUint32, Count: ptr.To[int32](4)},
		{Name: "model", Address: "holding:30", DataType: v1alpha1.DataTypeString, Count: ptr.To[int32](4)},
	}
	slowLine := *modbus.DeepCopy()
	slowLine.Modbus.RequestDelay = &scalar.Duration{Duration: 500 * time.Millisecond}
	serialLine := *modbus.DeepCopy()
	serialLine.Modbus.Framing = v1alpha1.ModbusFramingRTU
	refreshed := v1alpha1.Tag{Channel: "heat", Access: v1alpha1.AccessReadWrite, RefreshPeriod: &scalar.Duration{Duration: 2 * time.Second}}
	opcua := opcuaAt("opc.tcp://h")
	ethernetip := ethernetipAt("tcp://h", "")
	s7 := v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolS7, S7: &v1alpha1.S7Connection{Endpoint: "tcp://h"}}
	s7.Channels = []v1alpha1.Channel{
		{Name: "batch", Address: "DB1.DBB10", DataType: v1alpha1.DataTypeString, Count: ptr.To[int32](4)},
		{Name: "level", Address: "DB1.DBW0", DataType: v1alpha1.DataTypeBCD16, Access: v1alpha1.AccessRead},
	}
	simulation := v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolSimulation,
		Channels: []v1alpha1.Channel{{Name: "pump", Address: "pump", DataType: v1alpha1.DataTypeBool}},
	}
	const readWrite = v1alpha1.AccessReadWrite
	for _, tc := range []struct {
		name string
		spec v1alpha1.IOModuleSpec
		tag  v1alpha1.Tag
		// member is the field of the error, if there is one.
		member string
	}{
		{"a register", modbus, v1alpha1.Tag{Address: "holding:17", DataType: v1alpha1.DataTypeFloat32, Access: readWrite}, ""},
		{"reference number without addressing reference", modbus, v1alpha1.Tag{Address: "40001"}, "address"},
		{"an address of another protocol", modbus, v1alpha1.Tag{Address: "ns=2;i=5"}, "address"},
		{"a table that cannot be written", modbus, v1alpha1.Tag{Address: "input:0", DataType: "uint16", Access: readWrite}, "access"},
		{"a number in a table of bits", modbus, v1alpha1.Tag{Address: "coil:7", DataType: v1alpha1.DataTypeUint16}, "dataType"},
		{"after the end of the table", modbus, v1alpha1.Tag{Address: "holding:65535", DataType: v1alpha1.DataTypeUint32}, "address"},
		{"a NodeId", opcua, v1alpha1.Tag{Address: "ns=2;s=Boiler.Pressure"}, ""},
		{"invalid NodeId", opcua, v1alpha1.Tag{Address: "holding:1"}, "address"},
		{"a tag of a controller", ethernetip, v1alpha1.Tag{Address: "Program:Main.Level"}, ""},
		{"invalid tag of a controller", ethernetip, v1alpha1.Tag{Address: "ns=2;i=5"}, "address"},
		{"a simulated channel", simulation, v1alpha1.Tag{Address: "pump"}, ""},
		{"a channel that the simulation does not have", simulation, v1alpha1.Tag{Address: "valve"}, "address"},
		{"a channel", modbus, v1alpha1.Tag{Channel: "level"}, ""},
		{"a name with a typo", modbus, v1alpha1.Tag{Channel: "temprature"}, "channel"},
		{"after the end of an array", modbus, v1alpha1.Tag{Channel: "temperatures[4]"}, "channel"},
		{"a STRING", s7, v1alpha1.Tag{Channel: "batch", Access: readWrite, SafeValue: new("Grün")}, ""},
		{"too long for a STRING", s7, v1alpha1.Tag{Channel: "batch", Access: readWrite, SafeValue: new("Stopped")}, "safeValue"},
		{"a byte without a type", s7, v1alpha1.Tag{Address: "MB0"}, "dataType"},
		{"read-only in another notation", s7, v1alpha1.Tag{Address: "%vw0", Access: readWrite}, "access"},
		{"a whole array", modbus, v1alpha1.Tag{Channel: "temperatures"}, "channel"},
		{"a whole array by its address", modbus, v1alpha1.Tag{Address: "holding:20"}, "address"},
		{"an element by its address", modbus, v1alpha1.Tag{Address: "holding:20[3]"}, ""},
		{"after the end of an array by its address", modbus, v1alpha1.Tag{Address: "holding:20[4]"}, "address"},
		{"a text", modbus, v1alpha1.Tag{Channel: "model", Access: readWrite, SafeValue: new("Stopped!")}, ""},
		{
			"a text that is too long", modbus, v1alpha1.Tag{Channel: "model", Access: readWrite, SafeValue: new("Stopped by HOLD")},
			"safeValue",
		},
		{"a text without its length", modbus, v1alpha1.Tag{Address: "holding:40", DataType: v1alpha1.DataTypeString}, "count"},
		{"a bit", modbus, v1alpha1.Tag{Address: "holding:40.3", Access: readWrite, SafeValue: new("0")}, ""},
		{"a number for a bit", modbus, v1alpha1.Tag{Address: "holding:40.3", Access: readWrite, SafeValue: new("2")}, "safeValue"},
		{"a byte", modbus, v1alpha1.Tag{Address: "holding:40.high", DataType: "uint8", Access: readWrite, SafeValue: new("255")}, ""},
		{"a number for a byte", modbus,
			v1alpha1.Tag{Address: "holding:40.high", DataType: "uint8", Access: readWrite, SafeValue: new("256")}, "safeValue"},
		{
			"a byte of a channel", modbus,
			v1alpha1.Tag{Channel: "mode.low", DataType: v1alpha1.DataTypeInt8, Access: readWrite, SafeValue: new("-128")}, "",
		},
		{
			"a number for a byte of a channel", modbus,
			v1alpha1.Tag{Channel: "mode.low", DataType: v1alpha1.DataTypeInt8, Access: readWrite, SafeValue: new("200")}, "safeValue",
		},
		{"a byte of a coil", modbus, v1alpha1.Tag{Channel: "open.low"}, "channel"},
		{"a byte of an element", modbus, v1alpha1.Tag{Address: "holding:50[1].low", DataType: v1alpha1.DataTypeUint8}, "address"},
		{
			"a byte in a SINT", ethernetip,
			v1alpha1.Tag{Address: "Mode", DataType: v1alpha1.DataTypeInt8, Access: readWrite, SafeValue: new("128")}, "safeValue",
		},
		{"half of a text", modbus, v1alpha1.Tag{Address: "holding:31", DataType: "uint16", Access: readWrite}, "address"},
		{"half of a text, read-only", modbus, v1alpha1.Tag{Address: "holding:31", DataType: "uint16"}, ""},
		{"element of a single value", modbus, v1alpha1.Tag{Channel: "heat[1]"}, "channel"},
		{"a channel that is only read", modbus, v1alpha1.Tag{Address: "holding:1", Access: readWrite}, "access"},
		{"a channel that is only written", modbus, v1alpha1.Tag{Channel: "command"}, "access"},
		{"a narrower range", modbus, v1alpha1.Tag{Channel: "flow", Access: readWrite, Range: between(10, 80)}, ""},
		{"a wider range", modbus, v1alpha1.Tag{Channel: "flow", Access: readWrite, Range: between(0, 81)}, "range.high"},
		{
			"a range with an open end", modbus,
			v1alpha1.Tag{Channel: "flow", Access: readWrite, Range: &v1alpha1.ValueRange{Low: new(10.)}}, "",
		},
		{"a safe value outside", modbus, v1alpha1.Tag{Channel: "flow", Access: readWrite, SafeValue: new("81")}, "safeValue"},
		{
			"other notation of the address", modbus, v1alpha1.Tag{Address: "holding:02", Access: readWrite, SafeValue: new("81")},
			"safeValue",
		},
		{
			"a safe value in the units of the channel", modbus, v1alpha1.Tag{Channel: "heat", Access: readWrite, SafeValue: new("150")},
			"",
		},
		{
			"a raw safe value", modbus,
			v1alpha1.Tag{Channel: "heat", Access: readWrite, Scaling: &v1alpha1.Scaling{}, SafeValue: new("1500")}, "",
		},
		{
			"a raw safe value outside", modbus,
			v1alpha1.Tag{Channel: "heat", Access: readWrite, Scaling: &v1alpha1.Scaling{}, SafeValue: new("1600")}, "safeValue",
		},
		{
			"a safe value outside the channel's type", modbus, v1alpha1.Tag{Channel: "mode", Access: readWrite, SafeValue: new("70000")},
			"safeValue",
		},
		{
			"a safe value of an unknown channel", modbus,
			v1alpha1.Tag{Address: "holding:90", DataType: "uint16", Access: readWrite, SafeValue: new("65535")}, "",
		},
		{
			"a safe value that a register cannot hold", modbus,
			v1alpha1.Tag{Address: "holding:90", DataType: "uint16", Access: readWrite, SafeValue: new("99999")}, "safeValue",
		},
		{"a text as a safe value", modbus, v1alpha1.Tag{Channel: "mode", Access: readWrite, SafeValue: new("Off")}, "safeValue"},
		{"a value that the device scales", modbus, v1alpha1.Tag{Channel: "power"}, ""},
		{"a value that the device scales is written", modbus, v1alpha1.Tag{Channel: "power", Access: readWrite}, "scaleFrom"},
		{"tag with its own scaling", modbus, v1alpha1.Tag{Channel: "power", Access: readWrite, Scaling: tenth, SafeValue: new("0")}, ""},
		{"tag with its own scaleFrom", modbus, v1alpha1.Tag{Channel: "level", ScaleFrom: "power_SF"}, ""},
		{"a scaleFrom that is a bool", modbus, v1alpha1.Tag{Channel: "level", ScaleFrom: "open"}, "scaleFrom"},
		{"a scaleFrom that does not exist", modbus, v1alpha1.Tag{Channel: "level", ScaleFrom: "powr_SF"}, "scaleFrom"},
		{"a type that has no scale", modbus, v1alpha1.Tag{Channel: "heat", DataType: v1alpha1.DataTypeBool}, ""},
		{"a noValue outside the tag's type", modbus, v1alpha1.Tag{Channel: "level", NoValue: []string{"-1"}}, "noValue[0]"},
		{
			"a watchdog with the type of its channel", modbus,
			v1alpha1.Tag{Channel: "heat", Access: readWrite, Role: v1alpha1.TagRoleWatchdog}, "",
		},
		{"a refresh", modbus, refreshed, ""},
		{"a refresh that is faster than the line", slowLine, refreshed, "refreshPeriod"},
		{"a refresh that cannot wait for a lost reply", serialLine, refreshed, "refreshPeriod"},
		{"an alarm", modbus, v1alpha1.Tag{Channel: "flow", Alarm: &v1alpha1.TagAlarm{High: new(70.)}}, ""},
		{"an alarm of a text", modbus, v1alpha1.Tag{Channel: "model", Alarm: &v1alpha1.TagAlarm{High: new(70.)}}, "alarm.high"},
		{"a limit of a bit", modbus, v1alpha1.Tag{Address: "coil:900", Alarm: &v1alpha1.TagAlarm{High: new(0.)}}, "alarm.high"},
		{"a fault bit", modbus, v1alpha1.Tag{Address: "coil:900", Alarm: &v1alpha1.TagAlarm{In: []string{"true"}}}, ""},
		{"a code of a bit", modbus, v1alpha1.Tag{Address: "coil:900", Alarm: &v1alpha1.TagAlarm{In: []string{"7"}}}, "alarm.in[0]"},
		{"a watchdog without a type", opcua, v1alpha1.Tag{Address: "i=5", Access: readWrite, Role: v1alpha1.TagRoleWatchdog}, "dataType"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			errs := ChannelsOf(&tc.spec).Check(&tc.tag, field.NewPath("tag"))
			if tc.member == "" {
				assert.Empty(t, errs)
				return
			}
			require.Len(t, errs, 1)
			assert.Equal(t, "tag."+tc.member, errs[0].Field)
			golden.Record(t, errs[0].Error())
		})
	}
}

// Req: F-01
func TestResolveTag(t *testing.T) {
	spec := modbusAt("tcp://192.0.2.1")
	tenth := &v1alpha1.Scaling{Factor: new(0.1)}
	texts := map[string]string{"1": "On"}
	spec.Channels = []v1alpha1.Channel{
		{
			Name:            "heat",
			Address:         "holding:3",
			DataType:        "int16",
			Count:           ptr.To[int32](4),
			WordOrder:       "CDAB",
			Access:          "ReadWrite",
			Scaling:         tenth,
			EngineeringUnit: "°C",
			NoValue:         []string{"0x8000"},
			Texts:           texts,
		},
		{Name: "heat[0]", Address: "holding:90", DataType: "float32"},
		{Name: "power", Address: "holding:4", DataType: "int16", ScaleFrom: "power.SF"},
		{Name: "power.SF", Address: "holding:5", DataType: "int16"},
		{Name: "status", Address: "holding:6", DataType: "uint32", Scaling: tenth},
	}
	for _, tc := range []struct {
		name string
		tag  Tag
		want string
	}{
		{"all settings except access", Tag{Channel: "heat"}, "holding:3 int16 4 CDAB Read 0.1 °C [0x8000] 1"},
		{"by the address", Tag{Address: "holding:3"}, "holding:3 int16 4 CDAB Read 0.1 °C [0x8000] 1"},
		{
			"all settings overridden",
			Tag{
				Channel:   "heat",
				DataType:  "uint16",
				Count:     ptr.To[int32](1),
				WordOrder: "ABCD",
				Access:    "ReadWrite",
				Scaling:   &v1alpha1.Scaling{},
				Unit:      "K",
				NoValue:   []string{"0"},
				Texts:     map[string]string{"1": "a", "2": "b"},
			}, "holding:3 uint16 1 ABCD ReadWrite 1 K [0] 2",
		},
		{"an element", Tag{Channel: "heat[2]"}, "holding:5 int16 0 CDAB Read 0.1 °C [0x8000] 1"},
		{"exact name instead of an element", Tag{Channel: "heat[0]"}, "holding:90 float32 0 ABCD Read 1  [] 0"},
		{"a bit", Tag{Channel: "heat[2].5"}, "holding:5.5 bool 0 CDAB Read 1  [] 0"},
		{"a bit of the high word", Tag{Channel: "status.20"}, "holding:6.4 bool 0 ABCD Read 1  [] 0"},
		{"a name with a dot", Tag{Channel: "power.SF"}, "holding:5 int16 0 ABCD Read 1  [] 0"},
		{"an element by its address", Tag{Address: "holding:3[2]"}, "holding:5 int16 0 CDAB Read 0.1 °C [0x8000] 1"},
		{"an element of another type", Tag{Address: "holding:3[2]", DataType: "float32"}, "holding:3[2] float32 0 ABCD Read 1  [] 0"},
		{"a bit without a type", Tag{Address: "holding:80.3"}, "holding:80.3 bool 0 ABCD Read 1  [] 0"},
		{"a power of ten", Tag{Channel: "power"}, "holding:4 int16 0 ABCD Read 1  [] 0 power.SF"},
		{"a scaling instead of a power of ten", Tag{Channel: "power", Scaling: tenth}, "holding:4 int16 0 ABCD Read 0.1  [] 0"},
		{"a type without a scale", Tag{Channel: "heat", DataType: "bool"}, "holding:3 bool 4 CDAB Read 1 °C [] 1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r, wrong := ChannelsOf(&spec).Resolve(&tc.tag)
			have := strings.TrimSpace(
				strings.Join([]string{r.Address, string(r.DataType), text(ptr.Deref(r.Count, 0)), string(r.WordOrder), string(r.Access),
					text(ScalingOf(r.Scaling).ScaleFloat(1, 64, 0)), r.EngineeringUnit,
					text(r.NoValue), text(len(r.Texts)), r.ScaleFrom}, " "))
			assert.Nil(t, wrong)
			assert.Equal(t, tc.want, have)
		})
	}
}

// Req: F-01, F-02
func TestResolvePartsOfChannels(t *testing.T) {
	plc := ethernetipAt("tcp://h", "")
	plc.Channels = []v1alpha1.Channel{
		{Name: "motors", Address: "Motors", EngineeringUnit: "rpm"},
		{Name: "assembly", Address: "4/100/3", DataType: "int16", Count: ptr.To[int32](8)},
	}
	for channel, want := range map[string]string{
		"motors[2].Speed": "Motors[2].Speed", "assembly.5": "4/100/3.5", "assembly[2]": "", "assembly[8]": "", "motor": "",
	} {
		r, wrong := ChannelsOf(&plc).Resolve(&Tag{Channel: channel})
		assert.Equal(t, want != "", wrong == nil, channel)
		assert.Equal(t, want, r.Address, channel)
		if strings.Contains(channel, ".Speed") {
			assert.Empty(t, r.EngineeringUnit, channel)
		}
	}
}

// Req: F-02
func TestUnreadablePartsOfChannels(t *testing.T) {
	channels := ChannelsOf(&v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolEtherNetIP, Channels: []v1alpha1.Channel{
		{Name: "temps", Address: "Temps", Count: ptr.To[int32](4)},
		{Name: "status", Address: "4/100/3", DataType: v1alpha1.DataTypeUint16},
	}})
	for _, name := range []string{"temps[3]", "status.3", "declared-later"} {
		assert.Empty(t, channels.CheckAddress(&v1alpha1.Tag{Channel: name}, field.NewPath("tag")), name)
	}
	assert.NotEmpty(t, channels.CheckAddress(&v1alpha1.Tag{Channel: "status", WordOrder: "CDAB"}, nil), "a setting of registers")
	for _, name := range []string{"temps", "temps[4]", "status[1]", "status.Speed"} {
		errs := channels.CheckAddress(&v1alpha1.Tag{Channel: name}, field.NewPath("tag"))
		assert.ErrorContains(t, errs.ToAggregate(), "tag.channel", name)
	}
}

// Req: F-02
func TestRefusedValueNamesDeclaredRange(t *testing.T) {
	tag := &v1alpha1.Tag{
		Address: "holding:0", DataType: v1alpha1.DataTypeUint16, Access: v1alpha1.AccessReadWrite,
		Range: &v1alpha1.ValueRange{Low: new(0.), High: new(80.)},
	}
	for _, text := range []string{"-1", "81", "70000"} {
		assert.ErrorContains(t, Channels{}.CheckValue(tag, text, nil).ToAggregate(), "must be in the range of the tag: 0 to 80", text)
	}
}
