package terminal

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Question is a request for confirmation.
type Question struct {
	// Text is the question. For Confirm, it ends with a question mark.
	Text string
	// Done completes the sentence "nothing was", for example "approved".
	Done string
	// Flag answers the question without a terminal.
	Flag string
}

// Preview returns the writer for what a user reads before a question. It discards the text if a flag has answered the question.
func (t Terminal) Preview(answered bool) io.Writer {
	if answered {
		return io.Discard
	}
	return t.Out
}

// Confirm asks the user. Any answer but yes means no, and so does the end of the input.
func (t Terminal) Confirm(q Question) error {
	q.Text += " [y/N]"
	answer, err := t.Ask(q)
	if err != nil {
		return err
	}
	switch strings.ToLower(answer) {
	case "y", "yes":
		return nil
	default:
		return frontend.NewError("nothing was "+q.Done+": the answer was not yes", "Answer yes to continue.")
	}
}

// ConfirmUnless asks the user, unless the flag --yes is set. text and done are those of a Question.
func (t Terminal) ConfirmUnless(yes bool, text, done string) error {
	if yes {
		return nil
	}
	return t.Confirm(Question{Text: text, Done: done, Flag: "--yes"})
}

// Ask returns the line that the user types.
func (t Terminal) Ask(q Question) (string, error) {
	if !t.Interactive() {
		return "", frontend.NewError("nothing was "+q.Done+": no terminal to confirm on",
			"Read the text above, then run the command again with "+q.Flag+".")
	}
	fmt.Fprintf(t.Out, "\n%s: ", q.Text)
	answer, err := readLine(t.In)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", frontend.NewError("nothing was "+q.Done+": the answer cannot be read: "+err.Error(),
			"Run the command again, or add "+q.Flag+".")
	}
	return strings.TrimSpace(answer), nil
}

// readLine reads one line and leaves the rest for the next question.
func readLine(in io.Reader) (string, error) {
	const longest = 1024
	var line []byte
	for one := make([]byte, 1); len(line) < longest; {
		n, err := in.Read(one)
		if n == 1 && one[0] == '\n' {
			return string(line), nil
		}
		line = append(line, one[:n]...)
		if err != nil {
			return string(line), err
		}
	}
	return string(line), nil
}
