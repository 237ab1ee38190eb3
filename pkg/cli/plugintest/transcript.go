package plugintest

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// These marks begin the lines of a transcript.
const (
	markOut    = ""
	markErrOut = "! "
	markInput  = "< "
	// markPicture is for a picture of a command that redraws the terminal.
	markPicture = "| "
)

var (
	// tempDir matches a result of testing.T.TempDir.
	tempDir = regexp.MustCompile(`/\S*/Test[^/\s]*/\d{3}`)
	// plainWord matches an argument that needs no quotes in a shell.
	plainWord = regexp.MustCompile(`^[\w.,:/=@%+-]+$`)
)

// transcript collects what a user sees during one command, in its order.
type transcript struct {
	mu    sync.Mutex
	parts []part
	// redrawing is true while the command has the whole screen. Only the pictures that a test asks for are kept.
	redrawing bool
}

// part is consecutive text of one stream.
type part struct{ mark, text string }

// stream returns a writer for the text with a mark.
func (r *transcript) stream(mark string) io.Writer { return stream{r, mark} }

type stream struct {
	transcript *transcript
	mark       string
}

func (s stream) Write(text []byte) (int, error) {
	s.transcript.add(s.mark, string(text))
	return len(text), nil
}

func (r *transcript) add(mark, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch last := len(r.parts) - 1; {
	case strings.HasPrefix(text, terminal.EnterScreen):
		r.redrawing = true
	case text == terminal.LeaveScreen:
		r.redrawing = false
	case text == "", r.redrawing && mark == markOut:
	case last >= 0 && r.parts[last].mark == mark:
		r.parts[last].text += text
	default:
		r.parts = append(r.parts, part{mark, text})
	}
}

// format returns the command, its output and its exit code. It only counts the lines of the output that usual has too.
func (r *transcript) format(args []string, code int, usual string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var command strings.Builder
	command.WriteString("$ kubectl fieldplane")
	for _, arg := range args {
		if arg = tempDir.ReplaceAllString(arg, "/tmp"); !plainWord.MatchString(arg) {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		command.WriteString(" " + arg)
	}
	lines := []string{command.String()}
	for _, p := range r.parts {
		shown := linesOf(tempDir.ReplaceAllString(p.text, "/tmp"))
		if p.mark == markOut && usual != "" {
			shown = abridge(shown, linesOf(usual))
		}
		for _, line := range shown {
			lines = append(lines, strings.TrimRight(p.mark+line, " "))
		}
	}
	if code != 0 {
		lines = append(lines, fmt.Sprintf("[exit code %d]", code))
	}
	return visible(strings.Join(lines, "\n")) + "\n\n"
}

// linesOf splits a text. Each new state of a line that is overwritten gets its own line.
func linesOf(text string) []string {
	var lines []string
	for line := range strings.Lines(text) {
		states := strings.Split(strings.ReplaceAll(strings.TrimSuffix(line, "\n"), "\r", "\n\r"), "\n")
		if len(states) > 1 && states[0] == "" {
			states = states[1:]
		}
		for i, state := range states {
			states[i] = strings.TrimRight(state, " ")
		}
		lines = append(lines, slices.Compact(states)...)
	}
	return lines
}

// abridge replaces consecutive usual lines with their number.
func abridge(lines, usual []string) []string {
	const fewest = 4
	var shown []string
	for len(lines) > 0 {
		count := 0
		for count < len(lines) && slices.Contains(usual, lines[count]) {
			count++
		}
		if count < fewest {
			count = 1
			shown = append(shown, lines[0])
		} else {
			shown = append(shown, fmt.Sprintf("[%d usual lines]", count))
		}
		lines = lines[count:]
	}
	return shown
}

// visible replaces control characters with their symbols, such as ␛, so that a file can show them.
func visible(text string) string {
	var out strings.Builder
	for _, r := range text {
		switch {
		case r == '\n' || r == '\t' || unicode.IsGraphic(r):
			out.WriteRune(r)
		case r < ' ':
			out.WriteRune('␀' + r)
		default:
			fmt.Fprintf(&out, "<%U>", r)
		}
	}
	return out.String()
}
