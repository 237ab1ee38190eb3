package device

import "time"

// stableTime is how long a lost device must respond without a failure before it is connected again.
const stableTime = 5 * time.Second

// connectivity is what the exchanges so far show about the device.
type connectivity int

const (
	undetermined connectivity = iota
	connected
	disconnected
)

// debounce decides whether a device is connected, so that one failed or successful exchange does not flip its state.
// Exchanges that measured nothing are not reported to it.
type debounce struct {
	connectivity connectivity
	gap          Gap
	successes    int
	// successSince is the time of the first success since the last failure.
	successSince time.Time
}

// recordFailure marks the device as disconnected once its requests have failed for the whole fault time.
func (d *debounce) recordFailure(f Failure, t Tolerance) {
	d.successes = 0
	d.gap.Record(f, t)
	if d.gap.Exceeded {
		d.connectivity = disconnected
	}
}

// recordSuccess marks the device as connected after threshold successes in a row. For a disconnected device, these successes must also
// span stableTime.
func (d *debounce) recordSuccess(now time.Time, threshold int) {
	d.gap = Gap{}
	if d.successes == 0 {
		d.successSince = now
	}
	d.successes++
	stable := d.connectivity != disconnected || now.Sub(d.successSince) >= stableTime
	if stable && d.successes >= threshold {
		d.connectivity = connected
	}
}
