package protocol

import (
	"cmp"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// modbusBlocks describes how the driver combines neighbouring addresses into one read, and which settings limit that.
func modbusBlocks(spec *v1alpha1.IOModuleSpec) quirk.Blocks {
	// The defaults are the limits of the Modbus specification for one read.
	registers := quirk.Setting{Field: "spec.modbus.maxReadRegisters", Value: int(ptr.Deref(spec.Modbus.MaxReadRegisters, 125))}
	bits := quirk.Setting{Field: "spec.modbus.maxReadBits", Value: int(ptr.Deref(spec.Modbus.MaxReadBits, 2000))}
	return quirk.Blocks{
		Gap:        quirk.Setting{Field: "spec.modbus.maxReadGap", Value: int(ptr.Deref(spec.Modbus.MaxReadGap, 0))},
		MaxGap:     125,
		PerRequest: 1,
		PauseField: "spec.modbus.requestDelay",
		Locate: func(channel driver.Channel) (quirk.Span, bool) {
			channel.WordOrder = cmp.Or(channel.WordOrder, string(spec.Modbus.WordOrder))
			value, err := address.Resolve(channel, addressing(spec))
			span := quirk.Span{Area: string(value.Table), First: int(value.Offset), Count: value.Size, Limit: registers}
			if value.Table.Bits() {
				span.Limit = bits
			}
			_, span.Dense = address.ModelOf(value.Table)
			return span, err == nil
		},
	}
}
