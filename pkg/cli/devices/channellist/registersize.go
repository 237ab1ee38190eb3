package channellist

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// A Modbus register has 16 bits. A value can occupy several registers, one register, or only some bits of one. This file decides how much
// a channel occupies, and checks that against its type.

// bitRange matches "3", "bit 3" or "4-6". Its groups are the two ends.
var bitRange = regexp.MustCompile(`^(?i)(?:bits?|b)? ?([0-9]{1,2})(?: ?(?:-|–|~|\.\.+) ?([0-9]{1,2}))?$`)

// readBit appends the part of a register to the address: holding:100 becomes holding:100.3, holding:100.4-6 or holding:100.low. The part
// can come from a column for bits, from the address in the list, or from --type.
func (e *entry) readBit() {
	text := e.cell(columnBit)
	if text != "" && e.location.part != "" {
		e.askLine(columnBit, "has a bit, and its address has one too")
		return
	}
	part := cmp.Or(text, e.location.part, e.encoding.part)
	switch ends := bitRange.FindStringSubmatch(part); {
	case part == "":
		return
	case part == "0" && e.location.isBit():
		// A coil or a discrete input has only one bit, so "bit 0" adds nothing.
		return
	case ends != nil:
		low, high := e.bitsFromZero(atoi(ends[1]), atoi(cmp.Or(ends[2], ends[1])))
		part = e.applyBitRange(low, high)
	case part != "low" && part != "high":
		e.askCell(columnBit, "must be a bit such as 3, bits such as 4-6, low or high")
	}
	e.location.part = part
	if part != "" {
		e.channel.Address += "." + part
	}
}

// bitsFromZero returns the lowest and the highest bit of a range in the list, counted from 0.
func (e *entry) bitsFromZero(from, to int) (low, high int) {
	low = min(from, to)
	high = max(from, to)
	if e.variant(columnBit) == columnBitFrom1 {
		// The list calls its lowest bit 1.
		low--
		high--
	}
	// e.location.bits is the size that the list states. With a size, a single bit is the start of a field: bit 4 with a size of 3 bits
	// means the bits 4-6.
	isBitField := e.location.bits > 1 && e.location.bits < 16
	if low == high && isBitField {
		high = low + e.location.bits - 1
	}
	return low, high
}

// applyBitRange adapts the type of the channel to a range of bits, and returns the suffix for the address, such as "3" or "4-6". It
// returns "" if the bits are the whole value, or if it has recorded a question.
func (e *entry) applyBitRange(low, high int) string {
	t := e.channel.DataType
	isNumber := t != "" && t != v1alpha1.DataTypeBool
	coversWholeValue := low == 0 && high == 16*registersOf(t)-1
	severalRegisters := registersOf(t) > 1 || t == v1alpha1.DataTypeString
	// Accept a 16-bit type for one bit if several lines share the address. Lists often repeat the type of a status word for each bit.
	isStatusWord := e.addressUses[e.cell(columnAddress)] > 1 && strings.HasSuffix(string(t), "int16")
	switch {
	case coversWholeValue && isNumber:
		return "" // The whole value needs no part.
	case e.isModbus() && severalRegisters:
		e.askLine(columnBit, "has a bit, but its type has several registers. Set no bit for the whole value")
	case low < high:
		// The value is a field of several bits. Replace uint8 with uint16, the default type of such fields, which fits any width.
		if t == v1alpha1.DataTypeUint8 {
			e.channel.DataType = v1alpha1.DataTypeUint16
		}
		return fmt.Sprintf("%d-%d", low, high)
	case isNumber && !isStatusWord:
		e.askLine(columnBit, "has one bit, but the type of a number. Set no bit for the whole value, or set the type bool")
	default:
		e.channel.DataType = v1alpha1.DataTypeBool
		return strconv.Itoa(low)
	}
	return ""
}

// fitToRegisters compares the number of registers that the list states with the number that the type needs. For example, it asks about a
// float32 with one register. Before the call, e.registers is the stated number, or 0. Afterwards, it is the number that the channel
// occupies.
func (e *entry) fitToRegisters() {
	t := e.channel.DataType
	// A size in --type, as in "string,8", wins over the size in the list.
	stated := cmp.Or(e.encoding.registers, e.registers)
	needed := registersOf(t) * int(ptr.Deref(e.channel.Count, 1))
	e.registers = needed
	unsizedString := t == v1alpha1.DataTypeString && e.channel.Count == nil
	oneRegisterInteger := strings.Contains(string(t), "int") && registersOf(t) == 1
	// namesBitTable reports whether the line itself names the table coil or discrete. It is evaluated only when needed, because e.cell can
	// set awaitsAnswer.
	namesBitTable := func() bool { return e.location.isBit() && e.cell(columnTable) != "" }
	switch {
	case t == "" && e.awaitsAnswer:
		return // The type is an open question.
	case unsizedString && stated > 0:
		// A string has no fixed size, so the stated size becomes its length.
		e.askUnitOfSize()
		e.registers = stated
		e.channel.Count = new(int32(stated))
	case unsizedString && !e.awaitsAnswer:
		e.askLine(columnRegisters, "has a string without its number of registers")
	case stated > 0 && stated != needed:
		e.askAboutWrongSize(t, stated, needed)
	case oneRegisterInteger && namesBitTable():
		// A coil or a discrete input is always one bit, even if the list gives it a type such as uint16.
		e.channel.DataType = v1alpha1.DataTypeBool
	case e.location.isWholeRegister():
		e.checkFillsRegister()
	}
}

func (e *entry) askAboutWrongSize(t v1alpha1.DataType, stated, needed int) {
	// The size may only seem wrong because its column counts bytes. Ask about that first, which sets awaitsAnswer.
	e.askUnitOfSize()
	if !e.awaitsAnswer {
		e.askLine(columnType, fmt.Sprintf("has %d registers, but %s needs %d. Set type, registers or elements", stated, t, needed))
	}
}

// checkFillsRegister asks about a value that has the address of a whole register, but is smaller.
func (e *entry) checkFillsRegister() {
	switch t := e.channel.DataType; {
	case strings.HasSuffix(string(t), "int8"):
		e.askType(fmt.Sprintf("has 8 bits. Is it the whole register (int16, uint16), or one byte (%s,low or %[1]s,high)?", t))
	case e.location.bits == 8 && e.hasByteType():
		// The list names a type with 8 bits, but the channel has another type. So the user has already answered the question above with
		// --type, and has chosen the whole register.
	case e.awaitsAnswer:
		// The line already has an open question, whose answer may solve the problems below.
	case e.location.bits%16 != 0:
		e.askLine(columnBit, "is smaller than its register. Set its bits, or set registers=1")
	case t == v1alpha1.DataTypeBool:
		e.askLine(columnType, "has a bool in a register, but no bit. Set the type uint16, or set bit or table")
	}
}

// hasByteType reports whether the list itself names a type with 8 bits.
func (e *entry) hasByteType() bool {
	const registers = 1
	stated, _ := encodingOf(e.cell(columnType), registers)
	return strings.HasSuffix(string(stated.dataType), "int8")
}
