package device

import "time"

// stableTime is how long a lost device must answer without a failure before it is connected again.
const stableTime = 5 * time.Second

// connectivity is what the exchanges so far show about the device.
type connectivity int

const (
	undetermined connectivity = iota
	connected
	disconnected
)

// debounce derives the connectivity from the results of exchanges. Exchanges that measured nothing are not reported to it.
type debounce struct {
	connectivity connectivity
	gap          Gap
	successes    int
	// successSince is the time of the first success since the last failure.
	successSince time.Time
}

// recordFailure disconnects a device whose gap is too long.
func (d *debounce) recordFailure(f Failure, t Tolerance) {
	d.successes = 0
	d.gap.Record(f, t)
	if d.gap.Exceeded {
		d.connectivity = disconnected
	}
}

// recordSuccess connects a device after a number of successes in a row. A lost device must also be stable.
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
