package values

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// probeWriteTimeout is how long a probe may work on a write.
	probeWriteTimeout = 4 * time.Second
	// turnWait is how long a call tries to get the device's connection.
	turnWait = 2 * time.Second
)

var errProbeMayWrite = &driver.Error{
	Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: the probe may still execute an earlier write"),
}

// sharedPath leads to a device that has more clients than connections. Normally the probe has the connection and makes the calls for all
// runtimes. While the probe is unavailable, each runtime opens its own connection for a short turn (ownconnection.go). Each call tries the
// probe first, so a probe that returns gets its connection back at once.
//
// Writes must keep their order when the connection changes. If "open the valve" got no response, it may still be on its way, and must not
// arrive after a later "close the valve". So there are two rules:
//   - After an unanswered write through the probe, the direct connection sends no write until Device.probeBusyUntil.
//   - After an unanswered write on the direct connection, the probe gets no write until that connection is closed.
type sharedPath struct {
	device *Device
	turns  *turns
	// probeUnavailable is true if the last call could not reach the probe.
	probeUnavailable atomic.Bool
	// ownWriteUnanswered is true after a write on the direct connection got no response, until that connection is closed.
	ownWriteUnanswered atomic.Bool
	// unresponsive is true if the device did not respond to the check with which the last turn began.
	unresponsive atomic.Bool

	mu     sync.Mutex
	closed bool
	// address is the address of the probe, or "" while it is unknown.
	address string
	// probe is the driver that sends calls through the probe.
	probe driver.Device
	// own is the driver for the direct connection. It is nil until a call needs it.
	own driver.Device
	// subscribedAt limits how often each scheduled read creates an OPC UA subscription on the direct connection (sharedread.go).
	subscribedAt map[string]time.Time
	// jitter returns a random time around a mean.
	jitter func(mean time.Duration) time.Duration
}

// callKind is what a call does with the device.
type callKind uint8

const (
	checkCall callKind = iota
	readCall
	writeCall
)

// sharedCall is a call of a driver on one of the two connections.
type sharedCall func(path driver.Device, own bool) error

// These are the values for the parameter own of a sharedCall.
const (
	onOwnConnection = true
	throughProbe    = false
)

// setProbe changes the address of the probe, and cancels the calls to the previous probe. It ignores an empty address.
func (p *sharedPath) setProbe(address string) {
	if address == "" {
		return
	}
	if previous := p.replaceProbe(address); previous != nil {
		p.device.Close(previous)
	}
}

func (p *sharedPath) replaceProbe(address string) (previous driver.Device) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || address == p.address {
		return nil
	}
	m := *p.device.Module()
	m.Probe = address
	next, err := p.device.options.open(m)
	if err != nil {
		p.device.options.Log.Error(err, "The next probe cannot be used", "module", m.Name)
		return nil
	}
	previous = p.probe
	p.probe = next
	p.address = address
	return previous
}

// probeAway reports whether the probe is not known or does not respond.
func (p *sharedPath) probeAway() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.address == "" || p.probeUnavailable.Load()
}

// onProbe makes a call through the probe. If the probe is unavailable, no request has reached the device.
func (p *sharedPath) onProbe(call sharedCall) (available bool, err error) {
	p.mu.Lock()
	probe := p.probe
	p.mu.Unlock()
	err = call(probe, throughProbe)
	available = driver.ReasonOf(err) != driver.ReasonProbeUnavailable
	p.probeUnavailable.Store(!available)
	return available, err
}

// sharedDriver is a sharedPath as a driver.Device.
type sharedDriver struct {
	*sharedPath
	// withoutProbe is true if calls use the direct connection. The writes that stop equipment (a hold) use this mode if they have
	// failed through the probe.
	withoutProbe bool
	// probeWasAway is true if the probe was unavailable when the caller chose withoutProbe.
	probeWasAway bool
}

// do makes a call through the probe, or else on the direct connection. While the device refuses that connection, probably because another
// runtime has its turn, do pauses and tries both again.
func (s sharedDriver) do(ctx context.Context, kind callKind, call sharedCall) error {
	// waitCtx limits the wait for a turn, including the pauses between attempts.
	limit := turnWait
	if deadline, limited := ctx.Deadline(); limited {
		// Leave at least half of the remaining time for the call itself.
		limit = min(limit, time.Until(deadline)/2)
	}
	waitCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		// The second rule of sharedPath: a write through the probe could overtake an unanswered write on the direct connection.
		mayOvertake := kind == writeCall && s.ownWriteUnanswered.Load()
		if !s.withoutProbe && !mayOvertake {
			if available, err := s.onProbe(call); available {
				return err
			}
		}
		refused, err := s.inTurn(ctx, waitCtx, kind, call)
		if !refused || !s.awaitRedial(waitCtx, kind) {
			return err
		}
		if s.probeWasAway && !s.probeAway() {
			// The probe has returned, and has probably taken the connection that the device has just refused.
			s.withoutProbe = false
		}
	}
}

// Check implements driver.Device.
func (s sharedDriver) Check(ctx context.Context) (result driver.CheckResult, err error) {
	err = s.do(ctx, checkCall, func(path driver.Device, _ bool) (err error) {
		result, err = path.Check(ctx)
		return err
	})
	return result, err
}

// Identify implements driver.Device.
func (s sharedDriver) Identify(ctx context.Context) (identity driver.Identity, err error) {
	err = s.do(ctx, readCall, func(path driver.Device, _ bool) (err error) {
		identity, err = path.Identify(ctx)
		return err
	})
	return identity, err
}

// Write implements driver.Device.
func (s sharedDriver) Write(ctx context.Context, channel driver.Channel, value any) error {
	d := s.device
	return s.do(ctx, writeCall, func(path driver.Device, own bool) error {
		// The first rule of sharedPath: this write could overtake one that the probe has not responded to.
		if own && d.probeWriteLeft(ctx) > 0 {
			return errProbeMayWrite
		}
		sentAt := d.options.Clock.Now()
		err := path.Write(ctx, channel, value)
		switch {
		case !driver.MaybeDone(err) || feedsWatchdog(ctx):
			// The write cannot arrive later, or its order does not matter.
		case own:
			// The write may still arrive until the direct connection is closed.
			s.ownWriteUnanswered.Store(true)
		default:
			// The probe may still execute the write until its time for the call is over.
			d.probeBusyUntil.Store(new(sentAt.Add(max(probeWriteTimeout, d.CallTime(noChannels)))))
		}
		return err
	})
}

// Channels implements driver.Device. Only probes discover channels.
func (s sharedDriver) Channels(context.Context, int) (driver.ChannelList, error) {
	return driver.ChannelList{}, &driver.Error{Reason: driver.ReasonNotSupported}
}

// Close implements driver.Device.
func (s sharedDriver) Close() error {
	s.mu.Lock()
	s.closed = true
	own := s.own
	s.own = nil
	s.mu.Unlock()
	if own != nil {
		s.device.Close(own)
	}
	// probe needs no lock here, because it is never replaced once closed is set.
	return s.probe.Close()
}

// feedsWatchdog reports whether a write feeds a device's watchdog. Only these writes have the option Condition, a priority. They are exempt
// from the two rules of sharedPath, because their order does not matter, and a delay could let the watchdog expire.
func feedsWatchdog(ctx context.Context) bool { return driver.OptionsOf(ctx).Condition }

// probeWriteLeft returns how long a write on the direct connection must still wait, because the probe may yet execute an earlier write. The
// result is zero or negative if there is no need to wait.
func (d *Device) probeWriteLeft(ctx context.Context) time.Duration {
	until := d.probeBusyUntil.Load()
	if until == nil || feedsWatchdog(ctx) {
		return 0
	}
	return until.Sub(d.options.Clock.Now())
}

// AwaitProbeWrite waits until a write on a path cannot overtake one that the probe has not responded to. It returns false if ctx ends
// first.
func (d *Device) AwaitProbeWrite(ctx context.Context, path driver.Device) bool {
	shared, isShared := path.(sharedDriver)
	asksProbe := isShared && !shared.withoutProbe
	if asksProbe && !d.ProbeAway() {
		// The probe keeps the order itself.
		return true
	}
	left := d.probeWriteLeft(ctx)
	return left <= 0 || wakeup.Wait(ctx, d.options.Clock, left, nil)
}
