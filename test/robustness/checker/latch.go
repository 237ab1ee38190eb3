package checker

import (
	"net/http"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules check what follows a stop that has failed.

// lastClear returns the time of the last CLEAR that the server may have executed, or zero.
func (m *moment) lastClear(u *unit) (last time.Time) {
	for _, c := range m.Commands {
		if c.Event.Unit == u.Name && c.Event.Name == v1alpha1.CommandClear && !history.IsRefusal(c.Err) && !c.From.After(m.now) {
			last = latest(last, c.From)
		}
	}
	return last
}

func latchesLastUntilClear(m *moment, u *unit, report suspect) {
	switch {
	case u.latched() && (u.reportsSuccess() || u.phase != holding):
		report(0, "the stop of %s has failed, but it is %s with %q", u, u.Status.State, u.reason())
	case !u.latched() && u.phase != deleted && m.lastClear(u).Before(u.latch.From):
		report(0, "the failed stop of %s has ended without CLEAR", u)
	}
}

func startsWaitAfterClear(m *moment, u *unit, report suspect) {
	if u.phase == holding || u.phase == deleted || !m.recent(u.phaseBegan) || m.edited(m.since(u.latch.To)) {
		return
	}
	overridden := requested(m.Commands, m.since(u.latch.To), func(c history.Command) bool { return c.Unit == u.Name && c.Override })
	if u.phaseBegan.Sub(u.latch.To) < u.safeWithin()-m.slack && !overridden {
		report(0, "%s is %s before it has been safe for safeWithin after CLEAR", u, u.Status.State)
	}
}

// latchesNeedCauses finds a latch for equipment that has stopped in time, or whose values were only missing.
func latchesNeedCauses(m *moment, u *unit, report suspect) {
	if !u.latched() || !m.recent(u.latch.From) || (m.Process == nil && !m.steady(u, u.phaseBegan)) {
		return
	}
	late := m.causesOf(u.latch.From, aftermath)
	late.From = latest(late.From, m.causesOf(u.phaseBegan, 0).From.Add(u.safeWithin()))
	late.To = m.now
	if late.From.After(late.To) {
		// Equipment that moves again when its watchdog resumes, or during a pending stop, latches at once.
		// The rule Quiet/unobserved judges that.
		hold := m.since(u.phaseBegan)
		if m.Process != nil && ((site{moment: m}).watchdogResumed(hold) || m.serviceChanged(hold)) {
			return
		}
		report(0, "the stop of %s has failed before safeWithin", u)
		return
	}
	differed := slices.ContainsFunc(u.promised.outputs, func(t *tag) bool {
		other := m.lastEntry(t, late.To, func(e devices.Entry) bool { return e.Value != t.hold })
		return m.rebound(t.device) || other.At.After(late.From) || !m.hadSafeValue(t, history.Span{From: late.From, To: late.From})
	})
	moved := m.Process != nil && (site{moment: m}).ever(late, func(s equipment.Sample) bool { return !s.Safe || isTransient(s) })
	if !differed && !moved {
		report(0, "the stop of %s has failed, but nothing was wrong after safeWithin", u)
	}
}

// failuresLatch checks equipment that visibly does not stop.
func failuresLatch(s site, report suspect) {
	visible := !s.lineFailed(0, s.present()) && !s.anyDisturbed(s.present())
	if bound, overdue := s.overdue(); overdue && visible && !s.unit.latched() {
		report(bound, "the equipment does not stop after %s, but that does not latch", s.lastChance())
	}
	// A previous runtime may still feed the watchdog.
	if s.unit.latched() && s.fed() && !s.disturbed(s.last(aftermath), history.Runtime) && !s.serverDown() {
		report(2*inputPeriod, "the stop has failed, but the watchdog is fed")
	}
}

// lastChance returns the time of the last hold or CLEAR since the beginning of the history. Each begins safeWithin again.
func (s site) lastChance() time.Duration {
	return latest(s.unit.holdBegan, s.lastClear(s.unit)).Sub(s.From)
}

// failedEquipmentStaysOff finds a pump that its watchdog has cut, and that starts again while the Unit holds.
func failedEquipmentStaysOff(s site, report suspect) {
	isStarved := func(sample equipment.Sample) bool { return sample.Starved }
	if s.unit.phase != holding || !s.Driven || s.outOfService() {
		return
	}
	cut := s.endOfLast(isStarved, step)
	if !cut.After(s.unit.phaseBegan) || !s.recent(cut) {
		return
	}
	// A watchdog is also frozen while the runtime or the PLC is lost.
	span := s.since(s.unit.phaseBegan.Add(-aftermath))
	missed := happened(s.Faults, span, func(f history.Fault) bool { return f.Point == history.AllPoints })
	cleared := s.lastClear(s.unit).After(cut.Add(-aftermath))
	if !missed && !cleared && !s.disturbed(span, history.Probe, history.Runtime) {
		report(0, "the Unit holds, but its watchdog starts the pump again")
	}
}

// unsafeUnitsStay checks the deletions of editors. They delete only while the Unit says that it is not safe.
func unsafeUnitsStay(m *moment, report suspect) {
	for _, edit := range m.Edits {
		if edit.Event.User == history.Editor && edit.Event.Method == http.MethodDelete && edit.Err == nil && m.recent(edit.From) {
			if !m.Process.Trace[m.sampleAt(edit.From)].Safe {
				report(0, "the equipment is not safe, but the server accepts this: %s", edit.Event)
			}
		}
	}
}

// isTransient reports whether a machine is in a state that safeWhen does not list, although it stands still.
func isTransient(s equipment.Sample) bool {
	return s.State == process.Stopping || s.State == process.Aborting
}
