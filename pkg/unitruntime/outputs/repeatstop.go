package outputs

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// A device can miss or ignore its stop commands. This file repeats the stop sequence for such devices. Unlike an ordinary sequence, a
// repetition goes on after a failure. The stop attempt decides when the commands are due again.

// repeatStopCommands runs the stop sequence for the devices whose commands are due. It leaves out the busy devices, which are part of
// another repetition. It returns false if no commands were due.
func (o *Outputs) repeatStopCommands(ctx context.Context, m *mode, busy map[string]bool) bool {
	a, next := o.beginRepetition(m, busy)
	if a == nil {
		return false
	}
	o.sendStopCommands(ctx, m, next)
	o.locked(func() { a.endRepetition(m.config.Logic.Sequences.StopSteps(m.goal), o.now()) })
	return true
}

// beginRepetition returns the current stop attempt, and the repetition that it begins there. The attempt is nil if no commands are due, or
// if m is outdated.
func (o *Outputs) beginRepetition(m *mode, busy map[string]bool) (*stopAttempt, repetition) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.assessStop(o.now())
	a := o.stop.attempt
	due := maps.Clone(o.stop.due)
	if busy != nil {
		// The run-on is not over, so a false safeWhen is no reason to repeat accepted commands.
		maps.DeleteFunc(due, func(module string, _ bool) bool { return busy[module] || a.deliveries[module].Delivered() })
	}
	if len(due) == 0 || o.current.epoch != m.epoch {
		return nil, repetition{}
	}
	r := repetition{modules: map[string]bool{}, refused: map[string]bool{}, busy: busy, record: a.record}
	// If this runtime took over a finished stop (lateTakeover), the first run was the previous runtime's.
	r.firstRun = !a.sequenceRan && !a.lateTakeover
	resumeAt := a.beginRepetition(m.config.Logic.TimeToStop(), o.now())
	steps := m.config.Logic.Sequences.StopSteps(m.goal)
	for module := range due {
		// A retry must begin with the device's first command. If the sequence resumes after that, the retry gets its own repetition.
		if d := a.deliveries[module]; d.Pending || resumeAt == 0 || m.firstCommand(steps, module) >= resumeAt {
			r.modules[module] = true
			r.refused[module] = d.RetriesRefusal()
			d.Begin()
		}
	}
	r.steps = m.stepsToRepeat(resumeAt, r.modules)
	r.skipServedWaits(m)
	return a, r
}

// stepsToRepeat returns the stop steps from the index resumeAt, where the last attempt has failed. It returns all stop steps if a due
// device would otherwise get none of its commands.
func (m *mode) stepsToRepeat(resumeAt int, due map[string]bool) []v1alpha1.Step {
	steps := m.config.Logic.Sequences.StopSteps(m.goal)
	for module := range due {
		if m.lastCommand(steps, module) < resumeAt {
			return steps
		}
	}
	return steps[min(resumeAt, len(steps)):]
}

// repetition is one run of the stop sequence, only for the devices whose commands are due.
type repetition struct {
	steps   []v1alpha1.Step
	modules map[string]bool
	// refused is true for the devices that get a retry because they have refused their last attempt.
	refused map[string]bool
	// busy has the devices that an outer repetition still has to stop. It is nil outside the waits of a run-on.
	busy map[string]bool
	// firstRun is true if the sequence has not run before. Only then do long waits (a run-on, such as cooling) get their full time.
	firstRun bool
	// record gets the result of each device, with the lock held.
	record func(module string, result delivery.Result, now time.Time)
}

// skipServedWaits lets a retry of refusals begin with its first command, because the refused attempts have already waited for the steps
// before it. The waits stay while an Output resists its safe value, because they may be for that Output. The caller holds the lock.
func (r *repetition) skipServedWaits(m *mode) {
	for w, p := range m.points() {
		if w.service.state != schedule.Released && p.ResistsStop() {
			return
		}
	}
	first := len(r.steps)
	for module := range r.modules {
		if !r.refused[module] {
			return
		}
		first = min(first, m.firstCommand(r.steps, module))
	}
	r.steps = r.steps[max(first, 0):]
}

// sendStopCommands runs the waits of r.steps, and the Commands for the devices in r.modules. It skips the steps that write Outputs,
// because the safe values are enforced separately. It goes on after a wait has timed out.
//
// After a failed command, the same device gets no further command in this attempt. The commands may depend on each other: if "command code
// = stop" has failed, "execute" would execute the previous code.
func (o *Outputs) sendStopCommands(ctx context.Context, m *mode, r repetition) {
	waits, cancel := o.limitWaits(ctx, m, r.firstRun)
	defer cancel()
	steps := r.steps
	due := maps.Clone(r.modules)
	withheld := withheldEvents{}
	var others sync.WaitGroup
	defer others.Wait()
	for i := range steps {
		if len(due) == 0 || ctx.Err() != nil {
			break
		}
		if steps[i].Write == nil {
			o.waitInRepetition(ctx, m, r, due, func() { _ = o.waitStep(waits, &steps[i], true /* forHold */) })
			continue
		}
		t := permit.CommandOf(m.config, steps[i])
		if t == nil || !due[t.IOModule] {
			continue
		}
		endSplit := o.splitAtShutdown(ctx, m, r, steps[i:], due, &others)
		var result delivery.Result
		if r.refused[t.IOModule] {
			result = o.retryStopCommand(ctx, m, &steps[i], t.IOModule, withheld)
		} else {
			result = o.sendStopCommand(ctx, m, &steps[i], o.recordEvent)
			o.options.Log.Info("Stop command", "tag", t.Path(), "value", steps[i].Write.Value, "outcome", result.Outcome())
		}
		if split := endSplit(); split {
			due = map[string]bool{t.IOModule: true}
		}
		// The attempt for a device ends with its first failure or its last command.
		if result.Response != delivery.Accepted || m.lastCommand(steps, t.IOModule) == i {
			o.locked(func() { r.record(t.IOModule, result, o.now()) })
			delete(due, t.IOModule)
		}
	}
	o.recordWithheld(withheld)
}

func (o *Outputs) sendStopCommand(ctx context.Context, m *mode, step *v1alpha1.Step, record func(runtimeapi.Event)) delivery.Result {
	event := runtimeapi.Event{Type: v1alpha1.RecordStop, Action: v1alpha1.ActionCommand}
	return o.writeStep(ctx, m.epoch, v1alpha1.SequenceStop, step, event, record)
}

// withheldEvents has the events of each device's retry after a refusal. They enter the journal and the log unless it refuses again.
type withheldEvents map[string][]runtimeapi.Event

// retryStopCommand sends a command to a device that has refused its last attempt.
func (o *Outputs) retryStopCommand(ctx context.Context, m *mode, step *v1alpha1.Step, module string, w withheldEvents) delivery.Result {
	result := o.sendStopCommand(ctx, m, step, func(e runtimeapi.Event) { w[module] = append(w[module], e) })
	if result.Response == delivery.Refused {
		delete(w, module)
	}
	return result
}

func (o *Outputs) recordWithheld(withheld withheldEvents) {
	for _, events := range withheld {
		for _, event := range events {
			o.options.Log.Info("Stop command after a refusal", "tag", event.Subject, "outcome", event.Outcome)
			o.recordEvent(event)
		}
	}
}

// waitInRepetition calls wait. A run-on can take minutes, so the devices that do not wait for it get their retries meanwhile: a burner
// that has refused its stop must not wait until its fan has stopped. due has the devices that get commands after the wait.
func (o *Outputs) waitInRepetition(ctx context.Context, m *mode, r repetition, due map[string]bool, wait func()) {
	if !r.firstRun || !m.stopsWithRunOn() {
		wait()
		return
	}
	busy := maps.Clone(due)
	maps.Copy(busy, r.busy)
	untilEnd, end := context.WithCancel(context.Background())
	go func() {
		defer end()
		wait()
	}()
	for notify.Wait(untilEnd, o.options.Clock, tick, nil) {
		o.repeatStopCommands(ctx, m, busy)
	}
}

// stopsWithRunOn reports whether the stop sequence of the goal can take longer than MaxStopTime.
func (m *mode) stopsWithRunOn() bool {
	// Hold, stop and abort repeat their own steps. After a completion, the steps of stop are repeated.
	sequence := v1alpha1.SequenceStop
	if m.goal.Stops() {
		sequence = m.goal
	}
	return m.duration(sequence) > physicalrules.MaxStopTime
}

// limitWaits returns the context for the waits between stop commands. Long waits, such as minutes of cooling, get their full time only in
// the first run of the sequence. In a repetition they end after MaxStopTime. A shutdown of the process also ends them.
func (o *Outputs) limitWaits(ctx context.Context, m *mode, firstRun bool) (context.Context, context.CancelFunc) {
	// idleWait (one hour) stands for no limit.
	limit := idleWait
	if !firstRun && m.stopsWithRunOn() {
		limit = physicalrules.MaxStopTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	stop := context.AfterFunc(o.waits, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}
