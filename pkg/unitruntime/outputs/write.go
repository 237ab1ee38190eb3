package outputs

import (
	"cmp"
	"context"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file takes one write to the driver. The Unit may be held while "pump on" still waits for its turn, and that write must then not be
// sent. So admit checks each write at the last moment.
//
//	step, user's value:           submit → enqueue → (the writer's goroutine) serve → write → send → admit → driver
//	watchdog, pulse, refresh:     feed, schedule.EndPulse or refresh → write → send → admit → driver

// noChannels is the number of channels that a write reads. The time limit of a driver's call grows with that number.
const noChannels = 0

// write sends a request. It tries another path only if the value has certainly not been sent.
func (w *writer) write(ctx context.Context, r *request) (result delivery.Result) {
	for _, route := range routesOf(w.device, r.forHold) {
		// The response stays delivery.NotSent if the path cannot be opened, or the device's identity cannot be verified.
		result = delivery.Result{Response: delivery.NotSent}
		result.Err = w.onRoute(route, func(path driver.Device) error {
			// If the epoch has ended, that may have canceled the verification. Go on to send, which refuses the write as superseded.
			if err := verify(ctx, w.device, route, path); err != nil && !r.epoch.ended() {
				return err
			}
			result = w.send(ctx, path, r)
			return result.Err
		})
		if result.Response != delivery.NotSent || ctx.Err() != nil {
			break
		}
	}
	return result
}

// onRoute calls use with the path of a route.
func (w *writer) onRoute(r route, use func(path driver.Device) error) error {
	switch d := w.device; {
	case r == usualRoute && d.Stalled():
		// Do not call a driver that hangs, because each call would leave another goroutine in it.
		return device.ErrStalled
	case r == usualRoute:
		return use(d.Driver)
	default:
		return d.OnOtherPath(use)
	}
}

// send converts a value and gives it to the driver of one path, if admit allows the write at that moment.
func (w *writer) send(ctx context.Context, path driver.Device, r *request) (result delivery.Result) {
	defer func() { w.options.Metrics.Writes.WithLabelValues(r.kind, result.Outcome()).Inc() }()
	t := r.tag
	if t.Problem != "" {
		return delivery.Invalid(delivery.ReasonNotWritable, "%s", t.Problem)
	}
	channel := t.Channel
	// A tag without a declared type is written with the type of its last reading.
	channel.DataType = cmp.Or(channel.DataType, driver.TypeOf(w.options.Store.Current(t.TagKey).Raw))
	raw, err := t.Scaling.Raw(r.value, channel.DataType)
	if err != nil {
		return delivery.Invalid(delivery.ReasonInvalid, "%q %s", r.value, err)
	}
	// Wait until this write cannot overtake an earlier write that the probe has not responded to.
	if !w.device.AwaitProbeWrite(ctx, path) {
		return delivery.Result{Response: delivery.NotSent, Err: errSuperseded}
	}
	p, err := w.admit(r)
	if err != nil {
		return delivery.Result{Response: delivery.NotSent, Err: err}
	}
	if r.needsLease {
		var cancel context.CancelFunc
		ctx, cancel = w.whileLeased(ctx)
		defer cancel()
	}
	sentAt := w.now()
	r.sentAt = sentAt
	d := w.device
	err = d.Try(ctx, noChannels, func(ctx context.Context) (err error) {
		// Call recordSent inside this function, because Try returns early if the driver hangs, and the write must stay in w.sending until
		// it really ends. err keeps its initial value only if the driver panics.
		err = device.ErrStalled
		defer func() { w.recordSent(d, p, r, resultOf(err), sentAt) }()
		return path.Write(ctx, channel, raw)
	})
	if err == nil && r.kind == kindHold {
		w.recordSafeValue(r, resultOf(err))
	}
	// A refresh only repeats a value, so it does not count as the tag's last write.
	if err == nil && r.kind != kindRefresh {
		w.options.Store.RecordWritten(t.TagKey, raw)
	}
	return resultOf(err)
}

// admit registers a write as being sent, if its epoch, its tag and its lease are still current. The check and the registration share one
// lock. So a hold either forbids the write, or finds it in w.sending and waits for its end.
func (w *writer) admit(r *request) (*schedule.Point, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// A runtime that has handed the Unit over to another one may only end its pulses.
	replaced := w.current.SteppedDown && r.kind != kindPulse
	switch p := w.pointOf(r.tag); {
	case r.epoch.ended() || replaced:
		return nil, errSuperseded
	case p == nil || w.serviceForbids(r):
		// An edit has changed or removed the tag, or the device has been taken out of service.
		return nil, errSuperseded
	case w.sending != nil:
		// The driver hangs in an earlier write, which this write must not overtake.
		return nil, errLocked
	case r.needsLease && w.current.LeaseLeft(w.now()) == 0:
		return nil, errNoLease
	default:
		w.sending = r
		return p, nil
	}
}

// recordSent records the result of an admitted write, and allows the next write. d is the device as it was when the write began.
func (w *writer) recordSent(d *values.Device, p *schedule.Point, r *request, result delivery.Result, sentAt time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sending = nil
	if r.kind != kindRefresh {
		write := schedule.Write{Value: r.value, Epoch: r.epoch, NeedsLease: r.needsLease}
		p.RecordWrite(write, result, sentAt, w.now(), d.Tolerance().FaultTime)
	}
	// Remember what the run may have started, in case a user takes the device out of service.
	mayHaveArrived := result.Response == delivery.Accepted || result.Uncertain()
	if r.needsLease && mayHaveArrived {
		w.stop.RecordValue(p.Tag, permit.Stops(w.current.config, r.tag, r.value) && !result.Uncertain())
	}
	// After an edit during the write, the value went to the tag's previous address. If the tag is refreshed but never read back,
	// give up the value, because a refresh at the new address could start equipment.
	edited := !d.SameSource(w.device) || !p.Tag.SameHold(r.tag)
	if edited && p.OpenLoop() {
		p.Lose(schedule.CauseEdit, w.now())
	}
	if r.tag.Role == v1alpha1.TagRoleCommand {
		w.commandedAt = w.now()
	}
	// Wake the callers that wait for the last write of an ended epoch, for a pulse, or for a user's value.
	awaited := r.epoch.ended() || r.tag.Pulse > 0
	if awaited || r.kind == kindUser {
		w.options.Changes.Notify()
	}
}

// whileLeased returns a context that also ends when the lease expires. So a write that waits in the driver for its line or connection is
// not sent after another runtime may have taken over. The loop checks again after each wait, because the server renews the lease.
func (w *writer) whileLeased(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for {
			var left time.Duration
			w.locked(func() { left = w.current.LeaseLeft(w.now()) })
			if left == 0 || !wakeup.Wait(ctx, w.options.Clock, left, nil) {
				return
			}
		}
	}()
	return ctx, cancel
}

// recordSafeValue records a safe value that a device has accepted or refused. The log merges the refusals of one device, and keeps the
// first message.
func (w *writer) recordSafeValue(r *request, result delivery.Result) {
	event := runtimeapi.Event{
		Type: v1alpha1.RecordStop, Action: v1alpha1.ActionSafeValues, At: r.sentAt,
		Changes: []v1alpha1.RecordChange{{Field: r.tag.Path(), To: r.value}},
	}
	if err := result.StepError(); err != nil {
		event.Subject = r.tag.IOModule
		event.Outcome = "Failed"
		event.Message = r.tag.Path() + ": " + err.Error()
	}
	w.recordEvent(event)
}

// serviceForbids reports whether a write must not reach the device.
// Writes that can start equipment (needsLease) end as soon as a user takes the device out of service. A device that has a pending stop gets
// its safe values, but no steps except those of that stop. A released device gets neither steps nor safe values.
func (w *writer) serviceForbids(r *request) bool {
	switch {
	case r.needsLease:
		return w.outOfService() || !w.stop.TakesPart()
	case r.kind == kindStep && w.stop.State() == schedule.AwaitingStop:
		// The steps of the pending stop are recognized by their own epoch.
		return r.epoch != w.pendingEpoch
	case r.kind == kindStep, r.kind == kindHold:
		return w.stop.State() == schedule.Released
	default:
		return false
	}
}
