package safevalue

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// MaxWait is the longest time for which an accepted safe value may wait for its first readback.
const MaxWait = 10 * time.Second

// Wait is the time that the devices have in one stop to show the safe values that they have accepted. A gateway with a cache needs some
// seconds for that. Wait delays only the report of a difference, and no write. The zero value allows no time.
type Wait struct {
	// ends has the end of the wait for each output that has accepted or shown its safe value.
	ends map[runtimeapi.TagKey]time.Time
	// limit is the end of the wait that a previous runtime has begun, or zero.
	limit time.Time
}

// NewWait returns the wait of a stop. Unless limit is zero, no output waits beyond it.
func NewWait(limit time.Time) Wait {
	return Wait{ends: map[runtimeapi.TagKey]time.Time{}, limit: limit}
}

// Record sets the end of an output's wait. Later calls can only shorten the wait.
func (w Wait) Record(output runtimeapi.TagKey, end time.Time) {
	if earlier, known := w.ends[output]; w.ends != nil && (!known || end.Before(earlier)) {
		w.ends[output] = end
	}
}

// Awaits reports whether the device still has time to show the safe value of an output.
func (w Wait) Awaits(output runtimeapi.TagKey, now time.Time) bool {
	return w.until(cmp.Or(w.ends[output], w.limit), now) > 0
}

// Left returns the time that the next runtime may still wait.
func (w Wait) Left(now time.Time) (left time.Duration) {
	if w.ends != nil && len(w.ends) == 0 {
		return w.until(now.Add(MaxWait), now)
	}
	for _, end := range w.ends {
		left = max(left, w.until(end, now))
	}
	return left
}

func (w Wait) until(end, now time.Time) time.Duration {
	if !w.limit.IsZero() && w.limit.Before(end) {
		end = w.limit
	}
	return max(end.Sub(now), 0)
}
