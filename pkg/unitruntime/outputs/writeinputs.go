package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/debt"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// What the runtime may write to a device depends on the runtime's role, the state of the Unit, and the health of the device. This file
// condenses each of these into a small enumeration, and collects them in schedule.Inputs.

func (m *mode) phase() schedule.Phase {
	switch {
	case m.enforced:
		return schedule.PhaseSafeValues
	case m.stopping():
		return schedule.PhaseStopSteps
	case m.observedState() == isa88.Idle:
		return schedule.PhaseIdle
	default:
		return schedule.PhaseRun
	}
}

// goals returns write inputs in which only phase and runOn are set. That is enough for enforces and EnforcesAny. The caller holds the
// lock.
func (w *writer) goals() schedule.Inputs {
	// A device that has a pending stop gets its safe values in every state of the Unit.
	if w.service.state == schedule.AwaitingStop {
		return schedule.Inputs{Phase: schedule.PhaseSafeValues}
	}
	return schedule.Inputs{Phase: w.current.phase(), RunOn: w.current.runOn}
}

// writeInputs returns the current write inputs. The caller holds the lock.
func (w *writer) writeInputs() schedule.Inputs {
	m := &w.current
	c := w.goals()
	c.Inputs = w.holdInputs(c.EnforcesAny())
	c.Epoch = m.epoch
	c.Authority = m.Authority(c.Now)
	c.Stop = w.stop.state.Phase()
	c.Grace = w.grace(c.Now, c.MaxAge)
	c.Skipped = m.skipped
	c.Link = w.link()
	c.Service = w.service.state
	c.CommandedAt = w.commandedAt
	return c
}

// holdInputs returns what the state of the device means for all its Outputs. enforcing is true if safe values are enforced now. Only then
// are the results of the attempts to deliver them (w.hold.paths) up to date.
func (w *writer) holdInputs(enforcing bool) safevalue.Inputs {
	in := safevalue.Inputs{Now: w.now()}
	d := w.device
	if d == nil {
		// The IOModule cannot be used, and w.unusable is the cause.
		in.Lost = delivery.ProblemOf(w.unusable)
		return in
	}
	if enforcing {
		in.Lost = w.hold.paths.unreachable
	}
	// If other hardware responds at the address, the expected device counts as lost.
	if err := d.Replaced(); err != nil {
		in.Lost = delivery.ProblemOf(err)
	}
	if err := d.Halted(); err != nil {
		in.Halted = delivery.ProblemOf(err)
	}
	in.AliveAt = d.AliveAt()
	in.ReadPeriod = safevalue.ReadPeriod
	// Follow the pace of a slow line only while the device responds. An unresponsive device is polled less often, and that must not keep
	// its last reading valid for longer.
	if !d.State().Failing {
		in.ReadPeriod = max(safevalue.ReadPeriod, d.Pace().Period)
	}
	// A reading stays valid for two periods plus the time to read all Outputs, so that one missed reading does not end a confirmation.
	in.MaxAge = 2*in.ReadPeriod + d.HoldCallTime(w.outputs)
	return in
}

func (w *writer) link() schedule.Link {
	switch {
	case isLost(w.device):
		return schedule.LinkDown
	case w.stop.attempt.noResponse(w.device.Module().Name), w.service.debt == debt.Command:
		return schedule.LinkIgnoresStop
	default:
		return schedule.LinkUp
	}
}

// grace returns the grace of the device. maxAge is how old a valid reading of the device can be.
func (w *writer) grace(now time.Time, maxAge time.Duration) schedule.Grace {
	switch {
	case w.service.state == schedule.AwaitingStop && w.service.stop.Probation.MayFeed:
		return schedule.GraceOnProbation
	case now.Before(w.stop.state.TrialEnd()): // The trial is the time for which CLEAR resumes the watchdogs.
		return schedule.GraceAfterClear
	case w.stop.isOverdue(&w.current, now.Add(-maxAge)):
		// The deadline of the stop passed at least maxAge ago, so every valid reading is from after the deadline.
		return schedule.GraceOver
	default:
		return schedule.GraceRunning
	}
}
