package lint

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/api/operation"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	modbusDevice = `protocol: modbus, modbus: {endpoint: "tcp://plc"}`
	s7Device     = `protocol: s7, s7: {endpoint: "tcp://plc"}`
)

func deviceWithTag(t *testing.T, device, tag string) (*v1alpha1.IOModule, *v1alpha1.ControlModule) {
	objects := parse(t, fmt.Sprintf(`kind: IOModule
metadata: {name: plc}
spec: {%s}
---
kind: ControlModule
metadata: {name: tank}
spec: {unitRef: {name: tank}, tags: [{name: a, ioModuleRef: {name: plc}, %s}]}
`, device, tag))
	return objects[0].(*v1alpha1.IOModule), objects[1].(*v1alpha1.ControlModule)
}

// Req: F-15
func TestNoDefaultDecidesWhatValuesMean(t *testing.T) {
	const ordered = `protocol: modbus, modbus: {endpoint: "tcp://plc", wordOrder: CDAB}`
	for _, c := range []struct{ device, address, dataType, missing string }{
		{s7Device, "DB1.DBD0", "", "dataType"},
		{s7Device, "MW2[1]", "", "dataType"},
		{s7Device, "VB2", "", "dataType"},
		{s7Device, "DB1.DBD0", "float32", ""},
		{s7Device, "I0.1", "", ""},
		{s7Device, "MW2.5", "", ""},
		{modbusDevice, "input:0", "", "dataType"},
		{modbusDevice, "input:0.low", "", "dataType"},
		{modbusDevice, "sunspec:103:14", "", "dataType"},
		{modbusDevice, "input:0", "float32", "wordOrder"},
		{modbusDevice, "input:0", "int64", "wordOrder"},
		{modbusDevice, "input:0", "int16", ""},
		{modbusDevice, "input:0.3", "", ""},
		{modbusDevice, "input:0.3-5", "", ""},
		{modbusDevice, "coil:0", "", ""},
		{modbusDevice, "sunspec:103:24", "uint32", ""},
		{ordered, "input:0", "float32", ""},
	} {
		module, tank := deviceWithTag(t, c.device, fmt.Sprintf("address: %q, dataType: %q", c.address, c.dataType))
		tag := &tank.Spec.Tags[0]
		module.Spec.Heartbeat = &v1alpha1.DeviceHeartbeat{Address: tag.Address, DataType: tag.DataType}
		channels := plantconfig.ChannelsOf(&module.Spec)
		assert.Empty(t, channels.CheckHeartbeat(nil), c)
		assert.Equal(t, c.missing == "dataType", len(channels.CheckAdmitted(tag, nil)) > 0, c)
		_, problem := channels.ResolveDeclared(tank.Name, tag)

		module.Spec.Channels = []v1alpha1.Channel{{Name: "a", Address: tag.Address, DataType: tag.DataType}}
		errs := physicalrules.ValidateIOModule(module)
		if c.missing == "" {
			assert.Nil(t, problem, c)
			assert.Empty(t, errs, c)
		} else if assert.NotNil(t, problem, c) && assert.Len(t, errs, 1, c) {
			assert.Equal(t, c.missing, problem.Field)
			assert.Equal(t, "spec.channels[0]."+c.missing, errs[0].Field)
		}
	}
}

// Req: F-15
func TestWordOrderMayComeFromTheProfile(t *testing.T) {
	const device = modbusDevice + `, profileRef: {name: p}, channels: [{name: status, address: "input:0", dataType: uint32}]`
	module, tank := deviceWithTag(t, device, "channel: status.20")
	assert.Empty(t, physicalrules.ValidateIOModule(module))
	for _, order := range []v1alpha1.WordOrder{"", v1alpha1.WordOrderCDAB} {
		profile := v1alpha1.DeviceProfileSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusSettings{WordOrder: order}}
		errs := plantconfig.ChannelsOf(plantconfig.SpecWithProfile(&module.Spec, &profile)).Check(&tank.Spec.Tags[0], nil)
		assert.Equal(t, order == "", len(errs) > 0, order)
	}
}

// Req: F-14
func TestEachProtocolLimitsItsOwnStrings(t *testing.T) {
	for device, address := range map[string]string{s7Device: "DB1.DBB0", modbusDevice: "input:0"} {
		module, tank := deviceWithTag(t, device, fmt.Sprintf("address: %q, dataType: string, count: 254", address))
		errs := v1alpha1.Validate_ControlModule(t.Context(), operation.Operation{Type: operation.Create}, nil, tank, nil)
		errs = append(errs, plantconfig.ChannelsOf(&module.Spec).CheckAdmitted(&tank.Spec.Tags[0], nil)...)
		assert.Equal(t, device == s7Device, len(errs) == 0, "%s: %v", device, errs)
	}
}

// Req: F-15
func TestOnlyAnObservedModeReplacesTheHeartbeat(t *testing.T) {
	for _, observed := range []bool{false, true} {
		module, tank := deviceWithTag(t, s7Device, "address: M0.0, access: ReadWrite, role: Command")
		module.Status.ReportsMode = observed
		assert.Equal(t, observed, len(newServer().apply(t, module, tank)) == 0)
	}
}
