package runtimelink

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// stall is the longest normal time between two readings of the listeningClock. A longer gap means that the server itself was paused.
const stall = time.Second

// listeningClock measures the time in which the server could have received reported states. It leaves out the server's own stalls.
// Otherwise all runtimes would look unresponsive after a stall, and be replaced.
type listeningClock struct {
	clock clock.PassiveClock

	mu      sync.Mutex
	readAt  time.Time
	elapsed time.Duration
}

// now advances the clock and returns its reading. Call it at least every contactCheck, because it takes a long gap between two calls for a
// stall.
func (l *listeningClock) now() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock.Now()
	if gap := now.Sub(l.readAt); gap <= stall {
		l.elapsed += gap
	}
	l.readAt = now
	return l.elapsed
}
