package values

import "time"

// A store counts time from its epoch, which is epochAge before its creation. So a moment that was never set is too old for any quality.
const epochAge = 365 * 24 * time.Hour

// moment is the time since the epoch of a store, by the monotonic clock. It takes a third of the memory of a time.Time, and is compared
// faster. The zero value is long ago.
type moment = time.Duration

// instant is one time in both forms.
type instant struct {
	time   time.Time
	moment moment
}

func (s *Store) instantOf(t time.Time) instant { return instant{t, t.Sub(s.epoch)} }

func (s *Store) now() instant { return s.instantOf(s.clock.Now()) }
