package modbus

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// liveness shows whether any unit behind an endpoint responds. A gateway handles one request at a time, so one dead unit can make all
// others look silent. This file has the records that distinguish a dead unit from a dead gateway. endpoint.mu guards them.
//
// A unit is suspect if it has missed its last request. Its next requests may then get a shortened timeout, so that they block the line
// less. A suspect unit is excusable if it has missed only shortened timeouts, because a busy gateway can explain that.
type liveness struct {
	// inDoubt is true if a unit has stopped responding, and no unit has responded since.
	inDoubt   bool
	lastReply time.Time
	// firstSilent is the first unit with a timeout since lastReply. severalSilent is true if another one has had a timeout too.
	firstSilent   *unit
	severalSilent bool
	// repeatsID is true once a reply has shown that the endpoint copies the transaction ID of a request into its reply.
	repeatsID bool
	// echoes is positive if the line sends each request back to us before its reply. An echo sets it to echoMemory, and each reply without
	// an echo subtracts 1. So a single lost echo does not change the result.
	echoes int
	// noisy is true if a request has got only bytes that are no frame.
	noisy bool
	// readyAt is when the last connection began to accept requests. Silence before that time does not count.
	readyAt     time.Time
	connectedAt time.Time
}

func (e *endpoint) currentLiveness() liveness {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.liveness
}

// knowsEcho reports whether the line has shown whether it echoes requests.
func (e *endpoint) knowsEcho() bool {
	link := e.currentLiveness()
	return link.echoes > 0 || !link.lastReply.IsZero()
}

func (e *endpoint) recordEcho(echoed bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.liveness.echoes = max(0, e.liveness.echoes-1)
	if echoed {
		e.liveness.echoes = echoMemory
	}
}

func (e *endpoint) recordNoise() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.liveness.noisy = true
}

// backlog describes the unanswered requests since the last reply. A gateway may still work on them.
type backlog struct {
	// blocker is the unit of the first request, and since is when that was sent.
	blocker *unit
	since   time.Time
	// busyUntil is when the gateway should have finished.
	busyUntil time.Time
}

// recordAnswer records whether the unit responded, also if its request was interrupted.
func (e *endpoint) recordAnswer(ctx context.Context, d *device, q query, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	d.unit.askedAt = time.Now()
	switch {
	case answered(err):
		d.unit.responsive = true
		d.unit.misses = 0
		d.unit.ambiguousSince = time.Time{}
		d.unit.gatewayCode = 0
		d.unit.responsiveToHolds = true
	case driver.IsSilence(err) && !q.optional:
		d.unit.responsive = false
		d.unit.misses++
		// A hold, which writes safe values, waits longer than a request with a very short timeout. So a unit that has missed only such a
		// timeout may still respond to a hold.
		if driver.RequestTimeout(ctx, d.timeout) >= defaultTimeout {
			d.unit.responsiveToHolds = false
		}
	}
}

// gatewayMemory is the number of unanswered requests that one exception of the gateway explains.
const gatewayMemory = 10

// recordException records a frame in which the gateway reports that it cannot reach a unit (exception 10 or 11), even if the frame is late.
// The first three bytes of body are the unit ID, the function and the exception code.
func (e *endpoint) recordException(body []byte) {
	isException := len(body) >= 3 && body[1]&functionException != 0
	if !isException || exceptions[body[2]].reason != driver.ReasonUnitNotResponding {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exceptionAt = time.Now()
	if u := e.units[body[0]]; u != nil {
		u.gatewayCode = body[2]
		u.gatewayMisses = u.misses
	}
}

// silenceOf returns the error for a unit that does not respond. It is the same whether the gateway's exception comes in time or late.
func (e *endpoint) silenceOf(u *unit) *driver.Error {
	e.mu.Lock()
	defer e.mu.Unlock()
	missesSinceException := u.misses - u.gatewayMisses
	explainedByGateway := u.gatewayCode != 0 && missesSinceException <= gatewayMemory
	if !explainedByGateway {
		return driver.LinkError(os.ErrDeadlineExceeded, "unit %d at %s", u.id, e.address)
	}
	return &driver.Error{
		Reason: driver.ReasonUnitNotResponding,
		Err:    fmt.Errorf("the gateway at %s cannot reach unit %d (exception %d)", e.address, u.id, u.gatewayCode),
	}
}

// nothingAnsweredSince reports whether the whole endpoint has been silent since t, although its connection was ready. If the waiting unit
// responded last time, at least two units must have timed out, because a single one may just be dead.
func (e *endpoint) nothingAnsweredSince(t time.Time, waiting *unit) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !waiting.suspect && !e.liveness.severalSilent {
		return false
	}
	silentThroughout := e.liveness.lastReply.Before(t) && e.liveness.readyAt.Before(t)
	return e.liveness.inDoubt && silentThroughout
}

// listeningSince returns the time from which a request that waits since t could get a response. No response is possible while the gateway
// is busy with a silent unit.
func (e *endpoint) listeningSince(t time.Time) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.backlog.busyUntil.After(t) {
		return e.backlog.busyUntil
	}
	return t
}

// recordResult records whether the unit is suspect after a request. slot is the time that the request was allowed to take.
func (e *endpoint) recordResult(d *device, slot, elapsed time.Duration, failure *driver.Error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case failure == nil || failure.Answered:
		d.measure(elapsed + e.pause())
		d.unit.suspect = false
		d.unit.excusable = false
		d.unit.blockingTime = 0
	case failure.Reason == driver.ReasonUnitNotResponding:
		// The gateway has given up on the unit, so elapsed shows how long it waits for a missing unit.
		d.unit.suspect = true
		d.unit.blockingTime = elapsed
		e.gatewayWait = elapsed
	case failure.Reason == driver.ReasonTimeout:
		e.recordTimeout(d, slot)
	}
}

// recordTimeout records that a request got no reply within slot, which may be shorter than the device's timeout. The caller holds mu.
func (e *endpoint) recordTimeout(d *device, slot time.Duration) {
	if e.liveness.firstSilent == nil {
		e.liveness.firstSilent = d.unit
	} else if e.liveness.firstSilent != d.unit {
		e.liveness.severalSilent = true
	}
	if slot == d.timeout {
		// If a unit that worked until now misses its full timeout, the whole gateway may have failed.
		if !d.unit.suspect {
			e.liveness.inDoubt = true
		}
		// A slow unit is exempt from shortened timeouts. End that exemption, because the full timeout has not helped either.
		d.unit.slow = false
	}
	// A unit that has missed only shortened timeouts is excusable: recordReply clears the suspicion if the gateway was just busy.
	provenSilent := d.unit.suspect && !d.unit.excusable
	d.unit.excusable = slot < d.timeout && !provenSilent
	d.unit.suspect = true
}

// maxBlocked limits how long a gateway is expected to wait for a missing unit.
const maxBlocked = 5 * time.Second

// recordReply records that something behind the endpoint responded, so the gateway has finished the earlier requests. If the gateway was
// busy until now, that explains the silence of the excusable units, and they are no longer suspect.
func (e *endpoint) recordReply(gatewayWasBusy, matchesRequest bool) {
	e.endBacklog(gatewayWasBusy)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.liveness.inDoubt && gatewayWasBusy {
		for _, u := range e.units {
			if u.excusable {
				u.suspect = false
				u.excusable = false
			}
		}
	}
	e.liveness.inDoubt = false
	e.liveness.firstSilent = nil
	e.liveness.severalSilent = false
	e.liveness.lastReply = time.Now()
	e.liveness.repeatsID = e.liveness.repeatsID || matchesRequest
}

// endBacklog records that a frame has come, and how long the first unanswered request has blocked the gateway.
func (e *endpoint) endBacklog(gatewayWasBusy bool) {
	e.conn.silentSince = time.Time{}
	e.conn.followsSilence = false
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.backlog.blocker != nil {
		blocked := min(maxBlocked, time.Since(e.backlog.since))
		if !gatewayWasBusy {
			// The gateway had finished at some unknown time before this request. So blocked is only an upper limit, which may lower the
			// previous estimate but must not raise it.
			blocked = min(blocked, e.backlog.blocker.blockingTime)
		}
		e.backlog.blocker.blockingTime = blocked
		e.backlog = backlog{}
	}
}

// recordSilence records that a unit did not respond in time.
func (e *endpoint) recordSilence(u *unit, sent time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	// gatewayWait was measured from an exception of the gateway. Forget it if no such exception has come for a long time.
	if time.Since(e.exceptionAt) > slowFor {
		e.gatewayWait = 0
	}
	// Estimate from earlier failures how long the gateway will wait for this unit, and add a quarter as a margin.
	expected := time.Duration(0)
	if u.suspect {
		expected = u.blockingTime
	}
	if e.backlog.blocker == nil {
		e.backlog = backlog{blocker: u, since: sent}
		expected = max(expected, e.gatewayWait)
	}
	if expected > 0 {
		e.backlog.busyUntil = sent.Add(expected * 5 / 4)
	}
}

// busyFor returns how much longer the gateway should be busy with older requests.
func (e *endpoint) busyFor() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.backlog.busyUntil.IsZero() {
		return 0
	}
	return max(0, time.Until(e.backlog.busyUntil))
}
