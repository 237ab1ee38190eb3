package plantconfig

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// meter is the profile of an energy meter.
func meter() *v1alpha1.DeviceProfile {
	return &v1alpha1.DeviceProfile{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "meter"}, Spec: v1alpha1.DeviceProfileSpec{
		Protocol: v1alpha1.ProtocolModbus,
		Modbus: &v1alpha1.ModbusSettings{
			WordOrder: v1alpha1.WordOrderCDAB, Addressing: v1alpha1.ModbusAddressingReference, MaxConnections: ptr.To[int32](1),
		},
		Channels: []v1alpha1.Channel{
			{Name: "power", Address: "30013", DataType: v1alpha1.DataTypeFloat32, EngineeringUnit: "W"},
			{Name: "current", Address: "30007", DataType: v1alpha1.DataTypeFloat32, Count: ptr.To[int32](3), EngineeringUnit: "A"},
			{Name: "reset", Address: "coil:0", Access: v1alpha1.AccessWrite},
		},
	}}
}

func metered(name string, change ...func(*v1alpha1.IOModuleSpec)) *v1alpha1.IOModule {
	module := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name, UID: types.UID(name), Generation: 1}, Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus, ProfileRef: &v1alpha1.DeviceProfileReference{Name: "meter"},
			Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2." + strings.TrimPrefix(name, "m")},
		},
	}
	for _, f := range change {
		f(&module.Spec)
	}
	return module
}

// Req: F-05. Precedence: profile < module < tag.
func TestModuleOverridesItsProfile(t *testing.T) {
	spec := WithProfile(metered("m1"), meter()).Spec
	assert.Equal(t, v1alpha1.WordOrderCDAB, spec.Modbus.WordOrder, "the profile's settings are missing")
	assert.EqualValues(t, 1, *spec.Modbus.MaxConnections, "the profile's settings are missing")
	assert.Len(t, spec.Channels, 3, "the profile's settings are missing")
	resolved, problem := ChannelsOf(&spec).Resolve(&Tag{Channel: "power"})
	assert.Nil(t, problem, "tag of the profile's channel")
	assert.Equal(t, "W", resolved.EngineeringUnit, "tag of the profile's channel")
	assert.Equal(t, v1alpha1.WordOrderCDAB, resolved.WordOrder, "tag of the profile's channel")

	spec = WithProfile(metered("m1", func(spec *v1alpha1.IOModuleSpec) {
		spec.Modbus.WordOrder = v1alpha1.WordOrderABCD
		spec.Modbus.MaxConnections = ptr.To[int32](4)
		spec.Channels = []v1alpha1.Channel{
			{Name: "power", Address: "input:100", DataType: v1alpha1.DataTypeFloat32, EngineeringUnit: "kW"},
			{Name: "door", Address: "discrete:0"},
		}
	}), meter()).Spec
	assert.Equal(t, v1alpha1.WordOrderABCD, spec.Modbus.WordOrder, "the module's settings do not override the profile's")
	assert.EqualValues(t, 4, *spec.Modbus.MaxConnections, "the module's settings do not override the profile's")
	var names []string
	for _, channel := range spec.Channels {
		names = append(names, channel.Name+" "+channel.Address)
	}
	assert.Equal(t, []string{"power input:100", "current 30007", "reset coil:0", "door discrete:0"}, names)
	resolved, problem = ChannelsOf(&spec).Resolve(&Tag{Channel: "power", Unit: "MW"})
	require.Nil(t, problem, "tag that overrides the unit")
	assert.Equal(t, "MW", resolved.EngineeringUnit, "tag that overrides the unit")
	assert.Equal(t, "input:100", resolved.Address, "tag that overrides the unit")
}

// Req: F-05
func TestModuleSwitchesOffWhatItsProfileSwitchesOn(t *testing.T) {
	on := new(true)
	off := new(false)
	for _, tc := range []struct {
		name                  string
		module, profile, want *bool
	}{
		{"neither", nil, nil, nil},
		{"only the profile", nil, on, on},
		{"only the module", on, nil, on},
		{"the module switches off", off, on, off},
		{"the module switches on", on, off, on},
	} {
		t.Run(tc.name, func(t *testing.T) {
			module := metered("m1")
			module.Spec.Modbus.CloseAfterPoll = tc.module
			module.Spec.Modbus.ReadBitsFromZero = tc.module
			profile := meter()
			profile.Spec.Modbus.CloseAfterPoll = tc.profile
			profile.Spec.Modbus.ReadBitsFromZero = tc.profile
			merged := WithProfile(module, profile).Spec.Modbus
			assert.Equal(t, tc.want, merged.CloseAfterPoll, "closeAfterPoll")
			assert.Equal(t, tc.want, merged.ReadBitsFromZero, "readBitsFromZero")

			module.Spec.Protocol = v1alpha1.ProtocolEtherNetIP
			module.Spec.Modbus = nil
			module.Spec.Ethernetip = &v1alpha1.EtherNetIPConnection{IdentityOnly: tc.module}
			profile.Spec = v1alpha1.DeviceProfileSpec{
				Protocol: v1alpha1.ProtocolEtherNetIP, Ethernetip: &v1alpha1.EtherNetIPProfile{IdentityOnly: tc.profile},
			}
			assert.Equal(t, tc.want, WithProfile(module, profile).Spec.Ethernetip.IdentityOnly, "identityOnly")
		})
	}
}

// Req: F-05
func TestModuleInheritsEveryModbusSetting(t *testing.T) {
	for seed := range int64(5) {
		profile := meter()
		filler(seed).Fill(profile.Spec.Modbus)
		profile.Spec.Modbus.Addressing = v1alpha1.ModbusAddressingReference
		assert.Equal(t, *profile.Spec.Modbus, WithProfile(metered("m1"), profile).Spec.Modbus.ModbusSettings, "seed %d", seed)
	}
}

func TestProfileOfAnotherProtocolIsIgnored(t *testing.T) {
	profile := meter()
	profile.Spec.Protocol = v1alpha1.ProtocolOPCUA
	assert.Empty(t, WithProfile(metered("m1"), profile).Spec.Channels)
	assert.Empty(t, WithProfile(metered("m1"), nil).Spec.Modbus.WordOrder, "a missing profile changes the module")
	assert.Nil(t, WithProfile(nil, nil))
}

// Req: F-06
func TestTagsFromMakesReadOnlyTags(t *testing.T) {
	channels := ChannelsOf(&WithProfile(metered("m1"), meter()).Spec)
	added := TagsOf([]Source{
		{ControlModule: "energy", IOModule: "m1", Channels: []string{"*"}, Prefix: "m1/"},
		{ControlModule: "energy", IOModule: "m1", Channels: []string{"p*"}},
		{ControlModule: "energy", IOModule: "gone", Channels: []string{"*"}},
	}, []runtimeapi.TagKey{{ControlModule: "energy", Name: "m1/power"}}, func(module string) Channels {
		if module == "m1" {
			return channels
		}
		return Channels{}
	})
	var names []string
	for tag := range added {
		names = append(names, tag.Name)
		assert.False(t, tag.writes(), "tag %s can be written", tag.Name)
		_, problem := channels.Resolve(&tag)
		assert.Nil(t, problem, "tag %s", tag.Name)
	}
	// The explicit tag replaces the one of the pattern, and a write-only channel has none.
	assert.Equal(t, []string{"m1/current[0]", "m1/current[1]", "m1/current[2]", "power"}, names)
}

// Req: F-06
func TestControlModuleHasAtMostMaxTags(t *testing.T) {
	spec := v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolModbus, Channels: []v1alpha1.Channel{{Name: "r", Address: "holding:0", Count: ptr.To[int32](2000)}},
	}
	// An array of each of thousands of channels would have millions of elements.
	for len(spec.Channels) < 4096 {
		spec.Channels = append(spec.Channels, v1alpha1.Channel{
			Name: fmt.Sprint("r", len(spec.Channels)), Address: "holding:0", Count: ptr.To[int32](2000),
		})
	}
	var sources []Source
	for i := range 7 {
		sources = append(sources, Source{ControlModule: "a", Channels: []string{"*"}, Prefix: strings.Repeat("x", i)})
	}
	assert.Len(t, slices.Collect(TagsOf(sources, nil, func(string) Channels { return ChannelsOf(&spec) })), MaxTags)
}

// Req: F-05
func TestIndexUsesProfilesThatArriveLater(t *testing.T) {
	x := NewIndex()
	writer := func(name string) *v1alpha1.ControlModule {
		return &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name}, Spec: v1alpha1.ControlModuleSpec{
			UnitRef: v1alpha1.UnitReference{Name: "plant"},
			Tags: []v1alpha1.Tag{{
				Name: "reset", IOModuleRef: v1alpha1.IOModuleReference{Name: "m1"}, Channel: "reset", Access: v1alpha1.AccessWrite,
			}},
		}}
	}
	x.Update(nil, metered("m1"))
	x.Update(nil, writer("a"))
	x.Update(nil, writer("b"))
	assert.Empty(t, x.Conflicts(writer("b")))
	assert.Len(t, x.Conflicts(meter()), 1)
	assert.Empty(t, x.Conflicts(writer("b")), "a question about a profile left conflicts")
	assert.Len(t, x.Update(nil, meter()).ControlModules, 2)
	assert.Len(t, x.Conflicts(writer("b")), 1)
	assert.Len(t, x.Module(types.NamespacedName{Namespace: "ns", Name: "m1"}).Spec.Channels, 3, "want those of the profile")
}
