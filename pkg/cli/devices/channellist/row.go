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

// entry is a line that becomes a channel. Methods such as readType fill the channel from the cells. If a cell is not clear, the
// method records a question for the user and marks the entry as incomplete.
type entry struct {
	*parser
	row      record
	channel  v1alpha1.Channel
	encoding encoding
	location location
	// registers is the size of the value, or 0 while it is unknown.
	registers int
	// incomplete is set if the channel depends on an open question.
	incomplete bool
}

// source finds the line's raw text for a meaning, which is the purpose of a column. Some meanings have alternatives: a list can state a
// factor also as a divisor. The results are the text, the alternative that was found, and its column.
//
// The last --set for the line wins over the file. The column is nil for a value from --set, and if the list has no such column.
func (e *entry) source(m meaning) (string, meaning, *column) {
	for _, o := range slices.Backward(e.overrides) {
		if o.lines.has(e.row.line) && slices.Contains(m.group(), o.meaning) {
			return o.value, o.meaning, nil
		}
	}
	if c := e.column(m); c != nil {
		return c.cell(e.row), c.meaning, c
	}
	return "", m, nil
}

// cell returns the text for a meaning or one of its alternatives. It is empty while the column is not clear.
func (e *entry) cell(m meaning) string {
	text, _, c := e.source(m)
	unclear := c != nil && c.unclear
	// Addresses are read anyway, so that the other questions about the line are found.
	needsAnswer := text != "" && m != columnAddress
	if unclear && needsAnswer {
		e.incomplete = true
		return ""
	}
	return unescape(text)
}

// variant returns the alternative of a meaning that the line has. For columnFactor, that may be columnDivisor.
func (e *entry) variant(m meaning) meaning {
	_, actual, _ := e.source(m)
	return actual
}

// isAnswered reports whether the text for a meaning comes from --set or --cell.
func (e *entry) isAnswered(m meaning) bool {
	text, _, c := e.source(m)
	if c == nil {
		return text != ""
	}
	_, replaced := c.replacements[printable(e.row.at(c.index))]
	return replaced
}

// askCell asks for another text for a cell, and for all equal cells of its column.
func (e *entry) askCell(m meaning, problem string) {
	text, actual, c := e.source(m)
	if c == nil || text == "" {
		e.askLine(actual, fmt.Sprintf("%s %q %s", actual, text, problem))
		return
	}
	key := c.key
	// Name the column by its position if its header has a colon, because --cell COLUMN:TEXT=NEW is split at the first colon.
	if strings.Contains(key, ":") {
		key = c.position()
	}
	e.incomplete = true
	e.ask(fmt.Sprintf("%q in column %q %s", shorten(text, 40), c.key, problem),
		"cell", key+":"+printable(e.row.at(c.index))+"=<"+strings.ToUpper(string(actual))+">", e.row.line)
}

// askLine asks for a value for this line.
func (e *entry) askLine(m meaning, problem string) {
	e.incomplete = true
	e.ask(problem, "set", string(m)+"=<VALUE>", e.row.line)
}

// confirm asks for the meaning of a column, unless the user has chosen it.
func (e *entry) confirm(m meaning, question string) {
	text, _, c := e.source(m)
	unconfirmed := c != nil && !c.confirmed
	if unconfirmed && text != "" {
		e.incomplete = true
		e.askColumn(c, question)
	}
}

// lookUp returns the value of a cell that must be one of some words.
func lookUp[T any](e *entry, m meaning, words map[string]T, problem string) (T, bool) {
	text := e.cell(m)
	value, found := words[normalize(text)]
	if !found && text != "" {
		e.askCell(m, problem)
	}
	return value, found
}

var unusedName = oneOf("reserved?|reserviert|notused|unused|保留|预留")

// readRows turns each line below the header into a channel, a note or a question.
func (p *parser) readRows() error {
	p.inspectAddresses()
	p.width = max(len(p.header.cells), commonWidth(p.rows))
	previousAddress := ""
	for _, row := range p.rows {
		e := &entry{parser: p, row: row}
		text := e.cell(columnAddress)
		if text == "" && e.cell(columnBit) != "" {
			// Use the address of the previous line, because the bits of a register often follow it without an address.
			text = previousAddress
			// Charge the copy to the budget that limits the size of an import.
			if err := p.spend(len(text), textCost); err != nil {
				return err
			}
		}
		previousAddress = text
		e.readName()
		onlyAddress := e.hasOneText() && number.MatchString(text)
		reserved := !p.exported && unusedName.MatchString(normalize(e.channel.Name))
		switch {
		case !p.exported && knownHeaders(row) > 2:
			p.ask("has other headers. Import each table separately, with --header-line", "skip-lines", "<LINES>", row.line)
		case onlyAddress || reserved:
			p.noteLine(row.line, "Left out, because reserved or only an address")
		case e.isTitle(text):
			p.readTitle(row)
		case p.isS7() && e.isComposite():
			e.skipComposite(text)
		case text == "":
			p.ask("has no address. Leave it out, or use --set LINE:address=VALUE", "skip-lines", "<LINES>", row.line)
		default:
			e.read(text)
		}
	}
	return nil
}

// hasOneText reports whether the line has only one text, as a title does. For Modbus, equal texts in consecutive cells count as one. For
// other protocols they count separately, because there a valid channel can have its address as its name.
func (e *entry) hasOneText() bool {
	texts := e.row.filled()
	if e.isModbus() {
		texts = slices.Compact(texts)
	}
	return len(texts) == 1
}

// isTitle reports whether the line is a title or a remark instead of a channel.
func (e *entry) isTitle(address string) bool {
	if e.hasOneText() && !unsplitLine.MatchString(address) {
		return true
	}
	if address != "" || isData(e.row) {
		return false
	}
	// A line with a type, a unit or a factor is a channel that lacks its address.
	return e.cell(columnType)+e.cell(columnUnit)+e.cell(columnFactor) == ""
}

// unsplitLine matches a channel whose cells have another separator than the rest of the list.
var unsplitLine = regexp.MustCompile(`^[0-9]\w*[,;\t]`)

// maxDescription is the maximum number of characters of a description in the API.
const maxDescription = 256

// readName sets the name and the description. A list can have several columns for each, and the first filled cell wins. If the name is
// missing, the description becomes the name. If no description remains, a comment takes its place. A list that fieldplane has exported
// keeps both texts as they are.
func (e *entry) readName() {
	name := e.cell(columnName)
	description := e.cell(columnDescription)
	comment := ""
	for _, c := range e.columns {
		switch {
		case c.meaning == columnName:
			name = cmp.Or(name, c.cell(e.row))
		case c.meaning == columnDescription:
			description = cmp.Or(description, c.cell(e.row))
		case c.meaning == columnRemark && c.isComment:
			comment = cmp.Or(comment, c.cell(e.row))
		}
	}
	if !e.exported {
		name = shorten(printable(cmp.Or(name, description)), 200)
		if printable(description) == name {
			description = ""
		}
		description = shorten(printable(cmp.Or(description, comment)), maxDescription)
	}
	e.channel.Name = name
	e.channel.Description = description
}

// read fills the channel from the cells, and adds the entry to the list.
func (e *entry) read(address string) {
	e.channel.Address = address
	e.channel.Name = cmp.Or(e.channel.Name, address)
	if text := e.cell(columnElements); atoi(text) > 0 {
		e.channel.Count = ptr.To(int32(atoi(text)))
	} else if text != "" {
		e.askCell(columnElements, "must be a whole number, at least 1")
	}
	e.readSize()
	hasRegisterNumber := e.isModbus() && !e.exported
	if hasRegisterNumber {
		e.readLocation(address)
		if e.continuesPrevious() {
			e.noteLine(e.row.line, "Part of the value in the line before")
			return
		}
	}
	e.readType()
	if e.isS7() {
		e.readSiemensAddress()
	}
	e.readBit()
	if hasRegisterNumber {
		e.fitToRegisters()
	}
	e.readWordOrder()
	e.readAccess()
	e.readScaling()
	e.readLimits()
	if text := e.cell(columnNoValue); text != "" {
		e.channel.NoValue = noValuesOf(text)
	}
	e.readTexts()
	e.checkRemarks()
	e.checkWidth()
	e.entries = append(e.entries, e)
}

// readTexts reads the texts for numbers, such as "0=Off; 1=Running". It asks if the line also scales these numbers.
func (e *entry) readTexts() {
	if text := e.cell(columnTexts); text != "" {
		if e.channel.Texts = textsOf(text); e.channel.Texts == nil {
			e.askCell(columnTexts, `must be numbers with texts, such as "0=Off; 1=Running"`)
		}
	}
	scaledTexts := e.channel.Texts != nil && isScaled(e.channel.Scaling)
	factorConfirmed := e.exported || e.isAnswered(columnFactor)
	if scaledTexts && !factorConfirmed {
		e.askLine(columnFactor, "has texts for numbers, but also a scale. Which factor applies?")
	}
}

// continuesPrevious reports whether the line only repeats the line before for one of its registers, as merged cells do.
func (e *entry) continuesPrevious() bool {
	if len(e.entries) == 0 {
		return false
	}
	previous := e.entries[len(e.entries)-1]
	distance := e.location.offset - previous.location.offset
	insidePrevious := distance > 0 && distance < previous.registers
	if e.location.table != previous.location.table || !insidePrevious {
		return false
	}
	hasNewText := func(c *column) bool {
		if c.meaning == columnAddress || c.meaning == columnIgnore {
			return false
		}
		return c.cell(e.row) != "" && c.cell(e.row) != c.cell(previous.row)
	}
	return !slices.ContainsFunc(e.columns, hasNewText)
}

// sizeWithUnit matches a size such as "2", "16 bit" or "4 bytes". Its groups are the number and the unit.
var sizeWithUnit = regexp.MustCompile(`^([1-9][0-9]{0,3})(?:\.0)?[ -]*(?:(bit|byte|word|register)s?)?$`)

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
	bits := atoi(parts[1])
	// If the cell has no unit, the meaning of its column is the unit: registers, bytes or bits.
	switch cmp.Or(parts[2], strings.TrimSuffix(string(e.variant(columnRegisters)), "s")) {
	case "byte":
		bits *= 8
	case "word", "register":
		bits *= 16
	}
	e.registers = (bits + 15) / 16
	e.location.bits = bits
}

// confirmSize asks for the unit of a column such as "Length".
func (e *entry) confirmSize() {
	if text, _, c := e.source(columnRegisters); c != nil && !unitOfSize.MatchString(c.header+text) {
		e.confirm(columnRegisters, "has no unit. Does it count registers, bytes, bits, or the elements of an array?")
	}
}

var unitOfSize = regexp.MustCompile(`(?i)reg|word|byte|bit`)

func (e *entry) askType(problem string) {
	e.incomplete = true
	text := printable(e.cell(columnType))
	e.ask(fmt.Sprintf("type %q %s", text, problem), "type", text+"=<TYPE>", e.row.line)
}

// kepwareTypes has the names that are only clear in an export of Kepware.
var kepwareTypes = map[string]string{"Char": "int8", "BCD": "bcd16"}

// readType sets the data type from the cell, or from the user's answer for that text in --type.
func (e *entry) readType() {
	text := printable(e.cell(columnType))
	answer, answered := e.typeAnswers[text]
	// A name such as "int" has no size, so the number of registers of one element decides between int16, int32 and int64.
	registers := e.registers / int(ptr.Deref(e.channel.Count, 1))
	if e.isEtherNetIP() || e.isS7() {
		registers = 1 // INT has 16 bits in these PLCs.
	}
	if e.kepware {
		if e.channel.Count != nil {
			text = strings.TrimSuffix(text, " Array")
		}
		text = cmp.Or(kepwareTypes[text], text)
	} else if e.isS7() {
		text = e.cutSiemensSize(text)
	}
	leftToDevice := text == "Default" && !e.isModbus()
	known := true
	switch {
	case text == "" && e.addressImpliesType():
		// The line needs no type.
	case answered:
		e.encoding, known = answeredEncoding(answer, registers)
	case text == "":
		e.askMissingType()
	case !leftToDevice:
		e.encoding, known = encodingOf(text, registers)
	}
	if !known && e.isS7() {
		e.askType("is not clear. Which type is it, such as int16 or float32? If it is a structure, answer struct")
		return
	}
	if !known {
		e.askType("is not clear. Which type is it, such as int16, uint32, float32, or string,8 for 8 registers?")
		return
	}
	// The size has made "int" wider than 16 bits. That is wrong if the column counts bytes, so ask for its unit.
	if registers > 1 && unsizedInteger.MatchString(normalize(cmp.Or(answer, text))) {
		e.confirmSize()
	}
	// A column "Signed" overrides the sign of an integer type.
	name := string(e.encoding.dataType)
	if signed, found := lookUp(e, columnSigned, booleans, "must be yes or no"); found && strings.Contains(name, "int") {
		name = strings.TrimPrefix(name, "u")
		if !signed {
			name = "u" + name
		}
	}
	e.channel.DataType = v1alpha1.DataType(name)
}

// addressImpliesType reports whether the line addresses bits or a byte, which need no type.
func (e *entry) addressImpliesType() bool {
	inAddress := e.location.isBit() || e.location.part != ""
	return inAddress || e.cell(columnBit) != ""
}

// askMissingType asks for the type of a Modbus register, unless an unclear column may have it.
func (e *entry) askMissingType() {
	if e.exported || !e.isModbus() {
		return
	}
	if slices.ContainsFunc(e.columns, func(c *column) bool { return c.unclear && c.hasTypes() }) {
		e.incomplete = true
		return
	}
	e.askType("is missing. Which type do these lines have? For single lines, use --set LINES:type=TYPE")
}

func (e *entry) readWordOrder() {
	order, _ := lookUp(e, columnWordOrder, wordOrders, "must be ABCD (big-endian), CDAB (low word first), BADC or DCBA (little-endian)")
	statedTwice := order != "" && e.encoding.order != ""
	if statedTwice && order != e.encoding.order {
		e.askLine(columnWordOrder, "has two different word orders")
	}
	e.channel.WordOrder = cmp.Or(order, e.encoding.order, e.channel.WordOrder)
	text, _, _ := e.source(columnWordOrder)
	stated := e.channel.WordOrder != "" || text != ""
	severalRegisters := e.isModbus() && widthOf(e.channel.DataType) > 1
	if stated || !severalRegisters {
		return
	}
	switch {
	case e.wordOrder != "":
		e.channel.WordOrder = v1alpha1.WordOrder(e.wordOrder)
	case !strings.HasPrefix(e.channel.Address, "sunspec:"):
		e.ask("Some values have several registers. Is the high word first (ABCD), or the low word (CDAB, the default of Kepware)?",
			"word-order", "<ABCD|CDAB|BADC|DCBA>")
		e.channel.WordOrder = v1alpha1.WordOrderABCD // Otherwise validation would ask again.
	}
}

func (e *entry) readAccess() {
	writable, isBoolean := booleans[normalize(e.cell(columnAccess))]
	// A column "Writable" has yes or no. Any other cell must name the access, such as "R/W".
	answersWritable := isBoolean && e.variant(columnAccess) == columnWritable
	switch {
	case !answersWritable:
		e.channel.Access, _ = lookUp(e, columnAccess, accesses, "must be Read, Write or ReadWrite")
	case writable:
		e.channel.Access = v1alpha1.AccessReadWrite
	default:
		e.channel.Access = v1alpha1.AccessRead
	}
}
