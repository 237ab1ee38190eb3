package plantconfig

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func withHeartbeat(heartbeat v1alpha1.DeviceHeartbeat) *v1alpha1.IOModuleSpec {
	spec := modbusAt("tcp://192.0.2.1")
	spec.Heartbeat = &heartbeat
	spec.Channels = []v1alpha1.Channel{
		{Name: "status", Address: "holding:1", DataType: v1alpha1.DataTypeUint16},
		{Name: "command", Address: "holding:2", Access: v1alpha1.AccessWrite},
		{Name: "zones", Address: "input:0", Count: new(int32(2))},
	}
	return &spec
}

// Req: E-09
func TestHeartbeatMustBeReadable(t *testing.T) {
	for channel, refused := range map[string]bool{
		"status": false, "status.5": false, "zones[1]": false, "state": true, "command": true, "zones": true,
	} {
		spec := withHeartbeat(v1alpha1.DeviceHeartbeat{Channel: channel})
		errs := ChannelsOf(spec).CheckHeartbeat(field.NewPath("heartbeat"))
		if !refused {
			assert.Empty(t, errs, channel)
		} else if assert.Len(t, errs, 1, channel) {
			assert.Equal(t, "heartbeat.channel", errs[0].Field)
		}
		spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "later"}
		assert.Empty(t, ChannelsOf(spec).CheckHeartbeat(field.NewPath("heartbeat")), channel)
	}
}

// Req: E-09
func TestNoTagMayWriteTheHeartbeat(t *testing.T) {
	channels := ChannelsOf(withHeartbeat(v1alpha1.DeviceHeartbeat{Channel: "status.5"}))
	for address, writes := range map[string]bool{"holding:1": true, "holding:1.5": true, "holding:1.6": false, "holding:3": false} {
		tag := &v1alpha1.Tag{Address: address, Access: v1alpha1.AccessRead}
		assert.Empty(t, channels.CheckWritten(tag, nil), address)
		tag.Access = v1alpha1.AccessReadWrite
		assert.Equal(t, writes, len(channels.CheckWritten(tag, nil)) > 0, address)
	}
}

// Req: E-08, E-09
func TestGapsInSupervisionAreFoundFromBothSides(t *testing.T) {
	const (
		twoWatchdogs = "Units dryer, mixer have watchdogs"
		noHeartbeat  = "spec.heartbeat"
	)
	anotherUnitID := func(c *v1alpha1.ModbusConnection) { c.UnitID = new(int32(2)) }
	for name, tc := range map[string]struct {
		spec v1alpha1.IOModuleSpec
		role v1alpha1.TagRole
		unit string
		want string
	}{
		"watchdog at the same device": {modbusAt("tcp://192.0.2.1:502"), v1alpha1.TagRoleWatchdog, "mixer", twoWatchdogs},
		"watchdog of the same Unit":   {modbusAt("tcp://192.0.2.1"), v1alpha1.TagRoleWatchdog, "dryer", ""},
		"watchdog on the same line":   {modbusAt("tcp://192.0.2.1", anotherUnitID), v1alpha1.TagRoleWatchdog, "mixer", ""},
		"Command over Modbus":         {modbusAt("tcp://192.0.2.1"), v1alpha1.TagRoleCommand, "mixer", noHeartbeat},
		"Command with a heartbeat":    {*withHeartbeat(v1alpha1.DeviceHeartbeat{Channel: "status"}), v1alpha1.TagRoleCommand, "mixer", ""},
		"Command over OPC UA":         {opcuaAt("opc.tcp://192.0.2.1"), v1alpha1.TagRoleCommand, "mixer", noHeartbeat},
		"Command to a simulation":     {v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolSimulation}, v1alpha1.TagRoleCommand, "mixer", ""},
		"Setpoint over Modbus":        {modbusAt("tcp://192.0.2.1"), v1alpha1.TagRoleSetpoint, "mixer", ""},
	} {
		dryer := writer("dryer", 1, "oven", "holding:8", withRole(v1alpha1.TagRoleWatchdog))
		x := indexWith(module("oven", modbusAt("tcp://192.0.2.1")), dryer)
		plc := module("plc", tc.spec)
		edited := writer("mixer", 2, "plc", "holding:9", withRole(tc.role))
		edited.Spec.UnitRef.Name = tc.unit
		warnings := gaps(x, plc, edited)
		assert.Equal(t, tc.want == "", len(warnings) == 0, name)
		assert.Contains(t, strings.Join(warnings, "; "), tc.want, name)

		x.Update(nil, edited)
		assert.Equal(t, warnings, gaps(x, plc, nil), name)
		assert.Empty(t, gaps(x, plc, writer("mixer", 2, "plc", "holding:9", withSafeValue)), name)
	}
}

func gaps(x *Index, module *v1alpha1.IOModule, edited *v1alpha1.ControlModule) []string {
	sharedWatchdogs, noHeartbeat := x.SupervisionWarnings(module, edited)
	return slices.DeleteFunc([]string{sharedWatchdogs, noHeartbeat}, func(text string) bool { return text == "" })
}
