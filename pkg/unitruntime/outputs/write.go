package outputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file takes one write to the driver. The Unit may be held while "pump on" still waits for its turn, and that write must then not be
// sent. So admit checks each write at the last moment.
//
//	step, user's value:           submit → enqueue → (the writer's goroutine) serve → write → send → admit → driver
//	watchdog, pulse, refresh:     feed, endPulse or refresh → write → send → admit → driver
//
// Terms:
//   - An epoch is a period with one activity, such as a run or a sequence. Its end supersedes (cancels) its writes.
//   - The lease is the server's permission to start equipment. It expires within seconds, so that two runtimes never both have it.
//   - A path is a connection to the device, either direct or through its probe pod. A route selects the usual path or the other one.
//   - A hold value is the safe value of an Output. A level is the value that a device is expected to keep at a tag.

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
	// reasonNotRefreshed: the device may have fallen back to its own value.
	reasonNotRefreshed = "NotRefreshed"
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
	kindPulse    = "pulse"
)

var (
	errSuperseded = &driver.Error{
		Reason: reasonSuperseded, Err: errors.New("not sent: the state of the Unit or the tag has changed meanwhile"),
	}
	errCanceled = &driver.Error{
		Reason: reasonSuperseded, Err: errors.New("canceled while it was being sent; it may or may not have been written"),
	}
	errNoLease = &driver.Error{
		Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: the server has not renewed the runtime's lease"),
	}
	errLocked = &driver.Error{
		Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: an earlier write to the device is still running"),
	}
)

// request is one write.
type request struct {
	kind string
	tag  *config.Tag
	// value is in engineering units.
	value string
	// epoch is the period in which the write is allowed.
	epoch *epoch
	// needsLease is true if the write can start equipment.
	needsLease bool
	// forHold is true if the write helps to stop equipment. It has priority on a shared line, and may use either path.
	forHold bool

	// enqueue sets these fields: ctx is the requester's context, at is when the request was queued, and done receives the result.
	ctx  context.Context
	at   time.Time
	done chan writeResult
	// sentAt is when the write was given to a driver, or zero.
	sentAt time.Time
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

// resultOf classifies the error of a driver's Write. The class decides about the retries of hold values and stop commands: a refused write
// is repeated only a few times, but an unanswered one without a limit. notSent allows an attempt on the other path.
func resultOf(err error) writeResult {
	e, typed := errors.AsType[*driver.Error](err)
	switch {
	case err == nil:
		return writeResult{response: accepted}
	case driver.ReasonOf(err) == driver.ReasonDeviceBusy:
		// "Busy" is no refusal, because the device asks for another attempt.
		return writeResult{unanswered, err}
	case typed && e.Answered:
		return writeResult{refused, err}
	case values.Answered(err):
		// A driver or a probe has rejected the value. The path works, but the device itself has given no answer.
		return writeResult{unanswered, err}
	case !driver.MaybeDone(err):
		return writeResult{notSent, err}
	case errors.Is(err, context.Canceled):
		// In this case and the following ones, the request may have reached the device. They differ only in the reported error.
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

// outcome returns one word for metrics and logs: Done, Uncertain, or the reason of the failure.
func (r writeResult) outcome() string {
	if r.uncertain() {
		return "Uncertain"
	}
	return cmp.Or(r.problem().reason, "Done")
}

// submit lets the writer of a device send a step or a user's value, and waits for the result.
func (w *writer) submit(ctx context.Context, d *values.Device, r *request) writeResult {
	var forbidden bool
	w.locked(func() { forbidden = w.serviceForbids(r) })
	if forbidden {
		return writeResult{notSent, errOutOfService}
	}
	deadline := w.now().Add(runtimeapi.RenewalWait)
	hasLease := func() bool { return !r.needsLease || w.current.leaseLeft(w.now()) > 0 }
	// Wait for the lease, the server's permission to start equipment. Wait again if it expires while the request is queued. If ctx has
	// ended, still call enqueue, so that the result names the real cause instead of a missing lease.
	for w.await(ctx, deadline.Sub(w.now()), hasLease) || ctx.Err() != nil {
		if result := w.enqueue(ctx, 2*d.HoldCallTime(0), r); !errors.Is(result.err, errNoLease) {
			return result
		}
	}
	return writeResult{notSent, errNoLease}
}

// enqueue queues a request for the writer's goroutine, and waits for the result. It withdraws the request if the goroutine has not taken
// it when the timeout or ctx ends.
func (w *writer) enqueue(ctx context.Context, timeout time.Duration, r *request) writeResult {
	r.ctx = ctx
	r.at = w.now()
	r.done = make(chan writeResult, 1)
	w.locked(func() { w.requests = append(w.requests, r) })
	wakeup.Send(w.woken)
	timer := w.options.Clock.NewTimer(timeout)
	defer timer.Stop()
	select {
	case result := <-r.done:
		return result
	case <-ctx.Done():
	case <-timer.C():
	}
	switch {
	case !w.dequeue(r):
		// The writer has already taken the request, so only its result shows whether the value was sent.
		return <-r.done
	case r.epoch.ended():
		return writeResult{notSent, errSuperseded}
	default:
		return writeResult{notSent, errLocked}
	}
}

// dequeue removes a request, and reports whether it was still waiting.
func (w *writer) dequeue(r *request) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.requests, r)
	if i >= 0 {
		w.requests = slices.Delete(w.requests, i, i+1)
	}
	return i >= 0
}

// do executes a task in the writer's goroutine. ctx ends with the current epoch. A queued request does not use ctx, because it may belong
// to another epoch: a Setpoint that was requested in Idle must survive START.
func (w *writer) do(ctx context.Context, m *mode, next task) {
	switch next.action {
	case serveRequest:
		w.serve(w.running, next.request)
	case feedWatchdog:
		w.feed(ctx, m, next.point)
	case endPulse:
		w.endPulse(ctx, m, next.point)
	default:
		w.refresh(ctx, m, next.point)
	}
}

// serve sends a queued request, unless the requester has withdrawn it. The write is canceled if the requester gives up, or if ctx ends
// because the connection is being closed.
func (w *writer) serve(ctx context.Context, r *request) {
	// If the connection closes, leave a valid request in the queue for the next one.
	forNextConnection := ctx.Err() != nil && !r.epoch.ended()
	if forNextConnection || !w.dequeue(r) {
		return
	}
	during, cancel := context.WithCancel(r.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	r.done <- w.write(during, r)
}

// feed writes the next value of a watchdog, the changing tag from which the device knows that the runtime works.
func (w *writer) feed(ctx context.Context, m *mode, p *point) {
	r := &request{kind: kindWatchdog, epoch: m.epoch}
	w.locked(func() {
		r.tag = p.tag
		r.value = nextValue(p.tag.Channel.DataType, p.watchdog.count)
		// Give the watchdog the highest priority during a stop sequence, so that the reads of conditions and waiting steps do not crowd it
		// out. The steps run before the stop has a round, and again while the round repeats them.
		stepsRun := w.stop.round == nil || w.stop.round.repeating
		if m.goal.EndsWithHoldValues() && stepsRun {
			ctx = driver.With(ctx, driver.Options{Hold: true})
		}
	})
	started := w.now()
	result := w.write(driver.With(ctx, driver.Options{Condition: true}), r)
	w.locked(func() { p.watchdog.record(started, r.tag.Period, w.device.Tolerance().FaultTime, result) })
}

// endPulse ends a pulse, like releasing a push button: it writes 0 to the Command, or false if the declared or last read type is bool.
func (w *writer) endPulse(ctx context.Context, m *mode, p *point) {
	r := &request{kind: kindPulse, value: "0", epoch: m.epoch, forHold: true}
	w.locked(func() { r.tag = p.tag })
	if cmp.Or(r.tag.Channel.DataType, driver.TypeOf(w.options.Store.Current(r.tag.TagKey).Raw)) == driver.Bool {
		r.value = "false"
	}
	result := w.write(driver.With(ctx, driver.Options{Hold: true}), r)
	interrupted := ctx.Err() != nil || result.superseded()
	if interrupted && result.response != accepted {
		// The device is not at fault, so count no failed attempt. The end of the pulse stays due.
		return
	}
	defer w.options.Changes.Notify()
	w.mu.Lock()
	defer w.mu.Unlock()
	if result.response != accepted {
		p.pulse.record(w.now(), result)
		return
	}
	// Make the stop commands due again if the pulse could start equipment: a start button that was still pressed may have undone them.
	switch {
	case p.pulse.startedIn == nil:
		// The pulse could not start equipment.
	case w.service.state == stopOwed:
		// The device is out of service, and has a stop that is separate from the Unit's.
		w.service.owed.commands.owed = true
	case w.stop.round != nil:
		w.stop.round.owe(w.module)
	}
	p.pulse = nil
}

// refresh writes a level again, for a device that falls back to its own value without periodic writes. A refresh must only preserve a
// value that the device still has. Otherwise it could start equipment that someone has switched off.
func (w *writer) refresh(ctx context.Context, m *mode, p *point) {
	r := &request{kind: kindRefresh, epoch: m.epoch}
	var kept *level
	var compared bool
	w.locked(func() {
		if kept = p.level; kept != nil {
			r.tag = p.tag
			r.value = kept.value
			r.needsLease = !p.atHoldValue()
			compared = p.compared()
		}
	})
	if kept == nil {
		return
	}
	began := w.now()
	limits, _ := w.device.KnownRange(r.tag)
	// ok stays true while each stage succeeds: the check of the range, the readback and the write.
	ok := r.tag.CheckRange(r.value, slices.Concat(r.tag.Limits, limits)) == nil
	// If the tag can be compared with readings, check the device's identity and read the tag. ReadNow passes the reading to the point.
	// Write only if that reading shows the level.
	if ok && compared {
		ok = w.device.VerifyRecent(ctx) == nil && w.device.ReadNow(ctx, w.device.Driver, []*config.Tag{r.tag}) == nil
		w.locked(func() { ok = ok && p.hasShown(kept, began) })
	}
	sentAt := w.now()
	ok = ok && w.write(ctx, r).response == accepted
	w.mu.Lock()
	defer w.mu.Unlock()
	if ok {
		kept.renewedAt = sentAt
	} else if ctx.Err() == nil {
		kept.retryAt = w.now().Add(min(retryDelay, r.tag.RefreshPeriod/2))
	}
}

// hasShown reports whether l is still the point's level, a reading at or after since has shown it, and no later reading has differed.
func (p *point) hasShown(l *level, since time.Time) bool {
	shown := l.differences == 0 && !l.shownAt.Before(since)
	return shown && p.level == l
}

// write sends a request. It tries another path only if the value has certainly not been sent.
func (w *writer) write(ctx context.Context, r *request) (result writeResult) {
	for _, route := range routesOf(w.device, r.forHold) {
		result = writeResult{response: notSent}
		result.err = w.onRoute(route, func(path driver.Device) error {
			// If the epoch has ended, that may have canceled the verification. Go on to send, which refuses the write as superseded.
			if err := verify(ctx, w.device, route, path); err != nil && !r.epoch.ended() {
				return err
			}
			result = w.send(ctx, path, r)
			return result.err
		})
		if result.response != notSent || ctx.Err() != nil {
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
func (w *writer) send(ctx context.Context, path driver.Device, r *request) (result writeResult) {
	defer func() { w.options.Metrics.Writes.WithLabelValues(r.kind, result.outcome()).Inc() }()
	t := r.tag
	if t.Problem != "" {
		return invalid(reasonNotWritable, "%s", t.Problem)
	}
	channel := t.Channel
	// A tag without a declared type is written with the type of its last reading.
	channel.DataType = cmp.Or(channel.DataType, driver.TypeOf(w.options.Store.Current(t.TagKey).Raw))
	raw, err := t.Scaling.Raw(r.value, channel.DataType)
	if err != nil {
		return invalid(reasonInvalid, "%q %s", r.value, err)
	}
	// Wait until this write cannot overtake an earlier write that the probe has not answered.
	if !w.device.AwaitProbeWrite(ctx, path) {
		return writeResult{notSent, errSuperseded}
	}
	p, err := w.admit(r)
	if err != nil {
		return writeResult{notSent, err}
	}
	if r.needsLease {
		var cancel context.CancelFunc
		ctx, cancel = w.whileLeased(ctx)
		defer cancel()
	}
	sentAt := w.now()
	r.sentAt = sentAt
	d := w.device
	err = d.Try(ctx, 0, func(ctx context.Context) (err error) {
		// Record the result inside this function, because Try returns early if the driver hangs, and the write must stay registered until
		// it really ends. The preset error is recorded if the driver panics.
		err = device.ErrStalled
		defer func() { w.recordSent(d, p, r, resultOf(err), sentAt) }()
		return path.Write(ctx, channel, raw)
	})
	if err == nil && r.kind == kindHold {
		w.recordHoldValue(r)
	}
	if err == nil && r.kind != kindRefresh {
		w.options.Store.RecordWritten(t.TagKey, raw)
	}
	return resultOf(err)
}

// admit registers a write as being sent, if its epoch, its tag and its lease are still current. The check and the registration share one
// lock. So a hold either forbids the write, or finds it in w.sending and waits for its end.
func (w *writer) admit(r *request) (*point, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// A runtime that has handed the Unit over to another one may only end its pulses.
	replaced := w.current.steppedDown && r.kind != kindPulse
	switch p := w.pointOf(r.tag); {
	case r.epoch.ended() || replaced:
		return nil, errSuperseded
	case p == nil || w.serviceForbids(r):
		// An edit has changed or removed the tag, or the device has been taken out of service.
		return nil, errSuperseded
	case w.sending != nil:
		// The driver hangs in an earlier write, which this write must not overtake.
		return nil, errLocked
	case r.needsLease && w.current.leaseLeft(w.now()) == 0:
		return nil, errNoLease
	default:
		w.sending = r
		return p, nil
	}
}

// recordSent records the result of an admitted write, and allows the next write. d is the device as it was when the write began.
func (w *writer) recordSent(d *values.Device, p *point, r *request, result writeResult, sentAt time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sending = nil
	if r.kind != kindRefresh {
		p.recordWrite(r, result, sentAt, w.now(), d.Tolerance().FaultTime)
	}
	// Remember what the run may have started, in case a user takes the device out of service.
	mayHaveArrived := result.response == accepted || result.uncertain()
	if r.needsLease && mayHaveArrived {
		w.service.recordValue(p, w.current.stops(r.tag, r.value), result.uncertain())
	}
	// After an edit during the write, the value went to the previous target. Do not refresh it at the new one without a readback.
	edited := !d.SameSource(w.device) || !p.tag.SameHold(r.tag)
	if edited && p.blind() {
		p.lose(causeEdit, w.now())
	}
	if r.tag.Role == v1alpha1.TagRoleCommand {
		w.commandedAt = w.now()
	}
	// Wake the callers that wait for the last write of an ended epoch, or for a pulse.
	awaited := r.epoch.ended() || r.tag.Pulse > 0
	if awaited || r.kind == kindUser {
		w.options.Changes.Notify()
	}
}

// whileLeased returns a context that also ends when the lease expires. So a write that waits in the driver for its line or connection is
// not sent after another runtime may have taken over. The loop checks again after each wait, because the server renews the lease.
func (o *Outputs) whileLeased(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for {
			if left := o.mode().leaseLeft(o.now()); left == 0 || !notify.Wait(ctx, o.options.Clock, left, nil) {
				return
			}
		}
	}()
	return ctx, cancel
}

// drained reports whether drivers have no writes of an epoch that has ended. The caller holds the lock.
func (o *Outputs) drained() bool {
	for _, w := range o.current.writers {
		if w.sending != nil && w.sending.epoch.ended() {
			return false
		}
	}
	return true
}
