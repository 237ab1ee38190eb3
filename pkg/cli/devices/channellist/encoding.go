package channellist

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// This file reads how the value of a line is encoded in the device: its size, its data type and its word order.

// sizeWithUnit matches a size such as "2", "16 bit" or "4 bytes". Its groups are the number and the unit.
var sizeWithUnit = regexp.MustCompile(`^([1-9][0-9]{0,3})(?:\.0)?[ -]*(?:(bit|byte|word|register)s?)?$`)

// readSize stores the size that the list states for a Modbus value, both in bits and in whole registers of 16 bits.
func (e *entry) readSize() {
	text := e.cell(columnRegisters)
	if text == "" {
		return
	}
	parts := sizeWithUnit.FindStringSubmatch(strings.ToLower(text))
	if parts == nil || !e.isModbus() {
		e.askCell(columnRegisters, "must be a whole number of Modbus registers")
		return
	}
	// If the cell is a bare number, the column decides what it counts. e.variant returns "registers", "bytes" or "bits".
	unitOfColumn := strings.TrimSuffix(string(e.variant(columnRegisters)), "s")
	bits := atoi(parts[1])
	switch unit := cmp.Or(parts[2], unitOfColumn); unit {
	case "byte":
		bits *= 8
	case "word", "register":
		bits *= 16
	}
	e.registers = (bits + 15) / 16
	e.location.bits = bits
}

// askUnitOfSize asks what a column such as "Length" counts, unless its header or the cell already shows that.
func (e *entry) askUnitOfSize() {
	if text, _, c := e.source(columnRegisters); c != nil && !unitOfSize.MatchString(c.header+text) {
		e.askToConfirmColumn(columnRegisters, "has no unit. Does it count registers, bytes, bits, or the elements of an array?")
	}
}

// unitOfSize matches a text that shows what a size counts.
var unitOfSize = regexp.MustCompile(`(?i)reg|word|byte|bit`)

func (e *entry) askType(problem string) {
	e.awaitsAnswer = true
	text := printable(e.cell(columnType))
	e.ask(fmt.Sprintf("type %q %s", text, problem), "type", text+"=<TYPE>", e.row.line)
}

// kepwareTypes has type names that are ambiguous in data sheets, but have a fixed meaning in an export of the OPC server Kepware.
var kepwareTypes = map[string]string{"Char": "int8", "BCD": "bcd16"}

// readType sets the data type from the cell, or from the user's answer for that text in --type.
func (e *entry) readType() {
	cell := printable(e.cell(columnType))
	answer := e.typeAnswers[cell]
	// A name such as "int" has no size, so the number of registers of one element decides between int16, int32 and int64.
	registers := e.registers / int(ptr.Deref(e.channel.Count, 1))
	if e.isEtherNetIP() || e.isS7() {
		registers = 1 // INT has 16 bits in these PLCs.
	}
	commonName := e.readVendorType(cell)
	known := e.readEncoding(commonName, answer, registers)
	if !known && e.isS7() {
		e.askType("is not clear. Which type is it, such as int16 or float32? If it is a structure, answer struct")
		return
	}
	if !known {
		e.askType("is not clear. Which type is it, such as int16, uint32, float32, or string,8 for 8 registers?")
		return
	}
	// The size has made "int" wider than 16 bits. That is wrong if the column counts bytes, so ask for its unit.
	if registers > 1 && unsizedInteger.MatchString(normalize(cmp.Or(answer, commonName))) {
		e.askUnitOfSize()
	}
	e.channel.DataType = e.readSignedColumn(e.encoding.dataType)
}

// readEncoding sets e.encoding from answer, which comes from --type. Without an answer, it uses text, the name of the type in the list. It
// returns false if the caller must ask what the name means. If the line has no type at all, readEncoding handles that itself and returns
// true.
func (e *entry) readEncoding(text, answer string, registers int) (known bool) {
	if text == "" && e.addressImpliesType() {
		return true
	}
	if answer != "" {
		e.encoding, known = answeredEncoding(answer, registers)
		return known
	}
	if text == "" {
		e.askMissingType()
		return true
	}
	if text == "Default" && !e.isModbus() {
		// The device decides the type. Modbus does not allow that, because its registers have no type of their own.
		return true
	}
	e.encoding, known = encodingOf(text, registers)
	return known
}

// readVendorType translates the type names of Kepware and Siemens to common ones. A Siemens type can include a length, which is stored
// in the channel.
func (e *entry) readVendorType(text string) string {
	switch {
	case e.kepware:
		if e.channel.Count != nil {
			text = strings.TrimSuffix(text, " Array")
		}
		return cmp.Or(kepwareTypes[text], text)
	case e.isS7():
		return e.cutSiemensSize(text)
	default:
		return text
	}
}

// readSignedColumn returns an integer type with the sign that a column "Signed" states: uint16 with "yes" becomes int16.
// Other types stay unchanged.
func (e *entry) readSignedColumn(dataType v1alpha1.DataType) v1alpha1.DataType {
	name := string(dataType)
	if signed, found := lookUp(e, columnSigned, booleans, "must be yes or no"); found && strings.Contains(name, "int") {
		name = strings.TrimPrefix(name, "u")
		if !signed {
			name = "u" + name
		}
	}
	return v1alpha1.DataType(name)
}

// addressImpliesType reports whether the line addresses bits or a byte, which need no type.
func (e *entry) addressImpliesType() bool {
	inAddress := e.location.isBit() || e.location.part != ""
	return inAddress || e.cell(columnBit) != ""
}

// askMissingType asks for the type of a Modbus register, unless fieldplane itself has exported the list. If a column whose meaning is still
// an open question contains type names, the line waits for that answer instead.
func (e *entry) askMissingType() {
	if e.exported || !e.isModbus() {
		return
	}
	if slices.ContainsFunc(e.columns, func(c *column) bool { return c.unclear && c.hasTypes() }) {
		e.awaitsAnswer = true
		return
	}
	e.askType("is missing. Which type do these lines have? For single lines, use --set LINES:type=TYPE")
}

// readWordOrder sets the order of the bytes in a value. The line can state it in its own column, or in the type, as in "float (CDAB)". If
// it does neither, a Modbus value with several registers takes the order from --word-order.
func (e *entry) readWordOrder() {
	orderInColumn, _ := lookUp(e, columnWordOrder, wordOrders,
		"must be ABCD (big-endian), CDAB (low word first), BADC or DCBA (little-endian)")
	statedTwice := orderInColumn != "" && e.encoding.order != ""
	if statedTwice && orderInColumn != e.encoding.order {
		e.askLine(columnWordOrder, "has two different word orders")
	}
	// The channel already has an order if a Kepware address such as 40001.10L has stated one.
	e.channel.WordOrder = cmp.Or(orderInColumn, e.encoding.order, e.channel.WordOrder)
	// A filled cell counts as stated even if it was not understood, because it already has its own question.
	rawText, _, _ := e.source(columnWordOrder)
	stated := e.channel.WordOrder != "" || rawText != ""
	severalRegisters := e.isModbus() && registersOf(e.channel.DataType) > 1
	if severalRegisters && !stated {
		e.useDefaultWordOrder()
	}
}

// useDefaultWordOrder applies --word-order, or asks for it. SunSpec addresses need no answer, because that standard defines the order.
func (e *entry) useDefaultWordOrder() {
	switch {
	case e.wordOrder != "":
		e.channel.WordOrder = v1alpha1.WordOrder(e.wordOrder)
	case !strings.HasPrefix(e.channel.Address, "sunspec:"):
		e.ask("Some values have several registers. Is the high word first (ABCD), or the low word (CDAB, the default of Kepware)?",
			"word-order", "<ABCD|CDAB|BADC|DCBA>")
		e.channel.WordOrder = v1alpha1.WordOrderABCD // Otherwise validation would ask again.
	}
}
