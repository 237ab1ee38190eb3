package outputs

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/physical/validation"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

const (
	// tick is how often outputs are compared while the Unit holds.
	tick = 250 * time.Millisecond
	// readPeriod is the time between two reads of an output while the Unit holds, if its line has time for that.
	readPeriod = time.Second
	// idleWait is how long a loop sleeps when nothing is due. Changes wake it.
	idleWait = time.Hour
	// maxExplained limits the outputs whose errors are in a reported state. The server limits its size.
	maxExplained = 64

	differenceResponse = "The output is not in its safe state. Check the equipment locally, then repeat the command"
)

// output is a tag with a hold value.
type output struct {
	tag *config.Tag
	history
	// disconnects counts the writes after which the device no longer answered. If that repeats, the output is written last.
	disconnects int
	// alarmSince is when the output's alarm began, or zero.
	alarmSince time.Time
}

// writer has the outputs and watchdogs of one device. It outlives the device's connections.
type writer struct {
	gate    *Gate
	stops   *stops
	options *Options
	lock    writeLock
	// wake notifies the loops of a new config and of written hold values.
	wake notify.Broadcaster
	// cancel ends the loops. It is nil while they do not run.
	cancel context.CancelFunc
	loops  sync.WaitGroup

	mu     sync.Mutex
	config *config.Config
	// device is nil if the IOModule cannot be used. unusable is the cause.
	device   *values.Device
	unusable error
	// outputs are in the declared order.
	outputs   []*output
	byKey     map[runtimeapi.TagKey]*output
	watchdogs []*watchdog
	// refreshed are the tags with a refresh period.
	refreshed []*config.Tag
	hold      hold
}

// hold is the state of one device during one hold.
type hold struct {
	// epoch and command identify the hold. revision is that of its first desired state.
	epoch    uint64
	command  string
	revision int64
	// reconnected is the end of the last failure of the device that the outputs have recorded.
	reconnected time.Time
	// resumed is the end of the last halt of the device that the outputs have recorded.
	resumed time.Time
	// attempted is true once the hold values were tried. A device that is out of service gets no further attempt.
	attempted bool
	paths     paths
}

func newWriter(g *Gate, s *stops) *writer {
	return &writer{gate: g, stops: s, options: g.options, lock: writeLock{token: make(chan struct{}, 1)}}
}

// apply sets the tags of a new config. held are those with a hold value. An output keeps its history if it is the same on the same device.
func (w *writer) apply(set *values.Set, module string, tags, held []*config.Tag) {
	d := set.Devices[module]
	if d != w.currentDevice() {
		w.stopLoops()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	previous := w.byKey
	if !d.SameSource(w.device) {
		previous = nil
		w.hold.paths = paths{}
	}
	otherWrites := previous != nil && !d.Module().SameWrites(*w.device.Module())
	w.config = set.Config
	w.device = d
	w.unusable = set.Errors[module]
	w.watchdogs = watchdogsOf(tags, w.watchdogs)
	w.refreshed = slices.DeleteFunc(slices.Clone(tags), func(t *config.Tag) bool { return t.RefreshPeriod() == 0 })
	w.outputs = nil
	w.byKey = map[runtimeapi.TagKey]*output{}
	for _, t := range held {
		o := previous[t.TagKey]
		unchanged := o != nil && o.tag.SameHold(t) && o.tag.Access == t.Access
		if !unchanged || (otherWrites && o.dependsOnRequest()) {
			o = &output{}
		}
		o.tag = t
		w.outputs = append(w.outputs, o)
		w.byKey[t.TagKey] = o
	}
}

func (w *writer) currentDevice() *values.Device {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.device
}

// start starts the loops, or wakes them.
func (w *writer) start() {
	w.wake.Notify()
	d := w.currentDevice()
	if w.cancel != nil || d == nil {
		return
	}
	var ctx context.Context
	ctx, w.cancel = context.WithCancel(context.Background())
	w.loops.Go(func() { w.loop(ctx, d, w.reconcile) })
	w.loops.Go(func() { w.loop(ctx, d, w.feedWatchdogs) })
	w.loops.Go(func() { w.loop(ctx, d, w.refreshLastValues) })
}

// stop ends all writing.
func (w *writer) stop() {
	w.stopLoops()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.device = nil
	w.unusable = driver.ConfigurationError("the runtime has closed the device")
}

func (w *writer) stopLoops() {
	if w.cancel != nil {
		w.cancel()
		w.cancel = nil
		w.loops.Wait()
	}
}

// loop calls step after each change, and after the time that step returns.
func (w *writer) loop(ctx context.Context, d *values.Device, step func(context.Context, *values.Device, controlMode) time.Duration) {
	modeChanged, unsubscribe := w.gate.controlModes.Subscribe()
	defer unsubscribe()
	woken, cancel := w.wake.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		m := w.gate.controlMode()
		during, end := m.bind(ctx)
		timer := w.options.Clock.NewTimer(step(during, d, m))
		end()
		select {
		case <-ctx.Done():
		case <-modeChanged:
		case <-woken:
		case <-timer.C():
		}
		timer.Stop()
	}
}

// observe records readings of outputs.
func (w *writer) observe(readings []values.Reading) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range readings {
		switch o := w.byKey[r.Tag.TagKey]; {
		case o == nil || o.response == notSent || !o.tag.SameOutput(r.Tag):
		case r.Raw == nil:
			o.recordReading(r.At, nothing, "")
		case o.tag.IsHoldValue(r.Raw):
			o.recordReading(r.At, holdValue, "")
		default:
			o.recordReading(r.At, otherValue, describeDifference(o.tag, *o.tag.HoldValue, r.Raw))
		}
	}
}

func describeDifference(t *config.Tag, wanted string, raw any) string {
	return fmt.Sprintf("wrote %s, but the device reported %s", validation.Cut(wanted), validation.Cut(t.Display(raw)))
}

// compareAll yields the comparison of each output in the declared order, or nothing unless the Unit holds. The caller holds the lock.
func (w *writer) compareAll(m controlMode) iter.Seq2[*output, comparison] {
	return func(yield func(*output, comparison) bool) {
		w.catchUp(m)
		if !m.holds() {
			return
		}
		c := circumstances{now: w.options.Clock.Now(), lost: w.lost()}
		c.refreshes = m.refreshPolicy(w.options.PodUID, w.outOfService(), c.now) == refreshHoldValue
		if w.device != nil {
			if err := w.device.Halted(); err != nil {
				c.halted = problemOf(err)
			}
			c.readPeriod = readPeriod
			// A line asks a silent device less often. That must not make its last reading count for longer.
			if !w.device.State().Failing {
				c.readPeriod = max(readPeriod, w.device.Pace().Period)
			}
			c.maxAge = 2*c.readPeriod + w.device.HoldCallTime(len(w.outputs))
		}
		for _, o := range w.outputs {
			c.readable = o.tag.Readable()
			c.writeOnce = o.writeOnce()
			c.refreshPeriod = o.tag.RefreshPeriod()
			result := compare(o.history, c)
			if w.outOfService() {
				result = withoutSupervision(result, o.history, w.hold.attempted)
			}
			if o.tag.Problem != "" {
				result = comparison{state: unreachable, outputProblem: outputProblem{reasonNotWritable, o.tag.Problem}}
			}
			if m.skipped[o.tag.TagKey] {
				result = comparison{
					state: unreachable, safe: true,
					outputProblem: outputProblem{runtimeapi.ReasonSkipped, "another tag writes the same output"},
				}
			}
			if !yield(o, result) {
				return
			}
		}
	}
}

// catchUp records a new hold, a repeated command, and a device that has reconnected, runs again or was exchanged.
// The caller holds the lock.
func (w *writer) catchUp(m controlMode) {
	desired := ptr.Deref(m.desired, runtimeapi.DesiredState{})
	// The caller's control mode may be older than one that the writer has seen.
	newCommand := desired.Command != "" && desired.Command != w.hold.command
	repeated := m.number == w.hold.epoch && desired.Revision >= w.hold.revision && newCommand
	begins := m.number > w.hold.epoch || repeated
	if begins {
		w.hold = hold{epoch: m.number, command: desired.Command, revision: desired.Revision}
		// A new runtime must not surprise people who work on a device.
		w.hold.attempted = !repeated && m.arrivedLate()
	}
	if w.device == nil {
		return
	}
	resumed := w.device.ResumedAt()
	if begins || resumed.After(w.hold.resumed) || w.device.Exchanged() != nil {
		w.hold.resumed = resumed
		for _, o := range w.outputs {
			*o = output{tag: o.tag}
		}
	}
	w.recordReconnect(w.device.RecoveredFrom())
}

// recordReconnect records that the device answers after a failure that ended at a time. The caller holds the lock.
func (w *writer) recordReconnect(failedAt time.Time) {
	if failedAt.After(w.hold.reconnected) {
		w.hold.reconnected = failedAt
		for _, o := range w.outputs {
			o.recordReconnect(failedAt, o.writeOnce())
		}
	}
}

// lost returns why no output of the device can be reached. The caller holds the lock.
func (w *writer) lost() outputProblem {
	if w.device == nil {
		return problemOf(w.unusable)
	}
	if err := w.device.Exchanged(); err != nil {
		return problemOf(err)
	}
	return w.hold.paths.lost
}

func (w *writer) outOfService() bool { return w.device != nil && w.device.OutOfService() }

// goesLast reports whether the writes of the output have repeatedly disconnected the device.
func (o *output) goesLast() bool { return o.disconnects > failureThreshold }

func (o *output) writeOnce() bool { return o.tag.OnDifference != v1alpha1.DifferenceRewrite }

// addTo adds the IOModule's outputs and watchdogs to a reported state.
func (w *writer) addTo(m controlMode, reported *runtimeapi.ReportedState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for o, c := range w.compareAll(m) {
		switch c.state {
		case confirmed:
			reported.Confirmed++
		case sent:
			reported.Sent = append(reported.Sent, o.tag.TagKey)
		default:
			entry := entryOf(o.tag, c.outputProblem)
			entry.Unreachable = c.state == unreachable
			if len(reported.Outstanding) >= maxExplained && c.reason != runtimeapi.ReasonNotKept {
				entry.Message = ""
			}
			reported.Outstanding = append(reported.Outstanding, entry)
		}
	}
	if w.device == nil {
		return
	}
	for _, o := range w.outputs {
		limits, _ := w.device.KnownRange(o.tag)
		if err := checkRange(o.tag, *o.tag.HoldValue, limits); err != nil {
			reported.OutOfRange = append(reported.OutOfRange, entryOf(o.tag, outputProblem{reasonOutOfRange, err.Error()}))
		}
	}
	for _, r := range w.config.References {
		if t := w.config.Tag(r.Tag); r.Write != nil && t != nil && t.IOModule == w.device.Module().Name {
			limits, _ := w.device.KnownRange(t)
			if err := checkRange(t, r.Write.Value, limits); err != nil {
				reported.OutOfRange = append(reported.OutOfRange, entryOf(t, outputProblem{runtimeapi.ReasonStepOutOfRange, err.Error()}))
			}
		}
	}
	for _, dog := range w.watchdogs {
		if dog.failure.reason != "" && w.supervises(m) {
			reported.Watchdogs = append(reported.Watchdogs, entryOf(dog.tag, dog.failure))
		}
	}
}

func entryOf(t *config.Tag, p outputProblem) runtimeapi.HoldWrite {
	return runtimeapi.HoldWrite{ControlModule: t.ControlModule, Name: t.Name, IOModule: t.IOModule, Reason: p.reason, Message: p.message}
}

// alarms returns an alarm for each output that differs from its hold value, or whose refresh has lapsed.
func (w *writer) alarms(m controlMode) []runtimeapi.Alarm {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []runtimeapi.Alarm
	for o, c := range w.compareAll(m) {
		alarm := runtimeapi.Alarm{
			TagKey: o.tag.TagKey, Reason: v1alpha1.ReasonHoldValueMissing,
			Priority: string(v1alpha1.AlarmHigh), Response: differenceResponse,
		}
		switch {
		case c.state == differs && c.reason == runtimeapi.ReasonNotKept:
			alarm.Message = "hold value not kept: " + c.message
		case c.state == differs:
			alarm.Message = "hold value not accepted: " + c.reason
		case c.lapsed && c.state != unreachable:
			alarm.Reason = v1alpha1.ReasonRefreshFailed
			alarm.Message = "hold value not refreshed: " + lapseCause(o.tag.RefreshPeriod())
			alarm.Response = holdRefreshResponse
		default:
			o.alarmSince = time.Time{}
			continue
		}
		o.alarmSince = cmp.Or(o.alarmSince, w.options.Clock.Now())
		alarm.Since = o.alarmSince
		all = append(all, alarm)
	}
	return all
}
