package ioprobe

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// This file makes the reads and writes of clients on the probe's connection to a device. The connection belongs to the device's supervisor.
// An edit of the IOModule can replace the supervisor at any time, so each call first joins the current one. The calls of a hold have fewer
// restrictions than other calls.

// unitReadWindow is how long a device counts as used by Units after the last read of a runtime.
const unitReadWindow = time.Minute

// joinSupervisor lets a client use the supervised device of a target, until the client calls leave. The context joined also ends when the
// device's supervisor ends. The error is a *wire.Error if the probe does not supervise that device.
func (p *Probe) joinSupervisor(
	ctx context.Context, to probeapi.Target,
) (s *supervisor, joined context.Context, leave func(), err error) {
	uid := to.UID
	p.mu.Lock()
	s = p.supervisorsByUID[uid]
	broken := p.brokenErrors[uid]
	if s == nil && broken == nil {
		// The IOModule may have been created again. The runtime of a deleted Unit has the old UID, and must still stop its equipment.
		for _, other := range p.supervisorsByUID {
			// Choose the first name, so that all requests reach one supervisor, which keeps the writes in order.
			sortsFirst := s == nil || other.module.Name < s.module.Name
			if sortsFirst && to.Device == probeapi.DeviceOf(&other.module.Spec) {
				s = other
			}
		}
	}
	p.mu.Unlock()
	if s != nil {
		// After an edit, the client and the probe can have different configs for a while. Never use another device than the client means.
		if to.Device != "" && to.Device != probeapi.DeviceOf(&s.module.Spec) {
			return nil, nil, nil, notSupervised("this probe has other connection settings for IOModule %s", s.module.Name)
		}
		if joined, leave, ok := s.sharing.join(ctx); ok {
			return s, joined, leave, nil
		}
	}
	// No supervisor is running, so find out why. states.find also matches names, which is why the UID is compared again.
	switch state, known := p.states.find(uid); {
	case broken != nil:
		return nil, nil, nil, unusable(broken)
	case s != nil, known && state.UID == uid:
		// The probe knows the IOModule, but its old supervisor has ended and the new one has not started yet.
		return nil, nil, nil, replacingError()
	}
	return nil, nil, nil, notSupervised("this probe has no IOModule with UID %q", uid)
}

func unusable(cause error) *wire.Error {
	return notSupervised("this probe cannot use the IOModule: %s", driver.CauseOf(cause))
}

func notSupervised(format string, args ...any) *wire.Error {
	return &wire.Error{Code: http.StatusNotFound, Reason: wire.ErrorNotFound, Message: printable(fmt.Sprintf(format, args...))}
}

// replacingError is the error of a request whose supervisor has ended. The next request uses the new one.
func replacingError() *driver.Error {
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("the IOModule's configuration is being updated")}
}

// replacingErrorIfEnded returns replacingError instead of err if the supervisor has ended. Its end cancels all calls, and the client must
// not take that for a failure of the device.
func replacingErrorIfEnded(s *supervisor, err error) error {
	if err != nil && s.sharing.ctx.Err() != nil {
		return replacingError()
	}
	return err
}

// callAsReader joins the supervisor of a client's target, and runs do through asReader. It also notes the time of a read for a Unit.
func callAsReader[A any](
	ctx context.Context, p *Probe, to probeapi.Target, do func(context.Context, *supervisor) (A, error),
) (result A, err error) {
	s, ctx, leave, err := p.joinSupervisor(ctx, to)
	if err != nil {
		return result, err
	}
	defer leave()
	defer func() { err = replacingErrorIfEnded(s, err) }()
	if driver.ReadOptionsOf(ctx).Purpose == driver.ForUnit {
		s.lastUnitRead.Store(new(s.clock.Now()))
	}
	return asReader(ctx, s, do)
}

// asReader runs do, a call that only reads, after the supervisor's check and the earlier readers. A call for a hold does not wait.
func asReader[A any](ctx context.Context, s *supervisor, do func(context.Context, *supervisor) (A, error)) (result A, err error) {
	if !driver.OptionsOf(ctx).Hold {
		if err := s.precedence.beginRead(ctx); err != nil {
			return result, err
		}
		defer func() {
			// A device counts as lost after it has been unresponsive for a set time. Report a timeout of this read, so that the probe
			// counts that time from the same moment as the client. Otherwise the client's Unit could notice the loss first and begin a
			// hold. The writes of a hold have priority, so they would delay the checks from which the other Units learn of the loss.
			s.RecordConcurrent(err)
			s.precedence.endRead(ctx, err)
		}()
	}
	defer s.Recover(&err)
	return do(ctx, s)
}

func (p *Probe) readForClient(ctx context.Context, to probeapi.Target, channels []probeapi.Channel) ([]probeapi.Sample, error) {
	samples, err := p.readDevice(ctx, to, xslices.Map(channels, probeapi.Channel.Driver))
	if err != nil {
		return nil, err
	}
	return xslices.Map(samples, probeapi.SampleOf), nil
}

// readValues reads the current values for a user who lists the channels of a device.
func (p *Probe) readValues(ctx context.Context, page *probeapi.ChannelPage) []reading.Result {
	var spec v1alpha1.IOModuleSpec
	channelsPerRead := reading.Portion
	p.mu.Lock()
	if s := p.supervisorsByUID[page.UID]; s != nil {
		spec = s.module.Spec
		if protocol.Of(&spec).Registers != nil && s.readByUnits() {
			// Read one channel at a time, so that Units can read in between. Each register may need its own request, or a whole timeout.
			channelsPerRead = 1
		}
	}
	p.mu.Unlock()
	userCtx := driver.WithRead(ctx, driver.ReadOptions{Purpose: driver.ForUser})
	return reading.Channels(userCtx, p.options.Clock, &spec, page.Items, channelsPerRead,
		func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
			return p.readDevice(ctx, probeapi.Target{UID: page.UID}, channels)
		})
}

// readByUnits reports whether a runtime reads the device through the probe.
func (s *supervisor) readByUnits() bool {
	last := s.lastUnitRead.Load()
	return last != nil && s.clock.Since(*last) < unitReadWindow
}

// readDevice reads channels over the probe's connection. It polls for the first values of a new subscription instead of waiting in the
// driver, so that other readers can use the connection meanwhile.
func (p *Probe) readDevice(ctx context.Context, to probeapi.Target, channels []driver.Channel) ([]driver.Sample, error) {
	return driver.ReadUntilSettled(ctx, channels, func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
		return callAsReader(driver.WithRead(ctx, driver.ReadOptions{WithoutWaiting: true}), p, to, readOf(channels))
	})
}

func readOf(channels []driver.Channel) func(context.Context, *supervisor) ([]driver.Sample, error) {
	return func(ctx context.Context, s *supervisor) ([]driver.Sample, error) { return s.device.Read(ctx, channels) }
}

// writeForClient writes a client's value over the probe's connection. While the IOModule's settings are invalid, only holds may write.
func (p *Probe) writeForClient(ctx context.Context, to probeapi.Target, r probeapi.WriteRequest, value any) (err error) {
	p.mu.Lock()
	broken := p.brokenErrors[to.UID]
	p.mu.Unlock()
	if broken != nil && !driver.OptionsOf(ctx).Hold {
		return unusable(broken)
	}
	s, ctx, leave, err := p.joinSupervisor(ctx, to)
	if err != nil {
		return err
	}
	defer leave()
	done, refused := s.writes.enter(ctx, r.Client, r.Sequence)
	if refused != nil {
		return refused
	}
	defer done()
	// The wait for earlier writes may have been long, so check that the client still waits for this one.
	if err := driver.MayWrite(ctx); err != nil {
		return err
	}
	defer s.Recover(&err)
	return s.device.Write(ctx, r.Channel.Driver(), value)
}
