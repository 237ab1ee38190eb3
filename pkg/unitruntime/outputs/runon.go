package outputs

import (
	"cmp"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// A run-on is a hold or stop sequence that can take longer than physicalrules.MaxStopTime, for example to cool a heater.
// It delays only the Outputs that it still has to write.

// runOnDelay is how long a run-on delays the other Outputs. It leaves a second for their writes.
const runOnDelay = physicalrules.MaxStopTime - time.Second

// runOn is the state of the Outputs until all hold values are enforced. Its maps are replaced but never changed.
type runOn struct {
	// since is when the first of the present stop sequences began, or zero.
	since time.Time
	// running has the Outputs that a run-on still has to write. They keep their values, and are refreshed.
	running map[runtimeapi.TagKey]bool
	// enforced has the Outputs that no longer wait for the end of the steps.
	enforced map[runtimeapi.TagKey]bool
	// dueAt is when further Outputs are enforced, or zero.
	dueAt time.Time
}

// duration returns the longest time of the waits, timeouts and pulses of a sequence.
func (p *plan) duration(name v1alpha1.SequenceName) time.Duration {
	sequences := p.config.Logic.Sequences
	total := sequences.TotalWait(name)
	for _, step := range sequences.Steps(name) {
		if t := p.command(step); t != nil {
			total += t.Pulse
		}
	}
	return total
}

// runsOn reports whether a run-on delays hold values now.
func (m *mode) runsOn() bool {
	if m.phase() != phaseStopSteps || !m.executes() {
		return false
	}
	return m.execution.duration > physicalrules.MaxStopTime
}

// followRunOn decides which Outputs get their hold values during the steps. The caller holds the lock.
func (t transition) followRunOn() {
	m := t.after
	previous := t.before.runOn
	if m.phase() != phaseStopSteps || m.steppedDown {
		m.runOn = runOn{}
		return
	}
	m.runOn = runOn{since: cmp.Or(previous.since, t.now), enforced: previous.enforced}
	// A sequence that interrupts a run-on must not postpone its hold values.
	interrupts := m.executes() && !previous.dueAt.IsZero()
	if !m.runsOn() && !interrupts {
		return
	}
	// The Outputs that later steps write keep running. All others get their hold values runOnDelay after the first stop sequence began.
	m.runOn.running = m.execution.remainingWrites()
	if end := m.runOn.since.Add(runOnDelay); t.now.Before(end) {
		m.runOn.dueAt = end
	} else {
		m.enforceOtherOutputs()
	}
}

// enforceOtherOutputs makes the hold value of each Output due that the steps no longer write.
func (m *mode) enforceOtherOutputs() {
	enforced := map[runtimeapi.TagKey]bool{}
	for w, p := range m.points() {
		switch key := p.tag.TagKey; {
		case m.runOn.enforced[key]:
			enforced[key] = true
		case p.tag.HoldValue != nil && !m.runOn.running[key]:
			enforced[key] = true
			// The Output is newly enforced. Forget earlier writes and failed attempts, so that its hold value is due at once.
			p.hold = heldOutput{}
			w.hold.paths = paths{}
		}
	}
	m.runOn.enforced = enforced
}

// remainingWrites returns the tags that the current step and the later ones write.
func (e *execution) remainingWrites() map[runtimeapi.TagKey]bool {
	tags := map[runtimeapi.TagKey]bool{}
	for _, step := range e.steps[e.Step-1:] {
		if step.Write != nil {
			tags[runtimeapi.ParseTagKey(step.Write.Tag)] = true
		}
	}
	return tags
}

// superviseRunOn applies the passing of time and new faults to a run-on.
func (o *Outputs) superviseRunOn() {
	m := o.mode()
	now := o.now()
	switch dueAt := m.runOn.dueAt; {
	case m.holdEndsSooner(now) && m.hasFault(o.options.Failed(), now):
		o.options.Log.Info("A fault ends the stop sequence; the hold sequence follows")
		o.update(func(current *mode) {
			if current.epoch == m.epoch {
				current.changeToHoldSteps(now)
			}
		})
	case !dueAt.IsZero() && !now.Before(dueAt):
		// Further hold values are due. An empty update calls followRunOn, which enforces them.
		o.update(func(*mode) {})
	}
}

// holdEndsSooner reports whether the stop sequence runs on, and the whole hold sequence is shorter than the rest of it.
func (m *mode) holdEndsSooner(now time.Time) bool {
	if !m.runsOn() {
		return false
	}
	e := m.execution
	if e.Name != v1alpha1.SequenceStop || len(m.config.Logic.Sequences.Declared(v1alpha1.SequenceHold)) == 0 {
		return false
	}
	return m.duration(v1alpha1.SequenceHold) < e.duration-now.Sub(e.began)
}

// hasFault reports whether an interlock is tripped, or a device has failed since the end of the run.
func (m *mode) hasFault(failed []string, now time.Time) bool {
	inEffect := func(trip v1alpha1.TrippedInterlock) bool { return !m.desired.Bypassed(trip.Name, now) }
	isNew := func(device string) bool { return !slices.Contains(m.failedInRun, device) }
	return slices.ContainsFunc(m.verdict.Tripped, inEffect) || slices.ContainsFunc(failed, isNew)
}

// changeToHoldSteps replaces the stop sequence by the hold sequence, which is the Unit's declared reaction to a fault.
func (m *mode) changeToHoldSteps(now time.Time) {
	m.goalNumber++
	m.begin(v1alpha1.SequenceHold, now)
	// Increase the number again, so that the hold steps do not count as the goal's sequence. Its stop commands then stay due.
	m.goalNumber++
}
