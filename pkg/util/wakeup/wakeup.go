// Package wakeup lets a goroutine wait for a time, a wake-up or the end of a context.
package wakeup

import (
	"context"
	"time"
)

// Timer is a timer of k8s.io/utils/clock. That package is not imported, because drivers must not depend on Kubernetes.
type Timer interface {
	C() <-chan time.Time
	Stop() bool
}

// Sleep waits for a duration, and returns false if ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Wait waits for a duration on a clock or for a wake-up, and returns false if ctx has ended. woken may be nil.
func Wait[T Timer](ctx context.Context, clock interface{ NewTimer(time.Duration) T }, d time.Duration, woken <-chan struct{}) bool {
	if d > 0 {
		timer := clock.NewTimer(d)
		defer timer.Stop()
		select {
		case <-ctx.Done():
		case <-woken:
		case <-timer.C():
		}
	}
	return ctx.Err() == nil
}

// Send wakes the receiver of a channel. It does not block: if the channel is full, a wake-up is already pending.
func Send(channel chan<- struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}

// UntilTick returns the time until the next multiple of a period. It is positive, and at most the period. Loops that sleep that long all
// wake at the same moment. That saves CPU, because waking the process costs more than their work.
func UntilTick(now time.Time, period time.Duration) time.Duration {
	return period - now.Sub(now.Truncate(period))
}
