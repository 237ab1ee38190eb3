package outputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/device"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
)

// Reasons of writes that were not sent. Drivers have more reasons.
const (
	// reasonNotFound: the Unit has no such tag.
	reasonNotFound = "NotFound"
	// reasonNotWritable: the tag's access or its entry does not allow it.
	reasonNotWritable = "NotWritable"
	// reasonInvalid: the tag cannot have this value.
	reasonInvalid = "InvalidValue"
	// reasonOutOfRange: the value is outside the range of the tag, its channel or its device.
	reasonOutOfRange = "OutOfRange"
	// reasonSuperseded: the Unit was held or stopped before the value was sent.
	reasonSuperseded = "Superseded"
)

// Kinds of writes, for metrics.
const (
	kindUser     = "user"
	kindStep     = "step"
	kindHold     = "hold"
	kindRefresh  = "refresh"
	kindWatchdog = "watchdog"
)

// probeWriteTime is how long a probe may work on a write.
const probeWriteTime = 4 * time.Second

var (
	errSuperseded = &driver.Error{
		Reason: reasonSuperseded, Err: errors.New("not sent: the state of the Unit or the tag has changed meanwhile"),
	}
	errCanceled = &driver.Error{
		Reason: reasonSuperseded, Err: errors.New("canceled while it was being sent; it may or may not have been written"),
	}
	errLocked = &driver.Error{
		Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: an earlier write to the device is still running"),
	}
)

// target is where a write goes, and the epoch that allows it.
type target struct {
	device *values.Device
	path   driver.Device
	epoch  *epoch
	// needsContact is true for a write that needs a recent desired state. Watchdogs do not, because the runtime can still hold the Unit.
	needsContact bool
	// stillDue is called when the write has the lock. It may be nil.
	stillDue func() bool
}

// writeResult is the result of a write. err is nil if the device accepted the value.
type writeResult struct {
	response response
	err      error
}

// invalid returns the result for a value that no device could accept.
func invalid(reason driver.Reason, format string, args ...any) writeResult {
	return writeResult{refused, &driver.Error{Reason: reason, Err: fmt.Errorf(format, args...)}}
}

// resultOf classifies the error of a driver's Write.
func resultOf(err error) writeResult {
	e, typed := errors.AsType[*driver.Error](err)
	switch {
	case err == nil:
		return writeResult{response: accepted}
	case driver.ReasonOf(err) == driver.ReasonDeviceBusy:
		// The device asks for another attempt.
		return writeResult{unanswered, err}
	case typed && e.Answered:
		return writeResult{refused, err}
	case values.Answered(err):
		// A driver or a probe refused the value, and the device has not seen it.
		return writeResult{unanswered, err}
	case !driver.MaybeDone(err):
		return writeResult{notSent, err}
	case errors.Is(err, context.Canceled):
		return writeResult{unanswered, errCanceled}
	case !typed:
		return writeResult{unanswered, &driver.Error{Reason: driver.LinkReason(err), Err: err}}
	default:
		return writeResult{unanswered, err}
	}
}

func (r writeResult) superseded() bool { return driver.ReasonOf(r.err) == reasonSuperseded }

// uncertain reports whether the device may or may not have the value.
func (r writeResult) uncertain() bool { return r.response == unanswered && driver.MaybeDone(r.err) }

func (r writeResult) problem() outputProblem {
	if r.err == nil {
		return outputProblem{}
	}
	return problemOf(r.err)
}

func (r writeResult) outcome() string {
	if r.uncertain() {
		return "Uncertain"
	}
	return cmp.Or(r.problem().reason, "Done")
}

// write writes one value in engineering units when it has the lock, if the epoch and the tag are still current then.
func (w *writer) write(ctx context.Context, to target, kind string, t *config.Tag, text string) (result writeResult) {
	defer func() { w.options.Metrics.Writes.WithLabelValues(kind, result.outcome()).Inc() }()
	if t.Problem != "" {
		return invalid(reasonNotWritable, "%s", t.Problem)
	}
	channel := t.Channel
	channel.DataType = cmp.Or(channel.DataType, driver.TypeOf(w.options.Store.Current(t.TagKey).Raw))
	raw, err := t.Scaling.Raw(text, channel.DataType)
	if err != nil {
		return invalid(reasonInvalid, "%q %s", text, err)
	}
	done, err := w.begin(ctx, to, t)
	if err != nil {
		return writeResult{notSent, err}
	}
	sentAt := w.options.Clock.Now()
	if kind != kindRefresh {
		w.gate.setpoints.recordSending(t, raw, sentAt)
	}
	mayStart := kind == kindUser || kind == kindStep || (kind == kindRefresh && !t.IsHoldValue(raw))
	err = to.device.Try(ctx, 0, func(ctx context.Context) error {
		// A driver that hangs keeps the lock, so that it cannot overtake a later write.
		defer done()
		err := to.path.Write(ctx, channel, raw)
		if mayStart && to.device.Module().Shared && driver.MaybeDone(err) {
			w.lock.probeBusyUntil.Store(ptr.To(sentAt.Add(max(probeWriteTime, to.device.CallTime(0)))))
		}
		if kind == kindUser && err == nil {
			w.gate.setpoints.recordAccepted(t, raw, w.options.Clock.Now())
		}
		if kind == kindStep {
			w.gate.setpoints.recordStep(w.options.Clock.Now())
		}
		w.gate.setpoints.recordLastValue(t, to, kind, &refresh{value: text, writtenAt: sentAt}, resultOf(err))
		return err
	})
	if errors.Is(err, device.ErrStalled) {
		w.lock.stuck.Store(true)
	}
	if err == nil && kind != kindRefresh {
		w.options.Store.RecordWritten(t.TagKey, raw)
	}
	return resultOf(err)
}

// begin takes the lock for a write and registers it with the gate. done undoes both.
func (w *writer) begin(ctx context.Context, to target, t *config.Tag) (done func(), err error) {
	if !w.lock.acquire(ctx, w.options.Clock, to.device.CallTime(0)) {
		if to.epoch.ctx.Err() != nil {
			return nil, errSuperseded
		}
		return nil, errLocked
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	due := to.stillDue == nil || to.stillDue()
	if current := w.config.Tag(t.TagKey); due && w.device == to.device && current != nil && current.SameHold(t) {
		if finish, ok := w.gate.admit(to.epoch, to.needsContact); ok {
			return func() {
				w.lock.release()
				finish()
			}, nil
		}
	}
	w.lock.release()
	return nil, errSuperseded
}
