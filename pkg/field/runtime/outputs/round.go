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

// commandedModules returns, for each step, the device that gets a command from it, or "".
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
func (m controlMode) commandsEquipment() bool {
	return stopPlan{modules: commandedModules(m.config, m.stepsOf(v1alpha1.SequenceHold))}.hasCommands()
}

// stopPlan has the stop commands of a goal. It does not change.
type stopPlan struct {
	// steps are those of the stop sequence.
	steps []v1alpha1.Step
	// modules and addresses have, for each step, where its command goes, or "".
	modules, addresses []string
	// skipped are the IOModules that get no commands, because one of their outputs belongs to another Unit.
	skipped []string
}

func stopPlanOf(m controlMode, c *config.Config) stopPlan {
	p := stopPlan{steps: c.Logic.Sequences.Steps(stopSequence(m.goal))}
	p.modules = commandedModules(c, p.steps)
	p.addresses = make([]string, len(p.steps))
	for i, module := range p.modules {
		if module == "" {
			continue
		}
		key := runtimeapi.ParseTagKey(p.steps[i].Write.Tag)
		p.addresses[i] = c.Tag(key).Address
		if m.skipped[key] {
			p.skipped = append(p.skipped, module)
		}
	}
	for i, module := range p.modules {
		if slices.Contains(p.skipped, module) {
			p.modules[i] = ""
		}
	}
	return p
}

func (p stopPlan) hasCommands() bool {
	return slices.ContainsFunc(p.modules, func(module string) bool { return module != "" })
}

func (p stopPlan) equal(other stopPlan) bool {
	sameStep := func(a, b v1alpha1.Step) bool { return a.Describe() == b.Describe() }
	sameTargets := slices.Equal(p.modules, other.modules) && slices.Equal(p.addresses, other.addresses)
	return sameTargets && slices.Equal(p.skipped, other.skipped) && slices.EqualFunc(p.steps, other.steps, sameStep)
}

// cutsPulse reports whether a pulse of a device has begun before the step with an index, and has not ended.
func (p stopPlan) cutsPulse(module string, index int) bool {
	for i := range index {
		if p.modules[i] == module && pulseOf(p.steps[i:]) != nil && pulseOf(p.steps[i:index]) == nil {
			return true
		}
	}
	return false
}

// round is the work to make safeWhen true for one goal. It begins at the end of the goal's sequence, or with a repeated command.
type round struct {
	stopPlan
	goalNumber int
	// command and revision are from the desired state that began the round.
	command  string
	revision int64
	// deliveries has the commanded devices by the name of their IOModule.
	deliveries map[string]*delivery

	// since is when the time to stop began. late is true if that time was over before this runtime took over. A command clears it.
	since time.Time
	late  bool
	// continued is true if since is that of the previous round. Users who repeat a command must not postpone the alarm.
	continued bool
	// wroteAt is the time of the last command. Earlier readings do not show its effect.
	wroteAt time.Time
	// responded is true if the equipment has shown since then that it is not safe, or the sequence has waited for it.
	responded bool
	// safeSince is zero unless the equipment is safe. failed is true from when it should be safe until it is.
	safeSince time.Time
	failed    bool
}

// newRound returns a round in which all commands are due.
func newRound(m controlMode, p stopPlan, now time.Time) *round {
	r := &round{
		goalNumber: m.goalNumber, command: m.desired.Command, revision: m.desired.Revision,
		stopPlan: p, deliveries: map[string]*delivery{}, since: now, wroteAt: now,
	}
	for _, module := range p.modules {
		if module != "" {
			r.deliveries[module] = &delivery{owed: true, needed: true, recovered: now}
		}
	}
	return r
}

// edited returns the round with other commands. An edit is not a command: only a false safeWhen makes new ones due.
func (r *round) edited(p stopPlan, now time.Time) *round {
	next := *r
	next.stopPlan = p
	next.deliveries = map[string]*delivery{}
	for _, module := range p.modules {
		if module == "" {
			continue
		}
		d := &delivery{recovered: now}
		if previous := r.deliveries[module]; previous != nil {
			d.owed = previous.owed
			d.needed = previous.needed
		}
		next.deliveries[module] = d
	}
	return &next
}

// creditSequence records what the sequence of the goal has already done.
func (r *round) creditSequence(m controlMode, c *config.Config, now time.Time) {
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
		case !r.cutsPulse(module, done):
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
	if d.answers == 0 && result.response == accepted && !r.continued {
		r.since = now
	}
	d.record(now, index, result)
}
