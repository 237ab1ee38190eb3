package process

import "time"

const (
	// WatchdogTime is how long a device continues while its watchdog is frozen. It is longer than a restart of a runtime.
	WatchdogTime = 20 * time.Second
	// valveWatchdogTime is longer, so that the pump stops before the valve closes.
	valveWatchdogTime = WatchdogTime + 5*time.Second
)

// watchdog is the timer of a device that watches a value of its supervisor. The first value that is not 0 arms it.
type watchdog struct {
	last  int32
	armed bool
	still time.Duration
}

// expired advances the timer by one scan. It reports whether the value has stood still for the timeout.
func (w *watchdog) expired(value int32, timeout time.Duration) bool {
	w.still += scan
	if value != w.last {
		*w = watchdog{last: value, armed: true}
	}
	return w.armed && w.still >= timeout
}
