package outputs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// This file executes a step that writes a tag, such as "start the pump".

// writeStep executes a write step, and passes its completed event to record. If the step begins a pulse, writeStep also waits for the end
// of the pulse.
func (o *Outputs) writeStep(
	ctx context.Context, e *epoch, sequence v1alpha1.SequenceName, step *v1alpha1.Step,
	event runtimeapi.Event, record func(runtimeapi.Event),
) delivery.Result {
	m := o.mode()
	// Assume that the write can start equipment (needsLease). sendStep clears the flag if the write can only stop equipment.
	r := &request{kind: kindStep, value: step.Write.Value, epoch: e, forHold: sequence.EndsWithSafeValues(), needsLease: true}
	result := o.sendStep(ctx, m, sequence, step.Write, r)
	if errors.Is(result.Err, errOutOfService) && !r.needsLease {
		// Skip the step without an error, so that the other devices still stop in the declared order.
		return delivery.Result{Response: delivery.Accepted}
	}
	event.At = r.sentAt
	// The event has the type RecordStep in a sequence, and is then always recorded. Record a repeated stop command only if it was sent.
	if result.Response != delivery.NotSent || event.Type == v1alpha1.RecordStep {
		record(o.stepEvent(ctx, event, step, result.Uncertain(), result.StepError()))
	}
	if result.Response != delivery.Accepted || r.tag.Pulse == 0 {
		return result
	}
	return m.writers[r.tag.IOModule].awaitPulse(ctx, r.tag, r.tag.Pulse+stopStepTimeout(m.devices[r.tag.IOModule], m))
}

// sendStep checks the tag and the value of a step, and sends the request r. It sets r.tag, and may clear r.needsLease.
func (o *Outputs) sendStep(
	ctx context.Context, m *mode, sequence v1alpha1.SequenceName, step *v1alpha1.WriteStep, r *request,
) delivery.Result {
	t, d, err := m.target(runtimeapi.ParseTagKey(step.Tag))
	if err != nil {
		return delivery.Invalid(delivery.ReasonNotWritable, "%w", err)
	}
	r.tag = t
	// A write that can only stop equipment needs no lease from the server, so that the Unit can also stop without the server.
	if sequence.Stops() {
		if t.Role != v1alpha1.TagRoleCommand && !permit.Stops(m.config, t, step.Value) {
			return delivery.Invalid(delivery.ReasonNotWritable, "a stop sequence writes only Commands and safe values")
		}
		r.needsLease = false
	}
	// A complete sequence may also start equipment. Only its safe values and the Commands of the stop sequence need no lease.
	if sequence == v1alpha1.SequenceComplete && permit.Stops(m.config, t, step.Value, v1alpha1.SequenceStop) {
		r.needsLease = false
	}
	limits, _ := d.KnownRange(t)
	if r.forHold {
		// Limit the time, and do not ask the device for its range. An unresponsive device must not delay the safe values of the others for
		// long.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(driver.With(ctx, driver.Options{Hold: true}), stopStepTimeout(d, m))
		defer cancel()
	} else {
		limits = d.Range(ctx, t)
	}
	if err := t.CheckRange(step.Value, slices.Concat(t.Limits, limits)); err != nil {
		return delivery.Invalid(delivery.ReasonOutOfRange, "%w", err)
	}
	return m.writers[t.IOModule].submit(ctx, d, r)
}

// awaitPulse waits until the writer has set a pulsed Command back. It returns a failure if the device refuses that write, leaves it
// unanswered twice, or if the limit passes.
func (w *writer) awaitPulse(ctx context.Context, t *config.Tag, limit time.Duration) delivery.Result {
	var open bool
	var failure delivery.Problem
	w.await(ctx, limit, func() bool {
		p := w.byKey[t.TagKey]
		open = p != nil && p.Pulse != nil
		if open {
			failure = p.Pulse.Failure
		}
		return !open || p.Pulse.Undeliverable(false /* lost */)
	})
	if !open {
		return delivery.Result{Response: delivery.Accepted}
	}
	// delivery.NotSent refers to the end of the pulse. The device has accepted its beginning.
	return delivery.Result{Response: delivery.NotSent, Err: &driver.Error{
		Reason: driver.Reason(cmp.Or(failure.Reason, string(driver.ReasonTimeout))), Err: errors.New("the pulse has not ended"),
	}}
}

// stopStepTimeout returns how long a write that stops equipment may take: one call on each of the two paths to the device. During a
// sequence, a disconnected device gets only the minimum, because the safe values of all other devices wait for the end of the sequence.
func stopStepTimeout(d *values.Device, m *mode) time.Duration {
	if knownLost(d) && m.executes() {
		return 2 * driver.MinHoldTimeout
	}
	return 2 * d.HoldCallTime(noChannels)
}

// stepEvent completes the event of a step that has ended. For a write, event has the time at which it was sent.
func (o *Outputs) stepEvent(
	ctx context.Context, event runtimeapi.Event, step *v1alpha1.Step, uncertain bool, failure error,
) runtimeapi.Event {
	event.Message = o.mode().config.DescribeStep(step)
	if step.Write != nil {
		event.Subject = step.Write.Tag
		event.Changes = []v1alpha1.RecordChange{{Field: step.Write.Tag, To: step.Write.Value}}
	} else {
		event.Until = o.now()
	}
	if step.Until != nil {
		event.Subject = step.Until.Tag
	}
	// A wait step returns no error if it is interrupted, so only the context shows whether it has finished.
	mayBeUnfinished := failure != nil || step.Wait != nil
	switch {
	case uncertain:
		event.Outcome = "Uncertain"
	case ctx.Err() != nil && mayBeUnfinished:
		event.Outcome = "Interrupted"
	case failure != nil:
		event.Outcome = "Failed"
		event.Message += ": " + failure.Error()
	default:
		event.Outcome = "Done"
	}
	return event
}
