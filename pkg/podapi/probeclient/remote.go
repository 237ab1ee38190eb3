package probeclient

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// Remote lets a Unit's runtime use devices through the probe at one address. It is for devices that accept fewer connections
// than they have clients. Its devices share their connections to the probe.
type Remote struct {
	address string
	client  *Client
	// name identifies the writes and the scheduled reads of this client.
	name string
	// sequence is the sequence number of the last write to any device.
	sequence atomic.Uint64
}

// NewRemote returns a probe at address (host:port). name must be unique, also across process restarts; use a random one.
func NewRemote(address string, client *Client, name string) *Remote {
	return &Remote{address: address, client: client, name: name}
}

// Open returns the device of an IOModule, by UID. Each request also names the device that spec describes. If the probe has another device
// for this IOModule, for example just after a change of the endpoint, calls fail with ProbeUnavailable.
func (p *Remote) Open(uid string, spec *v1alpha1.IOModuleSpec) driver.Device {
	d := &remoteDevice{probe: p, target: probeapi.Target{UID: uid, Device: probeapi.DeviceOf(spec)}, writing: make(chan struct{}, 1)}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Close closes the connections.
func (p *Remote) Close() { p.client.Close() }

// remoteDevice is one IOModule's device behind its probe.
type remoteDevice struct {
	probe  *Remote
	target probeapi.Target
	// writing has one element while a write is running, so that writes are sent in the order of their sequence numbers.
	writing chan struct{}

	ctx     context.Context
	cancel  context.CancelFunc
	closing sync.Once
	// Each call holds mu for reading, so that Close can wait for all calls.
	mu sync.RWMutex
}

var _ driver.Device = &remoteDevice{}

// Check implements driver.Device. The probe checks the device now.
func (d *remoteDevice) Check(ctx context.Context) (driver.CheckResult, error) {
	ctx, endCall := d.beginCall(ctx)
	defer endCall()
	response, err := d.probe.client.Check(ctx, d.target)
	if err != nil {
		return driver.CheckResult{}, d.driverError(err)
	}
	if response.Error != nil {
		return driver.CheckResult{}, response.Error.Driver()
	}
	return driver.CheckResult{
		Reason: response.Reason, Message: response.Message, Health: response.Health, Readiness: response.Readiness, Mode: response.Mode,
		NeedsSubscription: response.NeedsSubscription, SubscriptionProblem: response.SubscriptionProblem,
	}, nil
}

// Identify implements driver.Device. The probe asks the device now.
func (d *remoteDevice) Identify(ctx context.Context) (driver.Identity, error) {
	ctx, endCall := d.beginCall(ctx)
	defer endCall()
	response, err := d.probe.client.Identify(ctx, d.target)
	if err != nil {
		return driver.Identity{}, d.driverError(err)
	}
	if response.Error != nil {
		return driver.Identity{}, response.Error.Driver()
	}
	return response.Identity, nil
}

// Channels implements driver.Device. It is not supported, because the probe has already discovered the channels.
func (d *remoteDevice) Channels(context.Context, int) (driver.ChannelList, error) {
	return driver.ChannelList{}, &driver.Error{
		Reason: driver.ReasonNotSupported, Err: errors.New("the probe serves the discovered channels"),
	}
}

// Read implements driver.Device.
func (d *remoteDevice) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	ctx, endCall := d.beginCall(ctx)
	defer endCall()
	if schedule := driver.ReadOptionsOf(ctx).Schedule; schedule != (driver.Schedule{}) {
		// Add the name of this client, because other runtimes use the same reader names at this probe.
		schedule.Reader = d.probe.name + "/" + schedule.Reader
		ctx = driver.WithRead(ctx, driver.ReadOptions{Schedule: schedule})
	}
	samples := make([]driver.Sample, 0, len(channels))
	for len(samples) < len(channels) {
		part := channels[len(samples):]
		part = part[:min(len(part), probeapi.MaxDeviceChannels)]
		response, err := d.probe.client.Read(ctx, d.target, xslices.Map(part, probeapi.ChannelOf))
		if err != nil {
			return nil, d.driverError(err)
		}
		if response.Error != nil {
			return nil, response.Error.Driver()
		}
		for _, apiSample := range response.Samples {
			sample, err := apiSample.Driver()
			if err != nil {
				return nil, &driver.Error{Reason: driver.ReasonProtocolError, Err: fmt.Errorf("the probe at %s: %w", d.probe.address, err)}
			}
			samples = append(samples, sample)
		}
	}
	return samples, nil
}

// Write implements driver.Device. Only one write runs at a time.
//
// If the caller gives up, the probe may still execute the write. The caller can nevertheless send the next write at once: each write has a
// sequence number, and the probe does not execute an older write after it has received a newer one.
func (d *remoteDevice) Write(ctx context.Context, channel driver.Channel, value any) error {
	apiValue, ok := probeapi.ValueOf(value)
	if !ok {
		return &driver.Error{
			Reason: driver.ReasonConfigurationError, Err: fmt.Errorf("channel %q: a %T cannot be written", channel.Name, value),
		}
	}
	ctx, endCall := d.beginCall(ctx)
	defer endCall()
	select {
	case d.writing <- struct{}{}:
		defer func() { <-d.writing }()
	case <-ctx.Done():
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("not sent: earlier writes took all the time: %w", ctx.Err())}
	}
	response, err := d.probe.client.Write(ctx, d.target, probeapi.WriteRequest{
		Client: d.probe.name, Sequence: d.probe.sequence.Add(1), Channel: probeapi.ChannelOf(channel), Value: apiValue,
	})
	if err != nil {
		return d.driverError(err)
	}
	if response.Error != nil {
		return response.Error.Driver()
	}
	return nil
}

// Close implements driver.Device. It cancels current calls.
func (d *remoteDevice) Close() error {
	d.closing.Do(func() {
		d.cancel()
		// Wait for current calls.
		d.mu.Lock()
		defer d.mu.Unlock()
	})
	return nil
}

// beginCall registers a running call, and returns its context, which ends after MaxDeviceTime or when the device is closed. The caller
// must call the returned function exactly once. Close waits until then.
func (d *remoteDevice) beginCall(ctx context.Context) (context.Context, context.CancelFunc) {
	d.mu.RLock()
	ctx, cancel := context.WithTimeout(ctx, probeapi.MaxDeviceTime)
	stop := context.AfterFunc(d.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
		d.mu.RUnlock()
	}
}

// driverError converts an error of the connection to the probe. The text stays the same while the cause does.
func (d *remoteDevice) driverError(err error) *driver.Error {
	if d.probe.address == "" {
		// A new IOModule has no probe yet. Return NotMeasured, so that its device does not count as lost.
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("the address of the IOModule's probe is not known yet")}
	}
	probe := "the probe at " + d.probe.address
	if unresponsive, ok := errors.AsType[*UnresponsiveError](err); ok {
		reason := driver.ReasonProbeUnavailable
		if unresponsive.MaybeWritten {
			reason = driver.ReasonTimeout
		}
		return &driver.Error{Reason: reason, Err: fmt.Errorf("%s: %w", probe, unresponsive)}
	}
	if _, ok := errors.AsType[*wire.ConnectError](err); ok {
		return &driver.Error{Reason: driver.ReasonProbeUnavailable, Err: driver.LinkError(err, "%s cannot be reached", probe).Err}
	}
	if refused, ok := errors.AsType[*wire.Error](err); ok {
		switch refused.Reason {
		case wire.ErrorBusy:
			return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("%s: %s", probe, refused.Message)}
		case wire.ErrorInvalid:
			return &driver.Error{Reason: driver.ReasonConfigurationError, Err: fmt.Errorf("%s: %s", probe, refused.Message)}
		default:
			return &driver.Error{Reason: driver.ReasonProbeUnavailable, Err: fmt.Errorf("%s: %s", probe, refused.Message)}
		}
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	return driver.LinkError(err, "%s", probe)
}
