package plugintest

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// Running is a command that runs until it is interrupted.
type Running struct {
	*Session
	t           *testing.T
	args        []string
	Out, ErrOut buffer
	ended       chan int
}

// buffer allows reads during writes.
type buffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *buffer) Write(text []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(text)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// Start runs the plugin in the background. Call it inside synctest.Test, because Running has short time limits.
// The transcript is recorded when the command ends.
func Start(t *testing.T, s *Session, args ...string) *Running {
	s.transcript = &transcript{}
	w := &Running{Session: s, t: t, args: args, ended: make(chan int, 1)}
	go func() { w.ended <- s.execute(&w.Out, &w.ErrOut, args) }()
	return w
}

// Streaming adds a stream for the next connection.
func (s *Session) Streaming() *watch.FakeWatcher {
	stream := watch.NewFake()
	s.Streams = append(s.Streams, func() (watch.Interface, error) { return stream, nil })
	return stream
}

func (s *Session) Failing(err error) {
	s.Streams = append(s.Streams, func() (watch.Interface, error) { return nil, err })
}

// Tick advances the clock and waits until the plugin has seen it. The plugin takes the second tick only after the first.
func (w *Running) Tick(duration time.Duration) *Running {
	w.t.Helper()
	synctest.Wait()
	w.Clock.SetTime(w.Clock.Now().Add(duration))
	for range 2 {
		select {
		case w.Ticks <- w.Clock.Now():
		case code := <-w.ended:
			w.t.Fatalf("ended with %d\n%s%s", code, w.Out.String(), w.ErrOut.String())
		case <-time.After(10 * time.Second):
			w.t.Fatalf("the plugin hangs\n%s%s", w.Out.String(), w.ErrOut.String())
		}
	}
	return w
}

// Send sends an event and waits until the plugin has read it.
func (w *Running) Send(stream *watch.FakeWatcher, event watch.EventType, object runtime.Object) {
	w.t.Helper()
	stream.Action(event, object)
	w.Tick(0)
}

// Until ticks until the output contains a text.
func (w *Running) Until(what string) *Running {
	w.t.Helper()
	for range 1000 {
		if strings.Contains(w.Out.String()+w.ErrOut.String(), what) {
			return w
		}
		w.Tick(0)
		time.Sleep(time.Millisecond)
	}
	w.t.Fatalf("%q is missing in:\n%q\n%s", what, w.Out.String(), w.ErrOut.String())
	return w
}

func (w *Running) End(code int) *Running {
	w.t.Helper()
	synctest.Wait()
	w.Interrupt()
	return w.WantEnd(code)
}

func (w *Running) WantEnd(code int) *Running {
	w.t.Helper()
	select {
	case have := <-w.ended:
		assert.Equal(w.t, code, have, "code %d, want %d\n%s", have, code, w.ErrOut.String())
		golden.Record(w.t, w.transcript.format(w.args, have, w.Usual))
	case <-time.After(10 * time.Second):
		w.t.Fatal("the plugin does not end")
	}
	return w
}

// Show adds the present picture to the transcript.
func (w *Running) Show() {
	synctest.Wait()
	w.transcript.add(markPicture, w.Picture()+"\n"+strings.Repeat("_", 20)+"\n")
}

// Picture returns the last picture.
func (w *Running) Picture() string {
	_, last, _ := CutLast(w.Out.String(), "\x1b[H")
	last, _, _ = strings.Cut(last, "\x1b[J")
	return strings.ReplaceAll(strings.ReplaceAll(last, "\x1b[K", ""), "\r\n", "\n")
}

func CutLast(text, separator string) (before, after string, found bool) {
	if at := strings.LastIndex(text, separator); at >= 0 {
		return text[:at], text[at+len(separator):], true
	}
	return text, "", false
}

// Window is a terminal that can change its size.
type Window struct {
	mu            sync.Mutex
	width, height int
}

// Resize changes the number of columns and rows.
func (w *Window) Resize(width, height int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.width = width
	w.height = height
}

// UseTerminal makes Out a terminal of this size.
func (s *Session) UseTerminal(width, height int) *Window {
	w := &Window{width: width, height: height}
	s.Display = terminal.Display{Draws: true, Size: func() (int, int) {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.width, w.height
	}}
	return w
}
