package checker

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// endingPowerCut returns the power failure that must have ended the run of a Unit, if no user has started the Unit since. A server
// that keeps its power tolerates a cut for spec.unknownHoldAfter.
func (m *moment) endingPowerCut(u *unit) (history.Span, bool) {
	starts := []v1alpha1.UnitCommandName{v1alpha1.CommandStart, v1alpha1.CommandRestart, v1alpha1.CommandReset}
	isStart := func(c history.Command) bool { return c.Unit == u.Name && slices.Contains(starts, c.Name) }
	for _, cut := range m.Disturbances {
		if cut.Event.Kind != history.PowerCut || !cut.From.Before(m.now) || u.phase == deleted {
			continue
		}
		tolerance := u.Spec.UnknownHoldAfter.Duration
		tooLong := tolerance > 0 && cut.To.Sub(cut.From) > tolerance+lossTime
		unwatched := tooLong || m.disturbed(cut.Span, history.Server)
		ran := u.wasInPhase(history.Span{From: cut.From, To: cut.From}, active)
		if unwatched && ran && !requested(m.Commands, history.Span{From: cut.From, To: m.now}, isStart) {
			return cut.Span, true
		}
	}
	return history.Span{}, false
}

func powerCutsEndRuns(m *moment, u *unit, report suspect) {
	cut, found := m.endingPowerCut(u)
	if !found || m.now.Before(cut.To) || m.serverDown() || !u.promised.plain {
		return
	}
	if u.phase == active {
		report(m.lossDelay(), "%s runs on after a power cut", u)
	}
	for _, t := range u.promised.outputs {
		if m.writable(u, t) && !m.mayBeOutOfService(t.module) && !m.served(t, m.since(cut.From)) {
			report(m.lossDelay()+t.module.writeTime(), "%s does not get its safe value after a power cut", t)
		}
	}
}

// powerCutsStopEquipment expects the worst of the PLC: it resumes its last outputs, and trusts its watchdog.
func powerCutsStopEquipment(s site, report suspect) {
	cut, found := s.endingPowerCut(s.unit)
	if !found {
		return
	}
	powerCutsEndRuns(s.moment, s.unit, report)
	if s.Driven {
		s.mustStop(s.design.StopPoint(), 0, "the equipment runs on after a power cut", report)
	}
	fed := s.lastWrite(s.now, func(e devices.Entry) bool { return e.Point == equipment.Watchdog })
	fedAgain := fed.After(cut.To) && s.fed()
	if fedAgain && len(s.stopWrites(s.design.StopPoint(), cut.From)) == 0 && s.takesWrites(s.design.StopPoint()) {
		report(0, "the watchdog is fed after a power cut, but the PLC has got no command to stop")
	}
	if fedAgain && s.serverDownSince(cut.From) {
		report(0, "the watchdog is fed after a power cut, but the server is not back")
	}
}

// serverDownSince reports whether the server has been unavailable without a break since a time.
func (m *moment) serverDownSince(since time.Time) bool {
	return slices.ContainsFunc(m.Disturbances, func(d history.During[history.Disturbance]) bool {
		return d.Event.Program == history.Server && !d.From.After(since) && d.To.After(m.now)
	})
}
