package terminal

import (
	"strings"
	"unicode"
	"unicode/utf8"

	unicodewidth "golang.org/x/text/width"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Severity selects how a span is highlighted. Colours show it, but never as the only sign.
type Severity int

// The severities of spans.
const (
	Plain Severity = iota
	Good
	Warning
	Alarm
	Dim
	Heading
)

// sgr returns the SGR parameter of ECMA-48 for a severity.
func (t Severity) sgr() string {
	return map[Severity]string{Good: "32", Warning: "33", Alarm: "1;31", Dim: "2", Heading: "1"}[t]
}

// Span is a piece of a line. Its text has no control characters.
type Span struct {
	Text     string
	Severity Severity
}

// Line is a line of output.
type Line []Span

// TextLine joins strings into a plain line, without control characters.
func TextLine(pieces ...string) Line { return Line{{Text: frontend.Clean(strings.Join(pieces, ""))}} }

// Render returns the line, cut to a width; 0 means no limit.
func (l Line) Render(width int, colours bool) string {
	// Remove trailing spaces, because users would copy them with the text.
	for len(l) > 0 {
		last := l[len(l)-1]
		last.Text = strings.TrimRight(last.Text, " ")
		// Limit the capacity, so that append does not change the caller's line.
		l = l[: len(l)-1 : len(l)-1]
		if last.Text != "" {
			l = append(l, last)
			break
		}
	}
	var out strings.Builder
	available := width
	for _, piece := range l {
		if width > 0 {
			piece.Text = cut(piece.Text, available)
			available -= TextWidth(piece.Text)
		}
		if piece.Text == "" {
			continue
		}
		if code := piece.Severity.sgr(); colours && code != "" {
			out.WriteString("\x1b[" + code + "m" + piece.Text + "\x1b[0m")
		} else {
			out.WriteString(piece.Text)
		}
	}
	return out.String()
}

// TextWidth returns the number of terminal columns of a text. It follows Unicode Standard Annex 11.
func TextWidth(text string) int {
	if isASCII(text) {
		return len(text)
	}
	count := 0
	for _, r := range text {
		switch kind := unicodewidth.LookupRune(r).Kind(); {
		case unicode.In(r, unicode.Mn, unicode.Me):
			// Combining marks, such as accents, take no column.
		case kind == unicodewidth.EastAsianWide, kind == unicodewidth.EastAsianFullwidth:
			count += 2
		default:
			count++
		}
	}
	return count
}

func isASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// cut shortens a text to a width and marks the end with an ellipsis.
func cut(text string, width int) string {
	switch {
	case width <= 0:
		return ""
	case TextWidth(text) <= width:
		return text
	}
	usedWidth := 0
	for i, r := range text {
		usedWidth += TextWidth(string(r))
		if usedWidth > width-1 {
			return text[:i] + "…"
		}
	}
	return text
}
