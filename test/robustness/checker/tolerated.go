package checker

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// toleratedEventsHoldNothing finds a running Unit that is held for a device after only one short gap, or only a failed probe.
func toleratedEventsHoldNothing(m *moment, u *unit, report suspect) {
	if !u.heldByDeviceInRun() || !m.recent(u.phaseBegan) {
		return
	}
	span := m.causesOf(u.phaseBegan, aftermath)
	if !m.workedAsDeclared(u, span) || count(m.Faults, span)+count(m.Disturbances, span) != 1 {
		return
	}
	for _, f := range m.Faults {
		if f.Overlaps(span) && u.tolerates(f) {
			report(0, "%s is held, but %s for less than the fault time", u, f.Event)
		}
	}
	shared := slices.ContainsFunc(m.Devices, func(d history.Device) bool { return d.OneConnection })
	onlyProbeLost := m.disturbed(span, history.Probe) && !m.disturbed(span, history.Runtime)
	if onlyProbeLost && !shared {
		report(0, "%s is held for a lost probe, but has its own connections", u)
	}
}

func (u *unit) heldByDeviceInRun() bool {
	if u.Status.Hold == nil || len(u.Status.Hold.Causes) == 0 {
		return false
	}
	first := u.Status.Hold.Causes[0]
	byDevice := first.Cause == v1alpha1.HoldCauseDevice || first.BadQualityTag != ""
	return byDevice && u.stateBefore() == v1alpha1.UnitRunning
}

// workedAsDeclared reports whether the Unit's objects have fitted its devices during a span. No edit of a process makes nonsense.
func (m *moment) workedAsDeclared(u *unit, span history.Span) bool {
	if m.Process != nil {
		return !m.edited(span)
	}
	rebound := slices.ContainsFunc(u.declared.modules, func(required *module) bool { return m.rebound(required.device) })
	return !rebound && m.steady(u, span.From)
}

// tolerates reports whether a fault is a gap below the fault times of all devices of the Unit.
func (u *unit) tolerates(f history.During[history.Fault]) bool {
	outlasts := func(required *module) bool { return f.To.Sub(f.From) >= required.spec.FaultTime.Duration }
	return isOutage(f.Event) && !slices.ContainsFunc(u.declared.modules, outlasts)
}
