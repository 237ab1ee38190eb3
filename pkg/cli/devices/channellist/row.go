package channellist

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// This file turns the lines of a list into channels.

const (
	// minHeadersOfNewTable is the number of known headers from which a line counts as the header of a further table.
	minHeadersOfNewTable = 3
	// maxNameInList is the number of characters of a name that count.
	maxNameInList = 200
)

var unusedName = oneOf("reserved?|reserviert|notused|unused|保留|预留")

// readRows turns each line below the header into a channel, a note or a question.
func (p *parser) readRows() error {
	p.inspectAddresses()
	p.readRawNotes()
	p.width = max(len(p.header.cells), commonWidth(p.rows))
	previousAddress := ""
	for _, row := range p.rows {
		if row.joinsLines && !slices.Contains(p.accepted, "shifts") {
			p.ask("has a quote that ends in a later line, so the lines are one channel. Remove the quote, or accept that",
				"accept", "<shifts>", row.line)
		}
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
		e.readLine(text)
	}
	return nil
}

// readLine decides whether the line is a channel, and reads it if so. Data sheets also have titles, reserved registers and further tables.
func (e *entry) readLine(address string) {
	e.readName()
	onlyAddress := e.hasOneText() && registerNumber.MatchString(address)
	reserved := !e.exported && unusedName.MatchString(normalize(e.channel.Name))
	switch {
	case !e.exported && knownHeaders(e.row) >= minHeadersOfNewTable:
		e.ask("has other headers. Import each table separately, with --header-line", "skip-lines", "<LINES>", e.row.line)
	case onlyAddress || reserved:
		e.noteLine(e.row.line, "Skipped (reserved, or only an address)")
	case e.isTitle(address):
		e.readTitle(e.row)
	case e.isS7() && e.isComposite():
		e.skipComposite(address)
	case address == "":
		e.ask("has no address. Leave it out, or use --set LINE:address=VALUE", "skip-lines", "<LINES>", e.row.line)
	default:
		e.readChannel(address)
	}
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
	return cmp.Or(e.cell(columnType), e.cell(columnUnit), e.cell(columnFactor)) == ""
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
		name = texts.ShortenRunes(printable(cmp.Or(name, description)), maxNameInList)
		if printable(description) == name {
			description = ""
		}
		description = texts.ShortenRunes(printable(cmp.Or(description, comment)), maxDescription)
	}
	e.channel.Name = name
	e.channel.Description = description
}

// readChannel fills the channel from the cells, and adds it to the list. The order of the steps matters: the size can decide the type, the
// bits are checked against the type, and the limits depend on the scaling.
func (e *entry) readChannel(address string) {
	e.channel.Address = address
	e.channel.Name = cmp.Or(e.channel.Name, address)
	e.readArrayLength()
	e.readSize()
	// A list that fieldplane has exported already has its addresses in the notation of the API.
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
	e.readValidRange()
	if text := e.cell(columnNoValue); text != "" {
		e.channel.NoValue = noValuesOf(text)
	}
	e.readTexts()
	e.checkRemarks()
	e.checkWidth()
	e.entries = append(e.entries, e)
}

func (e *entry) readArrayLength() {
	if text := e.cell(columnElements); atoi(text) > 0 {
		e.channel.Count = new(int32(atoi(text)))
	} else if text != "" {
		e.askCell(columnElements, "must be a whole number, at least 1")
	}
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

// continuesPrevious reports whether the line describes only a further register of the previous channel. Some lists have one line for each
// register: a float32 at 100 is followed by a line for 101, whose other cells are empty or repeated.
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
