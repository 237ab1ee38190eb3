package modbus

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A Modbus gateway passes one request at a time to the devices (units) on its serial bus. If a unit is switched off, the gateway may wait
// for it much longer than our timeout, and meanwhile all other units look unresponsive too. This file keeps the records that distinguish a
// dead unit from a busy or dead gateway. For example, with a timeout of 1 s and a gateway that waits for 2 s:
//
//	0 s    We ask unit 1, which is switched off.
//	1 s    The request times out. Unit 1 is now "suspect". The endpoint's state is uncertain, because the gateway itself may be dead.
//	       We ask unit 2. While the state is uncertain, timeouts are shortened, so that all units are tried soon.
//	1.3 s  That request times out too. Unit 2 is suspect, but also "excusable", because it has missed only a shortened timeout.
//	2 s    The gateway gives up on unit 1, and the late reply of unit 2 arrives. The uncertainty ends, and unit 2 is no longer suspect.
//	       Unit 1 stays suspect, and its blockedFor is 2 s. After its next timeout, we expect the gateway to be busy that long.
//
// A unit has two similar flags. "responsive" is the plain fact that it has responded to its last request (recordResponsiveness). "suspect"
// means that the unit itself has probably caused its timeouts (recordSuspicion). At 2 s, unit 2 is neither responsive nor suspect.

// liveness is what the replies and timeouts of all units show about their endpoint. endpoint.mu guards it.
type liveness struct {
	// uncertain becomes true when a unit that was not suspect misses its full timeout. The next reply of any unit resets it.
	uncertain bool
	// lastReply is the time of the last reply of any unit, or zero if there was none yet.
	lastReply time.Time
	// firstUnresponsive is the first unit with a timeout since lastReply, or nil.
	firstUnresponsive *unit
	// severalUnresponsive is true if a second unit has had a timeout since lastReply.
	severalUnresponsive bool
	// repeatsID is true once a reply has shown that the endpoint copies the transaction ID of a request into its reply.
	repeatsID bool
	// echoes is positive if the line sends each request back to us before its reply. An echo sets it to echoMemory, and each reply without
	// an echo subtracts 1. So a single lost echo does not change the result.
	echoes int
	// noisy becomes true when a request gets bytes that form no frame, and no reply. Only the advice of "device doctor" uses it.
	noisy bool
	// readyAt is when the last connection began to accept requests. A missing response before that time does not count.
	readyAt time.Time
	// connectedAt is when the last connection was opened.
	connectedAt time.Time
}

func (e *endpoint) currentLiveness() liveness {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.liveness
}

func (e *endpoint) recordNoise() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.liveness.noisy = true
}

// recordResponsiveness records whether the unit has responded to a request. Unlike recordSuspicion, it is also called for a request that
// was interrupted. A timeout of an optional request does not count, because a working unit may ignore such a request.
func (e *endpoint) recordResponsiveness(ctx context.Context, d *device, q query, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	d.unit.requestedAt = time.Now()
	switch {
	case responded(err):
		d.unit.responsive = true
		d.unit.misses = 0
		// End the wait for missing replies (see keepsMissing), and forget the gateway's report that the unit is unreachable.
		d.unit.ambiguousSince = time.Time{}
		d.unit.gatewayCode = 0
		d.unit.responsiveToHolds = true
	case driver.IsNoResponse(err) && !q.optional:
		d.unit.responsive = false
		d.unit.misses++
		// A hold waits longer than a timeout below the default. So a unit that has missed only a short timeout may still respond to a hold.
		if driver.RequestTimeout(ctx, d.timeout) >= defaultTimeout {
			d.unit.responsiveToHolds = false
		}
	}
}

// noResponseSince reports whether the whole endpoint has been unresponsive since t, although its connection was ready. The caller then
// reports the unit of a waiting request as unresponsive, without asking that unit. If the waiting unit is not suspect, the evidence must be
// stronger: at least two units must have timed out, because one dead unit shows nothing about the gateway.
func (e *endpoint) noResponseSince(t time.Time, waiting *unit) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !waiting.suspect && !e.liveness.severalUnresponsive {
		return false
	}
	neverResponded := e.liveness.lastReply.Before(t) && e.liveness.readyAt.Before(t)
	return e.liveness.uncertain && neverResponded
}

// recordSuspicion records whether the unit is suspect after a request. limit is the time that the request was allowed to take, and elapsed
// the time that it took. A refusal counts as a response.
func (e *endpoint) recordSuspicion(d *device, limit, elapsed time.Duration, failure *driver.Error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case failure == nil || failure.Responded:
		// Update the average time for which a request of d occupies the line.
		d.measure(elapsed + e.pause())
		d.unit.suspect = false
		d.unit.excusable = false
		d.unit.blockedFor = 0
	case failure.Reason == driver.ReasonUnitNotResponding:
		// The gateway has given up on the unit, so elapsed shows how long it waits for a missing unit.
		d.unit.suspect = true
		d.unit.blockedFor = elapsed
		e.gatewayWait = elapsed
	case failure.Reason == driver.ReasonTimeout:
		e.suspectAfterTimeout(d, limit)
	}
}

// suspectAfterTimeout makes a unit suspect that has not replied within limit. limit is below d.timeout if the timeout was shortened. The
// caller holds mu.
func (e *endpoint) suspectAfterTimeout(d *device, limit time.Duration) {
	if e.liveness.firstUnresponsive == nil {
		e.liveness.firstUnresponsive = d.unit
	} else if e.liveness.firstUnresponsive != d.unit {
		e.liveness.severalUnresponsive = true
	}
	if limit == d.timeout {
		// If a unit that worked until now misses its full timeout, the whole gateway may have failed.
		if !d.unit.suspect {
			e.liveness.uncertain = true
		}
		// A slow unit is exempt from shortened timeouts. End that exemption, because the full timeout has not helped either.
		d.unit.slow = false
	}
	// A unit that has missed only shortened timeouts is excusable: recordReply clears the suspicion if the gateway was just busy.
	provenUnresponsive := d.unit.suspect && !d.unit.excusable
	d.unit.excusable = limit < d.timeout && !provenUnresponsive
	d.unit.suspect = true
}

// recordReply records a reply of any unit, which ends the uncertainty about the endpoint.
//
// gatewayWasBusy is true if the reply was late or slow. A busy gateway explains the timeouts of the excusable units, so they are then no
// longer suspect. matchesRequest is false if the reply has a transaction ID that we do not know.
func (e *endpoint) recordReply(gatewayWasBusy, matchesRequest bool) {
	e.endBacklog(gatewayWasBusy)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.liveness.uncertain && gatewayWasBusy {
		for _, u := range e.units {
			if u.excusable {
				u.suspect = false
				u.excusable = false
			}
		}
	}
	e.liveness.uncertain = false
	e.liveness.firstUnresponsive = nil
	e.liveness.severalUnresponsive = false
	e.liveness.lastReply = time.Now()
	e.liveness.repeatsID = e.liveness.repeatsID || matchesRequest
}
