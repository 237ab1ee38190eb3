package terminal

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// barWidth leaves space for the text on a line of 80 characters.
const barWidth = 24

// Progress shows the progress of an operation in one line that is overwritten. Without a terminal, it shows nothing.
type Progress struct {
	// Since is the start of the operation.
	Since time.Time

	terminal   Terminal
	drawnWidth int
}

// NewProgress returns the progress of a wait that begins now. Call End before any other output.
func (t Terminal) NewProgress() *Progress { return &Progress{Since: t.Clock.Now(), terminal: t} }

// Show shows a text after the elapsed time.
func (p *Progress) Show(text string) { p.ShowBar(0, 0, text) }

// ShowBar shows a text after a bar. If total is 0, the elapsed time replaces the bar.
func (p *Progress) ShowBar(done, total int32, text string) {
	t := p.terminal
	if !t.Draws() {
		return
	}
	line := Age(t.Clock.Now(), metav1.NewTime(p.Since)) + "  " + text
	if total > 0 {
		filled := int(barWidth * int64(min(max(done, 0), total)) / int64(total))
		line = "[" + strings.Repeat("#", filled) + strings.Repeat(".", barWidth-filled) + "] " + text
	}
	// Cut the text to one line, because "\r" cannot overwrite a line that the terminal has wrapped.
	line = cut(line, widthOf(t.ErrOut)-1)
	fmt.Fprint(Verbatim(t.ErrOut), "\r"+line+strings.Repeat(" ", max(0, p.drawnWidth-TextWidth(line))))
	p.drawnWidth = TextWidth(line)
}

// End clears the line.
func (p *Progress) End() {
	if p.drawnWidth > 0 {
		fmt.Fprint(Verbatim(p.terminal.ErrOut), "\r"+strings.Repeat(" ", p.drawnWidth)+"\r")
		p.drawnWidth = 0
	}
}
