package modbus

import (
	"time"
)

// A Modbus gateway passes one request at a time to the devices (units) on its serial bus. If a unit is switched off, the gateway may wait
// for it longer than we do. Suppose that our timeout is 1 s, and the gateway waits for 3 s. For 2 s after our timeout, the gateway then
// serves no other request, and working units look dead.
//
// This file learns how long the gateway waits, and estimates until when it is busy. Other requests get that much extra time.

// maxBlocked limits how long a gateway is expected to wait for a missing unit.
const maxBlocked = 5 * time.Second

// backlog describes the requests that have timed out since the last reply. We have given them up, but a gateway may still work on them.
// recordNoResponse begins a backlog, and the next frame ends it (endBacklog).
type backlog struct {
	// blocker is the unit of the first of these requests, or nil if there is no backlog.
	blocker *unit
	// since is when the request to blocker was sent.
	since time.Time
	// busyUntil is when the gateway will probably have finished, or zero if there is no estimate.
	busyUntil time.Time
	// underestimated is true if a working unit has timed out although it got the extra time.
	underestimated bool
}

// recordNoResponse adds a request that has timed out to the backlog, and estimates until when the gateway stays busy with it.
func (e *endpoint) recordNoResponse(u *unit, sent time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	// gatewayWait was measured from an exception of the gateway. Forget it if no such exception has come for a long time.
	if time.Since(e.exceptionAt) > slowFor {
		e.gatewayWait = 0
	}
	if !u.suspect && !e.backlog.busyUntil.IsZero() {
		e.backlog.underestimated = true
	}
	// There are two estimates of how long the gateway will wait: the time for which this unit blocked it last time, and gatewayWait, which
	// is used only for the first request of a backlog. The larger estimate applies, plus a quarter as a margin.
	expected := time.Duration(0)
	if u.suspect {
		expected = u.blockedFor
	}
	if e.backlog.blocker == nil {
		e.backlog = backlog{blocker: u, since: sent}
		expected = max(expected, e.gatewayWait)
	}
	if expected > 0 {
		e.backlog.busyUntil = sent.Add(expected * 5 / 4)
	}
}

// endBacklog is called for each reply. The gateway works in order, so a reply shows that it has finished the request that began the
// backlog. The age of the backlog is stored as the blockedFor of that request's unit, which is the estimate for its next timeout.
// gatewayWasBusy is true if the reply was late or slow, which suggests that the gateway has only just finished.
func (e *endpoint) endBacklog(gatewayWasBusy bool) {
	e.conn.unresponsiveSince = time.Time{}
	e.conn.followsTimeout = false
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.backlog.blocker != nil {
		blocked := min(maxBlocked, time.Since(e.backlog.since))
		if !gatewayWasBusy && !e.backlog.underestimated {
			// The gateway had finished at some unknown time before this request. So blocked is only an upper limit, which may lower the
			// previous estimate but must not raise it.
			blocked = min(blocked, e.backlog.blocker.blockedFor)
		}
		e.backlog.blocker.blockedFor = blocked
		e.backlog = backlog{}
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

// listeningSince returns the later of t and the estimated end of the gateway's backlog. For a request that has waited since t, the time
// without a response counts only from then, because no unit can respond while the gateway waits for a missing unit.
func (e *endpoint) listeningSince(t time.Time) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.backlog.busyUntil.After(t) {
		return e.backlog.busyUntil
	}
	return t
}
