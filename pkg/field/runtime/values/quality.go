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
	// problem is the error of an invalid tag or module.
	problem string
	// writeOnly is true if the tag is not read.
	writeOnly bool
	// down is true if the last exchange with the device failed because of cause.
	down  bool
	cause string
	// sampled is true if the device has responded for the tag. status and message are from the last response.
	sampled bool
	status  driver.StatusCode
	message string
	// answerAge is the age of that response. valueAge is the age of the value, which may be older. Both count from the time of the request,
	// by a monotonic clock.
	answerAge, valueAge time.Duration
	hasValue            bool
	period              time.Duration
}

// qualityOf returns the quality of a tag and a message if it is not Good. It is computed again for each client, so that an old value always
// has the right quality, even if the reader hangs.
func qualityOf(s qualityInput) (driver.StatusCode, string) {
	switch {
	case s.problem != "":
		return driver.StatusBadConfigurationError, s.problem
	case s.writeOnly:
		return driver.StatusBadNotReadable, "the tag is write-only"
	case s.down:
		return driver.StatusBadNoCommunication, s.cause
	case !s.sampled:
		return driver.StatusBadWaitingForInitialData, "not read yet"
	case s.answerAge > badAfter*s.period:
		return driver.StatusBadNoCommunication, fmt.Sprintf("not read for more than %d periods of %s", badAfter, s.period)
	case s.status.Bad():
		return s.status, s.message
	case !s.hasValue:
		return driver.StatusBadWaitingForInitialData, s.message
	case s.valueAge > badAfter*s.period:
		return driver.StatusBadNoCommunication, fmt.Sprintf("the value is older than %d periods of %s", badAfter, s.period)
	case s.valueAge > uncertainAfter*s.period:
		return driver.StatusUncertainLastUsableValue, fmt.Sprintf("the value is older than %d periods of %s", uncertainAfter, s.period)
	default:
		return s.status, s.message
	}
}
