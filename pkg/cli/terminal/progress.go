package terminal

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
)

const (
	// barWidth leaves room for the text on a line of 80 characters.
	barWidth = 24
	// lineEvery is the shortest time between two lines in a log that differ only in numbers.
	lineEvery = 5 * time.Second
	// sameLineEvery is the time after which a log repeats a line with the elapsed time.
	sameLineEvery = time.Minute
)

// number matches a count or a measured value, but not the digits in a name.
var number = regexp.MustCompile(`(^|[ (])-?\d+(\.\d+)?`)

// Progress shows the progress of an operation: on a terminal in one line, elsewhere as a log without control characters.
type Progress struct {
	Out   io.Writer
	Draws bool
	Clock clock.PassiveClock
	// Since is the start of the operation. If it is set, the elapsed time is shown too.
	Since time.Time

	drawnWidth int
	lastText   string
	lastTextAt time.Time
}

// NewProgress returns the progress of a wait that begins now. Call End before any other output.
func (t Terminal) NewProgress() *Progress {
	return &Progress{Out: t.ErrOut, Draws: t.Draws(), Clock: t.Clock, Since: t.Clock.Now()}
}

// Show shows a text and, if total is not 0, a bar.
func (p *Progress) Show(done, total int32, text string) {
	now := p.Clock.Now()
	line := text
	if !p.Since.IsZero() {
		line = Age(now, metav1.NewTime(p.Since)) + "  " + text
	}
	if p.Draws {
		if total > 0 {
			filled := int(barWidth * int64(min(max(done, 0), total)) / int64(total))
			line = "[" + strings.Repeat("#", filled) + strings.Repeat(".", barWidth-filled) + "] " + text
		}
		// The terminal cannot overwrite a wrapped line.
		line = cut(line, widthOf(p.Out)-1)
		fmt.Fprint(Verbatim(p.Out), "\r"+line+strings.Repeat(" ", max(0, p.drawnWidth-TextWidth(line))))
		p.drawnWidth = TextWidth(line)
		return
	}
	if !p.due(text, now) {
		return
	}
	fmt.Fprintln(p.Out, line)
	p.lastText = text
	p.lastTextAt = now
}

// due reports whether a log gets a line now.
func (p *Progress) due(text string, now time.Time) bool {
	quiet := now.Sub(p.lastTextAt)
	switch {
	case text == p.lastText:
		return quiet >= sameLineEvery
	case number.ReplaceAllString(text, "") == number.ReplaceAllString(p.lastText, ""):
		return quiet >= lineEvery
	default:
		return true
	}
}

// End clears the line.
func (p *Progress) End() {
	if p.drawnWidth > 0 {
		fmt.Fprint(Verbatim(p.Out), "\r"+strings.Repeat(" ", p.drawnWidth)+"\r")
		p.drawnWidth = 0
	}
}
