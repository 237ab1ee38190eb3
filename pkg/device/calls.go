package device

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/go-logr/logr"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file wraps the calls of a driver. It handles three problems that are not ordinary errors of the device:
//
//   - The driver panics. The panic becomes an error, so that the other devices keep working.
//   - The driver is stalled: it ignores its deadline and does not return. The device then counts as lost.
//   - This whole process is paused, for example for lack of CPU time. A timeout then shows nothing about the device.

const (
	// stalledAfter is how long after its deadline a call of the driver may still run before the device counts as lost.
	stalledAfter = 5 * time.Second
	// pausedShare is a fraction of the request timeout. If this process did not run for that long during a request, a timeout of the
	// request is not held against the device.
	pausedShare = 0.5
)

// ErrStalled means that a call of the driver does not return.
var ErrStalled = &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("the driver hangs in a call to the device")}

// Call makes one call of the driver, within CallTime. It returns a panic of the driver as an error.
func (m *Monitor) Call(ctx context.Context, channels int, call func(context.Context) error) error {
	defer m.watchPauses()()
	bound := m.CallTime(channels)
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	started := m.options.Clock.Now()
	m.mu.Lock()
	// A deadline is already set only if a call of the previous Monitor still hangs. Keep the earlier deadline, so that an edit of the
	// IOModule does not hide the hanging driver.
	if until := started.Add(bound); m.callDeadline.IsZero() || until.Before(m.callDeadline) {
		m.callDeadline = until
	}
	m.mu.Unlock()
	err := m.protected(ctx, call)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastCallStalled = m.stalled()
	m.callDeadline = time.Time{}
	return m.excusePause(started, err)
}

// CallConcurrently is like Call, but any goroutine may use it. It sets no callDeadline, so a hanging call does not make the device lost.
func (m *Monitor) CallConcurrently(ctx context.Context, channels int, call func(context.Context) error) error {
	defer m.watchPauses()()
	ctx, cancel := context.WithTimeout(ctx, m.CallTime(channels))
	defer cancel()
	started := m.options.Clock.Now()
	return m.excusePause(started, m.protected(ctx, call))
}

// protected returns a panic of the driver as an error.
func (m *Monitor) protected(ctx context.Context, call func(context.Context) error) (err error) {
	defer m.Recover(&err)
	return call(ctx)
}

// Stalled reports whether the driver hangs in a call.
func (m *Monitor) Stalled() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stalled()
}

func (m *Monitor) stalled() bool {
	if m.callDeadline.IsZero() {
		return false
	}
	late := m.options.Clock.Since(m.callDeadline)
	// Do not blame the driver for time in which this whole process was paused.
	return late > stalledAfter && late-m.longestPause(m.callDeadline) > stalledAfter
}

// watchPauses detects pauses of this process until end is called. Every pause of three quarters of the timeout then reaches pausedShare.
func (m *Monitor) watchPauses() (end func()) {
	if m.options.Stalls == nil {
		return func() {}
	}
	return m.options.Stalls.Watch(m.settings.Timeout.Duration / 4)
}

// longestPause returns the duration of the longest pause of this process since a given time.
func (m *Monitor) longestPause(since time.Time) time.Duration {
	if m.options.Stalls == nil {
		return 0
	}
	return m.options.Stalls.LongestStall(since)
}

// excusePause turns a timeout into NotMeasured if this process was paused: the response may have arrived meanwhile.
func (m *Monitor) excusePause(started time.Time, err error) error {
	if err == nil || driver.ReasonOf(err) != driver.ReasonTimeout {
		return err
	}
	paused := m.longestPause(started)
	if float64(paused) < pausedShare*float64(m.settings.Timeout.Duration) {
		return err
	}
	return &driver.Error{
		Reason: driver.ReasonNotMeasured,
		Err:    fmt.Errorf("this process was paused for %s while it waited: %w", paused.Round(time.Millisecond), err),
	}
}

// Close closes a device.
func (m *Monitor) Close(d driver.Device) {
	err := func() (err error) {
		defer m.Recover(&err)
		return d.Close()
	}()
	if err != nil {
		m.options.Log.Error(err, "Could not close the device", "module", m.name)
	}
}

// Recover must be deferred around each call of the driver. It turns a panic, for example about unexpected bytes, into an error.
func (m *Monitor) Recover(err *error) { recovered(recover(), err, m.options.Log, m.name) }

// Recover is Monitor.Recover for a device that has no Monitor yet.
func Recover(err *error, log logr.Logger, module string) { recovered(recover(), err, log, module) }

func recovered(panicked any, err *error, log logr.Logger, module string) {
	if panicked == nil {
		return
	}
	log.Error(nil, "The driver panicked", "module", module, "panic", fmt.Sprint(panicked), "stack", string(debug.Stack()))
	*err = &driver.Error{Reason: driver.ReasonProtocolError, Err: fmt.Errorf("the driver failed on the device's response: %v", panicked)}
}
