package outputs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

const (
	// A step that waits reads its tag every minPoll at first. The pause grows with the time that it has waited, up to maxPoll.
	minPoll   = 100 * time.Millisecond
	maxPoll   = time.Second
	pollShare = 20
	// firstAttempts is how long a stop sequence waits for the hold values of a hold that has just begun.
	firstAttempts = 3 * time.Second
)

var errNoRecentDesiredState = errors.New("the runtime has no recent desired state from the server")

// runSequences executes each sequence that the gate begins, and the stop commands after it, until ctx ends.
func (o *Outputs) runSequences(ctx context.Context) {
	modeChanged, cancel := o.controlModes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		m := o.controlMode()
		during, end := m.bind(ctx)
		switch {
		case m.permission == allowSteps && m.stored:
			o.execute(during, m)
		case m.due && m.afterHold && m.holds():
			o.awaitHoldValues(during, m)
		default:
			notify.Wait(ctx, o.options.Clock, o.sendDueCommands(during, m), modeChanged)
		}
		end()
	}
}

// awaitHoldValues lets a stop sequence begin when each hold value was tried.
func (o *Outputs) awaitHoldValues(ctx context.Context, m controlMode) {
	o.await(ctx, firstAttempts, func() bool {
		return !slices.ContainsFunc(o.ReportedState().Outstanding, func(w runtimeapi.HoldWrite) bool { return w.Reason == "" })
	})
	o.update(func(current *controlMode) { current.afterHold = current.afterHold && current.epoch != m.epoch })
}

// execute executes the steps of a control mode. Unless ctx ends, it ends the control mode's epoch.
func (o *Outputs) execute(ctx context.Context, m controlMode) {
	// A user's value or a step of an interrupted sequence must not arrive after the first step.
	o.await(ctx, DrainTime, o.drained)
	o.endPulses(ctx, m)
	e := m.execution
	if e.Name == v1alpha1.SequenceStart || e.Name == v1alpha1.SequenceRestart {
		var blockers []string
		for _, blocker := range o.checkPermissive(ctx, m) {
			blockers = append(blockers, blocker.Message)
		}
		// The readings may have completed the run.
		o.latchIfDue()
		if len(blockers) > 0 && ctx.Err() == nil {
			o.advance(m.epoch, v1alpha1.SequenceFailed, 0, strings.Join(blockers, "; "), nil)
			return
		}
	}
	for i := range e.steps {
		step := &e.steps[i]
		number := int32(i + 1)
		if ctx.Err() != nil || !o.advance(m.epoch, v1alpha1.SequenceRunning, number, m.config.DescribeStep(step), nil) {
			return
		}
		var err error
		var written *writeResult
		if step.Write != nil {
			written = new(o.writeStep(ctx, m, e.Name, e.steps[i:]))
			err = written.stepError()
		} else {
			err = o.waitStep(ctx, step, e.Name.EndsWithHoldValues())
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

// advance records the progress of the sequence of an epoch. It returns false if the epoch has ended before. failedWrite may be nil.
func (g *Gate) advance(e *epoch, phase v1alpha1.SequencePhase, step int32, message string, failedWrite *writeResult) (current bool) {
	var status v1alpha1.SequenceStatus
	g.update(func(m *controlMode) {
		if current = m.epoch == e; current {
			m.execution = m.execution.advanced(phase, step, message, g.options.Clock.Now())
			m.execution.failedWrite = failedWrite
			status = m.execution.SequenceStatus
		}
	})
	if current {
		g.options.Log.Info("Sequence", "name", status.Name, "phase", phase, "step", step, "message", message)
		// The end of a start sequence arms interlocks, and its failure holds the Unit.
		g.options.Conditions.Changes.Notify()
	}
	return current
}

// source returns a tag of a step and its device.
func (p *plan) source(name string) (*config.Tag, *values.Device, error) {
	t := p.config.Tag(runtimeapi.ParseTagKey(name))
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

// stepRoutes returns the paths to try. forHold is true if hold values follow the sequence. Only then is the other path used.
func stepRoutes(d *values.Device, forHold bool) []route {
	if forHold {
		return (&paths{}).routes(d)
	}
	return []route{usualRoute}
}

// writeStep executes remaining[0], which must be a write. It tries another path only if the value has certainly not been sent.
func (o *Outputs) writeStep(ctx context.Context, m controlMode, sequence v1alpha1.SequenceName, remaining []v1alpha1.Step) writeResult {
	step := remaining[0].Write
	p := o.plan.Load()
	t, d, err := p.source(step.Tag)
	if err != nil {
		return writeResult{notSent, err}
	}
	if !t.Writable() || t.Watchdog || t.Parameter {
		return invalid(reasonNotWritable, "the tag is read-only, a watchdog or a parameter")
	}
	forHold := sequence.EndsWithHoldValues()
	limits, _ := d.KnownRange(t)
	if forHold {
		// A silent device must not keep the others from their hold values for long.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(driver.ForHold(ctx), stepTime(d, m))
		defer cancel()
	} else {
		limits = d.Range(ctx, t)
		// The first desired state of a server that has just started does not yet confirm the active runtime.
		o.await(ctx, runtimeapi.KeepAlive, func() bool { return o.allowsMotion(sequence) })
	}
	mayMove := !p.onlyStops(sequence, t, step)
	if mayMove && !o.allowsMotion(sequence) {
		return writeResult{notSent, errNoRecentDesiredState}
	}
	if err := checkRange(t, step.Value, slices.Concat(t.Limits, limits)); err != nil {
		return invalid(reasonOutOfRange, "%w", err)
	}
	w := p.writers[t.IOModule]
	var result writeResult
	for _, r := range stepRoutes(d, forHold) {
		result = writeResult{response: notSent}
		result.err = w.onRoute(ctx, d, r, func(path driver.Device) error {
			if err := verify(ctx, d, r, path); err != nil {
				return err
			}
			result = w.write(ctx, target{device: d, path: path, epoch: m.epoch, needsContact: mayMove}, kindStep, t, step.Value)
			return result.err
		})
		if result.response != notSent || ctx.Err() != nil {
			break
		}
	}
	if t.HoldValue == nil {
		o.stops.recordPulse(m, remaining, result)
	}
	return result
}

// stepTime returns how long a step that stops may take on all paths. Hold values wait for a sequence, but not for a repetition.
func stepTime(d *values.Device, m controlMode) time.Duration {
	if knownLost(d) && m.executes() {
		return 2 * driver.MinHoldTimeout
	}
	return 2 * d.HoldCallTime(0)
}

// onlyStops reports whether a step writes a hold value, a stop command or the end of a pulse. Any runtime may send these twice.
func (p *plan) onlyStops(sequence v1alpha1.SequenceName, t *config.Tag, step *v1alpha1.WriteStep) bool {
	switch {
	case !sequence.EndsWithHoldValues():
		return false
	case t.HoldValue != nil:
		return effective.SameValue(step.Value, *t.HoldValue)
	case sequence != v1alpha1.SequenceComplete:
		return true
	default:
		return slices.ContainsFunc(p.config.Logic.Sequences.Steps(v1alpha1.SequenceStop), func(stop v1alpha1.Step) bool {
			return stop.Write != nil && stop.Write.Tag == step.Tag && effective.SameValue(stop.Write.Value, step.Value)
		})
	}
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

// verify returns an error if a write on a route might reach an exchanged device.
func verify(ctx context.Context, d *values.Device, r route, path driver.Device) error {
	if r == usualRoute {
		return d.VerifyRecent(ctx)
	}
	return d.Verify(ctx, path)
}

// allowsMotion reports whether the desired state allows the steps of a sequence that may set equipment in motion.
// A sequence that stops needs only to know that no other runtime has replaced this one. So it also runs during a move or an upgrade.
func (g *Gate) allowsMotion(sequence v1alpha1.SequenceName) bool {
	m := g.controlMode()
	age := g.options.Clock.Since(m.lastContact)
	if sequence.EndsWithHoldValues() {
		return m.fresh && m.desired.IsActiveRuntime(g.options.PodUID, age)
	}
	return m.fresh && m.desired.IsOnlyActiveRuntime(g.options.PodUID, age)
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

// untilStep waits until the condition of a step is true. It reads the tag more often than its period.
func (o *Outputs) untilStep(ctx context.Context, step *v1alpha1.UntilStep, forHold bool) error {
	condition := o.options.Conditions.BeginStep(&step.TagCondition)
	defer condition.End()
	began := o.options.Clock.Now()
	ctx, cancel := context.WithTimeout(ctx, step.Timeout.Duration)
	defer cancel()
	for {
		t, d, err := o.plan.Load().source(step.Tag)
		if err != nil {
			return err
		}
		asked := o.options.Clock.Now()
		if !readNow(ctx, d, []*config.Tag{t}, forHold) {
			condition.Missed()
		}
		// Other requests need the line too.
		pause := max(minPoll, o.options.Clock.Since(asked), min(o.options.Clock.Since(began)/pollShare, maxPoll))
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

// readNow reads tags on the first path that works. The store passes the readings on. It returns false if no path works.
func readNow(ctx context.Context, d *values.Device, tags []*config.Tag, forHold bool) bool {
	if forHold {
		ctx = driver.ForHold(ctx)
	}
	read := func(path driver.Device) error { return d.ReadNow(ctx, path, tags) }
	for _, r := range stepRoutes(d, forHold) {
		if d.Exchanged() != nil || ctx.Err() != nil {
			return false
		}
		if r == otherRoute && d.OnOtherPath(read) == nil {
			return true
		}
		if r == usualRoute && !d.Stalled() && read(d.Driver) == nil {
			return true
		}
	}
	return false
}
