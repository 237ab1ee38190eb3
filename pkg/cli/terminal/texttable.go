package terminal

import "k8s.io/cli-runtime/pkg/printers"

// Deprecated: this whole file goes away. PrintTable sets the width; set Table.Wide for -o wide.
const MaxWidth = DefaultWidth

// Deprecated: set Table.Wide.
func WidthLimit(string) int { return MaxWidth }

// Deprecated: use TableWidth.
func (Display) TextWidthLimit(string) int { return MaxWidth }

// Deprecated: Out and ErrOut break lines themselves.
func Wrap(text string) string { return text }

// Deprecated: use a last column with MinWidth.
type TextTable struct {
	Table
	TextHeader string
}

func (t *TextTable) Add(_ Span, cells ...Span) { t.Table.Add(cells...) }

// Deprecated: use Output.
type JSONPrinter = printers.JSONPrinter
