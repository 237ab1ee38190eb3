package channellist

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/encoding/htmlindex"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// record is a line of the list.
type record struct {
	line  int
	cells []string
	// shown has, by index, the text that a spreadsheet shows for a number cell of a workbook. cells has the value.
	shown map[int]string
	// joinsLines is set if a quoted cell has line breaks, and the lines would also be complete by themselves.
	joinsLines bool
}

// filled returns the cells that are not empty.
func (r record) filled() []string {
	return slices.DeleteFunc(slices.Clone(r.cells), isEmpty)
}

// at returns a cell. Lines may be shorter than the header.
func (r record) at(index int) string {
	if index >= len(r.cells) {
		return ""
	}
	return r.cells[index]
}

// isNumber reports whether a cell is a number cell of a workbook. Its value has a decimal point in every locale.
func (r record) isNumber(index int) bool {
	_, found := r.shown[index]
	return found
}

// maxWidth returns the number of cells in the longest line.
func maxWidth(rows []record) int {
	width := 0
	for _, row := range rows {
		width = max(width, len(row.cells))
	}
	return width
}

// isEmpty reports whether a cell is empty, or has only a placeholder such as "-" or "n/a".
func isEmpty(cell string) bool {
	return strings.Trim(cell, "-–—:/") == "" || strings.EqualFold(cell, "n/a")
}

// separatorOf returns the separator that gives known headers, or else the most lines of equal length.
func separatorOf(text string) rune {
	const sampleBytes = 32 << 10
	sample := text[:min(len(text), sampleBytes)]
	best := ','
	bestScore := 0
	for _, separator := range "\t;|," {
		if score := tableScore(split(sample, separator)); score > bestScore {
			best = separator
			bestScore = score
		}
	}
	return best
}

// tableScore rates how much some records look like a list of channels. The line with the most known headers, such as "Address", counts
// most. The largest number of lines with equally many cells breaks a tie.
func tableScore(rows []record) int {
	const headerWeight = 1 << 16 // more than the lines of any sample
	linesByWidth := map[int]int{}
	equalLines := 0
	headerPoints := 0
	for _, row := range rows {
		if width := len(row.cells); width > 1 {
			linesByWidth[width]++
			equalLines = max(equalLines, linesByWidth[width])
			// Subtract 1, so that a single known header, which can match by chance, scores nothing.
			headerPoints = max(headerPoints, knownHeaders(row)-1)
		}
	}
	return headerPoints*headerWeight + equalLines
}

// split returns the records of a text, without empty ones.
func split(text string, comma rune) []record {
	separator := string(comma)
	var all []record
	// All CSV readers share this buffer. Otherwise each would allocate its own.
	buffer := bufio.NewReader(nil)
	// readRecord returns the cells of the first record of a text, and its length in bytes. Each record gets a new CSV reader, so that
	// a malformed record can be read again with lazy quotes.
	readRecord := func(text string, lazy bool) ([]string, int, error) {
		buffer.Reset(strings.NewReader(text))
		reader := csv.NewReader(buffer)
		reader.Comma = comma
		reader.LazyQuotes = lazy
		// Do not trim in a file with tabs, because the reader would also trim the tabs of empty cells.
		reader.TrimLeadingSpace = comma != '\t'
		cells, err := reader.Read()
		return cells, int(reader.InputOffset()), err
	}
	const strictQuotes, lazyQuotes = false, true
	for line := 1; text != ""; {
		if text[0] == '\n' {
			text = text[1:]
			line++
			continue
		}
		cells, length, err := readRecord(text, strictQuotes)
		lines := strings.Split(strings.TrimSuffix(text[:length], "\n"), "\n")
		first, _, _ := strings.Cut(text, "\n")
		isComplete := func(line string) bool { return strings.Count(line, separator) >= max(1, len(cells)-1) }
		joinsLines := len(lines) > 1 && isComplete(first) && isComplete(lines[len(lines)-1])
		// Two ditto marks are valid CSV for one cell with all that is between them.
		pairsDittos := slices.ContainsFunc(cells, func(cell string) bool { return isBetweenDittos(cell, separator) })
		if err != nil || pairsDittos || joinsLines && slices.ContainsFunc(strings.Split(first, separator), isDitto) {
			// Read only this line again, with lazy quotes, so that a stray quote does not swallow the following lines.
			cells, _, _ = readRecord(quoteStrayQuotes(first, separator), lazyQuotes)
			length = len(first)
			joinsLines = false
		}
		all = appendRecord(all, record{line: line, cells: cells, joinsLines: joinsLines})
		line += strings.Count(text[:length], "\n")
		text = text[length:]
	}
	return all
}

func isDitto(cell string) bool { return strings.TrimSpace(cell) == `"` }

// isBetweenDittos reports whether a quoted cell has a separator at one end, and a separator or a line break at the other.
func isBetweenDittos(cell, separator string) bool {
	cell = strings.Trim(cell, " ")
	begins := strings.HasPrefix(cell, separator)
	ends := strings.HasSuffix(cell, separator)
	return begins && (ends || strings.HasSuffix(cell, "\n")) || ends && strings.HasPrefix(cell, "\n")
}

// quoteStrayQuotes makes the ditto marks of a line, or its only quote, a part of their cells.
func quoteStrayQuotes(line, separator string) string {
	onlyOne := strings.Count(line, `"`) == 1
	cells := strings.Split(line, separator)
	for i, cell := range cells {
		if onlyOne || isDitto(cell) {
			cells[i] = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
	}
	return strings.Join(cells, separator)
}

// appendRecord cleans the cells of a line, and appends the line unless it is empty.
func appendRecord(all []record, row record) []record {
	for i, cell := range row.cells {
		row.cells[i] = clean(cell)
	}
	if len(row.filled()) > 0 {
		return append(all, row)
	}
	return all
}

// readText returns the records of a CSV file.
func (p *parser) readText(data []byte) ([]record, error) {
	named, err := htmlindex.Get(cmp.Or(p.textEncoding, "utf-8"))
	if err != nil {
		return nil, fmt.Errorf("--encoding %s must be the name of an encoding, such as windows-1252", p.textEncoding)
	}
	data, err = terminal.DecodeText(data, named)
	text := string(data)
	switch {
	case strings.Contains(strings.TrimRight(text, "\x00"), "\x00"):
		// A NUL character indicates a binary file, unless it is padding at the end.
		return nil, errNotText
	case err != nil && p.textEncoding != "":
		return nil, fmt.Errorf("%w, or correct --encoding %s", err, p.textEncoding)
	case err != nil:
		p.ask(err.Error()+", or name its encoding. Excel uses windows-1252 in Western Europe and the Americas",
			"encoding", "<windows-1252|windows-1250|windows-1251|gbk|shift_jis|...>")
		return nil, nil
	}
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	separator := separatorOf(text)
	if separator == ',' {
		p.decimal = likelyPoint
	}
	text = withoutEmptyEnd(text, separator)
	// Charge the text to the budget that limits the size of an import, before split allocates the cells.
	lines := strings.Count(text, "\n") + 1
	cells := strings.Count(text, string(separator)) + lines
	if err := cmp.Or(p.spend(lines, lineCost), p.spend(cells, cellCost), p.spend(len(text), textCost)); err != nil {
		return nil, err
	}
	return split(text, separator), nil
}

// withoutEmptyEnd removes the last lines if they have only separators. Excel writes a million of them if a whole column has a format.
func withoutEmptyEnd(text string, separator rune) string {
	end := len(strings.TrimRight(text, string(separator)+"\n"))
	// Keep the separators at the end of the last filled line, because they stand for its empty cells.
	restOfLine, _, _ := strings.Cut(text[end:], "\n")
	return text[:end+len(restOfLine)]
}

var errNotText = errors.New("the file is not text, or has an unknown encoding: save the list as xlsx, or as CSV in UTF-8")

// clean removes outer spaces, and the form ="00001" with which Excel keeps leading zeros. A literal cell keeps its final spaces.
func clean(cell string) string {
	if isLiteral(cell) {
		return cell
	}
	cell = strings.TrimSpace(cell)
	if inner, ok := strings.CutPrefix(cell, `="`); ok && strings.HasSuffix(inner, `"`) {
		cell = strings.TrimSuffix(inner, `"`)
	}
	return cell
}
