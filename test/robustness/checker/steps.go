package checker

import (
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// place is the place of a step.
type place struct {
	sequence v1alpha1.SequenceName
	index    int
}

func (p place) String() string {
	return fmt.Sprintf("step %d of the %s sequence", p.index+1, p.sequence)
}

// write is a write in the record of a device.
type write struct {
	devices.Entry
	device int
}

func (w write) target() devicePoint { return devicePoint{w.device, w.Point} }

// arrival is a write of a step.
type arrival struct {
	write
	place
}

// placeOf returns the step that has sent a write. It fails for a Command, a Trigger, and a write that edits gave to several steps.
func (u *unit) placeOf(w write) (found place, ok bool) {
	if !isStepValue(w.Requested) {
		return place{}, false
	}
	for _, p := range u.plans {
		for name, actions := range p.Event.sequences {
			for i, a := range actions {
				if !a.writes(w.target(), w.Requested) {
					continue
				}
				if a.tag.isEvent() || (ok && found != (place{name, i})) {
					return place{}, false
				}
				found = place{name, i}
				ok = true
			}
		}
	}
	return found, ok
}

// opened returns the last change of state up to a time that allows one execution of a sequence, or zero.
// The runtime begins hold and complete locally, so each start allows them once.
func (u *unit) opened(name v1alpha1.SequenceName, until time.Time) time.Time {
	for i := len(u.past) - 1; i > 0; i-- {
		from := u.past[i-1].Event
		to := u.past[i].Event
		opens := to.Sequence() == name
		if name == v1alpha1.SequenceHold || name == v1alpha1.SequenceComplete {
			opens = to == v1alpha1.UnitResetting || (phaseOf(to) == active && phaseOf(from) != active)
		}
		if opens && !u.past[i].From.After(until) {
			return u.past[i].From
		}
	}
	return time.Time{}
}

// recentSteps calls visit for each recent step of a Unit, with the step before it in the same execution, or nil.
func (m *moment) recentSteps(u *unit, visit func(a arrival, previous *arrival)) {
	if m.hasNamesake(u) {
		return
	}
	for i, a := range u.arrivals {
		if !m.recent(a.At) {
			continue
		}
		var previous *arrival
		for j := range u.arrivals[:i] {
			if earlier := &u.arrivals[j]; earlier.sequence == a.sequence && !u.opened(a.sequence, m.now).After(earlier.At) {
				previous = earlier
			}
		}
		visit(a, previous)
	}
}

// hasNamesake reports whether a Unit was deleted and created again. The steps of both look the same.
func (m *moment) hasNamesake(u *unit) bool {
	return slices.ContainsFunc(m.units, func(other *unit) bool { return other != u && other.Name == u.Name })
}

// sentByOtherUnit reports whether u is deleted, and a write is also a step of a Unit that exists.
func (m *moment) sentByOtherUnit(u *unit, w write) bool {
	return u.phase == deleted && slices.ContainsFunc(m.units, func(other *unit) bool {
		_, isStep := other.placeOf(w)
		return isStep && other.phase != deleted
	})
}

func stepsComeOnce(m *moment, u *unit, report suspect) {
	m.recentSteps(u, func(a arrival, previous *arrival) {
		if previous != nil && a.index <= previous.index && !m.sentByOtherUnit(u, a.write) {
			report(0, "%s of %s comes after step %d, without a change of state", a.place, u, previous.index+1)
		}
	})
}

func stepsComeInOrder(m *moment, u *unit, report suspect) {
	m.recentSteps(u, func(a arrival, _ *arrival) {
		if !m.identifies(u, a.sequence, a.At) || a.index >= len(u.promised.sequences[a.sequence]) {
			return
		}
		if missing := m.firstMissing(u, a.sequence, a.index, a.At); missing >= 0 {
			report(0, "%s of %s comes before the end of step %d", a.place, u, missing+1)
		}
	})
}

// identifies reports whether the checker knows all writes of a sequence that was running at a time.
func (m *moment) identifies(u *unit, name v1alpha1.SequenceName, at time.Time) bool {
	if !m.steady(u, at.Add(-u.sequenceTime(name))) || m.hasNamesake(u) {
		return false
	}
	return !slices.ContainsFunc(u.promised.sequences[name], func(a action) bool {
		if a.tag == nil {
			return false
		}
		_, known := u.placeOf(write{devices.Entry{Point: a.tag.point, Requested: a.value}, a.tag.device})
		return !known || m.rebound(a.tag.device)
	})
}

// firstMissing returns the first of count steps of a sequence that cannot have succeeded by a time, or -1.
func (m *moment) firstMissing(u *unit, name v1alpha1.SequenceName, count int, end time.Time) int {
	rest := history.Span{From: m.causesOf(u.opened(name, end), 0).From, To: end}
	for i, a := range u.promised.sequences[name][:count] {
		var done bool
		switch {
		case a.Wait != nil:
			rest.From = rest.From.Add(a.Wait.Duration)
			done = !rest.From.After(end)
		case a.Until != nil:
			done = a.until == nil || a.until.possible(rest)
		case a.tag != nil && a.tag.group != nil && m.hadValue(a.tag, a.value, history.Span{From: rest.From, To: rest.From}):
			// The device does not record such a write.
			done = true
		default:
			at := slices.IndexFunc(u.arrivals, func(w arrival) bool {
				accepted := w.Fate != devices.IgnoreWrites && w.Fate != devices.RefuseWrites
				return w.place == place{name, i} && accepted && rest.Overlaps(history.Span{From: w.At, To: w.At})
			})
			if done = at >= 0; done {
				rest.From = u.arrivals[at].At
			}
		}
		if !done {
			return i
		}
	}
	return -1
}

// doneNeedsSteps checks status.sequence.
func doneNeedsSteps(m *moment, u *unit, report suspect) {
	status := u.Status.Sequence
	if status == nil || status.Phase != v1alpha1.SequenceDone || !m.recent(u.resultShown) || !m.identifies(u, status.Name, u.resultShown) {
		return
	}
	if missing := m.firstMissing(u, status.Name, len(u.promised.sequences[status.Name]), m.now); missing >= 0 {
		report(0, "%s reports Done, but %s has not succeeded", u, place{status.Name, missing})
	}
}

// sequencesAreExecuted prevents a product from keeping all other rules by never executing a step.
func sequencesAreExecuted(m *moment, u *unit, report suspect) {
	if len(u.past) < 2 || u.phase == deleted || u.stoppedFromIdle() {
		return
	}
	current := u.past[len(u.past)-1]
	if name := current.Event.Sequence(); len(u.promised.sequences[name]) > 0 && !m.mayFail(u, name, current.Span) {
		if status := u.Status.Sequence; status == nil || status.Name != name || status.Phase != v1alpha1.SequenceDone {
			report(u.sequenceTime(v1alpha1.SequenceHold, name)+commandTime, "%s is %s, but its sequence does not end", u, current.Event)
		}
	}
	previous := u.past[len(u.past)-2]
	name := sequenceBetween(previous.Event, current.Event)
	if name == "" || !m.recent(current.From) || m.mayFail(u, name, previous.Span) || !m.identifies(u, name, current.From) {
		return
	}
	if missing := m.firstMissing(u, name, len(u.promised.sequences[name]), m.now); missing >= 0 {
		report(0, "%s is %s without %s", u, current.Event, place{name, missing})
	}
}

// sequenceBetween returns the sequence that must have ended when a Unit changes its state, or "".
func sequenceBetween(from, to v1alpha1.UnitState) v1alpha1.SequenceName {
	switch {
	case from == v1alpha1.UnitIdle && to == v1alpha1.UnitRunning:
		return v1alpha1.SequenceStart
	case to.Sequence() != "":
		return ""
	default:
		return from.Sequence()
	}
}

// mayFail reports whether something can have kept a sequence from succeeding during a span.
func (m *moment) mayFail(u *unit, name v1alpha1.SequenceName, span history.Span) bool {
	around := m.since(span.From.Add(-aftermath))
	if !m.steady(u, span.From) || m.anyDisturbed(around) || happened(m.Faults, around, func(history.Fault) bool { return true }) {
		return true
	}
	// Like users' values, steps that set equipment in motion need components that understand each message completely.
	isNoDrain := func(d history.Disturbance) bool { return d.Kind != history.Drained }
	if !name.Stops() && happened(m.Disturbances, around, isNoDrain) {
		return true
	}
	return slices.ContainsFunc(u.promised.modules, func(required *module) bool { return m.rebound(required.device) }) ||
		slices.ContainsFunc(u.promised.sequences[name], func(a action) bool {
			return a.until != nil && (!a.until.certain(m.since(span.From)) || a.Until.Timeout.Duration < m.confirmTime(a.until, name))
		})
}

// confirmTime returns how long a step of a sequence may need to confirm a condition that is true.
func (m *moment) confirmTime(c *condition, name v1alpha1.SequenceName) time.Duration {
	if c.delay == 0 || name.EndsWithSafeValues() {
		return c.delay + promptTime
	}
	// A delay needs two readings, and only those of a hold go before all others.
	return c.delay + max(promptTime, 2*m.queueTime(c.tag.device))
}

// mayStep reports whether the state of a Unit allows a step of a sequence to arrive.
func (m *moment) mayStep(u *unit, name v1alpha1.SequenceName, t *tag, at time.Time) bool {
	delay := t.module.requestTime()
	if m.disturbed(m.before(at, 0), history.Runtime) {
		// The runtime may miss the next desired state.
		delay += leaseTime
	}
	sent := m.before(at, delay)
	wasDue := func(state v1alpha1.UnitState) bool { return state.Sequence() == name }
	switch {
	case u.phase == deleted:
		return name.EndsWithSafeValues() || happened(u.past, sent, wasDue)
	case happened(u.past, sent, wasDue):
		return true
	case name != v1alpha1.SequenceComplete:
		// The server can be lost before the API shows the new state.
		isOwn := func(c history.Command) bool { return c.Unit == u.Name }
		return m.serverDown() && requested(m.Commands, m.causesOf(at, commandTime), isOwn)
	default:
		// The runtime begins it locally.
		withoutContact := m.disturbed(m.before(at, aftermath), history.Server, history.Runtime)
		return withoutContact || (u.wasInPhase(sent, holding) && (u.wasInPhase(sent, active) || u.wasIn(sent, v1alpha1.UnitResetting)))
	}
}

// mayStraggle reports whether a probe can have sent a write that the runtime could not cancel.
func (m *moment) mayStraggle(at time.Time) bool {
	return happened(m.Disturbances, m.before(at, minRequestTime), func(d history.Disturbance) bool {
		return d.Kind == history.CutOff && d.Program == history.Probe
	})
}

// lastEnd returns the time of the last write before another one that ends a run or a sequence: a safe value at the same device.
func (m *moment) lastEnd(u *unit, later write) (last time.Time) {
	for _, t := range u.promised.outputs {
		// A refreshed tag also gets its safe value after RESTART.
		if t.device != later.device || m.contested(u, t) || t.refreshPeriod() > 0 {
			continue
		}
		for _, at := range m.holdWrites(t, history.Span{From: last, To: later.At.Add(-1)}) {
			last = at
		}
	}
	return last
}

// nothingFollowsTheEnd checks that no step and no user's value overtakes the safe values.
func nothingFollowsTheEnd(m *moment, u *unit, report suspect) {
	m.recentSteps(u, func(a arrival, previous *arrival) {
		end := m.lastEnd(u, a.write)
		// Safe values can be on their way when a state begins.
		late := end.After(u.opened(a.sequence, m.now).Add(minRequestTime + m.slack))
		if (late || (previous != nil && end.After(previous.At))) && m.steady(u, end) && !m.mayStraggle(a.At) {
			report(0, "%s of %s comes after a safe value", a.place, u)
		}
	})
	for device, entry := range m.recentWrites() {
		w := write{entry, device}
		t := u.promised.outputAt(w.target())
		if t == nil || entry.Requested == t.hold || isStepValue(entry.Requested) || m.contested(u, t) || m.lostRace(device, entry) {
			continue
		}
		end := m.lastEnd(u, w)
		// A previous runtime can write safe values while the Unit runs.
		doubled := m.anyDisturbed(m.before(end, aftermath))
		started := u.opened(v1alpha1.SequenceHold, m.now).Add(minRequestTime + m.slack)
		if end.After(started) && m.steady(u, end) && !m.mayStraggle(w.At) && (u.phase != active || !doubled) {
			report(0, "a user's value comes after a safe value at device%d: %s", device, entry)
		}
	}
}

// holdSpan returns the span in which an output must get its safe value: since the last command, or since the last step that wrote it.
func (m *moment) holdSpan(u *unit, t *tag) history.Span {
	span := m.since(u.holdBegan)
	if u.holdBegan.Equal(u.phaseBegan) {
		// The runtime can have begun the hold while the server was unavailable.
		span.From = m.causesOf(u.holdBegan, 0).From
	}
	for _, a := range u.arrivals {
		if a.target() == t.devicePoint && a.At.After(span.From) && !m.mayStraggle(a.At) && !m.hasNamesake(u) {
			span.From = a.At.Add(1)
		}
	}
	return span
}
