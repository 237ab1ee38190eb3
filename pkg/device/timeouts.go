package device

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// waitTimeouts is how many request timeouts (of at most 1 s) a call may wait for a connection, and for its turn on the line.
	waitTimeouts = 3
	// A call may take one more request timeout for each channelsPerTimeout channels, up to maxCall.
	channelsPerTimeout = 50
	maxCall            = 30 * time.Second
)

// callTime returns how long a call of the driver may take for a number of channels, without the delays of the line. A check has 0 channels.
// For example, 120 channels with a timeout of 2 s get 3 × 2 s for requests and 3 × 1 s for waiting.
func callTime(timeout time.Duration, channels int) time.Duration {
	requests := timeout * time.Duration(1+channels/channelsPerTimeout)
	waiting := waitTimeouts * min(timeout, time.Second)
	// With a very long timeout, the limit grows so that it still allows two requests.
	limit := max(maxCall, 2*timeout)
	return min(limit, requests+waiting)
}

// CallTime returns how long a call of the driver may take for a number of channels.
func (m *Monitor) CallTime(channels int) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.callTime(channels)
}

// Slow reports whether a read of channels took so long that the next one may need more than its CallTime. That is assumed if the read took
// more than half of its CallTime, and also more than two request timeouts.
func (m *Monitor) Slow(channels int, took time.Duration) bool {
	return took > max(m.CallTime(channels)/2, 2*m.settings.Timeout.Duration)
}

// HoldCallTime is CallTime for a call of a hold (driver.Options.Hold). Its timeout has a minimum.
func (m *Monitor) HoldCallTime(channels int) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return callTime(max(m.settings.Timeout.Duration, driver.MinHoldTimeout), channels) + m.delays(channels)
}

// callTime is CallTime for callers that hold mu.
func (m *Monitor) callTime(channels int) time.Duration {
	return callTime(m.settings.Timeout.Duration, channels) + m.delays(channels)
}

// delays returns how long a call may wait without a fault of the device: after a connect, for other devices on the line, and in the
// configured pause before each request.
func (m *Monitor) delays(channels int) time.Duration {
	// At worst, the call waits for waitTimeouts other requests, and each channel needs its own request.
	pauses := m.requestDelay * time.Duration(waitTimeouts+channels)
	return m.connectDelay + m.pace.Wait + min(maxCall, pauses)
}

// updatePace updates how often the device's line has time for a check.
func (m *Monitor) updatePace() {
	if m.options.Pace != nil {
		// A disconnected device that has begun to respond again no longer blocks the line, so it does not count as lost here.
		lost := m.debounce.connectivity == disconnected && m.failing
		m.pace = m.options.Pace(m.settings.Period.Duration, lost)
	}
}

// Pace returns how often the device's line has time for a check. Its Period is zero if the line has time for all checks.
func (m *Monitor) Pace() driver.Pace {
	m.mu.Lock()
	defer m.mu.Unlock()
	pace := m.pace
	if pace.Period <= m.settings.Period.Duration {
		pace.Period = 0
	}
	return pace
}

// StaleAfter returns the age at which a measurement is stale: three periods and the duration of a check.
func (m *Monitor) StaleAfter() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	check := m.settings.Timeout.Duration + m.delays(0)
	if m.debounce.connectivity == disconnected {
		// Allow for one more call. The check of a lost device may wait for the previous check, or for a read of "device doctor".
		check += m.callTime(0)
	}
	return 3*max(m.settings.Period.Duration, m.pace.Period) + check
}

// unmeasuredLimit returns Options.UnmeasuredLimit, but at least the time of two checks. Zero means no limit.
func (m *Monitor) unmeasuredLimit() time.Duration {
	if m.options.UnmeasuredLimit == 0 {
		return 0
	}
	return max(m.options.UnmeasuredLimit, 2*m.callTime(0))
}
