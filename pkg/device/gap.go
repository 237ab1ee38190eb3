package device

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// Failure is a failed call of the driver. One call can consist of several requests.
type Failure struct {
	Started, Ended time.Time
	Err            error
}

// Tolerance has the settings that decide whether a Gap is too long. FaultTime is how long a device may fail before it counts as lost.
// Timeout is how long one request waits for its response.
type Tolerance struct{ FaultTime, Timeout time.Duration }

func toleranceOf(spec *v1alpha1.IOModuleSpec) Tolerance {
	return Tolerance{FaultTime: plantconfig.FaultTime(spec), Timeout: plantconfig.RequestTimeout(spec)}
}

// Gap is a time in which all requests have failed. Its zero value is no gap. The passing of time is not enough to set
// Exceeded: a request that was sent after the fault time must fail too. Each x--- is a request that times out:
//
//	requests   ok    x---  x---  x---  x---  x---  x---
//	                 |<------- fault time ------->|    ^ Exceeded
type Gap struct {
	// Since is the time of the first failed request.
	Since time.Time
	// Exceeded is true once a request has failed that was sent after the fault time.
	Exceeded bool
	// timedOut is true if a request of this gap has ended with a timeout.
	timedOut bool
}

// Record begins or continues the gap.
func (g *Gap) Record(f Failure, t Tolerance) {
	// Estimate when the failed request was sent: not before the call started, and at most one timeout before it ended. The call itself
	// can be older, because it may have waited for the connection, or made other requests first.
	timeoutBegan := f.Ended.Add(-t.Timeout)
	sent := times.Later(f.Started, timeoutBegan)
	if !g.Open() {
		g.Since = sent
	}
	g.timedOut = g.timedOut || driver.ReasonOf(f.Err) == driver.ReasonTimeout
	if g.timedOut {
		// Once the gap has had a timeout, even a call that fails quickly may show only how the device was up to one timeout ago. The call
		// may have joined an earlier attempt to connect, or a device that accepts only one connection may still keep the old connection
		// open. So date the request one whole timeout back. Otherwise an outage that has ended just before the fault time could set
		// Exceeded.
		sent = timeoutBegan
	}
	g.Exceeded = g.Exceeded || sent.Sub(g.Since) >= t.FaultTime
}

// Open reports whether the last request has failed.
func (g *Gap) Open() bool { return !g.Since.IsZero() }
