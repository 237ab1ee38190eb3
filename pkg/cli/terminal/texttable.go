package terminal

import "strings"

// minTextWidth is the least width of the last column of a TextTable.
const minTextWidth = 40

// TextTable is a table whose last column has sentences. They are never cut: they continue on further lines.
type TextTable struct {
	// Table has the other columns, and the width of all.
	Table
	// TextHeader is the name of the last column.
	TextHeader string

	texts []Span
}

// Add adds a row with its text.
func (t *TextTable) Add(text Span, cells ...Span) {
	t.Table.Add(cells...)
	t.texts = append(t.texts, Span{Text: Clean(text.Text), Tone: text.Tone})
}

// Lines returns the lines of the table.
func (t *TextTable) Lines(noHeaders bool) []Line {
	left := t.Table
	if left.MaxWidth > 0 {
		left.MaxWidth = max(1, left.MaxWidth-len(gap)-minTextWidth)
	}
	texts := t.texts
	if !noHeaders {
		texts = append([]Span{{Text: t.TextHeader, Tone: Heading}}, texts...)
	}
	var out []Line
	for i, line := range left.Lines(noHeaders) {
		line = append(line, Span{Text: gap})
		indent := 0
		for _, cell := range line {
			indent += TextWidth(cell.Text)
		}
		pieces := []string{texts[i].Text}
		if t.MaxWidth > 0 {
			pieces = fold(texts[i].Text, max(t.MaxWidth-indent, minTextWidth))
		}
		for _, piece := range pieces {
			out = append(out, append(line, Span{Text: piece, Tone: texts[i].Tone}))
			line = Line{{Text: strings.Repeat(" ", indent)}}
		}
	}
	return out
}

// fold breaks a text into pieces of a width, between words where possible.
func fold(text string, width int) []string {
	var pieces []string
	for {
		end := prefixWithin(text, width)
		if end == len(text) {
			return append(pieces, text)
		}
		if space := strings.LastIndexByte(text[:end+1], ' '); space > 0 {
			end = space
		}
		pieces = append(pieces, text[:end])
		text = strings.TrimLeft(text[end:], " ")
	}
}

// prefixWithin returns the length in bytes of the longest prefix that fits into a width.
func prefixWithin(text string, width int) int {
	for i, r := range text {
		if width -= TextWidth(string(r)); width < 0 {
			return i
		}
	}
	return len(text)
}

// TextWidthLimit returns the maximum width of a TextTable for an output format. A terminal must not break its lines again.
func (d Display) TextWidthLimit(output string) int {
	limit := WidthLimit(output)
	if d.Draws {
		width, _ := d.Size()
		limit = min(limit, width)
	}
	return limit
}

// PrintLines writes lines to Out at once.
func (t Terminal) PrintLines(lines []Line) error {
	colours := t.Display().Colours
	var text []byte
	for _, line := range lines {
		text = append(text, line.Render(0, colours)+"\n"...)
	}
	_, err := t.Out.Write(text)
	return err
}
