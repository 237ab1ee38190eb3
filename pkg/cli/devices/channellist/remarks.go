package channellist

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Hints match words in free text that can change a value, such as "in tenths" or "low word". The parser never applies such a remark.
// It only asks the user to check it.
var (
	// factorHint matches remarks about a scale: "x10", "0.1", "in tenths", "divide by".
	factorHint = regexp.MustCompile(`(?i)(?:[×*/÷]|(?:^|[^0-9])x)\s*10+(?:\b|\pL)|\b10+ ?(?:x\b|[×*]|ths|m[AVs]\b|k?Wh?\b)|10\^|` +
		`(?:^|[^0-9.])0[.,][0-9]*[1-9]|[0-9] ?(?:=|->|means|is) ?-?[0-9]+[.,][0-9]|\b1 ?= ?10+|[×*÷] ?[0-9]|\b100+ ?= ?[0-9]|` +
		`tenth|hundredth|thousandth|zehntel|deci[^bs]|centi[^gm]|multipl[iy]|\bdivi[ds]|scal(?:e|ing)|skalier|fa[ck]tor\W*(?:of )?[0-9]|` +
		`[0-9][.,’][0-9]+ ?(?:[°%]|(?:~|-|–|\.\.+|to) ?[-+]?[0-9]|[km]?(?:[VAW]h?|Hz|bar)\b)|times 10|fixed.point|\bfix[1-9]`)
	// encodingHint matches remarks about byte order or an offset: "low word", "MSB", "swapped", "offset 40".
	encodingHint = regexp.MustCompile(`(?i)\b(?:hi|high|higher|lo|low|lower|upper|significant)[ -]?(?:order )?(?:word|byte|16|8)|` +
		`\b[ml]s[wb]\b|endian|swap|offset\W*(?:of |by )?[0-9]|(?:value|raw) ?[-+] ?[0-9]|sign bit`)
	// halfHint matches the name of one half of a 32-bit value: "Energy high", "Counter (L)".
	halfHint = regexp.MustCompile(
		`(?i)[ (](?:h|l|hi|lo)\)?$|\((?:high|low)\)|(?:energy|total|count|counter|hours|time|power) (?:high|low)$`)
	// typeHint matches remarks about a data type: "signed", "32 bit", "BCD".
	typeHint = regexp.MustCompile(
		`(?i)\b(?:(?:un)?signed|complement|float|ascii|bcd|(?:32|64)[ -]?bit|(?:u?int|float|[us])(?:16|32|64))\b`)
	// tableHint matches remarks about a Modbus table: "holding", "FC04", "3x".
	tableHint = regexp.MustCompile(`(?i)holding|input.?(?:reg|status)|discrete|\bcoils?\b|\bfc ?0?[1-4]\b|\b[134]x\b|^\W*input\W*$`)
	// noValueHint matches the numbers with which devices report a missing value. They are also common ends of a numberRange.
	noValueHint = regexp.MustCompile(`(?i)\b(?:0x(?:80{3,}|[7f]f{3,})|(?:80{3,}|[7f]f{3,})h|3276[78]|65535)\b`)
	numberRange = regexp.MustCompile(`(?i)\b(?:0x)?[0-9][0-9a-f]*h? *(?:-|–|~|…|\.\.+|to|bis) *[-+]?(?:0x)?[0-9a-f]+h?\b`)
	// codeHint matches a function code that reads, such as "function code 03".
	codeHint = regexp.MustCompile(`(?i)fun[ck]tions?\W*(?:code)?\W*(?:0x)?0?([1-4])`)
)

// radixHint matches titles that may change the meaning of addresses: they mention hexadecimal numbers or a unit id.
var radixHint = regexp.MustCompile(`(?i)\bhex|\b(?:slave|unit.?id)\b`)

// askIfRemarkMatches asks the user to check a text that matches a hint.
func (p *parser) askIfRemarkMatches(line int, text string, hint *regexp.Regexp) {
	text = printable(text)
	// Treat underscores as spaces, so that the hints also match names such as "Energy_high".
	at := hint.FindStringIndex(strings.ReplaceAll(text, "_", " "))
	if at == nil || slices.Contains(p.accepted, "remarks") {
		return
	}
	// Give the general instruction first, then the remark itself with up to 40 bytes on each side of the match.
	p.ask("Some remarks may change values. Apply them with --set, such as --set 7:factor=0.1. Then accept the rest", "accept", "<remarks>")
	excerpt := strings.ToValidUTF8(text[max(0, at[0]-40):min(len(text), at[1]+40)], "")
	p.ask(fmt.Sprintf("has the remark %q", excerpt), "accept", "<remarks>", line)
}

// readTitle checks a line that is no channel for statements about the other lines.
func (p *parser) readTitle(row record) {
	text := strings.Join(row.filled(), " ")
	p.noteLine(row.line, "Skipped (title or remark)")
	p.rememberSectionTable(text)
	p.rememberRawTitle(text)
	for _, hint := range []*regexp.Regexp{factorHint, encodingHint, typeHint, radixHint} {
		p.askIfRemarkMatches(row.line, text, hint)
	}
}

// rememberSectionTable remembers the Modbus table that a title names, such as "Input registers", for the lines below it.
func (p *parser) rememberSectionTable(title string) {
	if found := tablesOf(tableHint.FindString(title)); len(found) == 1 {
		p.sectionTable = found[0]
	} else if code := codeHint.FindStringSubmatch(title); code != nil {
		p.sectionTable = tablesByCode[code[1]]
	}
}

// checkRemarks asks about free text that suggests a setting which the channel lacks. An example is the description "Voltage in tenths" in
// a line without a factor.
func (e *entry) checkRemarks() {
	if e.exported || !e.isScalable() {
		return
	}
	hasFactor := e.hasFactor()
	for _, c := range e.columns {
		if !c.meaning.isFreeText() {
			continue
		}
		text := c.cell(e.row)
		if e.hasRawSpan() {
			// The question about the raw range covers its numbers.
			text = rawRemarkOf(text).rest
		}
		if !hasFactor {
			e.askIfRemarkMatches(e.row.line, text, factorHint)
		}
		if e.channel.NoValue == nil {
			// Remove ranges first, because 65535 in "0..65535" does not mean a missing value.
			e.askIfRemarkMatches(e.row.line, numberRange.ReplaceAllString(text, "…"), noValueHint)
		}
		if e.isModbus() {
			e.checkModbusRemark(text)
		}
	}
}

// hasFactor reports whether the channel is scaled, or whether the user decides its factor. A remark about a factor then needs no question.
func (e *entry) hasFactor() bool {
	if isScaled(e.channel.Scaling) || e.channel.ScaleFrom != "" || e.asksForSpan {
		return true
	}
	text, _, c := e.source(columnFactor)
	if text == "" {
		return false
	}
	fromSetFlag := c == nil
	// If the column is unclear, the user already gets a question about it.
	return fromSetFlag || c.unclear
}

// checkModbusRemark asks about a remark that suggests another byte order, size, type or table than the channel has.
func (e *entry) checkModbusRemark(text string) {
	e.askIfRemarkMatches(e.row.line, text, encodingHint)
	if e.registers == 1 {
		e.askIfRemarkMatches(e.row.line, text, halfHint)
	}
	if slices.ContainsFunc(typeHint.FindAllString(strings.ReplaceAll(text, "_", " "), -1), e.contradictsType) {
		e.askIfRemarkMatches(e.row.line, text, typeHint)
	}
	if e.contradictsTableFlag(text) {
		e.askIfRemarkMatches(e.row.line, text, tableHint)
	}
}

// contradictsTableFlag reports whether the line takes its table from --table, but a remark names another table.
func (e *entry) contradictsTableFlag(remark string) bool {
	named := tablesOf(tableHint.FindString(remark))
	if len(named) != 1 || e.defaultTable == "" {
		return false
	}
	return named[0] != e.defaultTable && e.cell(columnTable) == ""
}

// contradictsType reports whether a word of a remark names another type. It returns false while the type is an open question.
func (e *entry) contradictsType(word string) bool {
	t := e.channel.DataType
	if t == "" && e.awaitsAnswer {
		return false
	}
	stated, _ := encodingOf(word, registersOf(t))
	// A word that describes only a part of the type agrees with it: "32 bit" with uint32, or "float" with float64.
	partOfType := strings.Contains(string(t), strings.TrimSuffix(normalize(word), "bit"))
	return stated.dataType != t && !partOfType
}
