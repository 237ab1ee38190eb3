package terminal

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// Screen redraws the whole terminal. Close restores the previous content, so that the pictures do not fill the scrollback.
type Screen struct {
	Out     io.Writer
	Colours bool
	open    bool
}

const (
	// EnterScreen saves the content, hides the cursor and turns off line wrapping. A wrapped line would move all others.
	EnterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	// LeaveScreen reverses EnterScreen.
	LeaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
	home        = "\x1b[H"
	clearLine   = "\x1b[K"
	clearRest   = "\x1b[J"
)

// Draw shows lines from the top. It writes them at once to avoid flicker.
func (s *Screen) Draw(lines []Line, width, height int) error {
	var out strings.Builder
	if !s.open {
		out.WriteString(EnterScreen)
		s.open = true
	}
	out.WriteString(home)
	for i, line := range lines[:min(len(lines), height)] {
		if i > 0 {
			out.WriteString("\r\n")
		}
		out.WriteString(line.Render(width, s.Colours))
		out.WriteString(clearLine)
	}
	out.WriteString(clearRest)
	_, err := io.WriteString(Verbatim(s.Out), out.String())
	return err
}

// Fit breaks the lines that are wider than a screen. A line with a single span is treated as a sentence, and is broken between words.
// Whatever is still too wide, such as a row of a table, is broken at the edge of the screen.
func Fit(width int, lines ...Line) []Line {
	var out []Line
	for _, line := range lines {
		folded := []Line{line}
		if len(line) == 1 {
			folded = line[0].Fold(width)
		}
		for _, part := range folded {
			out = append(out, part.split(width)...)
		}
	}
	return out
}

// split breaks a line at the edge of a screen.
func (l Line) split(width int) []Line {
	if TextWidth(l.Render(0, false)) <= width {
		return []Line{l}
	}
	var lines []Line
	// available is the free width of the current line. It starts below 0, so that the first character begins a line.
	available := -1
	for _, span := range l {
		for _, r := range span.Text {
			character := Span{Text: string(r), Severity: span.Severity}
			if TextWidth(character.Text) > available {
				lines = append(lines, nil)
				available = width
			}
			lines[len(lines)-1] = append(lines[len(lines)-1], character)
			available -= TextWidth(character.Text)
		}
	}
	return lines
}

// Clip returns the lines that fit a screen. If there are too many, it replaces the last ones by a note such as "12 more lines do not
// fit", followed by the advice.
func Clip(lines []Line, width, height int, advice string) []Line {
	lines = Fit(width, lines...)
	if len(lines) <= height {
		return lines
	}
	note := func(hidden int) []Line {
		return Span{Text: fmt.Sprintf("%d more lines do not fit. %s", hidden, advice), Severity: Warning}.Fold(width)
	}
	// The note itself takes lines of the screen. Measure it with the largest possible count, because the real count depends on its height.
	noteHeight := len(note(len(lines)))
	shown := max(1, height-noteHeight)
	return append(lines[:shown], note(len(lines)-shown)...)
}

// Close restores the terminal.
func (s *Screen) Close() {
	if s.open {
		_, _ = io.WriteString(Verbatim(s.Out), LeaveScreen)
		s.open = false
	}
}

// Frame has everything that the content of a screen depends on: a counter of changes to the data, the current second, and the size.
// Callers skip drawing if the Frame equals the previous one.
type Frame struct {
	Changes       int
	Second        int64
	Width, Height int
}

// LeftAndRight returns a line with one text on the left and, if there is space, one on the right.
func LeftAndRight(left Span, right string, width int) Line {
	left.Text = strings.TrimSpace(left.Text)
	available := width - TextWidth(left.Text) - TextWidth(right)
	if available < 1 {
		return Line{left}
	}
	return Line{left, {Text: strings.Repeat(" ", available)}, {Text: right, Severity: Dim}}
}

// FrameInterval is the time between two pictures.
const FrameInterval = 200 * time.Millisecond
