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

// Fit breaks the lines that are wider than a screen: sentences between words, and then long words.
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
	// room is the free width of the current line. It starts below 0, so that the first character begins a line.
	room := -1
	for _, span := range l {
		for _, r := range span.Text {
			character := Span{Text: string(r), Tone: span.Tone}
			if TextWidth(character.Text) > room {
				lines = append(lines, nil)
				room = width
			}
			lines[len(lines)-1] = append(lines[len(lines)-1], character)
			room -= TextWidth(character.Text)
		}
	}
	return lines
}

// Clip returns lines that fit a screen. If there are too many, the last ones count the others and give the advice.
func Clip(lines []Line, width, height int, advice string) []Line {
	lines = Fit(width, lines...)
	if len(lines) <= height {
		return lines
	}
	note := func(hidden int) []Line {
		return Span{Text: fmt.Sprintf("%d more lines do not fit. %s", hidden, advice), Tone: Warning}.Fold(width)
	}
	shown := max(1, height-len(note(len(lines))))
	return append(lines[:shown], note(len(lines)-shown)...)
}

// Close restores the terminal.
func (s *Screen) Close() {
	if s.open {
		_, _ = io.WriteString(Verbatim(s.Out), LeaveScreen)
		s.open = false
	}
}

// Frame identifies the content of a picture. Without a change, there is no need to draw it again.
type Frame struct {
	Changes       int
	Second        int64
	Width, Height int
}

// LeftAndRight returns a line with one text on the left and, if there is room, one on the right.
func LeftAndRight(left Span, right string, width int) Line {
	left.Text = strings.TrimSpace(left.Text)
	room := width - TextWidth(left.Text) - TextWidth(right)
	if room < 1 {
		return Line{left}
	}
	return Line{left, {Text: strings.Repeat(" ", room)}, {Text: right, Tone: Dim}}
}

// FrameInterval is the time between two pictures.
const FrameInterval = 200 * time.Millisecond
