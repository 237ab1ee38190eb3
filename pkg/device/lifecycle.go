package device

import (
	"context"
	"time"

	"k8s.io/utils/clock"
)

// This file starts and stops the goroutines of a Monitor. The polling goroutine makes one exchange after the other. Finish lets the current
// exchange end normally, whereas Stop interrupts it.

// EndWait is how long a device may take to close. After that the monitor abandons it.
const EndWait = 2 * time.Second

// Start runs each function in a goroutine. poll gets two contexts: Finish cancels polling, so that no new exchange begins. Stop also
// cancels ctx, which interrupts the current exchange and ends the other functions.
func (m *Monitor) Start(poll func(ctx, polling context.Context), others ...func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	polling, finish := context.WithCancel(ctx)
	m.cancel = cancel
	m.finish = finish
	m.finished = make(chan struct{})
	m.scheduleFirstCheck()
	m.running.Go(func() {
		defer close(m.finished)
		poll(ctx, polling)
	})
	for _, other := range others {
		m.running.Go(func() { other(ctx) })
	}
}

// scheduleFirstCheck sets the time of the first check. A random delay spreads the checks of all devices over the period.
func (m *Monitor) scheduleFirstCheck() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.options.Clock.Now()
	spread := m.interval()
	if m.debounce.connectivity != undetermined {
		// Check within half a period, because an inherited measurement may be two periods old, and becomes stale after three.
		spread = max(time.Nanosecond, m.settings.Period.Duration/2)
	}
	first := now.Add(time.Duration(m.options.Rand.Int64N(int64(spread))))
	first = m.options.Grid.align(first, now, spread)
	if m.nextCheck.IsZero() || first.Before(m.nextCheck) {
		m.nextCheck = first
	}
	if m.lastMeasurement.IsZero() {
		m.lastMeasurement = now
	}
}

// Finish stops the polling of several Monitors and waits for their current exchanges, for at most EndWait longer than a check may take.
//
// It waits because an edit of an IOModule replaces its Monitor. If frequent edits interrupted each exchange before its timeout, no failure
// would be recorded, and a lost device would go unnoticed.
func Finish(c clock.Clock, monitors []*Monitor) {
	wait := EndWait
	for _, m := range monitors {
		m.finish()
		m.mu.Lock()
		// Wait until the deadline of the running call, but no longer than a check may take, which is a call with 0 channels. If no call is
		// running, remaining is negative, and does not extend the wait.
		remaining := min(m.callTime(0), m.callDeadline.Sub(c.Now()))
		wait = max(wait, EndWait+remaining)
		m.mu.Unlock()
	}
	timer := c.NewTimer(wait)
	defer timer.Stop()
	for _, m := range monitors {
		select {
		case <-m.finished:
		case <-timer.C():
			return
		}
	}
}

// Stop stops everything, then calls last, which closes the device. After EndWait it returns anyway: one device must not stop the program.
func (m *Monitor) Stop(last func()) {
	m.cancel()
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		m.running.Wait()
		last()
	}()
	timer := m.options.Clock.NewTimer(EndWait)
	defer timer.Stop()
	select {
	case <-stopped:
	case <-timer.C():
		m.options.Log.Info("The driver hangs in a call to the device; the device is abandoned", "module", m.name)
	}
}
