package sandbox

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// cell is one raw value in the memory of a simulator. A whole array has the zero cell.
type cell struct {
	dataType driver.DataType
	// get and set use the Go type of dataType. set returns the rule that a value breaks.
	get func() any
	set func(raw any) error
}

func (c cell) setText(text string, scaling driver.Scaling) error {
	raw, err := scaling.Raw(text, c.dataType)
	if err != nil {
		return err
	}
	return c.set(raw)
}

// setWrapped sets an integer that has counted up to a value, and has wrapped as often as its type requires.
func (c cell) setWrapped(text string, scaling driver.Scaling) error {
	wide, err := scaling.Raw(text, driver.Int64)
	if err != nil {
		return c.setText(text, scaling)
	}
	count := uint64(wide.(int64))
	if c.dataType.BCD() {
		count %= uint64(math.Pow10(2 * sizeOf(c.dataType)))
	}
	raw, _ := driver.FromBits(c.dataType, count)
	return c.set(raw)
}

func boolCell(get func() bool, set func(bool)) cell {
	return cell{
		dataType: driver.Bool,
		get:      func() any { return get() },
		set: func(raw any) error {
			set(raw.(bool))
			return nil
		},
	}
}

// numberCell returns the cell of a number, or of a bool that is stored as one. load and store use the lowest bits.
func numberCell(dataType driver.DataType, load func() uint64, store func(uint64)) cell {
	return cell{
		dataType: dataType,
		get:      func() any { return fromBits(dataType, load()) },
		set: func(raw any) error {
			store(toBits(dataType, raw))
			return nil
		},
	}
}

// field returns the cell of some bits of an integer.
func (c cell) field(dataType driver.DataType, first, width int) cell {
	mask := uint64(1)<<width - 1
	whole := func() uint64 { return toBits(c.dataType, c.get()) }
	return numberCell(dataType,
		func() uint64 { return whole() >> first & mask },
		func(n uint64) { _ = c.set(fromBits(c.dataType, whole()&^(mask<<first)|(n&mask)<<first)) },
	)
}

func toBits(dataType driver.DataType, raw any) uint64 {
	if raw == true {
		return 1
	}
	bits, _ := driver.ToBits(dataType, raw)
	if dataType.BCD() {
		bits, _ = strconv.ParseUint(strconv.FormatUint(bits, 10), 16, 64)
	}
	return bits
}

func fromBits(dataType driver.DataType, bits uint64) any {
	if dataType == driver.Bool {
		return bits != 0
	}
	if dataType.BCD() {
		bits, _ = strconv.ParseUint(strconv.FormatUint(bits, 16), 10, 64)
	}
	raw, _ := driver.FromBits(dataType, bits)
	return raw
}

func zeroOf(dataType driver.DataType) any {
	if dataType == driver.String {
		return ""
	}
	return fromBits(dataType, 0)
}

// sizeOf returns the bytes of a number or bool.
func sizeOf(dataType driver.DataType) int { return binary.Size(zeroOf(dataType)) }

func hasBit(dataType driver.DataType, bit int) bool {
	return dataType.Integer() && bit < 8*sizeOf(dataType)
}

func fromBigEndian(data []byte) uint64 {
	return binary.BigEndian.Uint64(append(make([]byte, 8-len(data), 8), data...))
}

func toBigEndian(n uint64, size int) []byte { return binary.BigEndian.AppendUint64(nil, n)[8-size:] }

func fromLittleEndian(data []byte) uint64 {
	var padded [8]byte
	copy(padded[:], data)
	return binary.LittleEndian.Uint64(padded[:])
}
