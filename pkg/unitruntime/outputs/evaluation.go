package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// Two sources show whether equipment has stopped: the Unit's safeWhen conditions, such as "speed below 1", and its Outputs, which must
// read back their safe values. This file sums up the Outputs, and merges them with the result of safeWhen.

// outputEvaluation sums up the supervised Outputs. These are all Outputs except those that are out of service or belong to another Unit.
type outputEvaluation struct {
	// missing counts the Outputs that are not known to have their safe value. pending counts those whose first attempt has not ended.
	missing, pending int
	// noResponse counts the safe values that a device has neither accepted nor refused.
	noResponse int
	// unobserved counts the Outputs that last showed another value than their safe value, and have no usable reading now.
	unobserved int
	// unreliableDevices counts the devices whose readings prove nothing, because their program is halted or the hardware was replaced.
	unreliableDevices int
	// newest is the latest contradiction that is recent and from a trusted device. Its readAt is zero if there is none.
	newest contradiction
	// leftAt is the latest time at which an Output that still differs has left its safe value, or zero.
	leftAt time.Time
}

// evaluateOutputs compares each supervised Output with its safe value. The caller holds the lock.
func (o *Outputs) evaluateOutputs() outputEvaluation {
	var s outputEvaluation
	if !o.drained() {
		// A driver still has a write from before the stop. Count it as a missing safe value, because it may yet change an Output.
		s.missing++
	}
	for _, w := range o.current.sortedWriters {
		c := w.catchUp()
		if w.outOfService() || w.outputs == 0 {
			continue
		}
		trusted := !haltedOrReplaced(w.device)
		if !trusted {
			s.unreliableDevices++
		}
		for p, result := range compareAll(w.points, c) {
			if !c.skipped[p.tag.TagKey] {
				s.addState(p, result.State)
				s.addEvidence(p, trusted, c.Now.Add(-c.MaxAge))
			}
		}
	}
	return s
}

func (s *outputEvaluation) addState(p *point, state safevalue.State) {
	if !state.HasSafeValue() {
		s.missing++
	}
	if state == safevalue.Pending {
		s.pending++
	}
	if !p.hold.Responded() {
		s.noResponse++
	}
}

// addEvidence adds the last contradiction of an Output, if it has one. Readings from before since are too old to show a movement.
func (s *outputEvaluation) addEvidence(p *point, trusted bool, since time.Time) {
	s.leftAt = times.Later(s.leftAt, p.evidence.leftAt)
	switch found := p.evidence.contradiction; {
	case found == nil:
	case !trusted || found.readAt.Before(since):
		// The reading does not prove that the equipment moves now, but no later reading has shown the safe value either.
		if p.hold.Difference != "" {
			s.unobserved++
		}
	case found.readAt.After(s.newest.readAt):
		s.newest = *found
	}
}

// addOutputs merges the evaluation into inputs that so far describe only safeWhen. The Outputs can make the result worse, but never better.
func (in *stopInputs) addOutputs(s outputEvaluation) {
	in.atSafeValues = s.missing == 0
	in.leftAt = s.leftAt
	in.invalidated = in.invalidated || s.unreliableDevices > 0
	// A false safeWhen counts against the stop only after the devices have also responded to all safe values.
	in.contradiction.delivered = in.contradiction.delivered && s.noResponse == 0
	switch {
	case in.contradiction.delivered:
		// Keep the contradiction from safeWhen, which already counts as a movement.
	case !s.newest.readAt.IsZero():
		// An Output contradicts its safe value. neverSafe means that the Output is still on its way there, so the equipment has not
		// started again. Drop that excuse if safeWhen shows a movement too.
		in.contradiction = s.newest
		in.contradiction.neverSafe = s.newest.neverSafe && in.motion != motionSeen
		in.motion = motionSeen
	case in.motion != motionEnded:
		// safeWhen shows no standstill, so keep its result. In the cases below it shows one, but the Outputs make it uncertain.
	case s.unobserved > 0:
		in.motion = motionUnknown
	case s.pending > 0:
		in.motion = motionPending
	}
}
