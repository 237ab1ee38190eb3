package values

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// A shared device has too few connections for all its clients, so runtimes normally use it through its probe. This file is the fallback
// while the probe is unavailable: each runtime opens its own connection for a short turn, and then leaves it to the others (turns.go).

var errNoTurn = &driver.Error{
	Reason: driver.ReasonNotMeasured, Err: errors.New("the probe is unavailable, and the device's connection has no time for the request"),
}

// inTurn makes a call on the runtime's own connection. waitCtx limits the wait for the turn, and ctx limits the call.
// refused is true if the device seems to have no free connection, so that another attempt may succeed.
func (p *sharedPath) inTurn(ctx, waitCtx context.Context, kind callKind, call sharedCall) (refused bool, err error) {
	// The calls of a hold get more time and more attempts than others.
	forHold := driver.OptionsOf(ctx).Hold
	t := p.turns.join(waitCtx, p, forHold)
	if t == nil {
		return false, errNoTurn
	}
	defer p.turns.leave(t)
	own, err := p.openOwn()
	if err != nil {
		return false, err
	}
	if forHold {
		defer p.keepLogin(own)
	}
	if p.turns.accepted(t) {
		return false, call(own, onOwnConnection)
	}
	return p.firstCall(ctx, t, own, kind, call)
}

// firstCall makes the first call of a turn. It tests the connection with a check, unless the call is a check itself. Many devices accept a
// surplus connection and then close it, so a write without that test would have no known result.
func (p *sharedPath) firstCall(ctx context.Context, t *turn, own driver.Device, kind callKind, call sharedCall) (refused bool, err error) {
	forHold := driver.OptionsOf(ctx).Hold
	if kind == checkCall {
		err = call(own, onOwnConnection)
		return p.recordFirstCheck(t, err, forHold), err
	}
	_, err = own.Check(ctx)
	refused = p.recordFirstCheck(t, err, forHold)
	// The write of a hold is sent even after a check without a response, because a device may ignore only reads.
	holdWrite := forHold && kind == writeCall
	unresponsive := driver.IsNoResponse(err) && !holdWrite
	switch {
	case !refused && !unresponsive:
		// The connection is usable.
		return false, call(own, onOwnConnection)
	case kind == writeCall:
		// Replace the error of the check, because the caller would take a timeout to mean that the write may have arrived.
		cause := fmt.Errorf("not sent: the probe cannot be used, and the direct connection fails: %s", driver.CauseOf(err))
		return refused, &driver.Error{Reason: driver.ReasonProbeUnavailable, Err: cause}
	default:
		// A read fails with the error of the check.
		return refused, err
	}
}

// recordFirstCheck records the result of the check that begins a turn, and reports whether the device has refused the connection.
func (p *sharedPath) recordFirstCheck(t *turn, err error, forHold bool) (refused bool) {
	refused = driver.ReasonOf(err).MayBeConnectionLimit()
	if refused {
		p.turns.refuse(t)
	} else {
		p.turns.accept(t)
		p.unresponsive.Store(driver.IsNoResponse(err))
	}
	if driver.IsNoResponse(err) && !forHold {
		// End the turn after a timeout, so that the other devices of a gateway do not wait for a second timeout.
		p.turns.expire(t)
	}
	return refused
}

// keepLogin keeps the connection open for the next call of a hold if the driver is still logging in. Otherwise a login that takes longer
// than one call would be cut off at the end of each turn, and never finish.
func (p *sharedPath) keepLogin(own driver.Device) {
	if session, ok := own.(interface{ LoggingIn() bool }); ok && session.LoggingIn() {
		p.turns.extend(p.device.HoldCallTime(noChannels))
	}
}

// awaitRedial pauses after the device has refused the connection. It returns false if the call should give up instead of trying again.
//
// All calls try again until the device counts as lost. After that, only two kinds do: the calls of a hold, and checks, which notice that
// the device has recovered. Even a check gives up if the device was unresponsive in its last turn, because each further timeout would
// occupy the connection that the other runtimes need.
func (p *sharedPath) awaitRedial(ctx context.Context, kind callKind) bool {
	forHold := driver.OptionsOf(ctx).Hold
	mayRecover := kind == checkCall && !p.unresponsive.Load()
	retriesWhenLost := forHold || mayRecover
	state := p.device.State()
	lost := state.Lost() && state.Failing
	if lost && !retriesWhenLost {
		return false
	}
	mean := p.turns.redialPause(forHold)
	p.mu.Lock()
	pause := p.jitter(mean)
	p.mu.Unlock()
	return wakeup.Wait(ctx, p.device.options.Clock, pause, nil)
}

// openOwn returns the driver for the direct connection.
func (p *sharedPath) openOwn() (driver.Device, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, &driver.Error{Reason: driver.ReasonNotMeasured, Err: net.ErrClosed}
	}
	if p.own == nil {
		m, _ := p.device.Module().OtherPath()
		own, err := p.device.options.open(m)
		if err != nil {
			return nil, err
		}
		p.own = own
	}
	return p.own, nil
}

// disconnect closes the direct connection. A driver that can connect again is kept for the next turn, and any other is closed.
func (p *sharedPath) disconnect() {
	// Once the connection is closed, an unanswered write can no longer arrive.
	defer p.ownWriteUnanswered.Store(false)
	p.mu.Lock()
	own := p.own
	disconnecter, reusable := own.(driver.Disconnecter)
	if !reusable {
		p.own = nil
	}
	p.mu.Unlock()
	if reusable {
		// Survive a panic of the driver. No caller needs the resulting error.
		defer p.device.Recover(new(error))
		disconnecter.Disconnect()
	} else if own != nil {
		p.device.Close(own)
	}
}
