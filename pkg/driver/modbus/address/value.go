package address

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// maxRead and maxWrite are the maximum numbers of registers in one request. A longer text could change between two requests.
	maxRead  = 125
	maxWrite = 123
)

// Value is the location of a channel's value in its device.
type Value struct {
	Table Table
	// Offset of the first register or bit, starting at 0.
	Offset uint16
	// Size is the number of registers per element, or 1 in a table of bits.
	Size int
	// Count is the number of elements. Only single elements are read and written.
	Count int
	// Mask selects the bit, bit field or byte of the register in the device's byte order. It is 0 for a whole register.
	Mask     uint16
	DataType driver.DataType
}

// String returns the address without an element, such as "holding:106" for the fourth float32 after holding:100.
func (v Value) String() string { return string(v.Table) + ":" + strconv.Itoa(int(v.Offset)) }

// FieldMax returns the largest number of a bit field that is narrower than its data type, or 0 for other values.
func (v Value) FieldMax() int {
	typeWidth := 0
	switch v.DataType {
	case driver.Uint8:
		typeWidth = 8
	case driver.Uint16:
		typeWidth = 16
	}
	// A field of 3 bits gives 7. Whole registers have no mask, so their width is 0 and gives 0.
	if width := bits.OnesCount16(v.Mask); width < typeWidth {
		return 1<<width - 1
	}
	return 0
}

// Resolve returns the location of a channel's value. The channel's WordOrder must be set to the IOModule's order if it has none, because it
// decides which bit is the least significant. Errors are *Error.
func Resolve(channel driver.Channel, addressing Addressing) (Value, error) {
	p, err := parse(channel.Address, addressing)
	if err != nil {
		return Value{}, err
	}
	v, err := p.shape(channel)
	if err != nil {
		return Value{}, err
	}
	switch {
	case channel.Count > 0 && p.element >= channel.Count:
		return invalidValue("address", channel.Address,
			"must have an element from 0 to %d: the channel's count is %d", channel.Count-1, channel.Count)
	case p.element >= 0:
		p.offset += p.element * v.Size
		v.Count = 1
	case v.Mask != 0 && v.Count > 1:
		// A bit of an array is ambiguous. Set the element only to show a valid address in the message.
		p.element = 0
		return invalidValue("address", channel.Address, "must name one of %d elements, such as %q", v.Count, p)
	}
	if p.offset+v.Size*v.Count > tableSize {
		return invalidValue("address", channel.Address, "goes beyond the end of the table, which has %d elements", tableSize)
	}
	v.Offset = uint16(p.offset)
	return v, nil
}

func invalidValue(field string, value any, format string, args ...any) (Value, error) {
	return Value{}, &Error{field, value, fmt.Sprintf(format, args...)}
}

// shape returns a channel's value without its offset. It checks that the data type suits what the address names: a bit field, a bit, a
// byte, or whole registers.
func (p parsed) shape(channel driver.Channel) (Value, error) {
	v := Value{Table: p.table, Size: 1, Count: max(1, channel.Count), DataType: channel.DataType}
	namesPart := p.bit >= 0 || p.byteName != ""
	switch {
	case p.table.Bits() && namesPart:
		return invalidValue("address", channel.Address, "must not name a part: a %s is one bit", p.table)
	case p.width > 0:
		return p.bitField(v, channel)
	case p.table.Bits() || p.bit >= 0:
		return p.singleBit(v, channel)
	case p.byteName != "":
		return p.singleByte(v, channel)
	default:
		return p.wholeRegisters(v, channel)
	}
}

// bitField completes the shape of a value that is several bits of a register.
func (p parsed) bitField(v Value, channel driver.Channel) (Value, error) {
	if p.lastBit() > 15 {
		return invalidValue("address", channel.Address, "must have bits from 0 to 15: a bit field is in one register")
	}
	v.DataType = cmp.Or(v.DataType, driver.Uint16)
	fitsByte := v.DataType == driver.Uint8 && p.width <= 8
	if v.DataType != driver.Uint16 && !fitsByte {
		return invalidValue("dataType", string(v.DataType),
			"must be uint16: %s is an unsigned number of %d bits", channel.Address, p.width)
	}
	for i := range p.width {
		v.Mask |= 1 << wireBit(p.bit+i, channel.WordOrder)
	}
	return v, nil
}

// singleBit completes the shape of a value that is a coil, a discrete input, or one bit of a register.
func (p parsed) singleBit(v Value, channel driver.Channel) (Value, error) {
	if v.DataType != "" && v.DataType != driver.Bool {
		return invalidValue("dataType", string(v.DataType), "must be bool: %s is one bit", channel.Address)
	}
	v.DataType = driver.Bool
	if p.bit > 15 {
		return invalidValue("address", channel.Address,
			"must have a bit from 0 to 15: the other bits of a longer value are in its other registers")
	}
	if p.bit >= 0 {
		v.Mask = 1 << wireBit(p.bit, channel.WordOrder)
	}
	return v, nil
}

// singleByte completes the shape of a value that is one byte of a register.
func (p parsed) singleByte(v Value, channel driver.Channel) (Value, error) {
	v.DataType = cmp.Or(v.DataType, driver.Uint8)
	if v.DataType != driver.Int8 && v.DataType != driver.Uint8 {
		return invalidValue("dataType", string(v.DataType), "must be uint8 or int8: %s is one byte", channel.Address)
	}
	v.Mask = bytesOfRegister[p.byteName]
	if swapsBytes(channel.WordOrder) {
		v.Mask = ^v.Mask
	}
	return v, nil
}

// wholeRegisters completes the shape of a value that has one or more whole registers.
func (p parsed) wholeRegisters(v Value, channel driver.Channel) (Value, error) {
	switch v.DataType {
	case driver.Int8, driver.Uint8:
		return invalidValue("dataType", string(v.DataType),
			"needs one byte of a register: write address %q, or %q for the high byte", channel.Address+".low", channel.Address+".high")
	case driver.String:
		switch {
		case channel.Count == 0:
			return invalidValue("count", nil, "a string needs its number of registers, 1 to %d. Each has two characters", maxRead)
		case channel.Count > maxRead:
			return invalidValue("count", channel.Count,
				"must be at most %d: it is the string's register count, which one request reads", maxRead)
		case p.element >= 0:
			return invalidValue("address", channel.Address,
				"must not have an element: a string is one value. Write the address of its first register")
		}
		v.Size = channel.Count
		v.Count = 1
	default:
		v.DataType = cmp.Or(v.DataType, driver.Uint16)
		if v.Size = registers(v.DataType); v.Size == 0 {
			return invalidValue("dataType", string(v.DataType), "is not supported for registers")
		}
	}
	return v, nil
}

// PartlyOverwrites returns the index of a declared channel that a write of v would corrupt, or -1. For example, a uint16 at register 101
// overwrites half of a float32 at register 100. Writes to single bits and bytes of integers are allowed. Invalid channels are zero Values
// in declared, and overlap nothing.
func (v Value) PartlyOverwrites(declared []Value) int {
	isSameValue := func(c Value) bool {
		sameStart := c.Table == v.Table && c.Offset == v.Offset
		return sameStart && c.Size == v.Size
	}
	// Allow the write if the user has declared exactly these registers as a channel, even if another channel overlaps them.
	if v.Mask == 0 && slices.ContainsFunc(declared, isSameValue) {
		return -1
	}
	first := int(v.Offset)
	end := int(v.Offset) + v.Size
	return slices.IndexFunc(declared, func(c Value) bool {
		begin := int(c.Offset)
		rangesOverlap := begin < end && first < begin+c.Size*c.Count
		if c.Table != v.Table || !rangesOverlap {
			return false
		}
		if v.Mask != 0 {
			return slices.Contains(indivisibleTypes, c.DataType)
		}
		// The write is partial if it begins or ends inside an element of the channel.
		return (first-begin)%c.Size != 0 || (end-begin)%c.Size != 0
	})
}

// indivisibleTypes are the types whose values are corrupted by a write to single bits or bytes.
var indivisibleTypes = []driver.DataType{driver.Float32, driver.Float64, driver.String, driver.BCD16, driver.BCD32}

// registers returns the number of registers of a value, or 0 for an unsupported type.
func registers(t driver.DataType) int {
	switch t {
	case driver.Bool, driver.Int16, driver.Uint16, driver.BCD16:
		return 1
	case driver.Int32, driver.Uint32, driver.Float32, driver.BCD32:
		return 2
	case driver.Int64, driver.Uint64, driver.Float64:
		return 4
	default:
		return 0
	}
}

// wireBit returns the position of a bit in the register that the device sends.
func wireBit(bit int, wordOrder string) int {
	if swapsBytes(wordOrder) {
		// Move to the same bit of the other byte: 3 becomes 11, and 11 becomes 3.
		return bit ^ 8
	}
	return bit
}

// swapsBytes reports whether the device swaps the bytes of each register.
func swapsBytes(wordOrder string) bool { return wordOrder == "BADC" || wordOrder == "DCBA" }

// Check returns an *Error if a channel can never work because of its address, type, count or access.
func Check(channel driver.Channel, addressing Addressing) error {
	v, err := Resolve(channel, addressing)
	onlyRead := channel.Access == "" || channel.Access == driver.AccessRead
	if err != nil || onlyRead {
		return err
	}
	switch {
	case strings.HasPrefix(string(v.Table), sunSpec):
		return &Error{
			"access", string(channel.Access),
			"must be Read: sunspec addresses are read-only. To write, use the address in the table holding",
		}
	case !v.Table.Writable():
		return &Error{"access", string(channel.Access), fmt.Sprintf("must be Read: the %s table cannot be written", v.Table)}
	case v.DataType == driver.String && v.Size > maxWrite:
		return &Error{
			"count", channel.Count, fmt.Sprintf("must be at most %d for a writable string, which must fit into one request", maxWrite),
		}
	}
	return nil
}

// CheckText returns the rule that a string breaks if it is written to a number of registers, or "".
func CheckText(text string, registers int) string {
	switch {
	case strings.ContainsRune(text, 0):
		return "must not contain a NUL character"
	case len(text) > 2*registers:
		return fmt.Sprintf("must have at most %d bytes for %d registers, but has %d", 2*registers, registers, len(text))
	}
	return ""
}

// Outputs returns the registers, bits or coil that a write of the channel changes. It returns none if the channel cannot be written.
func Outputs(channel driver.Channel, addressing Addressing) ([]driver.Output, error) {
	v, err := Resolve(channel, addressing)
	if err != nil {
		return nil, err
	}
	if !v.Table.Writable() || v.Count > 1 {
		return nil, nil
	}
	addressAt := func(i int) string { return string(v.Table) + ":" + strconv.Itoa(int(v.Offset)+i) }
	var outputs []driver.Output
	if v.Mask == 0 {
		for i := range v.Size {
			outputs = append(outputs, driver.Output{Location: addressAt(i)})
		}
	}
	for bit := range 16 {
		if v.Mask>>bit&1 == 1 {
			outputs = append(outputs, driver.Output{Location: addressAt(0), Kind: "bit", Part: strconv.Itoa(bit)})
		}
	}
	return outputs, nil
}
