package wire

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"time"

	"golang.org/x/time/rate"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// Heartbeat is the longest time between two documents of a stream.
	Heartbeat = time.Second
	// StaleAfter is how long a peer may send nothing before its last document is outdated. A shorter interruption has no effect.
	StaleAfter = 3 * Heartbeat
	// beatGrid is the distance of the times at which regular messages are sent.
	beatGrid = Heartbeat / 2

	// maxPerSecond and maxAtOnce limit how many documents of a stream are read. Each document may cost a walk through a thousand devices,
	// and a compromised pod could keep this process busy. When a whole plant changes at once, a probe sends a thousand documents in a
	// second. A slower reader then gets only the latest of each device.
	maxPerSecond = 2000
	maxAtOnce    = 4000
)

// UntilBeat returns the time until the next regular message. It shortens the period by less than beatGrid (500 ms), so that the message is
// sent on a multiple of beatGrid: at 10.1 s, a period of 1 s ends at 11.0 s. The server then handles the messages of many peers in one
// wake-up. The grid is finer than the period, so that not all peers send at the same moment.
func UntilBeat(now time.Time, period time.Duration) time.Duration {
	return period - beatGrid + wakeup.UntilTick(now, beatGrid)
}

// Watch calls handle with every document of a stream: one line of JSON, of at most limit bytes. It returns a non-nil error when handle
// fails, the stream ends, nothing comes for StaleAfter (*StaleError), or ctx ends.
func Watch[T any](ctx context.Context, c Client, path string, limit int, handle func(T) error) error {
	return Follow(ctx, c, Request{Path: path + "?watch=true", Limit: limit}, handle)
}

// Follow is Watch for any request whose response is a stream. It ignores Request.Timeout.
func Follow[T any](ctx context.Context, c Client, r Request, handle func(T) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, err := c.send(ctx, r.Method, r.Path, r.Body)
	if err != nil {
		return err
	}
	return receive(ctx, c, body, r.Limit, handle)
}

// receive calls handle with every document of the body. It closes the body, and leaves no goroutine behind.
func receive[T any](ctx context.Context, c Client, body io.ReadCloser, limit int, handle func(T) error) error {
	ctx, cancel := context.WithCancel(ctx)
	documents := make(chan T)
	ended := make(chan error, 1)
	go func() { ended <- read(ctx, c, body, limit, documents) }()
	defer func() {
		// Closing the body ends the reader.
		cancel()
		_ = body.Close()
		<-ended
	}()

	timer := c.Clock.NewTimer(StaleAfter)
	defer timer.Stop()
	for {
		select {
		case <-timer.C():
			return &StaleError{Peer: c.Peer, Silence: StaleAfter}
		case err := <-ended:
			// Put the result back, because the deferred function also receives from this channel.
			ended <- err
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return err
		case document := <-documents:
			if !timer.Stop() {
				select {
				case <-timer.C():
				default:
				}
			}
			timer.Reset(StaleAfter)
			if err := handle(document); err != nil {
				return fmt.Errorf("stream of %s: %w", c.Peer, err)
			}
		}
	}
}

// read sends each line of the body to documents.
func read[T any](ctx context.Context, c Client, body io.Reader, limit int, documents chan<- T) error {
	lines := bufio.NewScanner(body)
	// Start with a small buffer: there may be a thousand streams of small documents.
	lines.Buffer(make([]byte, 0, min(4<<10, limit)), limit)
	limiter := rate.NewLimiter(maxPerSecond, maxAtOnce)
	for lines.Scan() {
		// Wait if the peer sends too fast. No document is lost, because unread ones stay in the buffers of the connection. The limiter
		// measures real time, so this wait does not use c.Clock.
		if !wakeup.Sleep(ctx, limiter.Reserve().Delay()) {
			return ctx.Err()
		}
		var document T
		if err := decode(lines.Bytes(), &document); err != nil {
			return fmt.Errorf("stream of %s: %w", c.Peer, err)
		}
		select {
		case documents <- document:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("stream of %s: %w", c.Peer, err)
	}
	return fmt.Errorf("%s closed the stream: %w", c.Peer, io.EOF)
}
