package outputs

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// pulse is a command that a step has set, and that a later step sets back.
type pulse struct {
	// end is that later step.
	end v1alpha1.Step
	// goalNumber is that of the goal in which this runtime began it, or 0.
	goalNumber int
	delivery
}

// pulseOf returns the pulse that remaining[0] begins, or nil. That step must write a command.
func pulseOf(remaining []v1alpha1.Step) *pulse {
	first := remaining[0].Write
	if effective.EndsPulse(first.Value) {
		return nil
	}
	for _, step := range remaining[1:] {
		if step.Write != nil && step.Write.Tag == first.Tag && effective.EndsPulse(step.Write.Value) {
			return &pulse{end: step, delivery: delivery{owed: true, needed: true}}
		}
	}
	return nil
}

// recordPulse records whether remaining[0], which writes a command, has begun or ended a pulse.
func (s *stops) recordPulse(m controlMode, remaining []v1alpha1.Step, result writeResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tag := remaining[0].Write.Tag
	switch begun := pulseOf(remaining); {
	case begun != nil && (result.response == accepted || result.response == unanswered):
		begun.goalNumber = m.goalNumber
		s.pulses[tag] = begun
	case result.response == accepted:
		delete(s.pulses, tag)
	}
}

// assumePulses assumes that a previous runtime has begun each pulse. The caller holds the lock.
func (s *stops) assumePulses(m controlMode, p *plan) {
	for _, name := range v1alpha1.SequenceNames() {
		steps := p.config.Logic.Sequences.Steps(name)
		for i, module := range commandedModules(p.config, steps) {
			if module == "" || m.skipped[runtimeapi.ParseTagKey(steps[i].Write.Tag)] || (s.round.late && p.outOfService(module)) {
				continue
			}
			if begun := pulseOf(steps[i:]); begun != nil {
				s.pulses[steps[i].Write.Tag] = begun
			}
		}
	}
}

// openPulses reports whether a pulse has not ended, and describes those that cannot be ended. The caller holds the lock.
func (s *stops) openPulses(p *plan) (open bool, stuck []string) {
	for _, tag := range slices.Sorted(maps.Keys(s.pulses)) {
		_, d, _ := p.source(tag)
		if d != nil && d.OutOfService() {
			continue
		}
		open = true
		if begun := s.pulses[tag]; begun.undeliverable(isLost(d)) {
			stuck = append(stuck, fmt.Sprintf("the pulse of %s has not ended (%s)", tag, begun.failure.reason))
		}
	}
	return open, stuck
}

// duePulses returns the pulses whose end is due, and whether any pulse is open. It forgets those whose tag is no longer a command.
func (s *stops) duePulses(p *plan) (due []*pulse, open bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tag := range slices.Sorted(maps.Keys(s.pulses)) {
		t := p.config.Tag(runtimeapi.ParseTagKey(tag))
		if t == nil || t.HoldValue != nil {
			delete(s.pulses, tag)
			continue
		}
		s.pulses[tag].recordRecovery(p.devices[t.IOModule])
		now := situation{now: s.options.Clock.Now(), lost: isLost(p.devices[t.IOModule]), outOfService: p.outOfService(t.IOModule)}
		if s.pulses[tag].due(now) {
			due = append(due, s.pulses[tag])
		}
	}
	return due, len(s.pulses) > 0
}

// recordEnd records an attempt to end a pulse.
func (s *stops) recordEnd(m controlMode, p *plan, begun *pulse, result writeResult) {
	defer s.options.Changes.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	begun.record(s.options.Clock.Now(), 0, result)
	t := p.config.Tag(runtimeapi.ParseTagKey(begun.end.Write.Tag))
	if result.response != accepted || begun.goalNumber == m.goalNumber || s.round == nil || t == nil {
		return
	}
	// A start button that was still pressed may have undone the stop commands.
	if d := s.round.deliveries[t.IOModule]; d != nil && !p.outOfService(t.IOModule) {
		d.owed = true
		d.next = 0
	}
}

// endPulses tries to end the pulses that are due. It reports whether any pulse was open.
func (o *Outputs) endPulses(ctx context.Context, m controlMode) bool {
	p := o.plan.Load()
	due, open := o.stops.duePulses(p)
	for _, begun := range due {
		result := o.writeStep(ctx, m, v1alpha1.SequenceHold, []v1alpha1.Step{begun.end})
		if ctx.Err() != nil {
			break
		}
		o.stops.recordEnd(m, p, begun, result)
	}
	return open
}
