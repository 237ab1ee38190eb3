// Package terminal reads and writes a user's terminal: tables, progress, questions and errors.
//
// A command that acts prints its result in at most three lines. Everything else is a Progress, a Preview, a warning or an error.
// plugintest checks this rule.
//
// On a terminal, Out and ErrOut break long lines between words. Commands therefore print sentences with fmt, and data with Output
// or through Verbatim. In a pipe, sentences stay on one line, and tables have DefaultWidth.
package terminal

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/term"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Terminal is what a command reads from and writes to. Tests replace each part.
type Terminal struct {
	genericiooptions.IOStreams
	frontend.Timers
	// Interactive reports whether a user can answer a question.
	Interactive func() bool
	// Draws reports whether ErrOut is a terminal, on which a line can be overwritten.
	Draws func() bool
	// Display describes the device behind Out.
	Display func() Display
	// Interruptible returns a context that ends at Ctrl-C. Without it, Ctrl-C ends the plugin at once.
	Interruptible func(ctx context.Context) (context.Context, context.CancelFunc)

	// warned has the warnings that were printed. It may be nil.
	warned *sync.Map
}

// New returns the terminal behind streams.
func New(streams genericiooptions.IOStreams) Terminal {
	return Terminal{
		IOStreams:   genericiooptions.IOStreams{In: streams.In, Out: fitted(streams.Out), ErrOut: fitted(streams.ErrOut)},
		Timers:      frontend.RealTimers(),
		Interactive: func() bool { return isTerminal(streams.In) },
		Draws:       func() bool { return displayOf(streams.ErrOut, os.Getenv).Draws },
		Display:     func() Display { return displayOf(streams.Out, os.Getenv) },
		Interruptible: func(ctx context.Context) (context.Context, context.CancelFunc) {
			return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		},
		warned: &sync.Map{},
	}
}

// fitted returns a stream that breaks long lines if it is a terminal.
func fitted(out io.Writer) io.Writer {
	if !isTerminal(out) {
		return out
	}
	return Folding(out, displayOf(out, os.Getenv).Width)
}

// Warn prints what a user must know even if the command succeeds.
func (t Terminal) Warn(format string, args ...any) {
	text := frontend.Clean(fmt.Sprintf(format, args...))
	if t.warned != nil {
		t.warned.Store(text, true)
	}
	fmt.Fprintln(t.ErrOut, "Warning: "+text)
}

// HandleWarningHeader prints a warning of the server, unless it was already printed: for a dry run, or by the command before its question.
func (t Terminal) HandleWarningHeader(_ int, _, text string) {
	if t.warned != nil {
		if _, printed := t.warned.LoadOrStore(frontend.Clean(text), true); printed {
			return
		}
	}
	t.Warn("%s", text)
}

// Silent returns a terminal without a user: it discards all output and answers no question.
func (t Terminal) Silent() Terminal {
	no := func() bool { return false }
	t.IOStreams = genericiooptions.IOStreams{In: strings.NewReader(""), Out: io.Discard, ErrOut: io.Discard}
	t.Interactive = no
	t.Draws = no
	t.warned = nil
	return t
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
