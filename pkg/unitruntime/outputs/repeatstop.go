package outputs

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// A device can miss or ignore its stop commands. This file repeats the stop sequence for such devices. Unlike an ordinary sequence, a
// repetition goes on after a failure. Package stop decides when the commands are due again.
//
// There are two senders, because a sequence has an order: the Unit's stop repeats the steps for all its due devices together, and each
// pending stop repeats them only for its own device.

// repeatStopCommands runs the stop sequence for the devices whose commands are due. It leaves out the busy devices, which are part of
// another stop.Repetition. It returns false if no commands were due, or if m is outdated.
func (o *Outputs) repeatStopCommands(ctx context.Context, m *mode, busy map[string]bool) bool {
	var r *stop.Repetition
	o.locked(func() {
		o.assessStop(o.now())
		if len(o.stop.due) > 0 && o.current.epoch == m.epoch {
			r = o.stop.attempt.BeginRepetition(m.stopSteps(m.goal), o.stop.due, busy, m.config.Logic.TimeToStop(), o.now())
		}
		if r != nil && !m.resistsStop() {
			r.SkipServedWaits()
		}
	})
	if r != nil {
		o.repeat(ctx, m, r)
	}
	return r != nil
}

// sendPendingStops sends the commands of the pending stops when they are due, until ctx ends. Each device has its own goroutine.
func (o *Outputs) sendPendingStops(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	due, cancel := o.pendingStops.Subscribe()
	defer cancel()
	for wakeup.Wait(ctx, o.options.Clock, idleWait, due) {
		o.locked(func() {
			for _, w := range o.current.sortedWriters {
				if !w.stop.CommandsDue() {
					continue
				}
				m := new(o.current)
				m.epoch = w.pendingEpoch
				r := w.stop.BeginRepetition(m.stopSteps(m.goal))
				if !m.resistsStop() {
					r.SkipServedWaits()
				}
				running.Go(func() {
					ctx, cancel := m.bind(ctx)
					defer cancel()
					o.repeat(ctx, m, r)
				})
			}
		})
	}
}

// resistsStop reports whether an Output resists its safe value. The waits of a retry may then be for that Output. The caller holds the
// lock.
func (m *mode) resistsStop() bool {
	for w, p := range m.points() {
		if w.stop.State() != schedule.Released && p.ResistsStop() {
			return true
		}
	}
	return false
}

func (o *Outputs) repeat(ctx context.Context, m *mode, r *stop.Repetition) {
	o.sendStopCommands(ctx, m, *r)
	o.locked(func() { r.End(o.now()) })
}

// sendStopCommands runs the waits of r.Steps, and the Commands for the devices in r.Modules. It skips the steps that write Outputs,
// because the safe values are enforced separately. It goes on after a wait has timed out.
//
// After a failed command, the same device gets no further command in this attempt. The commands may depend on each other: if "command code
// = stop" has failed, "execute" would execute the previous code.
func (o *Outputs) sendStopCommands(ctx context.Context, m *mode, r stop.Repetition) {
	waits, cancel := o.limitWaits(ctx, m, r.FirstRun)
	defer cancel()
	steps := r.Steps
	due := maps.Clone(r.Modules)
	withheld := withheldEvents{}
	var others sync.WaitGroup
	defer others.Wait()
	for i, step := range steps {
		if len(due) == 0 || ctx.Err() != nil {
			break
		}
		if step.Write == nil {
			o.waitInRepetition(ctx, m, r, due, func() { _ = o.waitStep(waits, step.Step, true /* forHold */) })
			continue
		}
		if !step.IsCommand || !due[step.Module] {
			continue
		}
		endSplit := o.splitAtShutdown(ctx, m, r, steps[i:], due, &others)
		var result delivery.Result
		if r.Refused[step.Module] {
			result = o.retryStopCommand(ctx, m, step.Step, step.Module, withheld)
		} else {
			result = o.sendStopCommand(ctx, m, step.Step, o.recordEvent)
			o.options.Log.Info("Stop command", "tag", step.Write.Tag, "value", step.Write.Value, "outcome", result.Outcome())
		}
		if split := endSplit(); split {
			due = map[string]bool{step.Module: true}
		}
		// The attempt for a device ends with its first failure or its last command.
		if result.Response != delivery.Accepted || steps.LastCommand(step.Module) == i {
			o.locked(func() { r.Record(step.Module, result, o.now()) })
			delete(due, step.Module)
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
func (o *Outputs) waitInRepetition(ctx context.Context, m *mode, r stop.Repetition, due map[string]bool, wait func()) {
	if !r.FirstRun || !m.stopsWithRunOn() {
		wait()
		return
	}
	busy := maps.Clone(due)
	maps.Copy(busy, r.Busy)
	untilEnd, end := context.WithCancel(context.Background())
	go func() {
		defer end()
		wait()
	}()
	for wakeup.Wait(untilEnd, o.options.Clock, tick, nil) {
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
	unbind := context.AfterFunc(o.waits, cancel)
	return ctx, func() {
		unbind()
		cancel()
	}
}

// splitAtShutdown keeps an unresponsive device from delaying the stop commands of the others beyond runtimeapi.StopLimit. The caller is
// about to send the Command of steps[0]. If that limit passes before it calls end, each other due device gets its remaining commands in a
// goroutine of running, and end returns true.
func (o *Outputs) splitAtShutdown(
	ctx context.Context, m *mode, r stop.Repetition, steps permit.Steps, due map[string]bool, running *sync.WaitGroup,
) (end func() (split bool)) {
	current := steps[0].Module
	others := slices.DeleteFunc(slices.Collect(maps.Keys(due)), func(module string) bool { return module == current })
	started := make(chan struct{})
	prevent := context.AfterFunc(o.waits, func() {
		defer close(started)
		for _, module := range others {
			part := r
			part.Steps = steps
			part.Modules = map[string]bool{module: true}
			// The waits are over, so no part runs on.
			part.FirstRun = false
			running.Go(func() { o.sendStopCommands(ctx, m, part) })
		}
	})
	return func() bool {
		if prevent() {
			return false
		}
		<-started
		return true
	}
}
