//go:build extended

package units

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// The register map follows SunSpec: some registers hold powers of ten, and some raw values mean "not implemented". Tags inherit the
// settings of their channels. HOLD uses them too.
//
// Req: F-01, F-03
func TestTagsInheritFromChannels(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	d.Unit(1).SetHolding(0, 0xFFC9) // -55
	d.Unit(1).SetHolding(10, 2345, 0xFFFF, 0x8000, 0x7FC0, 0, 4)
	d.Unit(1).SetHolding(speedRegister, 50)
	tenth := &v1alpha1.Scaling{Factor: new(0.1)}
	s.addModule(t, "inverter", d, 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.Modbus.WordOrder = v1alpha1.WordOrderABCD
		spec.Channels = []v1alpha1.Channel{
			{Name: "temperature", Address: temperature, DataType: v1alpha1.DataTypeInt16, Scaling: tenth, EngineeringUnit: "°C"},
			{Name: "limit", Address: speed, DataType: v1alpha1.DataTypeUint16, Access: v1alpha1.AccessReadWrite,
				Scaling: tenth, EngineeringUnit: "%"},
			{Name: "mode", Address: valve, DataType: v1alpha1.DataTypeUint16, Texts: map[string]string{"0": "Off", "3": "Running"}},
			{
				Name:            "power",
				Address:         "holding:10",
				DataType:        v1alpha1.DataTypeInt16,
				ScaleFrom:       "power_SF",
				NoValue:         []string{"0x8000"},
				EngineeringUnit: "W",
			},
			{Name: "power_SF", Address: "holding:11", DataType: v1alpha1.DataTypeInt16, NoValue: []string{"0x8000"}},
			{Name: "voltage", Address: "holding:12", DataType: v1alpha1.DataTypeInt16, NoValue: []string{"0x8000"}},
			{Name: "frequency", Address: "holding:13", DataType: v1alpha1.DataTypeFloat32, NoValue: []string{"NaN"}},
			{Name: "state", Address: "holding:15", DataType: v1alpha1.DataTypeUint16, Texts: map[string]string{"4": "MPPT"}},
		}
	})
	named := func(name string) v1alpha1.Tag {
		return v1alpha1.Tag{Name: name, IOModuleRef: v1alpha1.IOModuleReference{Name: "inverter"}, Channel: name}
	}
	byAddress := named("temperature")
	limit := named("limit")
	mode := named("mode")
	byAddress.Channel = ""
	byAddress.Address = temperature
	limit.Access = v1alpha1.AccessReadWrite
	limit.SafeValue = new("5")
	mode.Access = v1alpha1.AccessReadWrite
	mode.SafeValue = new("0")
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, byAddress, limit, mode, named("power"), named("voltage"), named("frequency"),
		named("state"))
	s.ready(t, "mixing")
	for name, want := range map[string]string{
		"temperature": "-5.5 °C Good",
		"power":       "234.5 W Good",
		"voltage":     "Bad_NoData the device has no value",
		"frequency":   "Bad_NoData the device has no value",
		"state":       "4 MPPT Good",
	} {
		harness.Within(settleLimit).Until(t, func() string {
			tag, err := s.tag(t, "mixing", name)
			if err != nil {
				return err.Error()
			}
			have := strings.Join(
				strings.Fields(strings.Join([]string{ptr.Deref(tag.Value, ""), tag.Text,
					tag.EngineeringUnit, tag.Status, tag.Message}, " ")), " ")
			if have != want {
				return fmt.Sprintf("%s is %q, want %q", name, have, want)
			}
			return ""
		})
	}

	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "limit", "80.5")
	s.set(t, "mixing", "mode", "3")
	assert.Equal(t, [2]uint16{805, 3}, [2]uint16{d.Unit(1).Holding(speedRegister), d.Unit(1).Holding(valveRegister)})
	err := s.write(t, "mixing", "mode", "Off")
	require.True(t, apierrors.IsInvalid(err), "a text instead of its number: %v", err)
	assert.ErrorContains(t, err, "is the text for 0: write 0", "a text instead of its number")
	harness.Within(settleLimit).Until(t, func() string {
		output, err := env.Plugin(t.Context(), s.name, "tags", "mixing").CombinedOutput()
		if err != nil || !strings.Contains(string(output), "3 Running") || !strings.Contains(string(output), "4 MPPT") {
			return fmt.Sprintf("%v: %s", err, output)
		}
		return ""
	})
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	s.waitForConditions(t, settleLimit, "mixing", atSafeValues)
	assert.Equal(t, [2]uint16{50, 0}, [2]uint16{d.Unit(1).Holding(speedRegister), d.Unit(1).Holding(valveRegister)})
}
