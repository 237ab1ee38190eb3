package probeclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// checkPeriod is how often a waiting request looks for signs of the probe. It coincides with the other periodic work of a runtime.
const checkPeriod = 250 * time.Millisecond

// UnresponsiveError means that the probe hangs or has vanished.
type UnresponsiveError struct {
	// MaybeWritten is true if the probe may have received a write.
	MaybeWritten bool
}

// Error implements error.
func (*UnresponsiveError) Error() string {
	return fmt.Sprintf("no response for %s", probeapi.ResponseTimeout)
}

// liveness distinguishes a probe that hangs from a device that is slow. A working probe sends signs of life while it waits for a device.
// Without any sign, the probe counts as unresponsive: requests then fail at once, until a ping gets a response.
type liveness struct {
	// lastSign is the time of the last sign of life: an interim response (HTTP 1xx), or a part of a final response. All requests share it,
	// so a probe that is busy with other requests does not count as unresponsive.
	lastSign     atomic.Pointer[time.Time]
	unresponsive atomic.Bool

	mu     sync.Mutex
	closed bool
	// stopPings is nil unless pings are being sent.
	stopPings context.CancelFunc
	pinging   sync.WaitGroup
}

// Write records a sign of life and discards the data. The client copies each response body here while it reads the body.
func (l *liveness) Write(data []byte) (int, error) {
	l.recordSign()
	return len(data), nil
}

func (l *liveness) recordSign() {
	l.lastSign.Store(new(time.Now()))
	l.unresponsive.Store(false)
}

// watch returns the context for a request. It ends with a *UnresponsiveError as its cause if nothing comes from the probe.
func (l *liveness) watch(ctx context.Context) (watched context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	// A completed handshake restarts the wait of this request only. It does not count as a sign of life for other requests.
	var connected atomic.Pointer[time.Time]
	var watching sync.WaitGroup
	watching.Go(func() {
		// Add up the periods instead of reading the clock. If this process itself is paused for some seconds, the pause then counts as
		// only one period, and the probe is not blamed for it.
		for quiet := time.Duration(0); quiet < probeapi.ResponseTimeout; {
			wait := min(wakeup.UntilTick(time.Now(), checkPeriod), probeapi.ResponseTimeout-quiet)
			if !wakeup.Sleep(ctx, wait) {
				return
			}
			quiet += wait
			for _, sign := range []*time.Time{connected.Load(), l.lastSign.Load()} {
				if sign != nil {
					quiet = min(quiet, time.Since(*sign))
				}
			}
		}
		l.unresponsive.Store(true)
		cancel(&UnresponsiveError{})
	})
	trace := &httptrace.ClientTrace{
		GotFirstResponseByte: l.recordSign,
		GotConn:              func(httptrace.GotConnInfo) { connected.Store(new(time.Now())) },
		Got1xxResponse: func(int, textproto.MIMEHeader) error {
			l.recordSign()
			return nil
		},
	}
	return httptrace.WithClientTrace(ctx, trace), func() {
		cancel(nil)
		watching.Wait()
	}
}

// startPings calls ping in the background until the probe responds.
func (l *liveness) startPings(ping func(context.Context) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.stopPings != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	l.stopPings = cancel
	l.pinging.Go(func() {
		defer cancel()
		for ping(ctx) != nil {
			if !wakeup.Sleep(ctx, probeapi.ProgressPeriod) {
				break
			}
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stopPings = nil
	})
}

func (l *liveness) close() {
	l.mu.Lock()
	l.closed = true
	if l.stopPings != nil {
		l.stopPings()
	}
	l.mu.Unlock()
	l.pinging.Wait()
}

// ping returns nil if the probe responds with any status.
func (c *Client) ping(ctx context.Context) error {
	ctx, stop := c.liveness.watch(ctx)
	defer stop()
	// Ping over a new connection. This call also cancels the handshakes that earlier requests have left behind.
	c.devices.HTTP.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.devices.URL+probeapi.PingPath, nil)
	if err != nil {
		return err
	}
	response, err := c.devices.HTTP.Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// withdrawable is the body of a request. The HTTP client may read it even after the request has failed.
// The first call of Read or withdraw decides whether the body is sent.
type withdrawable struct {
	text    io.Reader
	decided sync.Once
	sent    bool
}

// Read implements io.Reader.
func (w *withdrawable) Read(data []byte) (int, error) {
	w.decided.Do(func() { w.sent = true })
	if !w.sent {
		return 0, errors.New("the request was withdrawn")
	}
	return w.text.Read(data)
}

// withdraw prevents sending the body. It returns false if sending has already begun.
func (w *withdrawable) withdraw() bool {
	// Use up the Once, so that a later Read cannot set sent.
	w.decided.Do(func() {})
	return !w.sent
}
