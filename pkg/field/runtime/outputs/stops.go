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
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const notSafeResponse = "Make the equipment safe locally, then repeat the command"

// stops compares safeWhen with the readings, and decides which stop commands are due.
type stops struct {
	options *Options

	mu    sync.Mutex
	round *round
	// alarm is set from when the equipment fails to stop until it is safe. Neither a repeated command nor a new one ends it.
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
	// due has the index of the first step for each device whose commands are due.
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

// assess compares the goal with what is observed now. The reported state, alarms and the loop all use it, so a claim expires even if the
// loop hangs.
func (s *stops) assess(m controlMode, p *plan) assessment {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.round != nil && m.goalNumber < s.round.goalNumber {
		// The caller's control mode is outdated.
		return s.pending()
	}
	if !m.goal.EndsWithHoldValues() {
		s.alarm = nil
		return assessment{}
	}
	commands := stopPlanOf(m, p.config)
	feedback := s.options.Conditions.Feedback()
	// The conditions are those of another config for a moment, and after the program has stopped.
	knowsConfig := p.config.Hash != "" && len(feedback) == len(p.config.Logic.SafeWhen)
	pursues := m.holds() && !m.due && m.isActiveRuntime(s.options.PodUID) && knowsConfig
	if pursues {
		s.follow(m, p, commands)
	}
	switch {
	case !commands.hasCommands() && len(p.config.Logic.SafeWhen) == 0 && len(s.pulses) == 0:
		s.alarm = nil
		return assessment{}
	case pursues:
		return s.compare(p, feedback)
	default:
		return s.pending()
	}
}

func (s *stops) pending() assessment {
	return assessment{alarm: s.alarm, equipment: &runtimeapi.Equipment{State: runtimeapi.EquipmentPending}}
}

// follow begins a round for a new goal or a repeated command, and adapts it to an edit.
func (s *stops) follow(m controlMode, p *plan, commands stopPlan) {
	now := s.options.Clock.Now()
	switch previous := s.round; {
	case previous == nil || previous.goalNumber != m.goalNumber:
		s.begin(m, commands, now)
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
	case m.desired.Revision < previous.revision:
	case m.desired.Command != "" && m.desired.Command != previous.command:
		s.begin(m, commands, now)
		if previous.safeSince.IsZero() && !previous.failed {
			s.round.since = previous.since
			s.round.continued = true
		}
	case !previous.equal(commands):
		s.round = previous.edited(commands, now)
	}
}

func (s *stops) begin(m controlMode, commands stopPlan, now time.Time) {
	s.round = newRound(m, commands, now)
	for _, open := range s.pulses {
		open.delivery = delivery{owed: true, needed: true}
	}
}

// compare compares the present round with the readings, and raises or ends the alarm.
func (s *stops) compare(p *plan, feedback []conditions.Feedback) assessment {
	r := s.round
	now := s.options.Clock.Now()
	unsupervised, supervised := r.splitFeedback(p, feedback)
	shown := summarize(supervised)
	if len(supervised) == 0 {
		shown.readAt = r.readAfter()
	}
	r.responded = r.responded || shown.contradicted
	open, stuck := s.openPulses(p)
	failures := slices.Concat(r.undelivered(p, shown.met, feedback), stuck)
	timeOver := !r.owes() && now.Sub(r.since) >= p.config.Logic.TimeToStop()
	wasSafe := !r.safeSince.IsZero()
	overdue := wasSafe || timeOver || (r.late && shown.contradicted)

	switch {
	case len(failures) > 0, overdue && !shown.met:
		r.safeSince = time.Time{}
		r.failed = true
		s.raiseAlarm(shown.firstUnmet, now)
	case wasSafe:
	case shown.met && !shown.readAt.Before(r.readAfter()) && !r.owes() && !open:
		r.safeSince = now
		r.failed = false
		s.alarm = nil
	}

	result := assessment{alarm: s.alarm, round: r, readAfter: r.readAfter()}
	// A late runtime reads safeWhen before it sends a command. Afterwards, a false value could also be a reaction to that command.
	if !r.late || shown.contradicted || !shown.readAt.IsZero() {
		result.due = r.dueCommands(p, situation{now: now, safe: shown.met, unsafe: shown.contradicted || timeOver})
	}
	others := summarize(unsupervised)
	othersHaveTime := !timeOver && !r.late && len(r.skipped) == 0
	switch {
	case r.failed:
		result.equipment = equipment(runtimeapi.EquipmentNotSafe, append(shown.messages, failures...))
	case r.safeSince.IsZero(), !others.met && othersHaveTime:
		result.equipment = equipment(runtimeapi.EquipmentPending, summarize(feedback).messages)
	case !others.met:
		result.equipment = equipment(runtimeapi.EquipmentUnsupervised, others.messages)
	case len(feedback) == 0 && r.hasCommands():
		result.equipment = equipment(runtimeapi.EquipmentUnsupervised, []string{"the Unit has stop commands, but no safeWhen"})
	default:
		result.equipment = equipment(runtimeapi.EquipmentSafe, nil)
	}
	return result
}

// owes reports whether the first attempt for a device has not ended.
func (r *round) owes() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r.deliveries)), func(d *delivery) bool { return d.owed })
}

// undelivered describes the devices that need their commands and do not take them. met is true if safeWhen is.
func (r *round) undelivered(p *plan, met bool, feedback []conditions.Feedback) []string {
	var failures []string
	for _, module := range slices.Sorted(maps.Keys(r.deliveries)) {
		d := r.deliveries[module]
		if p.outOfService(module) || !d.undeliverable(isLost(p.devices[module])) {
			continue
		}
		// Other devices do not show that this one has stopped.
		observed := slices.ContainsFunc(feedback, func(f conditions.Feedback) bool { return moduleOf(f) == module })
		switch {
		case !met, d.needed && !observed:
			failures = append(failures, fmt.Sprintf("%s does not take its stop command (%s)", module, d.failure.reason))
		case d.refused():
			// Some PLCs refuse to stop what has stopped.
			d.needed = false
		}
	}
	return failures
}

// moduleOf returns the name of the IOModule of a condition's tag, or "".
func moduleOf(f conditions.Feedback) string {
	if f.Device == nil {
		return ""
	}
	return f.Device.Module().Name
}

func equipment(state runtimeapi.EquipmentState, messages []string) *runtimeapi.Equipment {
	return &runtimeapi.Equipment{State: state, Message: shortlist.Join(messages, 4)}
}

// splitFeedback separates the conditions that people may make false on purpose: those of a device that is out of service or belongs to
// another Unit. A sensor on a device of its own may show the work on any such device.
func (r *round) splitFeedback(p *plan, all []conditions.Feedback) (unsupervised, supervised []conditions.Feedback) {
	released := func(module string) bool { return p.outOfService(module) || slices.Contains(r.skipped, module) }
	actuators := slices.Concat(r.skipped, slices.Collect(maps.Keys(r.deliveries)), p.held)
	anyReleased := slices.ContainsFunc(actuators, released)
	for _, f := range all {
		module := moduleOf(f)
		if released(module) || (anyReleased && !slices.Contains(actuators, module)) {
			unsupervised = append(unsupervised, f)
		} else {
			supervised = append(supervised, f)
		}
	}
	return unsupervised, supervised
}

// dueCommands records what has happened to each device, and returns assessment.due. It fills in the device's fields of s.
func (r *round) dueCommands(p *plan, s situation) map[string]int {
	due := map[string]int{}
	s.timeToStop = p.config.Logic.TimeToStop()
	for module, d := range r.deliveries {
		device := p.devices[module]
		d.recordRecovery(device)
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
		Reason: v1alpha1.ReasonNotSafe, Priority: string(v1alpha1.AlarmHigh), Response: notSafeResponse, Since: now,
	}
}

// hasFailed reports whether the equipment has failed to stop, and a device takes part in stopping it.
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
