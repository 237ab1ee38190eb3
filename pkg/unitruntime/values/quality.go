package values

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A value older than this number of periods is first Uncertain and then Bad.
const (
	uncertainAfter = 3
	badAfter       = 10
)

// qualityInput is everything that determines the quality of a tag.
type qualityInput struct {
	// problem is the error of an invalid tag or IOModule.
	problem string
	// writeOnly is true if the tag is not read.
	writeOnly bool
	// down is true if the last exchange with the device failed because of cause.
	down  bool
	cause string
	// halt is why the device is halted, or empty.
	halt string
	// sampled is true if the device has responded for the tag. status and message are from the last response.
	sampled bool
	status  driver.StatusCode
	message string
	// responseAge is the age of that response. valueAge is the age of the value, which may be older. Both count from the time of the
	// request, by a monotonic clock.
	responseAge, valueAge time.Duration
	hasValue              bool
	period                time.Duration
}

// quality is the status of a tag, and the reason if it is not Good.
type quality struct {
	status driver.StatusCode
	reason string
	// periods is set if the value is too old. It is the exceeded age in periods of the tag, and completes the text of reason.
	periods int
}

// message returns the reason for a tag with a period.
func (q quality) message(period time.Duration) string {
	if q.periods == 0 {
		return q.reason
	}
	return fmt.Sprintf("%s %d periods of %s", q.reason, q.periods, period)
}

// qualityOf returns the quality of a tag. It is computed again for each client, so that an old value always has the right quality, even if
// the reader hangs.
func qualityOf(s *qualityInput) quality {
	switch {
	case s.problem != "":
		return quality{status: driver.StatusBadConfigurationError, reason: s.problem}
	case s.writeOnly:
		return quality{status: driver.StatusBadNotReadable, reason: "the tag is write-only"}
	case s.down:
		return quality{status: driver.StatusBadNoCommunication, reason: s.cause}
	case !s.sampled:
		return quality{status: driver.StatusBadWaitingForInitialData, reason: "not read yet"}
	case s.responseAge > badAfter*s.period:
		return quality{driver.StatusBadNoCommunication, "not read for more than", badAfter}
	case s.status.Bad():
		return quality{status: s.status, reason: s.message}
	case !s.hasValue:
		return quality{status: driver.StatusBadWaitingForInitialData, reason: s.message}
	case s.valueAge > badAfter*s.period:
		return quality{driver.StatusBadNoCommunication, "the value is older than", badAfter}
	case s.halt != "":
		// The device responds, but its stopped program no longer updates the value.
		return quality{status: driver.StatusUncertainLastUsableValue, reason: s.halt}
	case s.valueAge > uncertainAfter*s.period:
		return quality{driver.StatusUncertainLastUsableValue, "the value is older than", uncertainAfter}
	default:
		return quality{status: s.status, reason: s.message}
	}
}

// agesAt returns the next time at which age may change the quality of a cell, but no later than limit. The candidates are the three age
// limits of qualityOf, in their order: the value becomes Uncertain, the value becomes Bad, and the last response becomes too old.
func (c *cell) agesAt(now, limit moment) moment {
	period := c.tag.Period
	if first := c.valueAt + uncertainAfter*period; first >= now {
		return min(first, limit)
	}
	for _, at := range []moment{c.valueAt + badAfter*period, c.requestedAt() + badAfter*period} {
		if at >= now {
			return min(at, limit)
		}
	}
	return limit
}
