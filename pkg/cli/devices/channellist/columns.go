package channellist

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// maxHeader is the number of characters of a header that count. Questions about cells repeat it.
const maxHeader = 200

// column is a column of the list.
type column struct {
	index  int
	header string
	// key names the column in flags: its header if that is unique, else its position.
	key string
	// values has the different cells, without empty ones and titles.
	values []string
	// hasFractions is set if a cell has a sign of division.
	hasFractions bool
	// isComment is set if the header is that of a comment.
	isComment bool
	// hasTypes reports whether a cell names a data type. It searches the cells only once.
	hasTypes func() bool
	// replacements has the answers of --cell.
	replacements map[string]string
	meaning      meaning
	// confirmed is set if the user has chosen the meaning, and unclear if there is a question about it.
	confirmed bool
	unclear   bool
}

func (c *column) position() string { return "#" + strconv.Itoa(c.index+1) }

// cell returns the cell of a line, still with escapes.
func (c *column) cell(row record) string {
	text := row.at(c.index)
	if replacement, found := c.replacements[printable(text)]; found {
		return replacement
	}
	if isEmpty(text) {
		return ""
	}
	return text
}

func (c *column) summary() Column {
	text := cmp.Or(string(c.meaning), "(empty)")
	if c.unclear {
		text = "?"
	}
	examples := printable(strings.Join(c.values[:min(len(c.values), 5)], " | "))
	return Column{c.position(), shorten(c.header, 40), text, shorten(examples, 60)}
}

// column returns the first column with a meaning or one of its alternatives, or nil.
func (p *parser) column(m meaning) *column {
	group := m.group()
	for _, c := range p.columns {
		if slices.Contains(group, c.meaning) {
			return c
		}
	}
	return nil
}

// number matches cells that are a register number, with or without a bit or a second number.
var number = regexp.MustCompile(`^(?i)(0?x[0-9a-f]+|[0-9][0-9a-f]*h?)( ?[-.~] ?[0-9]+)?$`)

// isData reports whether a line looks like a channel.
func isData(row record) bool {
	return len(row.filled()) > 1 && slices.ContainsFunc(row.cells, isAddress)
}

// isAddress reports whether a cell looks like an address of Modbus or OPC UA.
func isAddress(cell string) bool {
	modbus := number.MatchString(cell) || apiAddress.MatchString(cell)
	return modbus || strings.HasPrefix(cell, "ns=")
}

// headerOf returns the index of the line with the headers, or -1. Data sheets often have titles above that line, so each candidate gets a
// score for its known headers and filled cells. The first line with the highest score wins.
func headerOf(all []record) int {
	const (
		searchedLines = 100
		// headerScore is the score of a known header. A filled cell scores 1.
		headerScore = 10
	)
	best := -1
	bestScore := 1
	belowData := false
	hasData := slices.ContainsFunc(all, isData)
	for i, row := range all[:min(len(all), searchedLines)] {
		known := knownHeaders(row)
		score := headerScore*known + len(row.filled())
		// A line is a clear header if it has at least two known headers, which gives it more than 2*headerScore.
		foundClearHeader := bestScore > 2*headerScore
		firstClearHeader := known >= 2 && !foundClearHeader
		switch {
		case isData(row):
			belowData = true
		case len(row.filled()) < 2:
		// The line is a title.
		case belowData && !firstClearHeader:
		// Text between channels is rarely the header.
		case known < 2 && !hasData:
		// Without recognizable addresses, the line may be a channel.
		case score > bestScore:
			best = i
			bestScore = score
		}
	}
	return best
}

// findHeader divides the records into titles, header and rows.
func (p *parser) findHeader(all []record) error {
	at := headerOf(all)
	if p.headerLine != "" {
		at = slices.IndexFunc(all, func(row record) bool { return row.line == atoi(p.headerLine) })
		// --header-line 0 means that the list has no headers. at is then -1, so all lines become rows.
		if at < 0 && p.headerLine != "0" {
			return fmt.Errorf("--header-line %s must be the number of a line with text, or 0", p.headerLine)
		}
	}
	if at >= 0 {
		p.header = all[at]
		p.noteLine(p.header.line, "Headers")
		for _, row := range all[:at] {
			if isData(row) {
				p.ask("is above the headers, but has numbers. Leave it out, or set --header-line", "skip-lines", "<LINES>", row.line)
			}
			p.readTitle(row)
		}
	}
	// Drop copies of the header, because printed tables repeat it on each page.
	p.rows = slices.DeleteFunc(all[at+1:], func(row record) bool { return slices.Equal(row.cells, p.header.cells) })
	p.exported = isExport(p.header, p.rows)
	// This column identifies an export of the OPC server Kepware.
	p.kepware = slices.Contains(p.header.cells, "Respect Data Type")
	if len(p.rows) == 0 {
		return errNoChannels
	}
	return nil
}

// findColumns gives each column a meaning, or asks for it.
func (p *parser) findColumns() error {
	width := max(len(p.header.cells), maxWidth(p.rows))
	for i := range width {
		c := &column{index: i, header: shorten(printable(p.header.at(i)), maxHeader), replacements: map[string]string{}}
		c.isComment = comments.MatchString(normalize(c.header))
		c.hasTypes = sync.OnceValue(func() bool { return slices.ContainsFunc(c.values, columnType.fits) })
		p.columns = append(p.columns, c)
	}
	if err := p.answerColumns(); err != nil {
		return err
	}
	// Leave out lines with only one text, because they are titles and show nothing about the column.
	rows := slices.DeleteFunc(slices.Clone(p.rows), func(row record) bool { return len(row.filled()) < 2 })
	for _, c := range p.columns {
		c.key = c.position()
		if p.columnNamed(c.header) == c {
			c.key = c.header
		}
		c.collectValues(rows)
		if !c.confirmed && len(c.values) > 0 {
			p.recognize(c)
		}
	}
	p.columns = slices.DeleteFunc(p.columns, func(c *column) bool { return c.header == "" && len(c.values) == 0 })
	if p.isS7() {
		p.findBlockOffsets()
	}
	p.findDecimal()
	p.checkColumns()
	return nil
}

// collectValues stores each different text of the column once. It leaves out empty cells.
func (c *column) collectValues(rows []record) {
	seen := map[string]bool{"": true}
	for _, row := range rows {
		if text := c.cell(row); !seen[text] {
			seen[text] = true
			c.values = append(c.values, text)
			c.hasFractions = c.hasFractions || strings.ContainsAny(text, "/÷")
		}
	}
}

// columnNamed returns the column at a position such as "#3", or the only column with a header, or nil.
func (p *parser) columnNamed(name string) *column {
	var found []*column
	for _, c := range p.columns {
		if name == c.position() {
			return c
		}
		if name != "" && strings.EqualFold(printable(name), c.header) {
			found = append(found, c)
		}
	}
	if len(found) != 1 {
		return nil
	}
	return found[0]
}

// answerColumns applies --column, --ignore-column and --cell.
func (p *parser) answerColumns() error {
	answers := slices.Clone(p.columnMeanings)
	for _, name := range p.ignoredColumns {
		answers = append(answers, name+"="+string(columnIgnore))
	}
	for _, text := range answers {
		name, answer, _ := cutAnswer(text)
		c := p.columnNamed(name)
		if c == nil {
			return fmt.Errorf("column %q must be the header of exactly one column, or a position from #1 to #%d", name, len(p.columns))
		}
		if headers[meaning(answer)] == nil {
			return fmt.Errorf("--column %s must end with a meaning, such as =address or =divisor", text)
		}
		c.meaning = meaning(answer)
		c.confirmed = true
	}
	for _, text := range p.cells {
		if !p.answerCell(text) {
			return fmt.Errorf("--cell %s must be COLUMN:TEXT=NEW, with the whole text of a cell in that column", text)
		}
	}
	return nil
}

// answerCell applies one --cell COLUMN:TEXT=NEW, and reports whether the column has TEXT. Both texts may contain "=", so it tries each
// "=" as the separator, from right to left.
func (p *parser) answerCell(text string) bool {
	name, rest, _ := strings.Cut(text, ":")
	c := p.columnNamed(name)
	for old, _, found := cutAnswer(rest); found && c != nil; old, _, found = cutAnswer(old) {
		if slices.ContainsFunc(p.rows, func(row record) bool { return printable(row.at(c.index)) == old }) {
			c.replacements[old] = rest[len(old)+1:]
			return true
		}
	}
	return false
}

// recognize takes the meaning of a column from its header. If the header has several meanings, the cells decide, or else the user.
func (p *parser) recognize(c *column) {
	candidates := meaningsOf(c.header)
	if p.isS7() {
		candidates = siemensMeaningsOf(c.header)
	}
	fitsSomeCell := func(m meaning) bool {
		return slices.ContainsFunc(c.values, func(cell string) bool {
			answered := m == columnType && p.typeAnswers[cell] != ""
			return m.fits(cell) || answered
		})
	}
	if len(candidates) > 1 {
		candidates = slices.DeleteFunc(candidates, func(m meaning) bool { return !fitsSomeCell(m) })
	}
	if len(candidates) == 0 && normalize(c.header) == string(columnType) {
		candidates = []meaning{columnType} // Each unknown type gets its own question.
	}
	if len(candidates) != 1 {
		p.askColumn(c, "has no known meaning. Does it change a value? --help lists the meanings")
		return
	}
	c.meaning = candidates[0]
	// The headers of a list that fieldplane has exported are not ambiguous, so the user need not confirm them.
	c.confirmed = p.exported
}

// askColumn asks once for the meaning of a column.
func (p *parser) askColumn(c *column, text string) {
	if c.unclear {
		return
	}
	c.unclear = true
	var choices []string
	for _, m := range c.meaning.group() {
		choices = append(choices, string(m))
	}
	if c.meaning == "" || c.meaning == columnIgnore {
		choices = []string{"MEANING"}
	}
	p.ask(fmt.Sprintf("column %q %s", c.key, text), "column", c.key+"=<"+strings.Join(choices, "|")+"|ignore>")
}

// findDecimal takes the decimal separator from the numbers of the list. It stays unknown if they have both.
func (p *parser) findDecimal() {
	seen := map[decimal]bool{}
	for _, c := range p.columns {
		if c.meaning.isFreeText() || slices.Contains([]meaning{"", columnAddress, columnIgnore, columnFunction, columnBit}, c.meaning) {
			continue
		}
		for _, cell := range c.values {
			seen[decimalIn(cell)] = true
		}
	}
	switch {
	case seen['.'] && seen[',']:
		p.decimal = unknownDecimal
	case seen['.']:
		p.decimal = '.'
	case seen[',']:
		p.decimal = ','
	}
}

// checkColumns asks about columns that are repeated, ambiguous or missing.
func (p *parser) checkColumns() {
	for _, c := range p.columns {
		// Channels need names. If no column has them, use the descriptions, unless the user has chosen that meaning.
		assumedDescription := !c.confirmed && c.meaning == columnDescription
		if assumedDescription && p.column(columnName) == nil {
			c.meaning = columnName
		}
		unused := c.meaning == "" || c.meaning == columnIgnore
		repeatable := unused || c.meaning.isFreeText()
		if first := p.column(c.meaning); first != c && !repeatable {
			p.askColumn(first, fmt.Sprintf("has the same purpose as %q. Which one applies?", c.key))
			p.askColumn(c, fmt.Sprintf("has the same purpose as %q. Which one applies?", first.key))
		}
		if doubt := p.doubtAbout(c); doubt != "" && !c.confirmed {
			p.askColumn(c, doubt)
		}
	}
	if p.column(columnAddress) == nil && !p.hasUnclearColumn() {
		p.ask("Which column has the addresses?", "column", "<COLUMN>=address")
	}
}

func (p *parser) hasUnclearColumn() bool {
	return slices.ContainsFunc(p.columns, func(c *column) bool { return c.unclear })
}

// doubtAbout returns a question if data sheets use the header of a column in several ways, and its cells do not decide.
func (p *parser) doubtAbout(c *column) string {
	allCellsAre := func(allowed ...string) bool {
		return !slices.ContainsFunc(c.values, func(cell string) bool { return !slices.Contains(allowed, cell) })
	}
	header := normalize(c.header)
	unclearFactor := func(cell string) bool { return p.isUnclearFactor(c, cell) }
	powerOfTen := c.meaning == columnDecimals || c.meaning == columnExponent
	unclearPower := powerOfTen && !allCellsAre("0")
	unclearFactors := c.meaning == columnFactor && slices.ContainsFunc(c.values, unclearFactor)
	beginsAtBitZero := func(cell string) bool { return cell == "0" || strings.HasPrefix(cell, "0-") }
	rawLimits := []meaning{columnRawMin, columnRawMax, columnRawRange}
	// Exports of Kepware have these columns.
	clamps := strings.HasPrefix(header, "clamp") && !allCellsAre("0")
	rounds := header == "scaleddatatype" && !allCellsAre("Float", "Double")
	switch {
	case unclearFactors || unclearPower:
		return "can mean raw × n (factor), raw ÷ n (divisor), raw × 10^n (exponent) or raw ÷ 10^n (decimals). Which one?"
	case c.meaning == columnOffset && !allCellsAre("0", "0.0"):
		return "can be added after the factor (offset) or before it (rawOffset), or be an address. Which one?"
	case c.meaning == columnBit && !slices.ContainsFunc(c.values, beginsAtBitZero):
		return "has no bit 0. Is the lowest bit 0 (bit) or 1 (bitFrom1)?"
	case slices.Contains(rawLimits, c.meaning):
		return "can be a limit, or a point of the scaling (rawLow, rawHigh). Which one?"
	case clamps || rounds:
		return "limits or rounds scaled values, but channels do not. Can it be ignored?"
	}
	return ""
}

// isUnclearFactor reports whether a cell in a column of factors could also be a divisor or an exponent.
func (p *parser) isUnclearFactor(c *column, cell string) bool {
	header := normalize(c.header)
	mayBeExponent := header == "sf" // In SunSpec, a "scale factor" is an exponent.
	factor, err := p.decimal.factor(cell)
	if err != nil {
		return mayBeExponent
	}
	if _, explicit := argumentOf("scale", cell); explicit {
		return false
	}
	// A number such as 10 or -1 could be a divisor or an exponent. A fraction such as 0.1 is taken as a factor, unless the header
	// suggests a division. Even then, 1 is clear, because multiplying and dividing by it give the same value.
	isFraction := factor > 0 && factor <= 1
	if mayBeExponent || !isFraction {
		return true
	}
	mayDivide := header == "gain" || strings.Contains(c.header, "/")
	return mayDivide && factor != 1
}
