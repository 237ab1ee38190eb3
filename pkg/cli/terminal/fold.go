package terminal

import (
	"io"
	"regexp"
	"strings"

	"github.com/siderolabs/gen/xslices"
)

// This file wraps ("folds") long lines to the width of the terminal. Messages often suggest a shell command, and a plain line break
// would make it impossible to paste. So commands are recognized, and are wrapped with a backslash at the end of each line.

const (
	indentation  = "  "
	continuation = ` \`
)

var (
	// word matches a word with the spaces before it.
	word = regexp.MustCompile(` *[^ ]+`)
	// shellWord matches a word of a command with its quoted parts. A flag and its value stay together.
	shellWord = regexp.MustCompile(
		` *` +
			`(?:[\[(]?--?[\w-]+ \b)?` + // An optional flag before the word, such as "-n ", or "[--for " in a usage line.
			`(?:'[^']*'|"[^"]*"|[^ ])+`) // The word. It ends at the first space outside quotes.
	// continuedCommand matches a line of a command that already has several lines: it begins with an indented flag, or ends with "\".
	continuedCommand = regexp.MustCompile(`^    --\w| \\$`)
	// suggestedCommand matches a command in a sentence, such as "List them with: kubectl get units." Its group is the command without
	// the punctuation after it.
	suggestedCommand = regexp.MustCompile(
		`(?:^|: |\bwith |\b[Rr]un |\b[Uu]se |\b[Ss]ee )` + // The words that introduce a command.
			`((?:kubectl|talosctl|helm) (?:'[^']*'|"[^"]*"|.)+?)` + // The command. Punctuation in quotes does not end it.
			`(?:[.,;] |\b\.$|$)`) // The end of the clause or of the line.
)

// foldingWriter breaks the long lines of each write.
type foldingWriter struct {
	out   io.Writer
	width func() int
}

// Folding returns a writer that breaks lines between words. Write each line at once.
func Folding(out io.Writer, width func() int) io.Writer { return &foldingWriter{out, width} }

// Verbatim returns a writer that breaks no line. Use it for data, such as YAML or a certificate.
func Verbatim(out io.Writer) io.Writer {
	if folding, ok := out.(*foldingWriter); ok {
		return folding.out
	}
	return out
}

// widthOf returns the width of the terminal behind a writer, or DefaultWidth.
func widthOf(out io.Writer) int {
	if folding, ok := out.(*foldingWriter); ok {
		return folding.width()
	}
	return DefaultWidth
}

func (w *foldingWriter) Write(text []byte) (int, error) {
	width := w.width()
	var lines []string
	for line := range strings.SplitSeq(string(text), "\n") {
		lines = append(lines, fold(line, width, indentation)...)
	}
	if _, err := io.WriteString(w.out, strings.Join(lines, "\n")); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Fold returns the text in lines of a width. Further lines are indented.
func (s Span) Fold(width int) []Line {
	return xslices.Map(fold(s.Text, width, indentation), func(text string) Line { return Line{{Text: text, Severity: s.Severity}} })
}

// fold breaks a line between words. The second and later lines get the indentation of the first one, plus hanging. A suggested command
// gets its own lines, which end with a backslash, so that users can paste it into a shell:
//
//	List them with:
//	  kubectl get units \
//	    -n site-a
func fold(line string, width int, hanging string) []string {
	if TextWidth(line) <= width {
		return []string{line}
	}
	rest := strings.TrimLeft(line, " ")
	prefix := strings.TrimSuffix(line, rest)
	indent := prefix + hanging
	if continuedCommand.MatchString(line) {
		return foldContinuedCommand(prefix, rest, width)
	}
	return foldSentences(prefix, rest, indent, width)
}

// foldContinuedCommand wraps one line of a command that has several lines. If the line ends with a backslash, so does the result.
func foldContinuedCommand(prefix, text string, width int) []string {
	command, continues := strings.CutSuffix(text, continuation)
	lines := FoldCommand(prefix, command, continuation, width-len(continuation))
	if continues {
		lines[len(lines)-1] += continuation
	}
	return lines
}

// foldSentences wraps prose that may suggest commands. Each iteration of the loop takes the words before the next command, and then that
// command. The punctuation after a command is dropped, so that users do not paste it.
func foldSentences(prefix, text, indent string, width int) []string {
	var lines []string
	rest := text
	for {
		match := suggestedCommand.FindStringSubmatchIndex(rest)
		if match == nil {
			return append(lines, FoldWords(prefix, rest, indent, width)...)
		}
		// match has the start and end of the whole match, followed by those of its group.
		clauseEnd, commandStart, commandEnd := match[1], match[2], match[3]
		if before := strings.TrimSpace(rest[:commandStart]); before != "" {
			lines = append(lines, FoldWords(prefix, before, indent, width)...)
			prefix = indent
		}
		lines = append(lines, FoldCommand(prefix, rest[commandStart:commandEnd], continuation, width)...)
		rest = rest[clauseEnd:]
		if rest == "" {
			return lines
		}
	}
}

// FoldWords breaks a text between words. The first line begins with prefix, and the others with indent.
func FoldWords(prefix, text, indent string, width int) []string {
	lines := fill(prefix, word.FindAllString(text, -1), "", indent, width)
	// Keep a final space, because it separates a question from the answer that the user types.
	if last := &lines[len(lines)-1]; strings.HasSuffix(text, " ") && TextWidth(*last) < width {
		*last += " "
	}
	return lines
}

// FoldCommand breaks a shell command outside its quotes. All lines but the last end with lineEnd.
func FoldCommand(indent, command, lineEnd string, width int) []string {
	return fill(indent, shellWord.FindAllString(command, -1), lineEnd, indent+indentation, width)
}

// fill joins words to lines. The first line begins with prefix, the others with indent, and all but the last end with lineEnd. A word
// that is longer than a line stays whole, so that users can still copy it.
func fill(prefix string, words []string, lineEnd, indent string, width int) []string {
	var lines []string
	line := prefix
	for i, next := range words {
		needed := TextWidth(line) + TextWidth(next)
		if i < len(words)-1 {
			needed += len(lineEnd)
		}
		if i > 0 && needed > width {
			lines = append(lines, line+lineEnd)
			line = indent + strings.TrimLeft(next, " ")
		} else {
			line += next
		}
	}
	return append(lines, line)
}
