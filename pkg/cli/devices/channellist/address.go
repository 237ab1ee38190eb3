package channellist

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// This file converts the Modbus addresses of a list to the notation of the API, such as holding:100. Data sheets use many notations: 100,
// 0x64, 100-101 or 40101. The last one is a reference number, whose first digit names the table.
//
// inspectAddresses first decides what applies to the whole list. readLocation then finds the table and the offset of each line. An
// ambiguous notation becomes a Question, and sets awaitsAnswer for its line.

// location is the position of a value in a Modbus device.
type location struct {
	// table is one of the four address spaces of Modbus: coil, discrete, input or holding. It is empty while the position is unknown.
	table  string
	offset int
	// part is a bit, a range of bits, "low" or "high".
	part string
	// bits is the size that the list states, or 0.
	bits int
}

// isBit reports whether the table has single bits instead of registers.
func (l location) isBit() bool { return l.table == "coil" || l.table == "discrete" }

// isWholeRegister reports whether the location is known, and is neither a bit nor a part of a register.
func (l location) isWholeRegister() bool {
	hasRegisters := l.table != "" && !l.isBit()
	return hasRegisters && l.part == ""
}

var (
	// apiAddress matches the notation of the API, such as holding:100, holding:100[4] or holding:100.3.
	apiAddress = regexp.MustCompile(`^(?:(coil|discrete|input|holding):([0-9]+)|sunspec:[^.]*)(\[[0-9]+\])?(?:\.(.+))?$`)
	// listAddress matches 100, 100-101 or 100.3. Its groups are: first register, separator, last register, part.
	listAddress = regexp.MustCompile(`^(\$?\w+)(?:\s*(-|–|~|…|\.\.+|/|,|\+|&| to )\s*(\w+)|\.b?([0-9]{1,2}(?:-[0-9]{1,2})?|low|high))?$`)
	// markedHex matches a number that is marked as hexadecimal: 0x64, $64 or 64h.
	markedHex = regexp.MustCompile(`^(?i)(?:(?:0?x|\$)([0-9a-f]{1,4})|([0-9a-f]+)h)$`)
	// possibleHex matches an unmarked number that looks hexadecimal: 0064 or 1A.
	possibleHex = regexp.MustCompile(`^(?i)(0[0-9]{1,3}|[0-9]+[a-f][0-9a-f]*|[a-f][0-9a-f]{0,3})$`)
	// kepwareAddress matches 40001.10H or 40001[5]. Its groups are: register, bytes of a string, byte order, length of an array.
	kepwareAddress = regexp.MustCompile(`^([0-9]+)(?:\.([0-9]{1,3})([HL])| ?\[([0-9]{1,4})\])$`)
)

// inspectAddresses counts how many lines use each address. For Modbus, it also finds out the notation of the addresses.
func (p *parser) inspectAddresses() {
	c := p.column(columnAddress)
	for _, row := range p.rows {
		p.addressUses[c.cell(row)]++
	}
	if !p.isModbus() {
		return
	}
	if p.exported && c.header == referenceHeader {
		// "device export" writes this header above reference numbers. They are imported unchanged, so the device needs this setting.
		p.list.Addressing = v1alpha1.ModbusAddressingReference
	}
	p.chooseRadix(c)
}

// chooseRadix decides whether an address such as 0100 in column c is hexadecimal. An empty p.radix afterwards means decimal.
func (p *parser) chooseRadix(c *column) {
	header := normalize(c.header)
	// Numbers up to 9 do not count, because they are the same in both bases.
	hasUnmarkedNumbers := slices.ContainsFunc(c.values, func(cell string) bool { return atoi(cell) > 9 })
	mixesNotations := hasUnmarkedNumbers && slices.ContainsFunc(c.values, markedHex.MatchString)
	cellsSuggestHex := mixesNotations || slices.ContainsFunc(c.values, possibleHex.MatchString)
	// A header such as "Address (hex/dec)" names both bases. The "dec" inside the word "hexadecimal" does not count.
	headerNamesHex := strings.Contains(header, "hex")
	headerNamesDecimal := strings.Contains(strings.ReplaceAll(header, "hexadec", ""), "dec")
	switch {
	case p.radix != "" || p.exported:
		// The base is known from --radix, or because fieldplane has exported the list.
	case headerNamesHex && !headerNamesDecimal:
		p.radix = "16"
		p.note("The addresses are hexadecimal.")
	case headerNamesHex || cellsSuggestHex:
		p.ask("Are the addresses without 0x decimal (10) or hexadecimal (16)?", "radix", "<10|16>")
		// Continue with base 16, which can read both kinds of numbers, so that this run also finds the other questions.
		p.radix = "16"
	}
}

// parseRegister returns the value of a register number, or -1.
func (p *parser) parseRegister(text string) int {
	if parts := markedHex.FindStringSubmatch(text); parts != nil {
		text = parts[1] + parts[2] // The digits are in one group, and the other group is empty.
	} else if p.radix != "16" {
		return atoi(text)
	}
	const maxBits = 24 // Enough for the six digits of a reference number.
	n, err := strconv.ParseUint(text, 16, maxBits)
	if err != nil {
		return -1
	}
	return int(n)
}

// readLocation sets e.location and the address of the channel from the text of an address. A part of a register, such as the bit in 100.3,
// is stored only in e.location. readBit appends it to the address later, when the type is known.
func (e *entry) readLocation(text string) {
	table, tableIsClear := e.readTable()
	if parts := apiAddress.FindStringSubmatch(text); parts != nil {
		addressTable, offset := parts[1], parts[2]
		if table != "" && table != addressTable {
			e.askLine(columnTable, "has an address of another table")
		}
		e.channel.Address, e.location.part, _ = strings.Cut(text, ".")
		e.location.table = addressTable
		e.location.offset = atoi(offset)
		return
	}
	// An address such as ns=2;s=Speed shows that the list is not for Modbus, which is the default protocol.
	if strings.HasPrefix(text, "ns") && strings.Contains(text, "=") {
		e.awaitsAnswer = true
		e.ask("The list has OPC UA addresses. Which protocol does the device use?", "protocol", "<PROTOCOL>")
		return
	}
	parts := listAddress.FindStringSubmatch(e.cutKepwareSize(text))
	if parts == nil || e.parseRegister(parts[1]) < 0 {
		e.askCell(columnAddress, "must be a Modbus register, such as 100, 0x64, 100-101 or 100.3")
		return
	}
	firstText, separator, lastText, part := parts[1], parts[2], parts[3], parts[4]
	first := e.parseRegister(firstText)
	e.location.part = part
	// If the line also names its last register, in the address or in another column, that gives the size of the value.
	if last := cmp.Or(lastText, e.cell(columnLastAddress)); last != "" {
		size := e.parseRegister(last) - first + 1
		if !e.isPossibleSize(size, separator) {
			e.askCell(columnAddress, "does not fit its last register or its size")
			return
		}
		e.registers = size
	}
	if e.firstRegister == "" {
		e.awaitsAnswer = true
		e.ask("Are the addresses sent as they are (0), minus 1 (1), or is their first digit the table (40001 or 40000 is holding:0)?",
			"first-register", "<0|1|40001|40000>")
	}
	if tableIsClear {
		e.locateRegister(firstText, table)
	}
}

// isPossibleSize reports whether the number of registers in an address such as 100-103 agrees with the rest of the line.
func (e *entry) isPossibleSize(size int, separator string) bool {
	if e.registers != 0 && e.registers != size {
		return false // Another column states a different size.
	}
	if strings.ContainsAny(separator, "/,+&") {
		return size == 2 // A notation such as 100/101 or 100+101 must name two adjacent registers.
	}
	return size >= 1
}

// locateRegister converts a register number to a table and an offset. table is the table that the line names. If it is "", the
// flag --table applies (e.defaultTable). The flag --first-register (e.firstRegister) states how the list counts:
//
//	--first-register  number in the list  offset
//	0                 100                 100
//	1                 100                 99
//	40001             40100               99, in the table holding
func (e *entry) locateRegister(text, table string) {
	switch {
	case e.firstRegister == "40001" || e.firstRegister == "40000":
		e.readReference(text, table)
	case table != "":
		e.locateInTable(text, table)
	case e.defaultTable == "":
		e.askForTable(text)
	case e.sectionTable != "" && e.sectionTable != e.defaultTable:
		e.askLine(columnTable, fmt.Sprintf("is below a title that names the table %s, but --table is %s", e.sectionTable, e.defaultTable))
	default:
		e.locateInTable(text, e.defaultTable)
	}
}

// askForTable asks for --table. It postpones the question if the user may still answer --first-register 40001, because the first digit of
// the number is then the table.
func (e *entry) askForTable(number string) {
	e.awaitsAnswer = true
	mayBeReference := len(number) >= minReferenceDigits && atoi(number) >= 0
	if mayBeReference && e.firstRegister == "" {
		return
	}
	e.ask("Which table has the registers? For a part of the list, use --set LINES:table=TABLE", "table", "<holding|input|coil|discrete>")
}

// locateInTable sets the location from a valid register number that counts from 0 or 1.
func (e *entry) locateInTable(number, table string) {
	offset := e.parseRegister(number) - atoi(cmp.Or(e.firstRegister, "0"))
	if offset < 0 {
		e.askCell(columnAddress, "is less than --first-register")
		return
	}
	e.locate(table, offset)
}

func (e *entry) locate(table string, offset int) {
	e.location.table = table
	e.location.offset = offset
	e.channel.Address = fmt.Sprintf("%s:%d", table, offset)
}

// cutKepwareSize handles the addresses in an export of the OPC server Kepware. They can include the size of a string ("40001.10H", in
// bytes) or of an array ("40001[5]"). It stores that size in e, and returns the register number alone.
func (e *entry) cutKepwareSize(text string) string {
	parts := kepwareAddress.FindStringSubmatch(text)
	if parts == nil || !e.kepware {
		return text
	}
	register, stringBytes, byteOrder, arrayLength := parts[1], parts[2], parts[3], parts[4]
	if arrayLength != "" {
		e.channel.Count = new(int32(atoi(arrayLength)))
	} else {
		e.registers = (atoi(stringBytes) + 1) / 2 // Two bytes per register, rounded up.
	}
	if byteOrder == "L" { // The low byte comes first.
		e.channel.WordOrder = v1alpha1.WordOrderBADC
	}
	return register
}

// readTable returns the table that the line names, or "" if it names none. The second result is false if the table depends on a question
// that the user has not answered yet.
func (e *entry) readTable() (string, bool) {
	// text is "" while the meaning of the column is an open question. rawText has the content of the cell even then.
	text := e.cell(columnTable)
	namedTables := tablesOf(text)
	// columnMeaning is columnTable, or columnFunction if the column is known to have function codes.
	rawText, columnMeaning, tableColumn := e.source(columnTable)
	// Unlike reference numbers, numbers that count from 0 or 1 do not include their table.
	plainNumbers := e.firstRegister == "0" || e.firstRegister == "1"
	lacksTable := rawText == "" && plainNumbers
	severalTables := tableColumn != nil && len(tableColumn.values) > 1
	switch {
	case lacksTable && severalTables:
		// Do not apply --table to an empty cell in a list with several tables, because the line could belong to any of them.
		e.askLine(columnTable, "has no table, and other lines have different ones")
	case text == "":
		// An empty cell clearly names no table. A filled one must wait for the answer about its column.
		return "", rawText == ""
	case columnMeaning == columnTable && atoi(text) >= 0:
		// A bare number is ambiguous: function code 3 reads holding registers, but the first digit 3 means input registers.
		e.askCell(columnTable, "can be a function code or a first digit. Is it holding, input, coil or discrete?")
	case len(namedTables) == 1:
		return namedTables[0], true
	case slices.Contains(namedTables, e.defaultTable):
		// The cell names several tables, such as "FC 3/4", and --table chooses one of them.
		return e.defaultTable, true
	default:
		e.askCell(columnTable, "must name one table: holding, input, coil or discrete")
	}
	return "", false
}
