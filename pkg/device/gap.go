package device

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// Failure is a call of the driver that has failed.
type Failure struct {
	Started, Ended time.Time
	Err            error
}

// Tolerance has the settings that decide whether a Gap is too long.
type Tolerance struct{ FaultTime, Timeout time.Duration }

func toleranceOf(spec *v1alpha1.IOModuleSpec) Tolerance {
	return Tolerance{FaultTime: plantconfig.FaultTime(spec), Timeout: plantconfig.RequestTimeout(spec)}
}

// Gap is a time in which all requests have failed. Its zero value is no gap. Only a failed request exceeds it, never the clock:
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
	// The failed request is at most one timeout old, even if the call is older: it may have waited, or made other requests first.
	timeoutBegan := f.Ended.Add(-t.Timeout)
	sent := times.Later(f.Started, timeoutBegan)
	if !g.Open() {
		g.Since = sent
	}
	g.timedOut = g.timedOut || driver.ReasonOf(f.Err) == driver.ReasonTimeout
	if g.timedOut {
		// After a timeout, even a quick failure may be the effect of an older request, so assume the earliest time. Calls share one
		// connection attempt, and a device with one connection refuses the next one for a moment.
		sent = timeoutBegan
	}
	g.Exceeded = g.Exceeded || sent.Sub(g.Since) >= t.FaultTime
}

// Open reports whether the last request has failed.
func (g *Gap) Open() bool { return !g.Since.IsZero() }
