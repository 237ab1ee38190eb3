package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// What the runtime may write to a device depends on the runtime's role, the state of the Unit, and the health of the device. This file
// condenses each of these into a small enumeration, and collects them in schedule.Inputs.

// goals returns write inputs in which only Phase and RunOn are set. That is enough for Enforces and EnforcesAny. The caller holds the
// lock.
func (w *writer) goals() schedule.Inputs {
	// A device that has a pending stop gets its safe values in every state of the Unit.
	if w.stop.State() == schedule.AwaitingStop {
		return schedule.Inputs{Phase: schedule.PhaseSafeValues}
	}
	return schedule.Inputs{Phase: w.current.phase(), RunOn: w.current.runOn}
}

// writeInputs returns the current write inputs. The caller holds the lock.
func (w *writer) writeInputs() schedule.Inputs {
	m := w.current
	c := w.goals()
	c.Inputs = w.holdInputs(c.EnforcesAny())
	c.Epoch = m.epoch
	c.Authority = m.Authority(c.Now)
	status := w.unit.stopStatus()
	c.Stop = status.phase
	c.Grace = w.grace(status, c.Now, c.MaxAge)
	c.Skipped = m.skipped
	c.Link = w.link()
	c.Service = w.stop.State()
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
	case w.stop.IgnoresStop():
		return schedule.LinkIgnoresStop
	default:
		return schedule.LinkUp
	}
}

// grace returns the grace of the device. maxAge is how old a valid reading of the device can be.
func (w *writer) grace(status stopStatus, now time.Time, maxAge time.Duration) schedule.Grace {
	switch {
	case w.stop.OnProbation():
		return schedule.GraceOnProbation
	case now.Before(status.trialEnd):
		return schedule.GraceAfterClear
	case !status.deadline.IsZero() && now.Sub(status.deadline) >= maxAge:
		// The deadline of the stop passed at least maxAge ago, so every valid reading is from after the deadline.
		return schedule.GraceOver
	default:
		return schedule.GraceRunning
	}
}

// catchUp updates the points with what has happened to the device since the last call: a reconnect, a restart of its program, a hardware
// replacement, or a gap in the refreshes. It returns the snapshot from which the next write is decided. The caller holds the lock.
func (w *writer) catchUp() schedule.Inputs {
	if d := w.device; d != nil {
		// Write all safe values again, because a restarted program or replaced hardware may not have them.
		if resumed := d.ResumedAt(); resumed.After(w.hold.resumed) || d.Replaced() != nil {
			w.hold.resumed = resumed
			w.forgetHold()
		}
		w.recordReconnect(d.RecoveredFrom())
	}
	c := w.writeInputs()
	for _, p := range w.points {
		if p.Pulse != nil {
			linkOf(w.device).RecordIn(&p.Pulse.Tracker)
		}
		if c.Service == schedule.Released && p.Hold.Response == delivery.NotSent {
			// The device is out of service, and gets no safe values, but the readings of its Outputs must still be recorded. p.Hold ignores
			// all readings before the first write, so record the safe value as written.
			p.Hold.RecordWrite(c.Now, delivery.Accepted, delivery.Problem{})
		}
		p.LoseIfInterrupted(&c)
	}
	return c
}

// hasSafeValues reports whether no Output needs a further write. The caller holds the lock.
func (w *writer) hasSafeValues() bool {
	for p, result := range schedule.CompareAll(w.points, w.catchUp()) {
		// An Output that is configured to be written only once needs nothing more after that write, whatever it shows.
		hasOnlyWrite := p.WriteOnce() && p.Hold.Response == delivery.Accepted
		if !result.State.HasSafeValue() && !hasOnlyWrite {
			return false
		}
	}
	return true
}
