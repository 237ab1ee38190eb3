package checker

import (
	"time"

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

func lostOutputsHold(m *moment, u *unit, report suspect) {
	if u.phase != active || m.serverAway() || (m.Process == nil && !m.steady(u, u.phaseBegan)) {
		return
	}
	for _, t := range u.promised.outputs {
		written, lost := m.lostValue(t, m.now)
		// The outcome of a write is uncertain if a program is lost around it.
		known := written.At.After(u.phaseBegan) && written.Fate != devices.ShortReply && !m.anyDisturbed(m.before(written.At, 0))
		last := m.lastEntry(t, m.now, isWrite) == written
		watched := !m.lineFailed(t.device, m.present()) && !m.disturbed(m.present(), history.Probe, history.Runtime)
		if lost && known && last && watched && t.readable() && t.rewritten() && !m.contested(u, t) && !m.rebound(t.device) {
			bound := t.lossTime()
			if !m.calm(t.device, m.now) || m.drained(m.last(aftermath)) {
				bound += lossTime
			}
			report(bound, "%s runs, but %s has lost the value %v", u, t, written.Requested)
		}
	}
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
	return lost && s.lastEntry(s.setpoint(), at, isWrite) == written && !s.anyDisturbed(s.before(written.At, 0))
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
	if s.setpointLost(s.now) && s.unit.Status.AlarmCount == 0 && !s.troubled(s.present()) && !s.outOfService() {
		report(s.setpoint().lossTime()+lossTime, "the setpoint is lost, but there is no alarm")
	}
}

// fallenMetersStop also applies after RESTART, because no user of a process overrides.
func fallenMetersStop(s site, report suspect) {
	if !s.supervises() || !s.Driven {
		return
	}
	for _, reset := range s.Incidents {
		if reset.Event != equipment.MeterResets || reset.From.After(s.now) {
			continue
		}
		// The runtime must have read the meter before and after its fall.
		seen := reset.From.Add(-2 * inputPeriod)
		around := history.Span{From: seen.Add(-aftermath), To: reset.From.Add(2 * inputPeriod)}
		counted := s.unit.runBegan.Before(seen) && s.unit.wasIn(history.Span{From: s.unit.runBegan, To: seen}, v1alpha1.UnitRunning)
		fall := s.Process.Trace[s.sampleAt(seen)].Meter - 2*inputPeriod.Seconds()
		if counted && fall > counterTolerance*s.design.Dose+1 && !s.faulted(around) && !s.disturbed(around, history.Probe, history.Runtime) {
			s.mustStop(s.design.StopPoint(), s.readTime(s.sensors)+inputPeriod, "the equipment runs after the meter has fallen", report)
		}
	}
}
