package outputs

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

const (
	// maxAttempts is how often all paths must fail before a device is unreachable, unless it is known to be lost.
	// A device with one connection may refuse a new one until it notices that the connection of a lost probe is dead.
	maxAttempts = 3
	// lostRetry is the time between attempts for a lost device. Others may need its line, and its reader notices when it is back.
	lostRetry = 10 * time.Second
)

// paths has the results of the attempts to reach a device during a hold. There are up to two paths: the runtime's own connection, and the
// probe (the pod that monitors the device). For a shared IOModule the usual path is the probe, and for all others the own connection.
// Normal requests bypass the probe only if it is unavailable. A hold also does if the probe is busy, or does not reach the device.
type paths struct {
	// triedAt is the end of the last attempt. failures counts the attempts in a row in which all paths failed.
	triedAt  time.Time
	failures int
	// duration is how long the last attempt took. Pauses grow with it, because others may need the line or the only connection.
	duration time.Duration
	// otherWorked is true if the last attempt succeeded on the other path.
	otherWorked bool
	// lost is why the device is unreachable.
	lost outputProblem
}

// route is one of the paths to a device.
type route uint8

const (
	usualRoute route = iota
	otherRoute
)

// knownLost reports whether the reader of a device has lost it.
func knownLost(d *values.Device) bool {
	s := d.State()
	return s.Lost() && s.Failing
}

// isLost reports whether the reader has lost a device, or found another one. The device may be nil.
func isLost(d *values.Device) bool {
	if d == nil {
		return true
	}
	return knownLost(d) || d.Exchanged() != nil
}

// routesOf returns the paths for a step. forHold is true if hold values follow its sequence. Only then is the other path used.
func routesOf(d *values.Device, forHold bool) []route {
	if forHold {
		return (&paths{}).routes(d)
	}
	return []route{usualRoute}
}

// verify returns an error if a write on a route might reach an exchanged device.
func verify(ctx context.Context, d *values.Device, r route, path driver.Device) error {
	if r == usualRoute {
		return d.VerifyRecent(ctx)
	}
	return d.Verify(ctx, path)
}

// routes returns the paths to try, the most promising first.
func (p *paths) routes(d *values.Device) []route {
	_, hasOther := d.Module().OtherPath()
	// If the probe of a shared device is available, it may occupy the only connection. So prefer the own one only after it has worked.
	otherMayWork := p.otherWorked || !d.Module().Shared
	switch {
	case !hasOther:
		return []route{usualRoute}
	case d.ProbeAway():
		return []route{otherRoute, usualRoute}
	case d.State().Failing && otherMayWork:
		return []route{otherRoute, usualRoute}
	default:
		return []route{usualRoute, otherRoute}
	}
}

// due reports whether to make an attempt now.
func (p *paths) due(d *values.Device, now time.Time, tasks holdWork) bool {
	waited := now.Sub(p.triedAt)
	switch {
	case p.failures > 0:
		return waited >= p.retryPause(d)
	case tasks.sends() || tasks.urgent:
		return true
	case len(tasks.reads) > 0:
		// These reads are not urgent. Pause as long as the last attempt took, so that others get half of the line's time.
		return waited >= p.duration
	case d.State().Failing || d.ProbeAway():
		// While the reader fails, only attempts show whether write-only outputs can still be reached.
		return waited >= 2*readPeriod
	default:
		return false
	}
}

// retryPause returns the time between a failed attempt and the next one.
func (p *paths) retryPause(d *values.Device) time.Duration {
	switch {
	case p.lost == outputProblem{}:
		// The device does not count as unreachable yet.
		return retryDelay
	case isLost(d):
		return lostRetry
	case d.ProbeAway():
		return min(retryDelay+2*p.duration, lostRetry)
	default:
		return retryDelay
	}
}

// recordFailure records that all paths have failed.
func (p *paths) recordFailure(d *values.Device, started, now time.Time, errs map[route]error) {
	p.triedAt = now
	p.duration = now.Sub(started)
	p.failures++
	mayRetry := p.failures < maxAttempts && !knownLost(d)
	if p.lost != (outputProblem{}) || mayRetry {
		return
	}
	p.lost = problemOf(errs[usualRoute])
	if err := errs[otherRoute]; err != nil && problemOf(err) != p.lost {
		p.lost.message += "; other path: " + driver.CauseOf(err)
	}
}
