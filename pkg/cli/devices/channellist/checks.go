package channellist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/operation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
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

// askRemark asks the user to check a text that matches a hint.
func (p *parser) askRemark(line int, text string, hint *regexp.Regexp) {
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
	p.noteLine(row.line, "Left out, because a title or a remark")
	p.findSectionTable(text)
	for _, hint := range []*regexp.Regexp{factorHint, encodingHint, typeHint, radixHint} {
		p.askRemark(row.line, text, hint)
	}
}

// radixHint matches titles that may change the meaning of addresses: they mention hexadecimal numbers or a unit id.
var radixHint = regexp.MustCompile(`(?i)\bhex|\b(?:slave|unit.?id)\b`)

// findSectionTable remembers the Modbus table that a title names, such as "Input registers", for the lines below it.
func (p *parser) findSectionTable(title string) {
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
	factor, _, source := e.source(columnFactor)
	// Do not ask about a factor that the user decides anyway: one from --set (source is nil), or one in a column with an open
	// question.
	userDecides := source == nil || source.unclear
	factorOfUser := factor != "" && userDecides
	scaled := isScaled(e.channel.Scaling) || e.channel.ScaleFrom != ""
	hasFactor := scaled || factorOfUser
	for _, c := range e.columns {
		if !c.meaning.isFreeText() {
			continue
		}
		text := c.cell(e.row)
		if !hasFactor {
			e.askRemark(e.row.line, text, factorHint)
		}
		if e.channel.NoValue == nil {
			// Remove ranges first, because 65535 in "0..65535" does not mean a missing value.
			e.askRemark(e.row.line, numberRange.ReplaceAllString(text, "…"), noValueHint)
		}
		if !e.isModbus() {
			continue
		}
		e.askRemark(e.row.line, text, encodingHint)
		if e.registers == 1 {
			e.askRemark(e.row.line, text, halfHint)
		}
		if slices.ContainsFunc(typeHint.FindAllString(strings.ReplaceAll(text, "_", " "), -1), e.contradictsType) {
			e.askRemark(e.row.line, text, typeHint)
		}
		if e.contradictsTableFlag(text) {
			e.askRemark(e.row.line, text, tableHint)
		}
	}
}

// contradictsTableFlag reports whether the line takes its table from --table, but a remark names another table.
func (e *entry) contradictsTableFlag(remark string) bool {
	named := tablesOf(tableHint.FindString(remark))
	if len(named) != 1 || e.table == "" {
		return false
	}
	return named[0] != e.table && e.cell(columnTable) == ""
}

// contradictsType reports whether a word of a remark names another type. It returns false while the type is an open question.
func (e *entry) contradictsType(word string) bool {
	t := e.channel.DataType
	if t == "" && e.incomplete {
		return false
	}
	stated, _ := encodingOf(word, widthOf(t))
	// A word that describes only a part of the type agrees with it: "32 bit" with uint32, or "float" with float64.
	partOfType := strings.Contains(string(t), strings.TrimSuffix(normalize(word), "bit"))
	return stated.dataType != t && !partOfType
}

// commonWidth returns the most frequent number of cells in a line. Of two equally frequent numbers, it returns the smaller one.
func commonWidth(rows []record) int {
	lines := map[int]int{}
	for _, row := range rows {
		lines[len(row.cells)]++
	}
	common := 0
	for _, width := range slices.Sorted(maps.Keys(lines)) {
		if lines[width] > lines[common] {
			common = width
		}
	}
	return common
}

// checkWidth asks about a line with too many cells. A separator in a text without quotes moves the next cells to other columns.
func (e *entry) checkWidth() {
	mayBeShifted := !e.workbook && len(e.row.cells) > e.width
	if mayBeShifted && !slices.Contains(e.accepted, "shifts") {
		e.ask("has too many cells, so some may be in the wrong column. Correct them with --set, then accept the line",
			"accept", "<shifts>", e.row.line)
	}
}

// makeNamesUnique adds "-2", "-3" and so on to repeated names.
func (p *parser) makeNamesUnique() {
	uses := map[string]int{}
	for _, e := range p.entries {
		uses[e.channel.Name]++
	}
	// lastSuffix has the highest number given to each name so far. The first line with a name counts as 1, and keeps the name.
	lastSuffix := map[string]int{}
	for _, e := range p.entries {
		if uses[e.channel.ScaleFrom] > 1 {
			e.askLine(columnScaleFrom, fmt.Sprintf("takes its scale from %q, but several lines have that name", e.channel.ScaleFrom))
		}
		name := e.channel.Name
		if lastSuffix[name] == 0 {
			lastSuffix[name] = 1
			continue
		}
		// Count up until the name is free, because the list itself may already have a name such as "power-2".
		for uses[e.channel.Name] > 0 {
			lastSuffix[name]++
			e.channel.Name = fmt.Sprintf("%s-%d", name, lastSuffix[name])
		}
		uses[e.channel.Name]++
		p.noteLine(e.row.line, "Repeated names have a suffix")
	}
}

// checkOverlaps asks about values that share a register. The cause is often a wrong type or table, or a missing bit.
func (p *parser) checkOverlaps() {
	if slices.Contains(p.accepted, "overlaps") || p.hasUnclearColumn() {
		return
	}
	entries := slices.DeleteFunc(slices.Clone(p.entries), func(e *entry) bool { return e.incomplete || e.location.table == "" })
	slices.SortStableFunc(entries, func(a, b *entry) int { return a.location.offset - b.location.offset })
	// Compare only values with the same table and part, because different bits of one register do not overlap.
	type space struct{ table, part string }
	// last has the value that reaches furthest so far. The entries are sorted, so one that starts before its end overlaps it.
	last := map[space]*entry{}
	end := func(e *entry) int { return e.location.offset + e.registers }
	for _, e := range entries {
		key := space{e.location.table, e.location.part}
		previous := last[key]
		if previous != nil && e.location.offset < end(previous) {
			p.ask(fmt.Sprintf("shares %s with line %d. Check type, table and bit", e.channel.Address, previous.row.line),
				"accept", "<overlaps>", e.row.line)
		}
		if previous == nil || end(e) > end(previous) {
			last[key] = e
		}
	}
}

var (
	errNoChannels = errors.New("the list has no channels: it needs lines with a name and an address")
	// channelField matches the path of a validation error, such as spec.channels[3].dataType. Its groups are index and field.
	channelField = regexp.MustCompile(`^spec\.channels\[([0-9]+)\]\.?([A-Za-z]*)`)
	// meaningOfField has the columns whose names differ from their fields in the API. "" is an error about a whole channel.
	meaningOfField = map[string]meaning{"": columnName, "dataType": columnType, "scaling": columnFactor, "count": columnElements}
)

// validate collects the channels, and checks them with the rules of the server.
func (p *parser) validate() error {
	for _, e := range p.entries {
		p.list.Channels = append(p.list.Channels, e.channel)
	}
	if len(p.entries)+len(p.list.Questions) == 0 {
		return errNoChannels
	}
	profile := &v1alpha1.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Name: "list"}, Spec: v1alpha1.DeviceProfileSpec{Protocol: p.Protocol, Channels: p.list.Channels},
	}
	if p.list.Addressing != "" {
		profile.Spec.Modbus = &v1alpha1.ModbusSettings{Addressing: p.list.Addressing}
	}
	errs := v1alpha1.Validate_DeviceProfile(context.Background(), operation.Operation{Type: operation.Create}, nil, profile, nil)
	for _, err := range append(errs, physicalrules.ValidateDeviceProfile(profile)...) {
		detail := cmp.Or(err.Detail, err.Type.String())
		if at := channelField.FindStringSubmatch(err.Field); at != nil {
			index, field := atoi(at[1]), at[2]
			p.entries[index].askField(field, detail)
		} else if len(p.entries) > 0 {
			p.ask(err.Field+": "+detail, "skip-lines", "<LINES>")
		}
	}
	return nil
}

// askField asks for the cell that an invalid field comes from.
func (e *entry) askField(field, detail string) {
	if e.incomplete {
		return
	}
	m := cmp.Or(meaningOfField[field], meaning(field))
	// Texts and ranges can also come from other columns. Ask about the first of these cells that is filled.
	sources := map[meaning][]meaning{columnTexts: {columnRange, columnUnit}, columnRange: {columnMin, columnMax}}[m]
	for _, source := range sources {
		if e.cell(m) == "" {
			m = source
		}
	}
	e.askLine(e.variant(m), fmt.Sprintf("%s %q: %s", field, shorten(e.cell(m), 30), detail))
}
