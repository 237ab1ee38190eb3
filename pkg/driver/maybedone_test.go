package driver

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: P-15
func TestMaybeDone(t *testing.T) {
	for _, c := range []struct {
		name  string
		err   error
		maybe bool
	}{
		{"done", nil, false},
		{"refused by the device", &Error{Reason: ReasonDeviceFailure, Responded: true}, false},
		{"timeout reported by the device", &Error{Reason: ReasonTimeout, Responded: true}, false},
		{"connection refused", &Error{Reason: ReasonRefused}, false},
		{"a busy line", &Error{Reason: ReasonNotMeasured}, false},
		{"the value does not fit", &Error{Reason: ReasonConfigurationError}, false},
		{"the probe cannot be reached", &Error{Reason: ReasonProbeUnavailable}, false},
		{"no answer", &Error{Reason: ReasonTimeout}, true},
		{"the connection ended", &Error{Reason: ReasonConnectionLost}, true},
		{"response to another request", &Error{Reason: ReasonProtocolError}, true},
		{"silent device behind a gateway", &Error{Reason: ReasonUnitNotResponding}, true},
		{"unknown reason", &Error{Reason: "Other"}, true},
		{"cancelled by the caller", context.Canceled, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			assert.Equal(t, c.maybe, MaybeDone(c.err))
		})
	}
}
