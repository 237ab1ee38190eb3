package protocol

import (
	"errors"
	"sync"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// addressing returns the notation of an IOModule's addresses.
func addressing(spec *v1alpha1.IOModuleSpec) address.Addressing {
	if spec.Modbus == nil {
		return address.ZeroBased
	}
	return address.Addressing(spec.Modbus.Addressing)
}

func validateModbusAddress(spec *v1alpha1.IOModuleSpec, channel driver.Channel, path *field.Path) field.ErrorList {
	problem, ok := errors.AsType[*address.Error](address.Check(channel, addressing(spec)))
	switch {
	case !ok:
		return nil
	case problem.Value == nil:
		return field.ErrorList{field.Required(path.Child(problem.Field), problem.Rule)}
	default:
		return field.ErrorList{field.Invalid(path.Child(problem.Field), problem.Value, problem.Rule)}
	}
}

func modbusPartAddress(spec *v1alpha1.IOModuleSpec, channel driver.Channel, part string) (text, rule string) {
	wordOrder := ptr.Deref(spec.Modbus, v1alpha1.ModbusConnection{}).WordOrder
	resolved, err := address.Part(channel, part, addressing(spec), string(wordOrder))
	if problem, ok := errors.AsType[*address.Error](err); ok {
		return "", problem.Rule
	}
	return resolved.Address, ""
}

// modbusRegisters implements Registers.
type modbusRegisters struct {
	spec *v1alpha1.IOModuleSpec
	// declared returns the registers of the declared channels. Only tags that write need them.
	declared     func() []address.Value
	writes       func() address.WriteSettings
	writesDigest func() string
}

func newModbusRegisters(spec *v1alpha1.IOModuleSpec) Registers {
	r := modbusRegisters{spec: spec}
	r.writesDigest = sync.OnceValue(func() string { return modbusWritesDigest(spec.Modbus) })
	r.writes = sync.OnceValue(func() address.WriteSettings {
		// An IOModule with invalid settings is neither stored nor opened.
		settings, _ := modbusWriteSettings(spec, nil)
		return settings
	})
	r.declared = sync.OnceValue(func() []address.Value {
		values := make([]address.Value, len(spec.Channels))
		for i := range spec.Channels {
			// An invalid channel has no registers.
			values[i], _ = address.Resolve(DriverChannel(&spec.Channels[i]), addressing(spec))
		}
		return values
	})
	return r
}

// DataType defaults to bool for bits and to uint16 for registers.
func (r modbusRegisters) DataType(channel driver.Channel) driver.DataType {
	if value, err := address.Resolve(channel, addressing(r.spec)); err == nil && r.spec.Modbus != nil {
		return value.DataType
	}
	return channel.DataType
}

func (r modbusRegisters) FieldMax(channel driver.Channel) int {
	// An invalid channel is no bit field.
	value, _ := address.Resolve(channel, addressing(r.spec))
	return value.FieldMax()
}

func (r modbusRegisters) PartlyWritten(channel driver.Channel) *v1alpha1.Channel {
	value, err := address.Resolve(channel, addressing(r.spec))
	if err != nil {
		return nil
	}
	if i := value.PartlyOverwrites(r.declared()); i >= 0 {
		return &r.spec.Channels[i]
	}
	return nil
}

func (r modbusRegisters) Rewritten(channel driver.Channel) []driver.Output {
	if _, rewrite := r.rewriteOf(channel); rewrite != nil {
		return rewrite.Outputs()
	}
	return nil
}

func (r modbusRegisters) CheckRewrite(channel driver.Channel) string {
	value, rewrite := r.rewriteOf(channel)
	if rewrite == nil {
		return ""
	}
	var writeOnly []address.Value
	for i, declared := range r.declared() {
		if r.spec.Channels[i].Access == v1alpha1.AccessWrite {
			writeOnly = append(writeOnly, declared)
		}
	}
	return rewrite.Check(value, channel.Access, writeOnly)
}

func (r modbusRegisters) rewriteOf(channel driver.Channel) (address.Value, *address.Rewrite) {
	value, err := address.Resolve(channel, addressing(r.spec))
	if err != nil {
		return value, nil
	}
	return value, r.writes().RewriteOf(value)
}

func (r modbusRegisters) WriteSettings() string { return r.writesDigest() }

func (modbusRegisters) Split(text string) (register, part string) { return address.Split(text) }

func (modbusRegisters) CheckText(text string, registers int) string {
	return address.CheckText(text, registers)
}
