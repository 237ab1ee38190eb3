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

// tiaSheet is the sheet with the tags in an export of TIA Portal.
const tiaSheet = "PLC Tags"

// siemensHeaders has the columns of tag tables and data blocks that other lists do not have.
var siemensHeaders = map[meaning]*regexp.Regexp{
	columnName:     oneOf("symbol"),
	columnAddress:  oneOf("logicaladdress|logischeadresse"),
	columnWritable: oneOf("hmiwrite?able|(writablefrom|schreibbaraus)hmi.*"),
	columnIgnore: oneOf("path|tagtable|hmi(visible|accessible)|(typeobject|version)id|belongstounit",
		"(start|monitor)value|snapshot|retain|setpoint|supervision|(accessiblefrom|visiblein)hmi.*",
		"pfad|variablentabelle|(start|beobachtungs|einstell)wert|remanenz|überwachung|(erreichbaraus|sichtbarin)hmi.*"),
}

// siemensTypes has the normalized names that are only clear for a Siemens CPU.
var siemensTypes = map[string]string{
	"char": "uint8", "wchar": "uint16", "date": "uint16", "time": "int32", "tod": "uint32", "timeofday": "uint32",
	"ltime": "int64", "ldt": "int64", "ltod": "uint64", "ltimeofday": "uint64",
}

var (
	// siemensArray matches "Array[0..9] of Int". Its groups are: first index, last index, type.
	siemensArray = regexp.MustCompile(`^(?i)array ?\[ ?(-?\d{1,6}) ?\.\. ?(-?\d{1,6}) ?\] of (.+)$`)
	// siemensString matches "String[20]", or "String", which has 254 characters.
	siemensString = regexp.MustCompile(`^(?i)string(?: ?\[(\d{1,3})\])?$`)
	// siemensComposite matches the types that cannot be one channel. The names of the user's types are in quotes. The second
	// line of the pattern matches arrays with several dimensions, and arrays of strings.
	siemensComposite = regexp.MustCompile(
		`^(?i)(array.* of )?(struct|".+"|dtl|dt|date_and_time|(iec_)?(timer|counter)|t(on|of|p)_time|wstring.*)$` +
			`|^(?i)array.*(,| of string)`)
	dataBlock = regexp.MustCompile(`^(?i)DB[1-9]\d{0,4}$`)
	// blockOffset matches a byte in a data block with an optional bit: 4 or 4.1.
	blockOffset = regexp.MustCompile(`^(\d{1,7})(?:[.,]([0-7]))?$`)
	// firstBit matches the address that a tag table has for a value with 64 bits.
	firstBit = regexp.MustCompile(`^(%?[IEQAM])(\d+)\.0$`)
)

func (p *parser) isS7() bool { return p.Protocol == v1alpha1.ProtocolS7 }

func isTagTable(header record) bool {
	english := slices.Contains(header.cells, "Path") && slices.Contains(header.cells, "Logical Address")
	german := slices.Contains(header.cells, "Pfad") && slices.Contains(header.cells, "Logische Adresse")
	return english || german
}

// siemensMeaningsOf returns the possible meanings of a header in a list for S7.
func siemensMeaningsOf(header string) []meaning {
	for m, pattern := range siemensHeaders {
		if pattern.MatchString(normalize(header)) {
			return []meaning{m}
		}
	}
	return meaningsOf(header)
}

// useOffsetsAsAddresses treats the column "Offset" as the addresses if the list has no other address column. In other lists, an offset is
// added to the value. In a data block of a Siemens PLC, it is the byte at which the value begins. A meaning that the user has chosen
// with --column stays.
func (p *parser) useOffsetsAsAddresses() {
	offsets := p.column(columnOffset)
	if offsets == nil || offsets.confirmed {
		return
	}
	if p.column(columnAddress) == nil {
		offsets.meaning = columnAddress
	}
}

// isComposite reports whether the line has a type that S7 cannot read as one value. Its members have their own lines.
func (e *entry) isComposite() bool {
	text := printable(e.cell(columnType))
	return siemensComposite.MatchString(cmp.Or(e.typeAnswers[text], text))
}

// cutSiemensSize stores the length of an array or a STRING in the channel, unless the channel has one, and returns the type of one
// element. For "Array[0..9] of Int", it stores 10 and returns "Int".
func (e *entry) cutSiemensSize(text string) string {
	if parts := siemensArray.FindStringSubmatch(text); parts != nil {
		// The pattern has matched two numbers.
		first, _ := strconv.Atoi(parts[1])
		last, _ := strconv.Atoi(parts[2])
		e.setCountIfMissing(last - first + 1)
		if first != 0 {
			e.noteLine(e.row.line, "The elements of the array count from 0, unlike in the program")
		}
		text = parts[3]
	}
	if parts := siemensString.FindStringSubmatch(text); parts != nil {
		const defaultLength = "254"
		e.setCountIfMissing(atoi(cmp.Or(parts[1], defaultLength)))
		return string(v1alpha1.DataTypeString)
	}
	return cmp.Or(siemensTypes[normalize(text)], text)
}

func (e *entry) setCountIfMissing(count int) {
	if e.channel.Count == nil {
		e.channel.Count = new(int32(count))
	}
}

// readSiemensAddress converts an offset in a data block to a full address, whose letter depends on the type. In DB5, a bool at 4.1
// becomes DB5.DBX4.1, and an int16 at 4 becomes DB5.DBW4. If the block or the type is unknown, it records a question for the user.
func (e *entry) readSiemensAddress() {
	dataType := e.channel.DataType
	if strings.HasSuffix(string(dataType), "64") {
		// Address the first byte instead of the first bit: %M8.0 becomes %MB8.
		e.channel.Address = firstBit.ReplaceAllString(e.channel.Address, "${1}B$2")
	}
	parts := blockOffset.FindStringSubmatch(e.channel.Address)
	if parts == nil {
		return // The address is not a plain offset.
	}
	block := e.block()
	offset := atoi(parts[1])
	bit := cmp.Or(parts[2], "0")
	switch {
	case block == "":
		e.awaitsAnswer = true
		e.ask("The list has offsets. Which data block has them, such as DB5?", "table", "<DB>")
	case !dataBlock.MatchString(block):
		e.askCell(columnTable, "must be a data block, such as DB5")
	case e.awaitsAnswer:
		// The line already has an open question, so its type may be unknown. Leave the address as it is.
	case dataType == "":
		e.askType("is missing. Which type do these lines have?")
	case dataType == v1alpha1.DataTypeBool && e.cell(columnBit) != "":
		// Add no bit number here, because the list has a separate column for it.
		e.channel.Address = block + ".DBX" + e.channel.Address
	case dataType == v1alpha1.DataTypeBool:
		e.channel.Address = fmt.Sprintf("%s.DBX%d.%s", block, offset, bit)
	case bit != "0":
		e.askLine(columnAddress, "has the offset of a bit, but another type")
	default:
		e.channel.Address = fmt.Sprintf("%s.DB%s%d", block, widthLetter(dataType), offset)
	}
	e.trackBlockOffset(block, offset)
}

// trackBlockOffset remembers the last offset in a data block.
func (e *entry) trackBlockOffset(block string, offset int) {
	// Ask if the offsets go backwards, because some versions of STEP 7 count a member's offset from the start of its structure.
	if offset < e.blockOffsets[block] && !slices.Contains(e.accepted, "overlaps") {
		e.ask("has a lower offset than the line before. Check that all offsets count from the start of one block",
			"accept", "<overlaps>", e.row.line)
	}
	e.blockOffsets[block] = offset
}

// skipComposite leaves out the line of a structure. It still records the structure's offset, so that readSiemensAddress notices
// members whose offsets begin again at 0.
func (e *entry) skipComposite(address string) {
	e.noteLine(e.row.line, "Skipped (not a scalar type that the S7 driver reads)")
	if parts := blockOffset.FindStringSubmatch(address); parts != nil {
		e.blockOffsets[e.block()] = atoi(parts[1])
	}
}

// block returns the data block of the line, or "".
func (e *entry) block() string { return strings.ToUpper(cmp.Or(e.cell(columnTable), e.defaultTable)) }

// widthLetter returns the letter of an address for a type. Long values have the address of their first byte.
func widthLetter(dataType v1alpha1.DataType) string {
	switch {
	case strings.HasSuffix(string(dataType), "16"):
		return "W"
	case strings.HasSuffix(string(dataType), "32"):
		return "D"
	}
	return "B"
}
