package terminal

import (
	"io"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Column is a column of a table.
type Column struct {
	Name string
	// AlignRight aligns numbers.
	AlignRight bool
	// MinWidth is the width down to which texts may be folded between words. 0 keeps each cell on one line.
	MinWidth int
	// Sentences marks a column of prose. If a narrow terminal moves its cells below their rows, they appear without the column's name.
	Sentences bool
	// Wide shows the column only with -o wide.
	Wide bool
}

// Columns returns columns that are never folded.
func Columns(names ...string) []Column {
	return xslices.Map(names, func(name string) Column { return Column{Name: name} })
}

// WideColumns returns columns that only -o wide shows.
func WideColumns(names ...string) []Column {
	out := Columns(names...)
	for i := range out {
		out[i].Wide = true
	}
	return out
}

// SentenceColumn returns a last column for long texts.
func SentenceColumn(name string) Column { return Column{Name: name, MinWidth: 30, Sentences: true} }

// Table is a table with coloured cells. It never cuts a cell. Put the columns that matter most first.
type Table struct {
	Header []Column
	Rows   []Line
	// Wide shows all columns.
	Wide bool
	// MaxWidth is the width of the table; 0 is no limit. PrintTable sets it.
	MaxWidth int
	// MinWidths keep the columns of a redrawn table in place.
	MinWidths []int
}

// Add adds a row. Missing cells are empty.
func (t *Table) Add(cells ...Span) {
	row := make(Line, len(t.Header))
	for i, cell := range cells {
		row[i] = Span{Text: frontend.Clean(cell.Text), Severity: cell.Severity}
	}
	t.Rows = append(t.Rows, row)
}

// Widths returns the widths of the columns.
func (t *Table) Widths() []int {
	widths := make([]int, len(t.Header))
	copy(widths, t.MinWidths)
	for i, column := range t.Header {
		widths[i] = max(widths[i], TextWidth(column.Name))
	}
	for _, row := range t.Rows {
		for i, cell := range row {
			widths[i] = max(widths[i], TextWidth(cell.Text))
		}
	}
	return widths
}

// Values for the argument noHeaders, for commands without the flag --no-headers.
const (
	WithHeaders = false
	NoHeaders   = true
)

// Lines returns the lines of the table.
func (t *Table) Lines(noHeaders bool) []Line {
	layout := t.layout()
	var out []Line
	if !noHeaders {
		names := make(Line, len(t.Header))
		for i, column := range t.Header {
			names[i] = Span{column.Name, Heading}
		}
		out = layout.besideLines(names)
	}
	for _, row := range t.Rows {
		out = append(out, layout.besideLines(row)...)
		out = append(out, layout.belowLines(row)...)
	}
	return out
}

// TableWidth returns the MaxWidth for a table. That is the width of the terminal, or 0 (no limit) where each row must stay on one line:
// with -o wide, and if the output goes into a pipe and is meant for scripts, as with --no-headers.
func (t Terminal) TableWidth(wide, forScripts bool) int {
	display := t.Display()
	pipedToScript := forScripts && !display.Draws
	if wide || pipedToScript {
		return 0
	}
	return display.Width()
}

// PrintTable fits a table to the terminal and writes it to Out.
func (t Terminal) PrintTable(table *Table, noHeaders bool) {
	table.MaxWidth = t.TableWidth(table.Wide, noHeaders)
	_ = t.PrintLines(table.Lines(noHeaders))
}

// PrintLines writes lines to Out at once.
func (t Terminal) PrintLines(lines []Line) error {
	return writeLines(t.Out, lines, t.Display().Colours)
}

// NewDetails returns a table without a header. Each row has a name and a text.
func NewDetails() *Table { return &Table{Header: []Column{{}, SentenceColumn("")}} }

// Print writes a table without colours to any stream. It leaves out a header without names.
func (t *Table) Print(out io.Writer) {
	t.MaxWidth = widthOf(out)
	noHeaders := t.Header[len(t.Header)-1].Name == ""
	_ = writeLines(out, t.Lines(noHeaders), false)
}

func writeLines(out io.Writer, lines []Line, colours bool) error {
	var text []byte
	for _, line := range lines {
		text = append(text, line.Render(0, colours)+"\n"...)
	}
	_, err := Verbatim(out).Write(text)
	return err
}

// Cells returns a plain cell for each text.
func Cells(texts ...string) []Span {
	return xslices.Map(texts, func(text string) Span { return Span{Text: text} })
}

// Row is an object in a table that is sorted by urgency.
type Row struct {
	// State is the text for a log line.
	State string
	// Cells are the normal cells. Wide are the additional cells of -o wide.
	Cells, Wide []Span
	// Rank orders rows. The most urgent row has the lowest rank.
	Rank int
}
