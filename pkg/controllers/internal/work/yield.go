package work

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// LongestYield limits a pause for urgent keys. Otherwise a queue that never empties would block all other work.
const LongestYield = 10 * time.Second

// Yield returns a function that reports whether less important work must pause, because urgent keys wait in another queue.
func Yield(urgentWaits func() bool, c clock.PassiveClock) func() bool {
	var mu sync.Mutex
	// since is when the pause began, or zero.
	var since time.Time
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		if !urgentWaits() {
			since = time.Time{}
			return false
		}
		if since.IsZero() {
			since = c.Now()
		}
		return c.Since(since) < LongestYield
	}
}
