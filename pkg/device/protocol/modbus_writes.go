package protocol

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// The function codes of Modbus for writes.
const (
	writeSingleCoil        = 5
	writeSingleRegister    = 6
	writeMultipleCoils     = 15
	writeMultipleRegisters = 16
)

func absentOrOneOf(function *int32, allowed ...int32) bool {
	return function == nil || slices.Contains(allowed, *function)
}

// modbusWriteSettings parses the settings for writes. path is that of the protocol's field.
func modbusWriteSettings(spec *v1alpha1.IOModuleSpec, path *field.Path) (address.WriteSettings, field.ErrorList) {
	connection := ptr.Deref(spec.Modbus, v1alpha1.ModbusConnection{})
	settings := address.WriteSettings{
		CoilFunction:     int(ptr.Deref(connection.CoilWriteFunction, 0)),
		RegisterFunction: int(ptr.Deref(connection.RegisterWriteFunction, 0)),
		ReadModifyWrite:  connection.BitWrite == v1alpha1.ModbusBitWriteReadModifyWrite,
	}
	var errs field.ErrorList
	if function := connection.CoilWriteFunction; !absentOrOneOf(function, writeSingleCoil, writeMultipleCoils) {
		errs = append(errs, field.Invalid(path.Child("coilWriteFunction"), *function, "must be 5 or 15"))
	}
	if function := connection.RegisterWriteFunction; !absentOrOneOf(function, writeSingleRegister, writeMultipleRegisters) {
		errs = append(errs, field.Invalid(path.Child("registerWriteFunction"), *function, "must be 6 or 16"))
	}
	blocks, blockErrs := parseWriteBlocks(connection.WriteBlocks, spec, path)
	settings.Blocks = blocks
	return settings, append(errs, blockErrs...)
}

// parseWriteBlocks parses the ranges that a device accepts only in one write. path is that of the protocol's field.
func parseWriteBlocks(
	writeBlocks []v1alpha1.ModbusWriteBlock, spec *v1alpha1.IOModuleSpec, path *field.Path,
) (blocks []address.Block, errs field.ErrorList) {
	for i, declared := range writeBlocks {
		at := path.Child("writeBlocks").Index(i)
		block, problem := address.NewBlock(declared.Address, int(declared.Count), addressing(spec))
		if problem != nil {
			errs = append(errs, field.Invalid(at.Child(problem.Field), problem.Value, problem.Rule))
			continue
		}
		if other := slices.IndexFunc(blocks, block.Overlaps); other >= 0 {
			rule := "must not overlap the block " + blocks[other].String()
			errs = append(errs, field.Invalid(at.Child("address"), declared.Address, rule))
		}
		for j, constant := range declared.Constants {
			if problem := block.SetConstant(constant.Address, int(ptr.Deref(constant.Value, 0)), addressing(spec)); problem != nil {
				errs = append(errs, field.Invalid(at.Child("constants").Index(j).Child(problem.Field), problem.Value, problem.Rule))
			}
		}
		blocks = append(blocks, block)
	}
	return blocks, errs
}

// modbusWritesKey returns a comparable value for the write settings (Layout.Writes), or nil if there are none. Slices are not comparable,
// so the key has a pointer to the first write block. IOModules that inherit the blocks of one profile have the same pointer.
func modbusWritesKey(connection *v1alpha1.ModbusConnection) any {
	type key struct {
		coil, register int32
		bits           v1alpha1.ModbusBitWrite
		blocks         *v1alpha1.ModbusWriteBlock
	}
	k := key{
		coil:     ptr.Deref(connection.CoilWriteFunction, 0),
		register: ptr.Deref(connection.RegisterWriteFunction, 0),
		bits:     connection.BitWrite,
	}
	if len(connection.WriteBlocks) > 0 {
		k.blocks = &connection.WriteBlocks[0]
	}
	if k == (key{}) {
		return nil
	}
	return k
}

// modbusWritesDigest returns a hash of the write settings, or "" if there are none. Unlike modbusWritesKey, it depends on no pointer, so
// different processes can compare it.
func modbusWritesDigest(connection *v1alpha1.ModbusConnection) string {
	if connection == nil || modbusWritesKey(connection) == nil {
		return ""
	}
	// API types can always be encoded.
	data, _ := json.Marshal(v1alpha1.ModbusSettings{
		CoilWriteFunction:     connection.CoilWriteFunction,
		RegisterWriteFunction: connection.RegisterWriteFunction,
		BitWrite:              connection.BitWrite,
		WriteBlocks:           connection.WriteBlocks,
	})
	return fmt.Sprintf("%x", sha256.Sum256(data))
}
