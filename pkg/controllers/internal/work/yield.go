package work

import (
	"time"

	"k8s.io/utils/clock"
)

// Yield returns a function that reports whether less important work must pause, because urgent keys wait in another queue. A pause lasts
// at most for limit. Otherwise a queue that never empties would block that work. The function is not for concurrent use.
func Yield(urgentWaits func() bool, limit time.Duration, c clock.PassiveClock) func() bool {
	// since is when the pause began, or zero.
	var since time.Time
	return func() bool {
		if !urgentWaits() {
			since = time.Time{}
			return false
		}
		if since.IsZero() {
			since = c.Now()
		}
		return c.Since(since) < limit
	}
}
