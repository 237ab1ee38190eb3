// Package wakeup wakes a goroutine that waits on a channel, or for periodic work.
package wakeup

import "time"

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
