package outputs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/shortlist"
)

const notSafeResponse = "Make the equipment safe locally, then repeat the command"

// stops compares safeWhen with the readings, and decides which stop commands are due.
type stops struct {
	options *Options

	mu    sync.Mutex
	round *round
	// alarm is set from when the equipment fails to stop until it is safe. Neither a repeated command nor a further one ends it.
	alarm *runtimeapi.Alarm
	// pulses has the pulses that may have begun and not ended, by the path of their tag.
	pulses map[string]*pulse
}

// assessment is the result of assess.
type assessment struct {
	// equipment is nil if the Unit does not hold, or has nothing to report. alarm may be nil.
	equipment *runtimeapi.Equipment
	alarm     *runtimeapi.Alarm
	round     *round
	// due has the index of the first step for each module whose commands are due.
	due map[string]int
	// readAfter is the time from which readings of safeWhen count.
	readAfter time.Time
}

// summary is the state of several conditions of safeWhen.
type summary struct {
	// met is true if all are met. contradicted is true if one is known not to be.
	met, contradicted bool
	// readAt is the time of the oldest reading.
	readAt   time.Time
	messages []string
	// firstUnmet is the tag of the first condition that is not met.
	firstUnmet runtimeapi.TagKey
}

func summarize(feedback []conditions.Feedback) summary {
	s := summary{met: true}
	for i, f := range feedback {
		if i == 0 || f.ReadAt.Before(s.readAt) {
			s.readAt = f.ReadAt
		}
		if !f.Met {
			s.met = false
			s.contradicted = s.contradicted || f.False || f.Blind
			s.messages = append(s.messages, f.Message)
			s.firstUnmet = cmp.Or(s.firstUnmet, f.Tag)
		}
	}
	return s
}

// assess compares the goal with what is observed now. Reports, alarms and the loop all call it, so a claim expires even if the loop hangs.
func (s *stops) assess(m mandate, p *plan) assessment {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.round != nil && m.goalNumber < s.round.goalNumber {
		// The caller's mandate is outdated.
		return assessment{alarm: s.alarm, equipment: &runtimeapi.Equipment{State: runtimeapi.EquipmentPending}}
	}
	steps := p.config.Logic.Sequences.Steps(stopSequence(m.goal))
	modules, skipped := ownCommands(m, steps, commandedModules(p.config, steps))
	commands := slices.ContainsFunc(modules, func(module string) bool { return module != "" })
	if !m.goal.EndsWithHoldValues() {
		s.alarm = nil
		return assessment{}
	}
	if m.holds() && !m.due && m.isWriter(s.options.PodUID) && p.config.Hash != "" {
		s.follow(m, p, steps, modules)
		if commands || len(p.config.Logic.SafeWhen) > 0 || len(s.pulses) > 0 {
			return s.compare(p, skipped)
		}
	} else if commands || len(p.config.Logic.SafeWhen) > 0 {
		return assessment{alarm: s.alarm, equipment: &runtimeapi.Equipment{State: runtimeapi.EquipmentPending}}
	}
	s.alarm = nil
	return assessment{}
}

// ownCommands removes the modules that have a command which belongs to another Unit, and returns them too.
func ownCommands(m mandate, steps []v1alpha1.Step, modules []string) (own, skipped []string) {
	for i, module := range modules {
		if module != "" && m.skipped[runtimeapi.ParseTagKey(steps[i].Write.Tag)] {
			skipped = append(skipped, module)
		}
	}
	own = slices.Clone(modules)
	for i, module := range own {
		if slices.Contains(skipped, module) {
			own[i] = ""
		}
	}
	return own, skipped
}

// follow begins a round for a new goal, a repeated command, or other steps.
func (s *stops) follow(m mandate, p *plan, steps []v1alpha1.Step, modules []string) {
	former := s.round
	if former != nil && (former.continues(m, steps, modules) || m.order.Revision < former.revision) {
		return
	}
	now := s.options.Clock.Now()
	s.round = newRound(m, steps, modules, now)
	for _, open := range s.pulses {
		open.delivery = delivery{owed: true, needed: true}
	}
	if former != nil && former.goalNumber == m.goalNumber {
		return
	}
	s.round.creditSequence(m, p.config, now)
	s.round.late = m.arrivedLate()
	if m.inherited() {
		s.assumePulses(m, p)
	}
	for module, d := range s.round.deliveries {
		if s.round.late && p.outOfService(module) {
			// A new runtime must not surprise people who work on a device.
			d.owed = false
		}
	}
}

// compare judges the present round. skipped are the modules whose commands belong to another Unit.
func (s *stops) compare(p *plan, skipped []string) assessment {
	r := s.round
	now := s.options.Clock.Now()
	feedback := s.options.Conditions.Feedback()
	unsupervised, supervised := s.splitFeedback(p, feedback, skipped)
	shown := summarize(supervised)
	if len(supervised) == 0 {
		shown.readAt = r.readAfter()
	}

	var owed bool
	var failures []string
	for _, module := range slices.Sorted(maps.Keys(r.deliveries)) {
		d := r.deliveries[module]
		owed = owed || d.owed
		if p.outOfService(module) {
			continue
		}
		if d.undeliverable(isLost(p.devices[module])) && (!shown.met || len(feedback) == 0) {
			failures = append(failures, fmt.Sprintf("%s does not take its stop command (%s)", module, d.failure.reason))
		}
	}
	open, stuck := s.openPulses(p)
	failures = append(failures, stuck...)
	r.responded = r.responded || shown.contradicted
	timeOver := !owed && now.Sub(r.since) >= p.config.Logic.TimeToStop()

	switch wasSafe := !r.safeSince.IsZero(); {
	case len(failures) > 0, !shown.met && (wasSafe || timeOver || (r.late && shown.contradicted)):
		r.safeSince = time.Time{}
		r.failed = true
		s.raiseAlarm(shown.firstUnmet, now)
	case wasSafe:
	case shown.met && !shown.readAt.Before(r.readAfter()) && !owed && !open:
		r.safeSince = now
		r.failed = false
		s.alarm = nil
	}

	result := assessment{alarm: s.alarm, round: r, readAfter: r.readAfter()}
	// A late runtime looks first. After its command, it could not tell equipment that has failed to stop from equipment that responds.
	if !r.late || shown.contradicted || !shown.readAt.IsZero() {
		result.due = r.dueCommands(p, situation{now: now, safe: shown.met, unsafe: shown.contradicted || timeOver})
	}
	result.equipment = &runtimeapi.Equipment{State: runtimeapi.EquipmentSafe}
	switch others := summarize(unsupervised); {
	case r.failed:
		result.equipment = equipment(runtimeapi.EquipmentNotSafe, append(shown.messages, failures...))
	case r.safeSince.IsZero(), !others.met && !timeOver && !r.late && len(skipped) == 0:
		result.equipment = equipment(runtimeapi.EquipmentPending, summarize(feedback).messages)
	case !others.met:
		result.equipment = equipment(runtimeapi.EquipmentUnsupervised, others.messages)
	case len(feedback) == 0 && len(r.deliveries) > 0:
		result.equipment = equipment(runtimeapi.EquipmentUnsupervised, []string{"the Unit has stop commands, but no safeWhen"})
	}
	return result
}

func equipment(state runtimeapi.EquipmentState, messages []string) *runtimeapi.Equipment {
	return &runtimeapi.Equipment{State: state, Message: shortlist.Join(messages, 4)}
}

// splitFeedback separates the conditions that people may make false on purpose: those of a device that is out of service or belongs to
// another Unit. A sensor on a device of its own may show the work on any such device.
func (s *stops) splitFeedback(p *plan, all []conditions.Feedback, skipped []string) (unsupervised, supervised []conditions.Feedback) {
	released := func(module string) bool { return p.outOfService(module) || slices.Contains(skipped, module) }
	actuators := slices.Concat(skipped, slices.Collect(maps.Keys(s.round.deliveries)), p.held)
	anyReleased := slices.ContainsFunc(actuators, released)
	for _, f := range all {
		module := ""
		if f.Device != nil {
			module = f.Device.Module().Name
		}
		if released(module) || (anyReleased && !slices.Contains(actuators, module)) {
			unsupervised = append(unsupervised, f)
		} else {
			supervised = append(supervised, f)
		}
	}
	return unsupervised, supervised
}

// dueCommands records what has happened to each device, and returns assessment.due. s needs no facts about devices.
func (r *round) dueCommands(p *plan, s situation) map[string]int {
	due := map[string]int{}
	s.timeToStop = p.config.Logic.TimeToStop()
	for module, d := range r.deliveries {
		device := p.devices[module]
		if device != nil {
			d.recordRecovery(device.RecoveredFrom())
			d.recordRecovery(device.ResumedAt())
		}
		if !r.safeSince.IsZero() {
			d.recordSafe(s.now.Sub(r.safeSince))
		}
		s.lost = isLost(device)
		s.outOfService = p.outOfService(module)
		if d.due(s) {
			due[module] = d.next
		}
	}
	return due
}

// raiseAlarm begins the alarm, unless it has begun. Without a tag of safeWhen, it names that of a pulse or a command.
func (s *stops) raiseAlarm(tag runtimeapi.TagKey, now time.Time) {
	if s.alarm != nil {
		return
	}
	paths := slices.Sorted(maps.Keys(s.pulses))
	for i, module := range s.round.modules {
		if module != "" {
			paths = append(paths, s.round.steps[i].Write.Tag)
		}
	}
	s.alarm = &runtimeapi.Alarm{
		TagKey: cmp.Or(tag, runtimeapi.ParseTagKey(cmp.Or(paths...))), Message: "the equipment is not in its safe state",
		Priority: string(v1alpha1.AlarmHigh), Response: notSafeResponse, Since: now,
	}
}

// hasFailed reports whether the equipment has failed to stop, and a module takes part in stopping it.
func (s *stops) hasFailed(module string, hasHoldValues bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.alarm != nil && (hasHoldValues || s.round.deliveries[module] != nil)
}

// record records the end of an attempt for a device.
func (s *stops) record(r *round, module string, index int, result writeResult) {
	defer s.options.Changes.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	r.record(module, index, result, s.options.Clock.Now())
}

func (p *plan) outOfService(module string) bool {
	return p.devices[module] != nil && p.devices[module].OutOfService()
}

// isLost reports whether the reader has lost a device. The device may be nil.
func isLost(d *values.Device) bool { return d == nil || knownLost(d) || d.Exchanged() != nil }
