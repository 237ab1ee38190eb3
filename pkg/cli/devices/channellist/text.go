package channellist

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// decode returns a file as text. Excel writes UTF-8 with a byte order mark, UTF-16, or the code page of Windows.
func decode(data []byte) (text string, isWindows1252 bool) {
	// The decoders return no errors: they replace invalid bytes with U+FFFD.
	if bytes.HasPrefix(data, []byte{0xFE, 0xFF}) || bytes.HasPrefix(data, []byte{0xFF, 0xFE}) {
		// The byte order mark overrides the byte order. Drop half a character at the end, such as a line feed that a tool has appended.
		data, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder().Bytes(data[:len(data)-len(data)%2])
		return string(data), false
	}
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	if utf8.Valid(data) {
		return string(data), false
	}
	data, _ = charmap.Windows1252.NewDecoder().Bytes(data)
	return string(data), true
}

// record is a line of the list.
type record struct {
	line  int
	cells []string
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
func split(text string, separator rune) []record {
	var all []record
	// All CSV readers share this buffer. Otherwise each would allocate its own.
	buffer := bufio.NewReader(nil)
	// readRecord returns the cells of the first record of a text, and its length in bytes. Each record gets a new CSV reader, so that
	// a malformed record can be read again with lazy quotes.
	readRecord := func(text string, lazy bool) ([]string, int, error) {
		buffer.Reset(strings.NewReader(text))
		reader := csv.NewReader(buffer)
		reader.Comma = separator
		reader.LazyQuotes = lazy
		// Do not trim in a file with tabs, because the reader would also trim the tabs of empty cells.
		reader.TrimLeadingSpace = separator != '\t'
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
		if err != nil {
			// Read only this line again, with lazy quotes, so that a stray quote does not swallow the following lines.
			first, _, _ := strings.Cut(text, "\n")
			cells, _, _ = readRecord(first, lazyQuotes)
			length = len(first)
		}
		all = appendRecord(all, line, cells)
		line += strings.Count(text[:length], "\n")
		text = text[length:]
	}
	return all
}

// appendRecord cleans the cells of a line, and appends the line unless it is empty.
func appendRecord(all []record, line int, cells []string) []record {
	for i, cell := range cells {
		cells[i] = clean(cell)
	}
	if row := (record{line, cells}); len(row.filled()) > 0 {
		return append(all, row)
	}
	return all
}

// readText returns the records of a CSV file.
func (p *parser) readText(data []byte) ([]record, error) {
	text, isWindows1252 := decode(data)
	// A NUL character indicates a binary file, unless it is padding at the end.
	if strings.Contains(strings.TrimRight(text, "\x00"), "\x00") {
		return nil, errNotText
	}
	if isWindows1252 {
		p.note("The file is not UTF-8. It was read in the code page Windows-1252.")
	}
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	separator := separatorOf(text)
	if separator == ',' {
		// Commas separate the cells, so numbers have a decimal point.
		p.decimal = '.'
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

// clean removes outer spaces, and the form ="00001" with which Excel keeps leading zeros.
func clean(cell string) string {
	cell = strings.TrimSpace(cell)
	if inner, ok := strings.CutPrefix(cell, `="`); ok && strings.HasSuffix(inner, `"`) {
		cell = strings.TrimSuffix(inner, `"`)
	}
	return cell
}
