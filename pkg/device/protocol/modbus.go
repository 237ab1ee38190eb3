package protocol

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// modbusRow connects the API with the driver for Modbus. The type Protocol explains each field.
var modbusRow = Protocol{
	Name:        v1alpha1.ProtocolModbus,
	HasSettings: func(spec *v1alpha1.IOModuleSpec) bool { return spec.Modbus != nil },
	NewDriver: func(env Environment) Driver {
		client := modbus.New(env.Dial, env.Connects)
		open := func(spec *v1alpha1.IOModuleSpec) (driver.Device, error) { return openModbus(client, spec) }
		return Driver{open: open, Endpoints: client.Endpoints}
	},
	ValidateAddress: validateModbusAddress,
	AddressKey:      func(spec *v1alpha1.IOModuleSpec, text string) string { return address.Key(text, addressing(spec)) },
	PartAddress:     modbusPartAddress,
	Outputs: func(spec *v1alpha1.IOModuleSpec, channel driver.Channel) ([]driver.Output, error) {
		return address.Outputs(channel, addressing(spec))
	},
	Memory: &Memory{
		DataType: modbusDataType, CheckEncoding: checkModbusEncoding, CheckText: address.CheckText, Suspects: modbusSuspects,
	},
	Registers:         newModbusRegisters,
	Blocks:            modbusBlocks,
	ReportsChannels:   false,
	ReportsProperties: false,
	ReportsState:      false,
	Subscribes:        false,
	ValueTime:         2 * time.Microsecond,
	Network: &Network{
		Settings:      modbusSettings,
		ParseEndpoint: modbus.ParseEndpoint,
		Validate:      validateModbus,
		Profile: &Profile{
			HasSettings: func(profile *v1alpha1.DeviceProfileSpec) bool { return profile.Modbus != nil },
			Apply:       applyModbusProfile,
			Validate:    validateModbusQuirks,
		},
		OutputDevice:     modbusUnit,
		IdentityDevice:   modbusUnit,
		Access:           modbusAccess,
		WriteTarget:      modbusWriteTarget,
		DescribeUnit:     modbusUnit,
		DescribeSecurity: nil,
		Advise:           adviseModbus,
		Scan:             scanModbus,
		ScansUnitIDs:     true,
		Configure: func(spec *v1alpha1.IOModuleSpec, device *v1alpha1.FoundDevice) {
			spec.Modbus = &v1alpha1.ModbusConnection{Endpoint: device.Endpoint, UnitID: device.UnitID}
		},
	},
}

func adviseModbus(spec *v1alpha1.IOModuleSpec, reason driver.Reason) string {
	switch {
	case reason == driver.ReasonTimeout:
		return "Check spec.modbus.unitID: many devices ignore a wrong one. With a gateway, also check its wiring, its baud rate and " +
			"spec.modbus.framing. For a slow device, set a longer spec.probe.timeout."
	case reason == driver.ReasonProtocolError && spec.Modbus.Framing != v1alpha1.ModbusFramingRTU:
		return "Check whether the device speaks this protocol on this port. For Modbus RTU over TCP, set spec.modbus.framing to RTU."
	default:
		return ""
	}
}

func modbusSettings(spec *v1alpha1.IOModuleSpec) Settings {
	connection := spec.Modbus
	return Settings{
		Endpoint:          connection.Endpoint,
		MaxConnections:    connection.MaxConnections,
		UnitID:            ptr.Deref(connection.UnitID, 1),
		ConnectDelay:      ptr.Deref(connection.ConnectDelay, scalar.Duration{}).Duration,
		RequestDelay:      requestDelay(spec),
		UnnumberedReplies: connection.Framing == v1alpha1.ModbusFramingRTU,
		Layout: Layout{
			WordOrder: connection.WordOrder, Addressing: string(connection.Addressing), Writes: modbusWritesKey(connection),
		},
	}
}

func requestDelay(spec *v1alpha1.IOModuleSpec) time.Duration {
	return ptr.Deref(spec.Modbus.RequestDelay, scalar.Duration{}).Duration
}

// LostReplyWait returns how long a request can wait for the reply to an earlier one that has timed out.
func (s Settings) LostReplyWait(timeout time.Duration) time.Duration {
	if !s.UnnumberedReplies {
		return 0
	}
	return modbus.LostReplyWait(timeout)
}

func modbusUnit(spec *v1alpha1.IOModuleSpec) string {
	return strconv.Itoa(int(modbusSettings(spec).UnitID))
}

func modbusAccess(spec *v1alpha1.IOModuleSpec, hostPort string) any {
	connection := spec.Modbus
	// Include only the settings that select the device and the connection. The others affect single requests, and are compared per tag.
	return v1alpha1.ModbusConnection{
		Endpoint:     cmp.Or(hostPort, connection.Endpoint),
		UnitID:       new(modbusSettings(spec).UnitID),
		Framing:      cmp.Or(connection.Framing, v1alpha1.ModbusFramingTCP),
		ConnectDelay: cmp.Or(scalar.Canonical(connection.ConnectDelay), &scalar.Duration{}),
	}
}

func modbusWriteTarget(spec *v1alpha1.IOModuleSpec) string {
	hostPort, _ := modbus.ParseEndpoint(spec.Modbus.Endpoint)
	notation := cmp.Or(addressing(spec), address.ZeroBased)
	wordOrder := cmp.Or(spec.Modbus.WordOrder, v1alpha1.WordOrderABCD)
	target := fmt.Sprintf("%s %s %s %s", hostPort, modbusUnit(spec), notation, wordOrder)
	if writes := modbusWritesDigest(spec.Modbus); writes != "" {
		target += " " + writes
	}
	return target
}

func openModbus(client *modbus.Driver, spec *v1alpha1.IOModuleSpec) (driver.Device, error) {
	connection := spec.Modbus
	if connection.UnitID == nil {
		return nil, driver.ConfigurationError("spec.modbus.unitID is missing")
	}
	if id := *connection.UnitID; id < 0 || id > 255 {
		return nil, driver.ConfigurationError("spec.modbus.unitID is %d: must be from 0 to 255", id)
	}
	writes, errs := modbusWriteSettings(spec, field.NewPath("spec", "modbus"))
	if len(errs) > 0 {
		return nil, driver.ConfigurationError("%w", errs[0])
	}
	return client.Open(modbus.Config{
		Endpoint:       connection.Endpoint,
		UnitID:         uint8(*connection.UnitID),
		WordOrder:      modbus.WordOrder(connection.WordOrder),
		Addressing:     modbus.Addressing(connection.Addressing),
		CloseAfterPoll: ptr.Deref(connection.CloseAfterPoll, false),
		Framing:        modbus.Framing(connection.Framing),
		ConnectDelay:   modbusSettings(spec).ConnectDelay,
		Timeout:        spec.Probe.Timeout.Duration,
		Channels:       declaredChannels(spec),
		Verify:         true,

		RequestDelay:     requestDelay(spec),
		MaxReadRegisters: int(ptr.Deref(connection.MaxReadRegisters, 0)),
		MaxReadBits:      int(ptr.Deref(connection.MaxReadBits, 0)),
		MaxReadGap:       int(ptr.Deref(connection.MaxReadGap, 0)),
		ReadBitsFromZero: ptr.Deref(connection.ReadBitsFromZero, false),
		Writes:           writes,
	})
}
