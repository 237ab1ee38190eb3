package checker

import (
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules check what a run does when a device loses a value.

// lostValue returns the last write that a point has accepted before a time, and reports whether the point has another value then.
func (m *moment) lostValue(t *tag, at time.Time) (written devices.Entry, lost bool) {
	written = m.lastEntry(t, at, isAccepted)
	return written, !written.At.IsZero() && m.lastEntry(t, at, isAny).Value != written.Requested
}

// isKnown reports whether a write is the last one of its point, and the product is certain of its outcome.
func (m *moment) isKnown(t *tag, written devices.Entry) bool {
	last := m.lastEntry(t, m.now, func(e devices.Entry) bool { return isWrite(e) && e.Fate != devices.RefuseWrites })
	return last == written && written.Fate != devices.ShortReply && !m.anyDisturbed(m.before(written.At, 0))
}

// watches reports whether a Unit must be held if an output loses its value now.
func (m *moment) watches(u *unit, t *tag) bool {
	planned := m.Process != nil || m.steady(u, u.phaseBegan)
	works := planned && !m.anyDisturbed(m.present()) && !m.mayBeOutOfService(t.module)
	return u.phase == active && works && t.rewritten() && len(u.Status.Overridden) == 0 && !m.contested(u, t) && !m.rebound(t.device)
}

func lostOutputsHold(m *moment, u *unit, report suspect) {
	for _, t := range u.promised.outputs {
		written, lost := m.lostValue(t, m.now)
		visible := t.readable() && !m.lineFailed(t.device, m.present())
		if !lost || !visible || !written.At.After(u.phaseBegan) || !m.isKnown(t, written) || !m.watches(u, t) {
			continue
		}
		bound := m.lossTime(t)
		if !m.calm(t.device, m.now) || m.drained(m.last(aftermath)) {
			bound += lossTime
		}
		report(bound, "%s runs, but %s has lost the value %v", u, t, written.Requested)
	}
}

// mayHaveLost reports whether an output can have had another value than the Unit expects during a span.
func (m *moment) mayHaveLost(u *unit, span history.Span) bool {
	return slices.ContainsFunc(u.promised.outputs, func(t *tag) bool {
		upset := m.lastEntry(t, span.To, func(e devices.Entry) bool { return !isWrite(e) || e.Fate != devices.TakeWrites })
		stayed := upset.At.After(span.From) || m.lastEntry(t, span.From, isAny) == upset
		differed := upset.At.After(m.causesOf(u.runBegan, 0).From) && stayed
		lapsed := t.refreshPeriod() > 0 && !t.readable() && !m.undisturbed(t, span.To)
		lost := differed || lapsed
		unexpected := m.beganOn(u, t, span.From) || m.contested(u, t) || m.wasContested(u, t, span)
		differs := lost || unexpected
		return differs && t.rewritten()
	})
}

// wasContested reports whether another Unit had the same output during a span.
func (m *moment) wasContested(u *unit, t *tag, span history.Span) bool {
	return slices.ContainsFunc(m.units, func(other *unit) bool {
		return other != u && happened(other.plans, span, func(p *plan) bool { return p.outputAt(t.devicePoint) != nil })
	})
}

// beganOn reports whether a readable output lacked its safe value at START, and was not written until a time. The START of a Unit without
// conditions reads nothing, so it can miss a change in Idle.
func (m *moment) beganOn(u *unit, t *tag, until time.Time) bool {
	if !t.readable() || m.lastEntry(t, until, isAccepted).At.After(u.runBegan) {
		return false
	}
	atStart := m.lastEntry(t, u.runBegan, isAny)
	return !atStart.At.IsZero() && atStart.Value != t.hold
}

func (s site) setpoint() *tag {
	return find(s.unit.declared.tags, func(t *tag) bool { return t.devicePoint == devicePoint{0, equipment.Temperature} })
}

// setpointLost reports whether the PLC has lost the setpoint of a write whose outcome was certain.
func (s site) setpointLost(at time.Time) bool {
	if s.setpoint() == nil {
		return false
	}
	written, lost := s.lostValue(s.setpoint(), at)
	return lost && s.isKnown(s.setpoint(), written) && !s.inheritedUncertainWrite(s.setpoint(), written.At)
}

// inheritedUncertainWrite reports whether a user's write after a time was uncertain, and a new runtime can have taken over since then.
func (m *moment) inheritedUncertainWrite(t *tag, after time.Time) bool {
	return slices.ContainsFunc(m.Writes, func(w history.Request[history.Write]) bool {
		uncertain := w.Event.Tag.Tag == t.name && apierrors.IsTimeout(w.Err)
		isLater := w.From.After(after) && w.From.Before(m.now)
		return uncertain && isLater && m.mayHaveNewRuntime(w.From)
	})
}

// inheritedInterruptedStep reports whether a sequence that writes a tag has begun but not written it, and a new runtime can have taken
// over since then.
func (s site) inheritedInterruptedStep(t *tag) bool {
	lastWrite := s.lastEntry(t, s.now, isAccepted).At
	return slices.ContainsFunc(s.unit.past, func(state history.During[v1alpha1.UnitState]) bool {
		writes := slices.ContainsFunc(s.unit.declared.sequences[state.Event.Sequence()], func(a action) bool { return a.tag == t })
		return writes && state.From.After(lastWrite) && s.mayHaveNewRuntime(state.From)
	})
}

func (m *moment) mayHaveNewRuntime(since time.Time) bool {
	return m.drained(m.since(since)) || m.disturbed(m.since(since), history.Runtime)
}

// setpointWasLost reports whether the PLC has recently had another setpoint than the last one that it has accepted.
func (s site) setpointWasLost() bool {
	for at := s.now; s.setpoint() != nil && s.now.Sub(at) < aftermath; at = at.Add(-time.Second) {
		if _, lost := s.lostValue(s.setpoint(), at); lost {
			return true
		}
	}
	return false
}

func lostSetpointsAreAnnounced(s site, report suspect) {
	noticeable := s.setpointLost(s.now) && !s.inheritedInterruptedStep(s.setpoint())
	if noticeable && !s.hasAlarm(s.unit, v1alpha1.ReasonValueLost) && !s.troubled(s.present()) && !s.outOfService() {
		report(s.lossTime(s.setpoint())+lossTime, "the setpoint is lost, but there is no alarm")
	}
}

// fallenMetersStop also applies after RESTART, because no user of a process overrides.
func fallenMetersStop(s site, report suspect) {
	if !s.supervises() || !s.Driven || s.manual() {
		return
	}
	for _, reset := range s.Incidents {
		if reset.Event != equipment.MeterResets || reset.From.After(s.now) {
			continue
		}
		if s.unit.wasIn(s.since(reset.From), v1alpha1.UnitHeld) {
			continue // RESTART resumes the count
		}
		// The runtime must have read the meter before and after its fall.
		seen := reset.From.Add(-2 * inputPeriod)
		around := history.Span{From: seen.Add(-aftermath), To: reset.From.Add(2 * inputPeriod)}
		counted := s.unit.runBegan.Before(seen) && s.unit.wasIn(history.Span{From: s.unit.runBegan, To: seen}, v1alpha1.UnitRunning)
		fall := s.Process.Trace[s.sampleAt(seen)].Meter - 2*inputPeriod.Seconds()
		watched := !s.faulted(around) && !s.disturbed(around, history.Probe, history.Runtime)
		if counted && watched && fall > counterTolerance*s.design.Dose+1 {
			s.mustStop(s.design.StopPoint(), s.readTime(s.sensors)+inputPeriod, "the equipment runs after the meter has fallen", report)
		}
	}
}
