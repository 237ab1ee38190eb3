package outputs

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// When a Unit holds, the safe values of its outputs must reach each device even if a connection is broken. This file
// decides on which connection the runtime tries that, and how often.
//
// There are up to two paths to a device: the runtime's own, direct connection, and a detour through the probe, which is the pod that
// monitors the device. A route names a path by its role. A shared device has more clients than connections, so its roles are swapped:
//
//	               usualRoute          otherRoute
//	normal device  direct connection   through the probe
//	shared device  through the probe   direct connection
//
// Independently of a hold, a reader goroutine polls each device on the usual route. The terms for a device in trouble are:
//   - failing: the last request of the reader has failed.
//   - lost: the reader has declared the device disconnected. It keeps polling, and so notices when the device is back.
//   - replaced: a device with another identity, such as another serial number, responds at the address. It must get no writes.
//   - unreachable: the attempts of the hold have failed on all routes. This is the only one of these states that this file decides.

const (
	// maxAttempts is the number of failed attempts in a row after which a device is unreachable. One is not enough: after a crash of the
	// probe, a device with a single connection may refuse the runtime until it notices that the probe's connection is dead.
	maxAttempts = 3
)

// paths has the results of the attempts to reach one device during a hold. An attempt tries the routes in turn until one works. Failed
// attempts add up until the device is unreachable. Attempts continue even then, and the first success clears failures and unreachable.
type paths struct {
	// triedAt is the end of the last attempt.
	triedAt time.Time
	// failures counts the attempts in a row in which all routes failed.
	failures int
	// duration is how long the last attempt took.
	duration time.Duration
	// otherRouteWorked is true if the last attempt succeeded on otherRoute.
	otherRouteWorked bool
	// unreachable is the error that the Unit's status shows for an unreachable device. It is the zero value until then.
	unreachable delivery.Problem
}

// route selects one of the two paths to a device. See the table above.
type route uint8

const (
	usualRoute route = iota
	otherRoute
)

// knownLost reports whether the reader has declared a device disconnected, and its requests still fail.
func knownLost(d *values.Device) bool {
	s := d.State()
	return s.Lost() && s.Failing
}

// isLost reports whether the expected device is absent for any reason: it is disconnected, it was replaced, or d is nil because its
// configuration cannot be used.
func isLost(d *values.Device) bool {
	if d == nil {
		return true
	}
	return knownLost(d) || d.Replaced() != nil
}

// routesOf returns the routes for a single write, which has no history of attempts. forHold is true if the write helps to stop equipment,
// like a stop command. Only such a write may fall back to otherRoute.
func routesOf(d *values.Device, forHold bool) []route {
	if forHold {
		return (&paths{}).routes(d)
	}
	return []route{usualRoute}
}

// verify checks the identity of the device before a write, and returns an error if the write might reach a replaced device. path is the
// open connection of the route r.
func verify(ctx context.Context, d *values.Device, r route, path driver.Device) error {
	if r == usualRoute {
		// The usual route carries frequent writes, so save requests by trusting an identity that was read a moment ago.
		return d.VerifyRecent(ctx)
	}
	// VerifyRecent would ask on the usual route, which may be broken. So ask on the connection that the write will use.
	return d.Verify(ctx, path)
}

// routes returns the routes to try, the most promising first.
func (p *paths) routes(d *values.Device) []route {
	_, hasOther := d.Module().OtherPath()
	// The probe of a shared device may occupy the device's only connection. So a direct connection to a shared device is promising only if
	// it has worked in the last attempt.
	otherRouteMayWork := p.otherRouteWorked || !d.Module().Shared
	switch {
	case !hasOther:
		return []route{usualRoute}
	case d.ProbeAway():
		// The device is shared, and its probe is unavailable. So begin with the direct connection.
		return []route{otherRoute, usualRoute}
	case d.State().Failing && otherRouteMayWork:
		// The reader fails on the usual route, so trying that route first would probably waste a timeout.
		return []route{otherRoute, usualRoute}
	default:
		return []route{usualRoute, otherRoute}
	}
}

// due reports whether to make an attempt now. work has the writes and reads that the outputs of the device are waiting for.
func (p *paths) due(d *values.Device, now time.Time, work schedule.HoldWork) bool {
	waited := now.Sub(p.triedAt)
	switch {
	case p.failures > 0:
		return waited >= p.retryPause(d, work)
	case work.Sends() || work.Urgent:
		return true
	case len(work.Reads) > 0:
		// Only routine reads are due. Pause as long as the last attempt took, so that other devices get half of the line's time.
		return waited >= p.duration
	case d.State().Failing || d.ProbeAway():
		// Nothing is to be written or read, but the usual route is in trouble. Make an attempt that only checks the device, because nothing
		// else shows whether write-only outputs can still be reached.
		return waited >= 2*safevalue.ReadPeriod
	default:
		return false
	}
}

// retryPause returns the time between a failed attempt and the next one.
func (p *paths) retryPause(d *values.Device, work schedule.HoldWork) time.Duration {
	switch {
	case p.unreachable == delivery.Problem{}:
		// The device does not count as unreachable yet. Retry soon, because the hold is waiting for the result.
		return delivery.RetryDelay
	case isLost(d):
		return delivery.LostRetry
	case d.ProbeAway() && work.Disconnects():
		// Without the probe, the runtimes that share the device take turns at its connection. If the writes keep breaking it, leave it to
		// the others for twice as long as this runtime has used it: an attempt of 2 s is followed by a pause of 1 s + 4 s.
		return min(delivery.RetryDelay+2*p.duration, delivery.LostRetry)
	default:
		return delivery.RetryDelay
	}
}

// recordFailure records an attempt in which all routes have failed, and decides whether the device is now unreachable.
func (p *paths) recordFailure(d *values.Device, started, now time.Time, errs map[route]error) {
	p.triedAt = now
	p.duration = now.Sub(started)
	p.failures++
	if p.unreachable != (delivery.Problem{}) {
		// The device is already unreachable, and keeps its first error.
		return
	}
	// One failed attempt is enough only if the reader has lost the device too.
	if p.failures < maxAttempts && !knownLost(d) {
		return
	}
	p.unreachable = delivery.ProblemOf(errs[usualRoute])
	if err := errs[otherRoute]; err != nil && delivery.ProblemOf(err) != p.unreachable {
		p.unreachable.Message += "; other path: " + driver.CauseOf(err)
	}
}

// haltedOrReplaced reports whether a device has shown that it is halted or replaced. The device may be nil.
func haltedOrReplaced(d *values.Device) bool {
	if d == nil {
		return false
	}
	return d.ShowsHalt() || d.Replaced() != nil
}

// linkOf returns the state of the connection to a device, which may be nil.
func linkOf(d *values.Device) stop.Link {
	if d == nil {
		return stop.Link{Lost: true}
	}
	return stop.Link{Lost: isLost(d), ResumedAt: d.ResumedAt(), RecoveredFrom: d.RecoveredFrom()}
}

// readNow reads tags on the first path that works, and reports whether any did. It returns no values, because the store delivers the
// readings to the conditions and the writers. It does not read from replaced hardware, or through a driver that hangs (Stalled).
func readNow(ctx context.Context, d *values.Device, tags []*config.Tag, forHold bool) bool {
	if forHold {
		ctx = driver.With(ctx, driver.Options{Hold: true})
	}
	read := func(path driver.Device) error { return d.ReadNow(ctx, path, tags) }
	for _, r := range routesOf(d, forHold) {
		if d.Replaced() != nil || ctx.Err() != nil {
			return false
		}
		if r == otherRoute && d.OnOtherPath(read) == nil {
			return true
		}
		usable := r == usualRoute && !d.Stalled()
		if usable && read(d.Driver) == nil {
			return true
		}
	}
	return false
}
