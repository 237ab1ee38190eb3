package terminal

import "strings"

// Spaces between two columns.
const (
	normalGap = 3
	narrowGap = 2
)

// layout decides where the cells of a table go on a terminal that may be too narrow. No cell is ever cut off. Columns that do not fit
// side by side move below their row, like ENDPOINT here:
//
//	NAME   STATE
//	meter  Offline
//	  ENDPOINT: 192.0.2.7:502
//
// Columns are identified by their index in Table.Header.
type layout struct {
	*Table
	// beside are the columns that appear side by side under the header. below are the columns for which the terminal is too narrow:
	// their cells appear under each row, as "NAME: value".
	beside, below []int
	widths        []int
	gap           int
}

// layout fits the table into MaxWidth. It narrows the gaps, then folds texts, then moves the last columns below their rows.
func (t *Table) layout() layout {
	var shown []int
	for i, column := range t.Header {
		if t.Wide || !column.Wide {
			shown = append(shown, i)
		}
	}
	// Try all columns side by side, then one fewer each time. The first column always stays. A MaxWidth of 0 means no limit.
	for count := len(shown); ; count-- {
		l := layout{Table: t, beside: shown[:count], below: shown[count:], widths: t.Widths(), gap: normalGap}
		if t.MaxWidth == 0 {
			return l
		}
		if fits := l.shrinkToFit(); fits || count == 1 {
			return l
		}
	}
}

// shrinkToFit narrows the gaps and columns until the table fits, and reports whether that has worked. It takes one character at a time
// from the column that is furthest above its leastWidth.
func (l *layout) shrinkToFit() bool {
	if l.width() <= l.MaxWidth {
		return true
	}
	l.gap = narrowGap
	spare := make([]int, len(l.widths))
	for _, i := range l.beside {
		spare[i] = l.widths[i] - l.leastWidth(i)
	}
	for l.width() > l.MaxWidth {
		mostSpare := l.beside[0]
		for _, i := range l.beside {
			if spare[i] > spare[mostSpare] {
				mostSpare = i
			}
		}
		if spare[mostSpare] <= 0 {
			return false
		}
		spare[mostSpare]--
		l.widths[mostSpare]--
	}
	return true
}

func (l *layout) width() int {
	total := l.gap * (len(l.beside) - 1)
	for _, i := range l.beside {
		total += l.widths[i]
	}
	return total
}

// leastWidth returns the width that a column needs if its texts are wrapped. That is its MinWidth, unless its name or a single word is
// longer. A column without a MinWidth is never wrapped, so it keeps its full width.
func (l *layout) leastWidth(i int) int {
	column := l.Header[i]
	if column.MinWidth == 0 {
		return l.widths[i]
	}
	least := max(column.MinWidth, TextWidth(column.Name))
	for _, row := range l.Rows {
		for _, piece := range fold(row[i].Text, least, "") {
			least = max(least, TextWidth(piece))
		}
	}
	return least
}

// besideLines returns the part of a row that appears under the header. A wrapped cell makes this part several lines high.
func (l *layout) besideLines(row Line) []Line {
	linesOfCell := make([][]string, len(row))
	height := 0
	for _, i := range l.beside {
		linesOfCell[i] = fold(row[i].Text, l.widths[i], "")
		height = max(height, len(linesOfCell[i]))
	}
	lines := make([]Line, height)
	for n := range lines {
		for _, i := range l.beside {
			cell := Span{Severity: row[i].Severity}
			if n < len(linesOfCell[i]) {
				cell.Text = linesOfCell[i][n]
			}
			padding := spaces(l.widths[i] - TextWidth(cell.Text))
			if l.Header[i].AlignRight {
				lines[n] = append(lines[n], padding, cell, spaces(l.gap))
			} else {
				lines[n] = append(lines[n], cell, padding, spaces(l.gap))
			}
		}
	}
	return lines
}

// belowLines returns the part of a row that has moved below it. A cell appears as "NAME: value", and short cells share a line. A cell
// with whole sentences gets its own lines, without the name of its column.
func (l *layout) belowLines(row Line) []Line {
	var lines []Line
	// available is the width that the next cell may use at the end of the last line. If it is 0, the next cell begins a new line.
	available := 0
	for _, i := range l.below {
		cell := row[i]
		if cell.Text == "" {
			continue
		}
		if l.Header[i].Sentences {
			for _, text := range fold(indentation+cell.Text, l.MaxWidth, "") {
				lines = append(lines, Line{{Text: text, Severity: cell.Severity}})
			}
			available = 0
			continue
		}
		if name := l.Header[i].Name; name != "" {
			cell.Text = name + ": " + cell.Text
		}
		cell.Text = indentation + cell.Text
		switch width := TextWidth(cell.Text); {
		case width <= available:
			lines[len(lines)-1] = append(lines[len(lines)-1], cell)
			available -= width
		case width > l.MaxWidth && l.Header[i].MinWidth == 0:
			// The cell is too long for a line, but its column must not be wrapped: it may be an address with spaces, which users copy.
			// So the name and the value each get a line.
			nameLine := TextLine(strings.TrimSuffix(cell.Text, row[i].Text))
			valueLine := Line{spaces(2 * len(indentation)), row[i]}
			lines = append(lines, nameLine, valueLine)
			available = 0
		default:
			lines = append(lines, cell.Fold(l.MaxWidth)...)
			available = max(0, l.MaxWidth-width)
		}
	}
	return lines
}

func spaces(count int) Span { return Span{Text: strings.Repeat(" ", max(0, count))} }
