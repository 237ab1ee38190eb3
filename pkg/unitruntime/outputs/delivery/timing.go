package delivery

import (
	"time"
)

// These limits apply to safe values and to stop commands.
const (
	// SettleDelay is how long after a write a device may still show the previous value. A PLC shows a new one after its next scan.
	SettleDelay = time.Second
	// RetryDelay is the time until a write that got no response is repeated. It grows to MaxRetryDelay.
	RetryDelay    = time.Second
	MaxRetryDelay = 3 * time.Second
	// QuietPeriod is the time without a rewrite after which an output that shows its safe value gets a new budget of MaxRewrites.
	QuietPeriod = 30 * time.Second
	// FailureThreshold is the number of failed reads in a row after which an output counts as unreadable, and the number of unanswered
	// writes in a row after which its write counts as failed.
	FailureThreshold = 2
	// MaxRewrites limits the accepted attempts after the first one. Late writes surprise people at the equipment, and some registers are
	// EEPROM. Attempts that end in a refusal have no limit.
	MaxRewrites = 3
	// LostRetry is the time between attempts for a lost device. It is long, because each attempt blocks the line (such as a serial bus) for
	// other devices until it times out.
	LostRetry = 10 * time.Second
)

// RewriteDelay returns the pause before the next rewrite: 1 s, 4 s, and from then on 10 s. responses is the number of writes that the
// device has accepted or refused, at least 1.
func RewriteDelay(responses int) time.Duration {
	delays := []time.Duration{time.Second, 4 * time.Second, 10 * time.Second}
	return delays[min(responses, len(delays))-1]
}
