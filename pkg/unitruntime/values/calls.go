package values

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// This file calls a device outside the schedule of its reads, for example during a hold. The caller chooses the path: the runtime's own
// connection, or the probe pod that monitors the device. Device.Driver is the usual path.

// callGrace is how long after its deadline a driver may return. After that the result is unknown.
const callGrace = 500 * time.Millisecond

// noChannels is the number of channels for a call that reads none, such as a check. The time limit of a call grows with that number.
const noChannels = 0

// OnOtherPath calls use with the other path to the device. That path does not stay open.
func (d *Device) OnOtherPath(use func(path driver.Device) error) error {
	if d.shared != nil {
		return use(sharedDriver{sharedPath: d.shared, withoutProbe: true, probeWasAway: d.ProbeAway()})
	}
	m, _ := d.Module().OtherPath()
	path, err := d.options.open(m)
	if err != nil {
		return err
	}
	defer d.Close(path)
	return use(path)
}

// Try makes one call of a driver outside the schedule. The result does not affect whether the device counts as lost. If the driver hangs,
// Try returns device.ErrStalled, and the call goes on.
func (d *Device) Try(ctx context.Context, channels int, call func(context.Context) error) error {
	limit := d.CallTime(channels)
	if driver.OptionsOf(ctx).Hold {
		limit = d.HoldCallTime(channels)
		// Ask for a new heartbeat reading, because the result of a hold counts only if the device's program has run after it.
		defer d.WantProofOfLife()
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		var err error
		defer func() { ended <- err }()
		defer d.Recover(&err)
		err = call(ctx)
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	// The call is canceled. Give the driver a moment to return, because only its error shows whether the request was sent.
	timer := d.options.Clock.NewTimer(callGrace)
	defer timer.Stop()
	select {
	case err := <-ended:
		return err
	case <-timer.C():
		return device.ErrStalled
	}
}

// forSupervision returns the context for a request that checks the device or reads its identity. The request gets the priority of an
// interlock's read in two cases. If the device has tags that can hold the Unit, their next read waits behind this request. If the protocol
// can report a stopped program, this request is what detects that.
func (d *Device) forSupervision(ctx context.Context) context.Context {
	if d.settings.Load().hasUrgent || d.reportsState() {
		return driver.With(ctx, driver.Options{Condition: true})
	}
	return ctx
}

// CheckNow returns an error if the device does not respond on a path. It also updates Halted and AliveAt.
func (d *Device) CheckNow(ctx context.Context, path driver.Device) error {
	err := d.Try(d.forSupervision(ctx), noChannels, func(ctx context.Context) error { return d.checkState(ctx, path) })
	// On the fallback path, also read the heartbeat, because followHeartbeat reads it only on the usual path.
	isFallback := path != d.Driver
	if err == nil && isFallback {
		d.SampleHeartbeat(ctx, d.readOn(path))
	}
	return err
}

// ReadNow reads tags on a path, and stores their values. If all are in conditions, they go before other reads.
func (d *Device) ReadNow(ctx context.Context, path driver.Device, tags []*config.Tag) error {
	hasOrdinaryTag := slices.ContainsFunc(tags, func(t *config.Tag) bool { return !t.InCondition })
	if !hasOrdinaryTag {
		ctx = driver.With(ctx, driver.Options{Condition: true})
	}
	started := d.options.Clock.Now()
	batch := reading.NewBatch(pointsOf(tags))
	samples, err := batch.Read(ctx, func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
		return d.tryRead(ctx, path, channels)
	})
	if err != nil {
		return err
	}
	// If a new subscription has no value for some tags yet, report that to the caller, but still store the other values.
	err = pendingError(samples)
	// The batch returns one sample for each tag first. Any further samples are of related channels, such as scale factors.
	d.options.Store.record(d.source, tags, samples[:len(tags)], started)
	return err
}

func pointsOf(tags []*config.Tag) []*reading.Point {
	return xslices.Map(tags, func(t *config.Tag) *reading.Point { return &t.Point })
}

func (d *Device) tryRead(ctx context.Context, path driver.Device, channels []driver.Channel) ([]driver.Sample, error) {
	var samples []driver.Sample
	err := d.Try(ctx, len(channels), func(ctx context.Context) (err error) {
		samples, err = readAll(ctx, path, channels)
		return err
	})
	if err != nil {
		return nil, err
	}
	return samples, nil
}

// readAll reads channels. It returns an error if the driver does not return one sample for each.
func readAll(ctx context.Context, from driver.Device, channels []driver.Channel) ([]driver.Sample, error) {
	samples, err := from.Read(ctx, channels)
	if err == nil && len(samples) != len(channels) {
		err = &driver.Error{
			Reason: driver.ReasonProtocolError,
			Err:    fmt.Errorf("the driver returned %d values for %d channels", len(samples), len(channels)),
		}
	}
	return samples, err
}
