package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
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

func (r modbusRegisters) Suspects(values []v1alpha1.Channel) map[int]string {
	type located struct {
		address.Value
		index int
		name  string
	}
	suspects := map[int]string{}
	var all []located
	for i, channel := range slices.Concat(values, r.spec.Channels) {
		value, err := address.Resolve(DriverChannel(&channel), addressing(r.spec))
		if err == nil && value.Mask == 0 {
			all = append(all, located{value, i, channel.Name})
		}
		if rule := r.checkOffset(channel.Address, value); rule != "" {
			suspects[i] = rule
		}
	}
	slices.SortStableFunc(all, func(a, b located) int { return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Offset, b.Offset)) })
	// wide is the value with several registers that ends last.
	var wide located
	end := func(v located) int { return int(v.Offset) + v.Size*v.Count }
	for _, v := range all {
		inside := v.Table == wide.Table && int(v.Offset) < end(wide)
		if inside && int(v.Offset-wide.Offset)%wide.Size != 0 {
			blamed := v.index
			if blamed >= len(values) {
				blamed = wide.index
			}
			suspects[blamed] = fmt.Sprintf("%s begins inside %s (%s, %d registers at %s): correct an address or a dataType",
				v.name, wide.name, wide.DataType, wide.Size, wide.Value)
		}
		if v.Size > 1 && (!inside || end(v) > end(wide)) {
			wide = v
		}
	}
	maps.DeleteFunc(suspects, func(i int, _ string) bool { return i >= len(values) })
	return suspects
}

// checkOffset returns a rule if an offset looks like a reference number of its table. An explicit ZeroBased confirms the offset.
func (r modbusRegisters) checkOffset(text string, value address.Value) string {
	const firstReference = 10001
	table := string(value.Table) + ":"
	if value.Offset < firstReference || addressing(r.spec) == address.ZeroBased || !strings.HasPrefix(text, table) {
		return ""
	}
	meant := address.Key(strconv.Itoa(int(value.Offset)), address.Reference)
	if !strings.HasPrefix(meant, table) {
		return ""
	}
	confirm := "set modbus.addressing to ZeroBased"
	if addressing(r.spec) == address.Reference {
		confirm = "write its reference number of six digits"
	}
	return fmt.Sprintf("looks like a reference number, which would be %q. If the offset is correct, %s", meant, confirm)
}
