package outputs

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// stopSequence returns the sequence that has the stop commands for a goal.
func stopSequence(goal v1alpha1.SequenceName) v1alpha1.SequenceName {
	if goal == v1alpha1.SequenceComplete {
		return v1alpha1.SequenceStop
	}
	return goal
}

// commandedModules returns, for each step, the module that gets a command from it, or "".
func commandedModules(c *config.Config, steps []v1alpha1.Step) []string {
	modules := make([]string, len(steps))
	for i, step := range steps {
		if step.Write == nil {
			continue
		}
		if t := c.Tag(runtimeapi.ParseTagKey(step.Write.Tag)); t != nil && t.HoldValue == nil {
			modules[i] = t.IOModule
		}
	}
	return modules
}

// commandsEquipment reports whether the Unit has stop commands.
func (m mandate) commandsEquipment() bool {
	modules := commandedModules(m.config, m.stepsOf(v1alpha1.SequenceHold))
	return slices.ContainsFunc(modules, func(module string) bool { return module != "" })
}

// round is the pursuit of safeWhen for one goal, from the end of its sequence or from a repeated command.
type round struct {
	goalNumber int
	// command and revision are from the order at the begin.
	command  string
	revision int64
	// steps are those of the stop sequence, and modules is the result of commandedModules. They do not change.
	steps   []v1alpha1.Step
	modules []string
	// deliveries has the commanded devices by the name of their module.
	deliveries map[string]*delivery

	// since is the begin of the time to stop. late is true if that time was over before this runtime came, until a command.
	since time.Time
	late  bool
	// wroteAt is the time of the last command. Earlier readings do not show its effect.
	wroteAt time.Time
	// responded is true if the equipment has shown since then that it is not safe, or the sequence has waited for it.
	responded bool
	// safeSince is zero unless the equipment is safe. failed is true from when it should be safe until it is.
	safeSince time.Time
	failed    bool
}

// newRound returns a round in which all commands are due.
func newRound(m mandate, steps []v1alpha1.Step, modules []string, now time.Time) *round {
	r := &round{
		goalNumber: m.goalNumber, command: m.order.Command, revision: m.order.Revision,
		steps: steps, modules: modules, deliveries: map[string]*delivery{}, since: now, wroteAt: now,
	}
	for _, module := range modules {
		if module != "" {
			r.deliveries[module] = &delivery{owed: true, needed: true, recovered: now}
		}
	}
	return r
}

// continues reports whether the round is still the right one.
func (r *round) continues(m mandate, steps []v1alpha1.Step, modules []string) bool {
	repeated := m.order.Command != "" && m.order.Command != r.command
	sameStep := func(a, b v1alpha1.Step) bool { return a.Describe() == b.Describe() }
	return r.goalNumber == m.goalNumber && !repeated && slices.Equal(r.modules, modules) && slices.EqualFunc(r.steps, steps, sameStep)
}

// creditSequence records what the sequence of the goal has already done.
func (r *round) creditSequence(m mandate, c *config.Config, now time.Time) {
	e := m.execution
	if e == nil || e.goalNumber != m.goalNumber {
		e = &execution{}
	}
	r.responded = e.Phase == v1alpha1.SequenceDone && e.steps[len(e.steps)-1].Write == nil
	if m.goal == v1alpha1.SequenceComplete {
		if !m.inherited() && e.Phase != v1alpha1.SequenceFailed {
			r.creditCompletion(commandedModules(c, e.steps), now)
		}
		return
	}
	if e.Step == 0 || len(e.steps) != len(r.steps) {
		return
	}
	// done is the number of steps that succeeded.
	done := int(e.Step)
	if e.Phase == v1alpha1.SequenceFailed {
		done--
	}
	for module, d := range r.deliveries {
		switch {
		case !slices.Contains(r.modules[done:], module):
			d.record(now, 0, writeResult{response: accepted})
		case e.failedWrite != nil && r.modules[done] == module:
			d.record(now, done, *e.failedWrite)
		case r.steps[done].Until != nil:
			// It has already timed out.
			d.next = done + 1
		default:
			d.next = done
		}
	}
}

// creditCompletion records a complete sequence that has run to its end. Only a false safeWhen makes the stop commands due then.
func (r *round) creditCompletion(commanded []string, now time.Time) {
	for module, d := range r.deliveries {
		*d = delivery{recovered: now}
		if slices.Contains(commanded, module) {
			d.record(now, 0, writeResult{response: accepted})
		}
	}
}

// readAfter returns the time from which a reading can show the safe state. A PLC shows the effect of a command only after its next scan.
func (r *round) readAfter() time.Time {
	if r.responded || len(r.deliveries) == 0 {
		return r.wroteAt
	}
	return r.wroteAt.Add(settleTime)
}

// record records the end of an attempt for a device.
func (r *round) record(module string, index int, result writeResult, now time.Time) {
	d := r.deliveries[module]
	if d.owed || result.response == accepted {
		r.wroteAt = now
		r.responded = r.failed
	}
	if result.response == accepted {
		// The equipment may pass through states that are not safe, such as Stopping.
		r.safeSince = time.Time{}
		r.late = false
	}
	if d.answers == 0 && result.response == accepted {
		r.since = now
	}
	d.record(now, index, result)
}
