package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// authority is what this runtime may write. Each level includes the previous ones.
type authority uint8

const (
	// standby: another runtime is active. This one writes only hold values and the ends of pulses.
	standby authority = iota
	// restored: only the state file names this runtime. It also sends stop commands, and refreshes hold values.
	restored
	// fenced: the server has named it, but it has no lease. It also feeds watchdogs.
	fenced
	// leased: it may start equipment.
	leased
)

// phase is what the state of the Unit means for its Outputs.
type phase uint8

const (
	// phaseRun: Outputs keep their values, during a run and during a complete or reset sequence.
	phaseRun phase = iota
	// phaseIdle: Outputs are only observed.
	phaseIdle
	// phaseStopSteps: a hold, stop or abort sequence runs.
	phaseStopSteps
	// phaseHoldValues: all hold values are enforced.
	phaseHoldValues
)

// link is whether a device responds to requests.
type link uint8

const (
	linkUp link = iota
	// linkIgnoresStop: the device does not answer its stop commands.
	linkIgnoresStop
	// linkDown: the device is lost or exchanged.
	linkDown
)

// grace is whether equipment still has time to stop. It decides whether watchdogs are fed before the stop is confirmed.
type grace uint8

const (
	// graceOver: readings since the end of safeWithin have had time to arrive.
	graceOver grace = iota
	graceRunning
	// graceAfterClear: CLEAR lets all watchdogs run.
	graceAfterClear
	// graceOnProbation: the device shows the effect of its owed stop, which must now last with a running watchdog.
	graceOnProbation
)

// circumstances is a snapshot of the runtime's mode and of the state of one device. It is the input of the pure functions that decide
// what to write to the device, such as due and feeds.
type circumstances struct {
	// holdInputs lacks the fields that depend on the tag.
	holdInputs
	epoch     *epoch
	authority authority
	phase     phase
	runOn     runOn
	stop      stopPhase
	grace     grace
	skipped   map[runtimeapi.TagKey]bool

	link    link
	service serviceState
	// commandedAt is the end of the last write of a Command.
	commandedAt time.Time
}

// enforces reports whether a tag is an Output that must get its hold value now.
func (c *circumstances) enforces(p *point) bool {
	if p.tag.HoldValue == nil {
		return false
	}
	return c.phase == phaseHoldValues || c.runOn.enforced[p.tag.TagKey]
}

// enforcesAny reports whether any Output must get its hold value now.
func (c *circumstances) enforcesAny() bool {
	return c.phase == phaseHoldValues || len(c.runOn.enforced) > 0
}

// awaitsOwedStop reports whether the device does not yet show the effect of a stop that it is owed.
func (c *circumstances) awaitsOwedStop() bool {
	return c.service == stopOwed && c.grace != graceOnProbation
}

func (m *mode) authority(now time.Time) authority {
	switch {
	case !m.isActive():
		return standby
	case !m.fresh:
		return restored
	case m.leaseLeft(now) == 0:
		return fenced
	default:
		return leased
	}
}

func (m *mode) phase() phase {
	switch {
	case m.enforced:
		return phaseHoldValues
	case m.stopping():
		return phaseStopSteps
	case m.observedState() == isa88.Idle:
		return phaseIdle
	default:
		return phaseRun
	}
}

// goals returns the part of the circumstances that decides which hold values are enforced. The caller holds the lock.
func (w *writer) goals() circumstances {
	if w.service.state == stopOwed {
		return circumstances{phase: phaseHoldValues}
	}
	return circumstances{phase: w.current.phase(), runOn: w.current.runOn}
}

// circumstances returns the present circumstances. The caller holds the lock.
func (w *writer) circumstances() circumstances {
	m := &w.current
	c := w.goals()
	c.holdInputs = w.holdInputs(c.enforcesAny())
	c.epoch = m.epoch
	c.authority = m.authority(c.now)
	c.stop = w.stop.state.phase
	c.grace = w.grace(c.now, c.maxAge)
	c.skipped = m.skipped
	c.link = w.link()
	c.service = w.service.state
	c.commandedAt = w.commandedAt
	return c
}

// holdInputs returns what the state of the device means for all its Outputs.
func (w *writer) holdInputs(enforcing bool) holdInputs {
	in := holdInputs{now: w.now()}
	d := w.device
	if d == nil {
		in.lost = problemOf(w.unusable)
		return in
	}
	if enforcing {
		in.lost = w.hold.paths.lost
	}
	if err := d.Exchanged(); err != nil {
		in.lost = problemOf(err)
	}
	if err := d.Halted(); err != nil {
		in.halted = problemOf(err)
	}
	in.aliveAt = d.AliveAt()
	in.readPeriod = readPeriod
	// Follow the pace of a slow line only while the device responds. A silent device is polled less often, and that must not keep its
	// last reading valid for longer.
	if !d.State().Failing {
		in.readPeriod = max(readPeriod, d.Pace().Period)
	}
	in.maxAge = 2*in.readPeriod + d.HoldCallTime(w.outputs)
	return in
}

func (w *writer) link() link {
	switch {
	case isLost(w.device):
		return linkDown
	case w.stop.round.unanswered(w.device.Module().Name):
		return linkIgnoresStop
	default:
		return linkUp
	}
}

// grace returns the grace of a device whose readings count for maxAge.
func (w *writer) grace(now time.Time, maxAge time.Duration) grace {
	switch {
	case w.service.state == stopOwed && w.service.owed.probation.running:
		return graceOnProbation
	case now.Before(w.stop.state.trialEnd):
		return graceAfterClear
	case w.isOverdue(now.Add(-maxAge)):
		return graceOver
	default:
		return graceRunning
	}
}
