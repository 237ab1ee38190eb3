// Package terminal reads and writes a user's terminal: tables, progress, questions and errors.
//
// On a terminal, Out and ErrOut break long lines between words. Commands therefore print sentences with fmt, and data with Output
// or through Verbatim. In a pipe, sentences stay on one line, and tables have DefaultWidth.
package terminal

import (
	"context"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/utils/clock"
)

// Terminal is what a command reads from and writes to. Tests replace each part.
type Terminal struct {
	genericiooptions.IOStreams
	Clock clock.PassiveClock
	// Interactive reports whether a user can answer a question.
	Interactive func() bool
	// Draws reports whether ErrOut is a terminal, on which a line can be overwritten.
	Draws func() bool
	// Pause waits for a time, or until the context ends.
	Pause func(ctx context.Context, duration time.Duration) error
	// Display describes the device behind Out.
	Display func() Display
	// Interruptible returns a context that ends at Ctrl-C. Without it, Ctrl-C ends the plugin at once.
	Interruptible func(ctx context.Context) (context.Context, context.CancelFunc)
	// Ticks sends the time at every interval until stop is called.
	Ticks func(interval time.Duration) (ticks <-chan time.Time, stop func())
}

// New returns the terminal behind streams.
func New(streams genericiooptions.IOStreams) Terminal {
	return Terminal{
		IOStreams:   genericiooptions.IOStreams{In: streams.In, Out: fitted(streams.Out), ErrOut: fitted(streams.ErrOut)},
		Clock:       clock.RealClock{},
		Interactive: func() bool { return isTerminal(streams.In) },
		Draws:       func() bool { return displayOf(streams.ErrOut, os.Getenv).Draws },
		Pause:       pause,
		Display:     func() Display { return displayOf(streams.Out, os.Getenv) },
		Interruptible: func(ctx context.Context) (context.Context, context.CancelFunc) {
			return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		},
		Ticks: func(interval time.Duration) (<-chan time.Time, func()) {
			ticker := time.NewTicker(interval)
			return ticker.C, ticker.Stop
		},
	}
}

// fitted returns a stream that breaks long lines if it is a terminal.
func fitted(out io.Writer) io.Writer {
	if !isTerminal(out) {
		return out
	}
	return Folding(out, displayOf(out, os.Getenv).Width)
}

// Silent returns a terminal without a user: it discards all output and answers no question.
func (t Terminal) Silent() Terminal {
	no := func() bool { return false }
	t.IOStreams = genericiooptions.IOStreams{In: strings.NewReader(""), Out: io.Discard, ErrOut: io.Discard}
	t.Interactive = no
	t.Draws = no
	return t
}

func pause(ctx context.Context, duration time.Duration) error {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
