package channellist

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// maxHeader is the number of characters to which a header is shortened, because each question about a cell quotes the header.
const maxHeader = 200

// column is a column of the list. Its meaning is what its cells contain, such as addresses or factors. The meaning comes from the flag
// --column, or else from the header. If neither decides, the parser records a question for the user.
type column struct {
	index  int
	header string
	// key names the column in flags: its header if that is unique, else its position.
	key string
	// values has each distinct text of the column once, without empty cells and the cells of title lines.
	values []string
	// hasFractions is set if a cell has a sign of division.
	hasFractions bool
	// isComment is set if the header is that of a comment.
	isComment bool
	// hasTypes reports whether a cell names a data type. It searches the cells only once.
	hasTypes func() bool
	// replacements maps the text of a cell to the text that the flag --cell puts in its place.
	replacements map[string]string
	meaning      meaning
	// confirmed is set if the meaning is certain: the user has chosen it, or fieldplane has exported the list.
	confirmed bool
	// unclear is set if the parser has recorded a question about the meaning.
	unclear bool
}

func (c *column) position() string { return "#" + strconv.Itoa(c.index+1) }

// cell returns the text of the column in a line, after applying --cell. A placeholder such as "-" becomes "". The escapes that "device
// export" adds are not removed.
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
	return Column{c.position(), texts.ShortenRunes(c.header, 40), text, texts.ShortenRunes(examples, 60)}
}

// column returns the first column that has the meaning m or states the same thing in another form, or nil. For example, columnFactor also
// finds a column of divisors.
func (p *parser) column(m meaning) *column {
	group := m.group()
	for _, c := range p.columns {
		if slices.Contains(group, c.meaning) {
			return c
		}
	}
	return nil
}

// findColumns gives each column a meaning, or asks for it. It applies the user's flags first, and then recognizes the other columns.
func (p *parser) findColumns() error {
	width := max(len(p.header.cells), maxWidth(p.rows))
	for i := range width {
		c := &column{index: i, header: texts.ShortenRunes(printable(p.header.at(i)), maxHeader), replacements: map[string]string{}}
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
		p.useOffsetsAsAddresses()
	}
	p.useShownAddresses(rows)
	p.findDecimal(rows)
	p.checkColumns()
	return nil
}

// useShownAddresses replaces the numbers of a workbook by their shown text in the columns with addresses.
func (p *parser) useShownAddresses(rows []record) {
	for _, c := range p.columns {
		if c.meaning != columnAddress && c.meaning != columnLastAddress {
			continue
		}
		for _, row := range p.rows {
			if row.isNumber(c.index) {
				row.cells[c.index] = shownAddress(row.cells[c.index], row.shown[c.index])
			}
		}
		c.values = nil
		c.collectValues(rows)
	}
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
		name, answer, _ := strings.CutLast(text, "=") // Texts of the list may contain "=" too.
		c := p.columnNamed(name)
		if c == nil {
			return fmt.Errorf("column %q must be the header of exactly one column, or a position from #1 to #%d", name, len(p.columns))
		}
		// The map headers has an entry for each valid meaning.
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

// answerCell applies one --cell COLUMN:TEXT=NEW, and reports whether the column has TEXT. Both texts may contain "=", so it tries each "="
// as the separator, from right to left. For "a=b=c", it first looks for the cell "a=b", and then for "a".
func (p *parser) answerCell(text string) bool {
	name, rest, _ := strings.Cut(text, ":")
	c := p.columnNamed(name)
	if c == nil {
		return false
	}
	for i := len(rest) - 1; i >= 0; i-- {
		if rest[i] != '=' {
			continue
		}
		old, replacement := rest[:i], rest[i+1:]
		hasText := func(row record) bool {
			return printable(row.at(c.index)) == old || row.isNumber(c.index) && printable(row.shown[c.index]) == old
		}
		if slices.ContainsFunc(p.rows, hasText) {
			c.replacements[old] = replacement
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
			// A text that the user has explained with --type counts as a type too.
			answered := m == columnType && p.typeAnswers[cell] != ""
			return m.fits(cell) || answered
		})
	}
	if len(candidates) > 1 {
		candidates = slices.DeleteFunc(candidates, func(m meaning) bool { return !fitsSomeCell(m) })
	}
	if len(candidates) == 0 && normalize(c.header) == string(columnType) {
		// The header is "Type", but no cell is known. Assume data types, so that the user is asked about each of them.
		candidates = []meaning{columnType}
	}
	if len(candidates) != 1 {
		p.askColumn(c, "has no known meaning. Does it change a value? --help lists the meanings")
		return
	}
	c.meaning = candidates[0]
	// The headers of a list that fieldplane has exported are not ambiguous, so the user need not confirm them.
	c.confirmed = p.exported
}

// askColumn asks once for the meaning of a column. It offers the alternatives of its present meaning, and others.
func (p *parser) askColumn(c *column, text string, others ...meaning) {
	if c.unclear {
		return
	}
	c.unclear = true
	choices := xslices.Map(slices.Concat(c.meaning.group(), others), func(m meaning) string { return string(m) })
	if c.meaning == "" || c.meaning == columnIgnore {
		choices = []string{"MEANING"}
	}
	p.ask(fmt.Sprintf("column %q %s", c.key, text), "column", c.key+"=<"+strings.Join(choices, "|")+"|ignore>")
}

// findDecimal takes the decimal separator from the numbers of the list. It stays unknown if both point and comma occur.
func (p *parser) findDecimal(rows []record) {
	seen := map[decimal]bool{}
	for _, c := range p.columns {
		// Skip the columns in which a point or comma need not be a decimal separator, as in the address 100.3 or the functions 3,6.
		if c.meaning.isFreeText() || slices.Contains([]meaning{"", columnAddress, columnIgnore, columnFunction, columnBit}, c.meaning) {
			continue
		}
		for _, row := range rows {
			// Number cells and answers do not show how the author of the list writes numbers.
			if !row.isNumber(c.index) {
				seen[decimalIn(row.at(c.index))] = true
			}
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
