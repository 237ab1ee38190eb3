package protocol

import (
	"cmp"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func applyModbusProfile(spec *v1alpha1.IOModuleSpec, profile *v1alpha1.DeviceProfileSpec) {
	merged := *spec.Modbus
	shared := *profile.Modbus
	if merged.ConnectDelay != nil {
		// Do not inherit closeAfterPoll, because each check would then reconnect and wait for connectDelay.
		shared.CloseAfterPoll = nil
	}
	inheritModbusSettings(&merged.ModbusSettings, &shared)
	spec.Modbus = &merged
}

// inheritModbusSettings adds the settings of a profile that an IOModule does not set.
func inheritModbusSettings(module, profile *v1alpha1.ModbusSettings) {
	module.WordOrder = cmp.Or(module.WordOrder, profile.WordOrder)
	module.CloseAfterPoll = cmp.Or(module.CloseAfterPoll, profile.CloseAfterPoll)
	module.MaxConnections = cmp.Or(module.MaxConnections, profile.MaxConnections)
	module.RequestDelay = cmp.Or(module.RequestDelay, profile.RequestDelay)
	module.MaxReadRegisters = cmp.Or(module.MaxReadRegisters, profile.MaxReadRegisters)
	module.MaxReadBits = cmp.Or(module.MaxReadBits, profile.MaxReadBits)
	module.MaxReadGap = cmp.Or(module.MaxReadGap, profile.MaxReadGap)
	module.ReadBitsFromZero = cmp.Or(module.ReadBitsFromZero, profile.ReadBitsFromZero)
	module.CoilWriteFunction = cmp.Or(module.CoilWriteFunction, profile.CoilWriteFunction)
	module.RegisterWriteFunction = cmp.Or(module.RegisterWriteFunction, profile.RegisterWriteFunction)
	module.BitWrite = cmp.Or(module.BitWrite, profile.BitWrite)
	if len(module.WriteBlocks) == 0 {
		module.WriteBlocks = profile.WriteBlocks
	}
	module.Addressing = cmp.Or(module.Addressing, profile.Addressing)
	if profile.Addressing == v1alpha1.ModbusAddressingReference {
		// Here the profile wins, because its channels need Reference. The IOModule's addresses still work: Reference allows both notations.
		module.Addressing = profile.Addressing
	}
}
