package unitruntime

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	runtimeconfig "github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// Req: F-05, F-06. The config file has each profile and pattern once, however many IOModules and tags they stand for.
func TestConfigHasEachProfileAndPatternOnce(t *testing.T) {
	p := newPlant(t)
	meters := &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "meters", UID: "meters", Generation: 1}, Spec: v1alpha1.ControlModuleSpec{
			UnitRef: v1alpha1.UnitReference{Name: "energy"},
		},
	}
	for i := range 100 {
		module := modbusModule(fmt.Sprintf("m%d", i), fmt.Sprintf("tcp://192.0.2.%d", i), 0)
		module.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "meter"}
		p.put(module)
		meters.Spec.TagsFrom = append(meters.Spec.TagsFrom, v1alpha1.TagSource{
			IOModuleRef: v1alpha1.IOModuleReference{Name: module.Name}, Channels: []string{"*"}, Prefix: module.Name + "/",
		})
	}
	p.put(unitNamed("energy"), meters)
	p.settle("energy")
	config, err := runtimeconfig.Parse([]byte(p.config("energy")))
	require.NoError(t, err, "without the profile")
	require.Empty(t, config.Tags, "without the profile")
	require.NotNil(t, config.Modules["m0"].Err, "without the profile")

	profile := &v1alpha1.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "meter", UID: "meter", Generation: 1}, Spec: v1alpha1.DeviceProfileSpec{
			Protocol: v1alpha1.ProtocolModbus,
			Modbus:   &v1alpha1.ModbusSettings{WordOrder: v1alpha1.WordOrderCDAB, MaxConnections: ptr.To[int32](1)},
		},
	}
	for i := range 50 {
		profile.Spec.Channels = append(profile.Spec.Channels, v1alpha1.Channel{
			Name: fmt.Sprintf("value-%d", i), Address: fmt.Sprintf("holding:%d", 2*i), DataType: v1alpha1.DataTypeFloat32,
			EngineeringUnit: "kWh",
		})
	}
	p.put(profile)
	p.settle("energy")
	file := p.config("energy")
	assert.LessOrEqual(t, len(file), 64<<10)
	config, err = runtimeconfig.Parse([]byte(file))
	require.NoError(t, err)
	require.NoError(t, config.NotUnderstood)
	require.Len(t, config.Tags, 5000)
	tag := config.Tags[0]
	assert.Empty(t, tag.Problem)
	assert.Equal(t, "kWh", tag.Unit)
	assert.Equal(t, "CDAB", tag.Channel.WordOrder)
	assert.Equal(t, "m0/value-0", tag.Name)
	// The profile allows one connection, and the probe has it.
	module := config.Modules["m0"]
	require.Nil(t, module.Err)
	assert.True(t, module.Shared)
}
