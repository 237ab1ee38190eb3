package outputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file executes the steps of a Unit's sequences, such as "open the valve, wait until the flow is above 5, start the pump". Steps run
// in two ways:
//   - execute runs a sequence once, and ends at the first failed step.
//   - sendStopCommands repeats the stop sequence for devices that have missed or ignored their commands, and goes on after failures.
//
// Terms:
//   - The mode is a snapshot of what the runtime may do. Its epoch ends when the activity changes, which cancels the running step.
//   - Hold values are the safe values of the Outputs. They are written after each sequence that ends a run.
//   - forHold marks the reads and writes of such a sequence. They have priority, and may use both paths to a device: the direct connection
//     and the probe pod.
//   - A pulse is a Command that is set back after a time, like a push button.

const (
	// An "until" step reads its tags less often the longer it waits. The pause is the time waited so far divided by pollShare, but between
	// minPoll and maxPoll: 100 ms at first, 500 ms after 10 s, and 1 s from 20 s on.
	minPoll   = 100 * time.Millisecond
	maxPoll   = time.Second
	pollShare = 20
)

// runSequences executes each sequence that the mode begins, and the stop commands after it, until ctx ends.
func (o *Outputs) runSequences(ctx context.Context) {
	modeChanged, cancel := o.modes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		m := o.mode()
		during, end := m.bind(ctx)
		// Send nothing until the mode is stored in the state file. Then execute the sequence, or else the stop commands that are due.
		// Sleep if there was nothing to do.
		if m.activity == stepping && m.stored {
			o.execute(during, m)
		} else if !m.stored || !o.repeatStopCommands(during, m) {
			select {
			case <-ctx.Done():
			case <-modeChanged:
			case <-o.commandsDue:
			}
		}
		end()
	}
}

// execute runs the steps of m.execution in order, and records the sequence as Done or Failed. If ctx ends first, it records neither.
func (o *Outputs) execute(ctx context.Context, m *mode) {
	// Wait for canceled writes to end, because a user's value or a step of an interrupted sequence must not arrive after the first step.
	o.await(ctx, DrainTime, o.drained)
	e := m.execution
	if problem := o.recheckPermissive(ctx, m); problem != "" && ctx.Err() == nil {
		o.advance(m.epoch, v1alpha1.SequenceFailed, 0, problem, nil)
		return
	}
	// name selects the rules for the writes in sendStep. A Unit without a complete sequence completes with its stop steps, and these must
	// follow the rules of a stop.
	name := e.Name
	if m.stopping() {
		name = v1alpha1.SequenceStop
	}
	for i := range e.steps {
		step := &e.steps[i]
		number := int32(i + 1)
		if ctx.Err() != nil || !o.advance(m.epoch, v1alpha1.SequenceRunning, number, m.config.DescribeStep(step), nil) {
			return
		}
		var err error
		var written *writeResult
		event := runtimeapi.Event{Type: v1alpha1.RecordStep, Action: string(e.Name), At: o.now()}
		if step.Write != nil {
			written = new(o.writeStep(ctx, m.epoch, name, step, event))
			err = written.stepError()
		} else {
			err = o.waitStep(ctx, step, e.Name.EndsWithHoldValues())
			o.recordStep(ctx, event, step, false, err)
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			o.advance(m.epoch, v1alpha1.SequenceFailed, number, m.config.DescribeStep(step)+": "+err.Error(), written)
			return
		}
	}
	o.advance(m.epoch, v1alpha1.SequenceDone, e.Steps, "", nil)
}

// recheckPermissive repeats the check whether the equipment may start, because the plant may have changed since the server accepted START
// or RESTART. It returns what forbids the start, or "". Other sequences need no check.
func (o *Outputs) recheckPermissive(ctx context.Context, m *mode) string {
	command := v1alpha1.CommandStart
	if m.execution.Name == v1alpha1.SequenceRestart {
		command = v1alpha1.CommandRestart
	} else if m.execution.Name != v1alpha1.SequenceStart {
		return ""
	}
	if !o.await(ctx, setpointWait, func() bool { return !o.current.awaitsSetpoints() }) {
		return fmt.Sprintf("Setpoints were still being written after %s. Write them again", setpointWait)
	}
	var problems []string
	for _, blocker := range o.checkPermissive(ctx, o.mode(), runtimeapi.Check{Command: command}).Blockers {
		problems = append(problems, blocker.Message)
	}
	// Judge the new readings before the first step, because they may complete or hold the run.
	o.latchIfDue()
	return strings.Join(problems, "; ")
}

// repeatStopCommands runs the stop sequence for the devices whose commands are due. It returns false if no commands were due.
func (o *Outputs) repeatStopCommands(ctx context.Context, m *mode) bool {
	// r tracks the commands of the present stop. It stays nil if none are due, or if m is outdated.
	var r *round
	var due map[string]bool
	var first int
	var firstRun bool
	o.locked(func() {
		o.assessStop(o.now())
		if len(o.stop.due) > 0 && o.current.epoch == m.epoch {
			r = o.stop.round
			due = o.stop.due
			// If this runtime took over a finished stop (arrivedLate), the first run was the previous runtime's.
			firstRun = !r.sequenceRan && !r.arrivedLate
			first = r.beginRepetition(m.config.Logic.TimeToStop(), o.now())
		}
	})
	if r == nil {
		return false
	}
	steps := m.config.Logic.Sequences.StopSteps(m.goal)
	// A repetition continues at the step that has failed. Begin at the top instead if that would skip all commands of a due device.
	for module := range due {
		if m.lastCommand(steps, module) < first {
			first = 0
		}
	}
	o.sendStopCommands(ctx, m, stopAttempt{steps: steps[min(first, len(steps)):], modules: due, firstRun: firstRun, record: r.record})
	o.locked(func() { r.endRepetition(steps, o.now()) })
	return true
}

// stopAttempt is one run of a stop sequence for some devices.
type stopAttempt struct {
	steps   []v1alpha1.Step
	modules map[string]bool
	// firstRun is true if the sequence has not run before. Only then do long waits (a run-on, such as cooling) get their full time.
	firstRun bool
	// record gets the result of each device, with the lock held.
	record func(module string, result writeResult, now time.Time)
}

// sendStopCommands runs the waits of a.steps, and the Commands for the devices in a.modules. It skips the steps that write Outputs,
// because the hold values are enforced separately. It goes on after a wait has timed out.
//
// After a failed command, the same device gets no further command in this attempt. The commands may depend on each other: if "command code
// = stop" has failed, "execute" would execute the previous code.
func (o *Outputs) sendStopCommands(ctx context.Context, m *mode, a stopAttempt) {
	waits, cancel := o.limitWaits(ctx, m, a.firstRun)
	defer cancel()
	steps := a.steps
	due := maps.Clone(a.modules)
	for i := range steps {
		if len(due) == 0 || ctx.Err() != nil {
			break
		}
		if steps[i].Write == nil {
			_ = o.waitStep(waits, &steps[i], true)
			continue
		}
		t := m.plan.command(steps[i])
		if t == nil || !due[t.IOModule] {
			continue
		}
		event := runtimeapi.Event{Type: v1alpha1.RecordStop, Action: v1alpha1.ActionCommand}
		result := o.writeStep(ctx, m.epoch, v1alpha1.SequenceStop, &steps[i], event)
		o.options.Log.Info("Stop command", "tag", t.Path(), "value", steps[i].Write.Value, "outcome", result.outcome())
		// The attempt for a device ends with its first failure or its last command.
		if result.response != accepted || m.lastCommand(steps, t.IOModule) == i {
			o.locked(func() { a.record(t.IOModule, result, o.now()) })
			delete(due, t.IOModule)
		}
	}
}

// limitWaits returns the context for the waits between stop commands. Long waits, such as minutes of cooling, get their full time only in
// the first run of the sequence. In a repetition they end after MaxStopTime. A shutdown of the program also ends them.
func (o *Outputs) limitWaits(ctx context.Context, m *mode, firstRun bool) (context.Context, context.CancelFunc) {
	// idleWait (one hour) stands for no limit.
	limit := idleWait
	sequence := v1alpha1.SequenceStop
	if m.goal.Stops() {
		sequence = m.goal
	}
	if !firstRun && m.duration(sequence) > physicalrules.MaxStopTime {
		limit = physicalrules.MaxStopTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	stop := context.AfterFunc(o.waits, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// advance records the progress of the sequence that runs in epoch e. If e has ended, it records nothing and returns false. step counts
// from 1, and is 0 for a failure before the first step. failedWrite is nil unless a write has failed.
func (o *Outputs) advance(e *epoch, phase v1alpha1.SequencePhase, step int32, message string, failedWrite *writeResult) (current bool) {
	var name v1alpha1.SequenceName
	o.update(func(m *mode) {
		current = m.epoch == e
		if current {
			m.execution = m.execution.advanced(phase, step, message, o.now())
			m.execution.failedWrite = failedWrite
			name = m.execution.Name
		}
	})
	if current {
		o.options.Log.Info("Sequence", "name", name, "phase", phase, "step", step, "message", message)
		// Wake the supervision, because the end of a start sequence arms interlocks, and its failure holds the Unit.
		o.options.Conditions.Changes.Notify()
	}
	return current
}

// source returns a tag and its device.
func (p *plan) source(key runtimeapi.TagKey) (*config.Tag, *values.Device, error) {
	t := p.config.Tag(key)
	switch {
	case t == nil:
		return nil, nil, errors.New("the Unit does not have this tag")
	case t.Problem != "":
		return nil, nil, errors.New(t.Problem)
	case p.devices[t.IOModule] == nil:
		return nil, nil, fmt.Errorf("IOModule %s cannot be used", t.IOModule)
	default:
		return t, p.devices[t.IOModule], nil
	}
}

// target returns a tag that steps and users may write, and its device.
func (p *plan) target(key runtimeapi.TagKey) (*config.Tag, *values.Device, error) {
	t, d, err := p.source(key)
	switch {
	case err != nil:
		return nil, nil, err
	case t.Role == v1alpha1.TagRoleWatchdog:
		return nil, nil, errors.New("the tag is a watchdog, which only the runtime writes")
	case !t.Writable():
		return nil, nil, fmt.Errorf("the tag has access %s and no role: it must be an Output, a Setpoint or a Command", t.Access)
	default:
		return t, d, nil
	}
}

// writeStep executes a write step, and records it as an event. If the step begins a pulse, writeStep also waits for the end of the pulse.
func (o *Outputs) writeStep(
	ctx context.Context, e *epoch, sequence v1alpha1.SequenceName, step *v1alpha1.Step, event runtimeapi.Event,
) writeResult {
	m := o.mode()
	// Assume that the write can start equipment (needsLease). sendStep clears the flag if the write can only stop equipment.
	r := &request{kind: kindStep, value: step.Write.Value, epoch: e, forHold: sequence.EndsWithHoldValues(), needsLease: true}
	result := o.sendStep(ctx, m, sequence, step.Write, r)
	if errors.Is(result.err, errOutOfService) && !r.needsLease {
		// Skip the step without an error, so that the other devices still stop in the declared order.
		return writeResult{response: accepted}
	}
	event.At = r.sentAt
	// Record each step of a sequence, but a repeated stop command only if it was sent.
	if result.response != notSent || event.Type == v1alpha1.RecordStep {
		o.recordStep(ctx, event, step, result.uncertain(), result.stepError())
	}
	if result.response != accepted || r.tag.Pulse == 0 {
		return result
	}
	return m.writers[r.tag.IOModule].awaitPulse(ctx, r.tag, r.tag.Pulse+stepTime(m.devices[r.tag.IOModule], m))
}

// sendStep checks the tag and the value of a step, and sends the request r. It sets r.tag, and may clear r.needsLease.
func (o *Outputs) sendStep(ctx context.Context, m *mode, sequence v1alpha1.SequenceName, step *v1alpha1.WriteStep, r *request) writeResult {
	t, d, err := m.target(runtimeapi.ParseTagKey(step.Tag))
	if err != nil {
		return invalid(reasonNotWritable, "%w", err)
	}
	r.tag = t
	// A write that can only stop equipment needs no lease from the server, so that the Unit can also stop without the server.
	if sequence.Stops() {
		if t.Role != v1alpha1.TagRoleCommand && !m.stops(t, step.Value) {
			return invalid(reasonNotWritable, "a stop sequence writes only Commands and hold values")
		}
		r.needsLease = false
	}
	// A complete sequence may also start equipment. Only its hold values and the Commands of the stop sequence need no lease.
	if sequence == v1alpha1.SequenceComplete && m.stops(t, step.Value, v1alpha1.SequenceStop) {
		r.needsLease = false
	}
	during := ctx
	limits, _ := d.KnownRange(t)
	if r.forHold {
		// Limit the time, and do not ask the device for its range. A silent device must not delay the hold values of the others for long.
		var cancel context.CancelFunc
		during, cancel = context.WithTimeout(driver.With(ctx, driver.Options{Hold: true}), stepTime(d, m))
		defer cancel()
	} else {
		limits = d.Range(ctx, t)
	}
	if err := t.CheckRange(step.Value, slices.Concat(t.Limits, limits)); err != nil {
		return invalid(reasonOutOfRange, "%w", err)
	}
	return m.writers[t.IOModule].submit(during, d, r)
}

// awaitPulse waits until the writer has set a pulsed Command back. It returns a failure if the device refuses that write, leaves it
// unanswered twice, or if the limit passes.
func (w *writer) awaitPulse(ctx context.Context, t *config.Tag, limit time.Duration) writeResult {
	var open bool
	var failure outputProblem
	w.await(ctx, limit, func() bool {
		p := w.byKey[t.TagKey]
		open = p != nil && p.pulse != nil
		if open {
			failure = p.pulse.failure
		}
		return !open || p.pulse.undeliverable(false)
	})
	if !open {
		return writeResult{response: accepted}
	}
	return writeResult{notSent, &driver.Error{
		Reason: driver.Reason(cmp.Or(failure.reason, string(driver.ReasonTimeout))), Err: errors.New("the pulse has not ended"),
	}}
}

// stepTime returns how long a step that stops may take: one call on each of the two paths to the device. During a sequence, a lost device
// gets only the minimum, because the hold values of all other devices wait for the end of the sequence.
func stepTime(d *values.Device, m *mode) time.Duration {
	if knownLost(d) && m.executes() {
		return 2 * driver.MinHoldTimeout
	}
	return 2 * d.HoldCallTime(0)
}

// stepError returns why a step has failed, or nil.
func (r writeResult) stepError() error {
	switch {
	case r.response == accepted:
		return nil
	case r.uncertain():
		return fmt.Errorf("the device may or may not have the value (%s)", r.problem().reason)
	default:
		return errors.New(r.problem().message)
	}
}

// waitStep executes a step that is no write.
func (o *Outputs) waitStep(ctx context.Context, step *v1alpha1.Step, forHold bool) error {
	switch {
	case step.Wait != nil:
		notify.Wait(ctx, o.options.Clock, step.Wait.Duration, nil)
		return nil
	case step.Until != nil && step.Until.Timeout != nil:
		return o.untilStep(ctx, step.Until, forHold)
	default:
		return errors.New("set write, wait, or until with a timeout")
	}
}

// untilStep waits until the condition of a step is true. It reads the tags more often than their periods.
func (o *Outputs) untilStep(ctx context.Context, step *v1alpha1.UntilStep, forHold bool) error {
	condition := o.options.Conditions.BeginStep(&step.TagCondition)
	defer condition.End()
	began := o.now()
	ctx, cancel := context.WithTimeout(ctx, step.Timeout.Duration)
	defer cancel()
	for {
		asked := o.now()
		var reads sync.WaitGroup
		for d, tags := range o.mode().byDevice(condition.Tags()) {
			reads.Go(func() {
				if !readNow(ctx, d, tags, forHold) {
					condition.Missed()
				}
			})
		}
		reads.Wait()
		// Pause at least as long as the reads took, so that other requests get half of the line's time.
		pause := max(minPoll, o.options.Clock.Since(asked), min(o.options.Clock.Since(began)/pollShare, maxPoll))
		if end := condition.DelayEnd(); end.After(asked) {
			// Read again when the condition's delay ends. On a slow line, a full pause would move that reading past the timeout.
			pause = min(pause, end.Sub(o.now()))
		}
		// inTime is false after the timeout or a cancellation. A condition that is met at the same moment still counts.
		inTime := notify.Wait(ctx, o.options.Clock, pause, condition.Met())
		select {
		case <-condition.Met():
			return nil
		default:
		}
		if !inTime {
			return errors.New(condition.Observed())
		}
	}
}

// readNow reads tags on the first path that works, and reports whether any did. It returns no values, because the store delivers the
// readings to the conditions and the writers. It does not read from exchanged hardware, or through a driver that hangs (Stalled).
func readNow(ctx context.Context, d *values.Device, tags []*config.Tag, forHold bool) bool {
	if forHold {
		ctx = driver.With(ctx, driver.Options{Hold: true})
	}
	read := func(path driver.Device) error { return d.ReadNow(ctx, path, tags) }
	for _, r := range routesOf(d, forHold) {
		if d.Exchanged() != nil || ctx.Err() != nil {
			return false
		}
		if r == otherRoute && d.OnOtherPath(read) == nil {
			return true
		}
		usable := r == usualRoute && !d.Stalled()
		if usable && read(d.Driver) == nil {
			return true
		}
	}
	return false
}
