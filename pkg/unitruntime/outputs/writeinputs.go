package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// What the runtime may write to a device depends on the runtime's role, the state of the Unit, and the health of the device. This file
// condenses each of these into a small enumeration, and collects them in the snapshot write inputs.

// phase is what the state of the Unit means for its Outputs.
type phase uint8

const (
	// phaseRun: Outputs keep their values, during a run and during a complete or reset sequence.
	phaseRun phase = iota
	// phaseIdle: Outputs are only observed.
	phaseIdle
	// phaseStopSteps: a hold, stop or abort sequence runs.
	phaseStopSteps
	// phaseSafeValues: all safe values are enforced.
	phaseSafeValues
)

// link is whether a device responds to requests.
type link uint8

const (
	linkUp link = iota
	// linkIgnoresStop: the device does not respond to its stop commands.
	linkIgnoresStop
	// linkDown: the device is disconnected, or a device with another identity responds at its address.
	linkDown
)

// grace is whether the runtime still has a reason to feed the watchdogs of equipment that has not confirmed its stop.
type grace uint8

const (
	// graceOver: safeWithin has passed, and so has the time that a reading needs to show the result.
	graceOver grace = iota
	// graceRunning: the equipment still has time to stop, or no stop is in progress.
	graceRunning
	// graceAfterClear: a user has just sent CLEAR, which resumes all watchdogs for safeWithin.
	graceAfterClear
	// graceOnProbation: a device that has a pending stop appears stopped. Its watchdog is fed to test whether the equipment stays stopped.
	graceOnProbation
)

// writeInputs is a snapshot of the runtime's mode and of the state of one device. It is the input of the pure functions that decide
// what to write to the device, such as due and feeds.
type writeInputs struct {
	// Inputs has the time and the health of the device. compareOutput fills in the remaining fields for each tag.
	safevalue.Inputs
	// epoch identifies the runtime's present activity, such as one start sequence.
	epoch     *epoch
	authority permit.Authority
	phase     phase
	// runOn lists which Outputs keep running during a long stop sequence, like a cooling fan, and which get their safe values early.
	runOn runOn
	stop  stopstate.Phase
	grace grace
	// skipped has the tags that must not be written, because another tag writes the same output.
	skipped map[runtimeapi.TagKey]bool

	link    link
	service serviceState
	// commandedAt is the end of the last write of a Command.
	commandedAt time.Time
}

// enforces reports whether a tag is an Output that must get its safe value now.
func (c *writeInputs) enforces(p *point) bool {
	if p.tag.SafeValue == nil {
		return false
	}
	return c.phase == phaseSafeValues || c.runOn.enforced[p.tag.TagKey]
}

// enforcesAny reports whether any Output must get its safe value now.
func (c *writeInputs) enforcesAny() bool {
	return c.phase == phaseSafeValues || len(c.runOn.enforced) > 0
}

// awaitsPendingStop reports whether the device does not yet show the effect of its pending stop.
func (c *writeInputs) awaitsPendingStop() bool {
	return c.service == awaitingStop && c.grace != graceOnProbation
}

func (m *mode) phase() phase {
	switch {
	case m.enforced:
		return phaseSafeValues
	case m.stopping():
		return phaseStopSteps
	case m.observedState() == isa88.Idle:
		return phaseIdle
	default:
		return phaseRun
	}
}

// goals returns write inputs in which only phase and runOn are set. That is enough for enforces and enforcesAny. The caller holds the
// lock.
func (w *writer) goals() writeInputs {
	// A device that has a pending stop gets its safe values in every state of the Unit.
	if w.service.state == awaitingStop {
		return writeInputs{phase: phaseSafeValues}
	}
	return writeInputs{phase: w.current.phase(), runOn: w.current.runOn}
}

// writeInputs returns the current write inputs. The caller holds the lock.
func (w *writer) writeInputs() writeInputs {
	m := &w.current
	c := w.goals()
	c.Inputs = w.holdInputs(c.enforcesAny())
	c.epoch = m.epoch
	c.authority = m.Authority(c.Now)
	c.stop = w.stop.state.Phase()
	c.grace = w.grace(c.Now, c.MaxAge)
	c.skipped = m.skipped
	c.link = w.link()
	c.service = w.service.state
	c.commandedAt = w.commandedAt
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

func (w *writer) link() link {
	switch {
	case isLost(w.device):
		return linkDown
	case w.stop.attempt.noResponse(w.device.Module().Name):
		return linkIgnoresStop
	default:
		return linkUp
	}
}

// grace returns the grace of the device. maxAge is how old a valid reading of the device can be.
func (w *writer) grace(now time.Time, maxAge time.Duration) grace {
	switch {
	case w.service.state == awaitingStop && w.service.stop.probation.mayFeed:
		return graceOnProbation
	case now.Before(w.stop.state.TrialEnd()): // The trial is the time for which CLEAR resumes the watchdogs.
		return graceAfterClear
	case w.isOverdue(now.Add(-maxAge)):
		// The deadline of the stop passed at least maxAge ago, so every valid reading is from after the deadline.
		return graceOver
	default:
		return graceRunning
	}
}
