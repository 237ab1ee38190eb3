package frontend

import (
	"context"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Timers are the clock and the ways to wait. Tests replace them.
type Timers struct {
	Clock clock.PassiveClock
	// Pause waits for a time, or until the context ends.
	Pause func(ctx context.Context, duration time.Duration) error
	// Ticks sends the time at every interval until stop is called.
	Ticks func(interval time.Duration) (ticks <-chan time.Time, stop func())
}

// RealTimers returns the timers of the computer.
func RealTimers() Timers {
	return Timers{
		Clock: clock.RealClock{},
		Pause: pause,
		Ticks: func(interval time.Duration) (<-chan time.Time, func()) {
			ticker := time.NewTicker(interval)
			return ticker.C, ticker.Stop
		},
	}
}

func pause(ctx context.Context, duration time.Duration) error {
	wakeup.Sleep(ctx, duration)
	return ctx.Err()
}
