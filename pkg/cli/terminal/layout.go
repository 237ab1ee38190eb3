package terminal

import "strings"

// Spaces between two columns.
const (
	normalGap = 3
	narrowGap = 2
)

// layout places the columns of a table. It refers to them by index.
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
		fits := t.MaxWidth == 0 || l.narrow()
		if fits || count == 1 {
			return l
		}
	}
}

// narrow shrinks the table until it fits, and reports whether that has worked. It takes one character at a time from the column that has
// the most width to spare above its leastWidth.
func (l *layout) narrow() bool {
	if l.width() <= l.MaxWidth {
		return true
	}
	l.gap = narrowGap
	spare := make([]int, len(l.widths))
	for _, i := range l.beside {
		spare[i] = l.widths[i] - l.leastWidth(i)
	}
	for l.width() > l.MaxWidth {
		roomiest := l.beside[0]
		for _, i := range l.beside {
			if spare[i] > spare[roomiest] {
				roomiest = i
			}
		}
		if spare[roomiest] <= 0 {
			return false
		}
		spare[roomiest]--
		l.widths[roomiest]--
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

// align returns the lines of the cells that are beside each other.
func (l *layout) align(row Line) []Line {
	pieces := make([][]string, len(row))
	height := 0
	for _, i := range l.beside {
		pieces[i] = fold(row[i].Text, l.widths[i], "")
		height = max(height, len(pieces[i]))
	}
	lines := make([]Line, height)
	for n := range lines {
		for _, i := range l.beside {
			cell := Span{Tone: row[i].Tone}
			if n < len(pieces[i]) {
				cell.Text = pieces[i][n]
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

// overflow returns the lines of the cells that are below their row. Short cells share a line.
func (l *layout) overflow(row Line) []Line {
	var lines []Line
	// room is the free width at the end of the last line. It is 0 or negative after a sentence or a cell with several lines, so that the
	// next cell begins a new line.
	room := 0
	for _, i := range l.below {
		cell := row[i]
		if cell.Text == "" {
			continue
		}
		if l.Header[i].Sentences {
			for _, text := range fold(indentation+cell.Text, l.MaxWidth, "") {
				lines = append(lines, Line{{Text: text, Tone: cell.Tone}})
			}
			room = 0
			continue
		}
		if name := l.Header[i].Name; name != "" {
			cell.Text = name + ": " + cell.Text
		}
		cell.Text = indentation + cell.Text
		switch width := TextWidth(cell.Text); {
		case width <= room:
			lines[len(lines)-1] = append(lines[len(lines)-1], cell)
		case width > l.MaxWidth && l.Header[i].MinWidth == 0:
			// Put the value on a line of its own, and do not wrap it. It may be an address with spaces, which users must be able to
			// copy.
			nameLine := TextLine(strings.TrimSuffix(cell.Text, row[i].Text))
			valueLine := Line{spaces(2 * len(indentation)), row[i]}
			lines = append(lines, nameLine, valueLine)
		default:
			lines = append(lines, cell.Fold(l.MaxWidth)...)
			room = l.MaxWidth
		}
		room -= TextWidth(cell.Text)
	}
	return lines
}

func spaces(count int) Span { return Span{Text: strings.Repeat(" ", max(0, count))} }
