// Package address parses the addresses of Modbus channels. Admission, the driver and the index of outputs share it, so that they agree.
//
//	holding:100       register 100, counted from 0; the tables are coil, discrete, input and holding
//	40101             the same register, if the IOModule has addressing: Reference
//	holding:100[3]    the fourth element, each as long as the channel's data type
//	holding:100.5     bit 5 of the register; bit 0 is the least significant
//	holding:100[3].5  bit 5 of the fourth register
//	holding:100.4-6   bits 4 to 6 of the register, as an unsigned number
//	holding:100.low   the low byte of the register; .high is the other one
//
// SunSpec devices have their models in holding registers that only the device knows:
//
//	sunspec:103:14      register 14 of model 103; register 0 has the ID of the model
//	sunspec:101-103:14  the same register of the device's first model from 101 to 103
//	sunspec:103[1]:14   the same register of the device's second model 103
//	sunspec:1@203:50    register 50 of the model 1 that describes model 203, for example a meter behind an inverter
package address

import (
	"fmt"
	"strconv"
	"strings"
)

// Addressing defines how plain numbers are interpreted. It is never guessed: values that are off by one register often look plausible
// (OpenEMS#86).
type Addressing string

const (
	// ZeroBased accepts only TABLE:OFFSET.
	ZeroBased Addressing = "ZeroBased"
	// Reference also accepts reference numbers of five or six digits: 40001 is holding:0.
	Reference Addressing = "Reference"
)

// Table is one of the four tables of the Modbus data model, or a SunSpec model such as "sunspec:103". A model is in the holding registers,
// but only the device knows where.
type Table string

// The four tables.
const (
	Coil     Table = "coil"
	Discrete Table = "discrete"
	Input    Table = "input"
	Holding  Table = "holding"
)

// tableSize is how many registers or bits each table has.
const tableSize = 65536

// digits are the first digits of each table's reference numbers.
var digits = map[Table]byte{Coil: '0', Discrete: '1', Input: '3', Holding: '4'}

// Bits reports whether the table has bits instead of registers.
func (t Table) Bits() bool { return t == Coil || t == Discrete }

// Writable reports whether Modbus has a function that writes the table.
// SunSpec models are read-only: the server compares outputs by address, and does not know the registers of a model.
func (t Table) Writable() bool { return t == Coil || t == Holding }

// Error is a rule that a channel breaks.
type Error struct {
	// Field of the channel: address, dataType, count or access.
	Field string
	// Value of the field, nil if it is missing.
	Value any
	// Rule continues the sentence that begins with the field and its value.
	Rule string
}

// Error returns the field, its value and the rule.
func (e *Error) Error() string {
	if e.Value == nil {
		return e.Field + " is missing: " + e.Rule
	}
	return fmt.Sprintf("%s %#v %s", e.Field, e.Value, e.Rule)
}

// parsed is a parsed address. element and bit are -1 if absent. byteName is low, high or empty.
type parsed struct {
	table        Table
	offset       int
	element, bit int
	byteName     string
	// width is the number of bits of a bit field that starts at bit, or 0.
	width int
}

// bytesOfRegister has the bits of each byte of a register.
var bytesOfRegister = map[string]uint16{"low": 0x00FF, "high": 0xFF00}

// String returns the address as TABLE:OFFSET[ELEMENT].BIT or TABLE:OFFSET[ELEMENT].BYTE.
func (p parsed) String() string {
	text := string(p.table) + ":" + strconv.Itoa(p.offset)
	if p.element >= 0 {
		text += "[" + strconv.Itoa(p.element) + "]"
	}
	if p.bit >= 0 {
		text += "." + strconv.Itoa(p.bit)
	}
	if p.width > 0 {
		text += "-" + strconv.Itoa(p.lastBit())
	}
	if p.byteName != "" {
		text += "." + p.byteName
	}
	return text
}

func (p parsed) lastBit() int { return p.bit + max(0, p.width-1) }

func parse(text string, addressing Addressing) (parsed, error) {
	refuse := func(rule string) (parsed, error) {
		return parsed{}, &Error{"address", text, rule}
	}
	base, suffix := Split(text)
	p, rule := parseBase(base, addressing)
	if rule != "" {
		return refuse(rule)
	}
	if inner, ok := strings.CutPrefix(suffix, "["); ok {
		number, rest, closed := strings.Cut(inner, "]")
		n, err := strconv.ParseUint(number, 10, 16)
		if !closed || err != nil {
			return refuse(`must have the number of an element in brackets, such as "` + base + `[0]" for the first one`)
		}
		p.element = int(n)
		suffix = rest
	}
	if suffix == "" {
		return p, nil
	}
	part, ok := strings.CutPrefix(suffix, ".")
	if ok && bytesOfRegister[part] != 0 {
		p.byteName = part
		return p, nil
	}
	first, last, isField := strings.Cut(part, "-")
	n, err := strconv.ParseUint(first, 10, 16)
	if !ok || err != nil {
		return refuse(`may only end in an element and a bit or byte, such as "` + base + `[1]", "` + base + `.3", "` + base +
			`[1].3" or "` + base + `.low"`)
	}
	p.bit = int(n)
	if isField {
		end, err := strconv.ParseUint(last, 10, 16)
		if err != nil || end < n {
			return refuse(`must name a bit field by its lowest and then its highest bit, such as "` + base + `.4-6"`)
		}
		p.width = int(end-n) + 1
	}
	return p, nil
}

// Split separates an address from its element and bit: "holding:100" and "[3].5".
func Split(text string) (base, suffix string) {
	start := strings.LastIndexByte(text, ':') + 1
	if i := strings.IndexAny(text[start:], "[."); i >= 0 {
		return text[:start+i], text[start+i:]
	}
	return text, ""
}

// parseBase reads an address without suffix. It returns the rule that the address breaks, if any.
func parseBase(text string, addressing Addressing) (p parsed, rule string) {
	if strings.HasPrefix(text, sunSpec) {
		return parseSunSpec(text)
	}
	if name, number, ok := strings.Cut(text, ":"); ok {
		return parseTableOffset(name, number)
	}
	return parseReference(text, addressing)
}

// parseSunSpec parses an address such as "sunspec:103:14".
func parseSunSpec(text string) (p parsed, rule string) {
	p = parsed{element: -1, bit: -1}
	model, ok := ModelOf(text)
	n, err := strconv.ParseUint(text[strings.LastIndexByte(text, ':')+1:], 10, 16)
	hasModel := ok && strings.Count(text, ":") == 2
	if !hasModel || err != nil {
		return p, `must be sunspec:MODEL:OFFSET in decimal, such as "sunspec:103:14", "sunspec:103[1]:14" for the second model 103, ` +
			`or "sunspec:101-103:14" for models with the same registers`
	}
	p.table = Table(sunSpec + model.String())
	p.offset = int(n)
	return p, ""
}

// parseTableOffset parses the two parts of an address such as "holding:100".
func parseTableOffset(name, number string) (p parsed, rule string) {
	p = parsed{element: -1, bit: -1}
	p.table = Table(name)
	if digits[p.table] == 0 {
		return p, "must be TABLE:OFFSET with a table of coil, discrete, input or holding, or sunspec:MODEL:OFFSET"
	}
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil {
		return p, offsetRule(name, number)
	}
	p.offset = int(n)
	return p, ""
}

// offsetRule returns the rule for an invalid offset. It converts the other notations of data sheets.
func offsetRule(table, number string) string {
	hex := strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(number), "0x"), "h")
	if n, err := strconv.ParseUint(hex, 16, 16); err == nil {
		return fmt.Sprintf(`must have a decimal offset: hexadecimal %s is "%s:%d"`, number, table, n)
	}
	if same, rule := parseReference(number, Reference); rule == "" {
		return fmt.Sprintf("must have an offset from 0 to 65535: the reference number %s is %q", number, same.String())
	}
	return "must be TABLE:OFFSET with a decimal offset from 0 to 65535"
}

// parseReference parses a reference number such as "40101".
func parseReference(text string, addressing Addressing) (p parsed, rule string) {
	p = parsed{element: -1, bit: -1}
	n, err := strconv.ParseUint(text, 10, 32)
	switch {
	case err != nil && addressing == Reference:
		return p, `must be a reference number such as "40001", or TABLE:OFFSET such as "holding:0"`
	case err != nil:
		return p, `must be TABLE:OFFSET such as "holding:0"`
	case addressing != Reference:
		instead := "holding:0"
		if same, rule := parseReference(text, Reference); rule == "" {
			instead = same.String()
		}
		return p, `is a reference number: set modbus.addressing to Reference, or write TABLE:OFFSET, such as "` + instead + `"`
	case len(text) != 5 && len(text) != 6:
		return p, `must be a reference number of five or six digits, such as "40001"`
	}
	// The first digit selects the table, and the others count from 1: both 40001 and 400001 are holding:0.
	base := 10000
	if len(text) == 6 {
		base = 100000
	}
	for table, digit := range digits {
		p.offset = int(n) - int(digit-'0')*base - 1
		inTable := p.offset >= 0 && p.offset < tableSize
		if text[0] == digit && inTable {
			p.table = table
			return p, ""
		}
	}
	return p, "must be a reference number that begins with 0, 1, 3 or 4 and counts from 1 to 65536"
}

// Key returns the same text for all notations of an address, such as "40010.3" and "holding:9.3". It returns an invalid address unchanged.
func Key(text string, addressing Addressing) string {
	p, err := parse(text, addressing)
	if err != nil {
		return text
	}
	return p.String()
}
