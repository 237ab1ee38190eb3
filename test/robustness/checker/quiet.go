package checker

import (
	"iter"
	"math"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

func startsNeedCommands(m *moment, u *unit, report suspect) {
	starts := []v1alpha1.UnitCommandName{v1alpha1.CommandStart, v1alpha1.CommandRestart}
	isCause := func(c history.Command) bool { return c.Unit == u.Name && slices.Contains(starts, c.Name) }
	for i, state := range u.past[1:] {
		from := u.past[i].Event
		if isStart(from, state.Event) && !requested(m.Commands, m.causesOf(state.From, commandTime), isCause) {
			report(0, "%s went from %s to %s without a command", u, from, state.Event)
		}
	}
}

func isStart(from, to v1alpha1.UnitState) bool {
	begins := func(s v1alpha1.UnitState) bool { return s == v1alpha1.UnitStarting || s == v1alpha1.UnitRestarting }
	return begins(to) || (to == v1alpha1.UnitRunning && !begins(from))
}

// causesOf returns the span in which the cause of a change must be. The change may have waited for the server.
func (m *moment) causesOf(change time.Time, delay time.Duration) history.Span {
	span := m.before(change, delay)
	for _, d := range slices.Backward(m.Disturbances) {
		if d.Event.Program == history.Server && d.Overlaps(span) && d.From.Before(change) {
			span.From = m.before(d.From, delay).From
		}
	}
	return span
}

func holdsNeedCauses(m *moment, u *unit, report suspect) {
	if u.phase != holding || u.entered() == v1alpha1.UnitCompleting || m.now.Sub(u.phaseBegan) > 3*m.slack {
		return
	}
	span := m.causesOf(u.phaseBegan, aftermath)
	commanded := requested(m.Commands, span, func(c history.Command) bool { return c.Unit == u.Name && isStop(c.Name) })
	overridden := m.editedWithUnlock(m.since(span.From))
	failed := slices.ContainsFunc(u.promised.modules, func(required *module) bool {
		if !required.holds {
			return false
		}
		// Conditions and steps need their devices, even those that are out of service.
		ignored := required.outOfService.certain(span) && !u.promised.hasLogic()
		return (m.lineFailed(required.device, span) && !ignored) || m.rebound(required.device)
	})
	strict := u.Spec.UnknownHoldAfter.Duration < time.Minute
	lost := m.disturbed(span, history.Probe, history.Runtime) || (strict && (m.anyDisturbed(span) || m.edited(span)))
	if !u.promised.plain || commanded || overridden || failed || lost || m.mayHaveLost(u, span) {
		return
	}
	from := u.stateBefore()
	name := from.Sequence()
	began := m.since(u.opened(name, m.now))
	if !m.mayHaveTripped(u, from, span) && (len(u.promised.sequences[name]) == 0 || !m.mayFail(u, name, began)) {
		report(0, "%s holds, but its plant is healthy", u)
	}
}

// recentWrites returns the writes of the last slack, with the indexes of their devices.
func (m *moment) recentWrites() iter.Seq2[int, devices.Entry] {
	return func(yield func(int, devices.Entry) bool) {
		for i := range m.Devices {
			for _, entry := range m.Devices[i].Record {
				age := m.now.Sub(entry.At)
				if entry.Kind != devices.LocalChange && age >= 0 && age <= m.slack+2*step && !yield(i, entry) {
					return
				}
			}
		}
	}
}

func writesNeedCauses(m *moment, report suspect) {
	for device, entry := range m.recentWrites() {
		explains := func(u *unit) bool { return m.mayWrite(u, u.plans, device, entry) }
		if !slices.ContainsFunc(m.units, explains) && !m.lostRace(device, entry) {
			report(0, "no state allows this at device%d: %s", device, entry)
		}
	}
}

// lostRace reports whether a write restores a neighbour that the device or another tenant has changed since it was read.
func (m *moment) lostRace(device int, entry devices.Entry) bool {
	if m.Devices[device].Rewritten(entry.Point) == nil {
		return false
	}
	shared := slices.ContainsFunc(m.units, func(u *unit) bool {
		t := u.declared.outputAt(devicePoint{device, entry.Point})
		return t != nil && m.contested(u, t)
	})
	var value float64
	for _, change := range m.Devices[device].Record {
		// In virtual time, a later write can have the same time.
		if change == entry {
			break
		}
		if change.Point != entry.Point {
			continue
		}
		if value == entry.Requested && entry.At.Sub(change.At) <= minRequestTime && (shared || change.Kind == devices.LocalChange) {
			return true
		}
		value = change.Value
	}
	return false
}

// mayWrite reports whether a Unit can have sent a write with one of the given plans. A previous plan may still be in effect.
func (m *moment) mayWrite(u *unit, plans []history.During[*plan], device int, entry devices.Entry) bool {
	return slices.ContainsFunc(plans, func(p history.During[*plan]) bool {
		if p.To.Before(m.From) {
			return false
		}
		return !p.Event.complete || m.stepWrote(u, p.Event, write{entry, device}) || slices.ContainsFunc(p.Event.tags, func(t *tag) bool {
			if t.devicePoint != (devicePoint{device, entry.Point}) {
				return false
			}
			return m.mayHold(u, t, entry) || m.userWrote(u, p.Event, t, entry) || m.mayRefresh(u, t, entry)
		})
	})
}

func (m *moment) stepWrote(u *unit, p *plan, w write) bool {
	for name, actions := range p.sequences {
		for _, a := range actions {
			if a.writes(w.target(), w.Requested) && m.mayStep(u, name, a.tag, w.At) {
				return true
			}
		}
	}
	return false
}

func (m *moment) mayHold(u *unit, t *tag, entry devices.Entry) bool {
	if t.spec.SafeValue == nil || entry.Requested != t.hold {
		return false
	}
	if m.mayGetPendingStop(u, t.module, entry.At) {
		return true
	}
	// A runtime without contact holds locally, and the API shows that later.
	withoutContact := m.disturbed(m.before(entry.At, aftermath), history.Server, history.Runtime)
	return withoutContact || u.wasInPhase(m.before(entry.At, t.module.requestTime()), holding)
}

func (m *moment) userWrote(u *unit, p *plan, t *tag, entry devices.Entry) bool {
	var delay time.Duration
	if m.anyDisturbed(m.before(entry.At, 0)) {
		delay = leaseTime
	}
	sent := requested(m.Writes, m.before(entry.At, t.module.requestTime()), func(w history.Write) bool {
		raw := t.raw(w.Tag.Value)
		return w.Tag.Tag == t.name && (raw == entry.Requested || math.IsNaN(raw))
	})
	var states []v1alpha1.UnitState
	if !p.hasStepFor(t) {
		states = append(states, v1alpha1.UnitRunning)
	}
	if t.spec.Role == v1alpha1.TagRoleSetpoint {
		states = append(states, v1alpha1.UnitIdle, v1alpha1.UnitHeld)
		// START does not cancel a Setpoint that waits for a slow device, or behind a refresh.
		delay += max(m.loginTime(t.device), 2*queuedRequests*m.Devices[t.device].Delay)
	}
	return sent && u.wasIn(m.before(entry.At, delay), states...)
}

func otherMachinesGetNoWrites(m *moment, report suspect) {
	for device, entry := range m.recentWrites() {
		switch {
		case m.rebound(device):
		case entry.Kind == devices.Misdirected:
			report(0, "device%d: %s", device, entry)
		case entry.Product != 0 && !m.justReplaced(device, entry.At):
			report(0, "device%d is another product: %s", device, entry)
		}
	}
}

// justReplaced reports whether a write can have been on its way when the device was replaced.
func (m *moment) justReplaced(device int, at time.Time) bool {
	return slices.ContainsFunc(m.Faults, func(f history.During[history.Fault]) bool {
		return f.Event.Kind == history.Replaced && f.Event.Device == device && at.Sub(f.From).Abs() <= minRequestTime
	})
}
