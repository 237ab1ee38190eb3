package stopstate

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// Two sources show whether equipment has stopped: the Unit's safeWhen conditions, such as "speed below 1", and its Outputs, which must
// read back their safe values. This file sums up the Outputs, and merges them with the result of safeWhen.

// Evidence is what readings have shown of an Output since the Unit began to hold. It helps to decide whether the stop has failed, so a user
// cannot erase it by repeating a command.
type Evidence struct {
	// WasSafe is true once a reading has shown the safe value.
	WasSafe bool
	// LeftAt is when the Output first showed another value after it had shown its safe value. It is zero again when the Output returns.
	LeftAt time.Time
	// Contradiction is the newest reading that shows that the Output does not obey the stop, or nil.
	Contradiction *Contradiction
}

// OutputEvaluation sums up the supervised Outputs. These are all Outputs except those that are out of service or belong to another Unit.
type OutputEvaluation struct {
	// Missing counts the Outputs that are not known to have their safe value. pending counts those whose first attempt has not ended.
	Missing, pending int
	// noResponse counts the safe values that a device has neither accepted nor refused.
	noResponse int
	// unobserved counts the Outputs that last showed another value than their safe value, and have no usable reading now.
	unobserved int
	// UnreliableDevices counts the devices whose readings prove nothing, because their program is halted or the hardware was replaced.
	UnreliableDevices int
	// newest is the latest contradiction that is recent and from a trusted device. Its ReadAt is zero if there is none.
	newest Contradiction
	// leftAt is the latest time at which an Output that still differs has left its safe value, or zero.
	leftAt time.Time
}

// AddState counts one Output. responded is true if the device has accepted or refused its safe value.
func (s *OutputEvaluation) AddState(state safevalue.State, responded bool) {
	if !state.HasSafeValue() {
		s.Missing++
	}
	if state == safevalue.Pending {
		s.pending++
	}
	if !responded {
		s.noResponse++
	}
}

// AddEvidence adds the last contradiction of an Output, if it has one. Readings from before since are too old to show a movement.
// differs is true while a difference is reported for the Output.
func (s *OutputEvaluation) AddEvidence(e Evidence, differs, trusted bool, since time.Time) {
	s.leftAt = times.Later(s.leftAt, e.LeftAt)
	switch found := e.Contradiction; {
	case found == nil:
	case !trusted || found.ReadAt.Before(since):
		// The reading does not prove that the equipment moves now, but no later reading has shown the safe value either.
		if differs {
			s.unobserved++
		}
	case found.ReadAt.After(s.newest.ReadAt):
		s.newest = *found
	}
}

// AddOutputs merges the evaluation into inputs that so far describe only safeWhen. The Outputs can make the result worse, but never better.
func (in *Inputs) AddOutputs(s OutputEvaluation) {
	in.atSafeValues = s.Missing == 0
	in.leftAt = s.leftAt
	in.Invalidated = in.Invalidated || s.UnreliableDevices > 0
	// A false safeWhen counts against the stop only after the devices have also responded to all safe values.
	in.Contradiction.Delivered = in.Contradiction.Delivered && s.noResponse == 0
	switch {
	case in.Contradiction.Delivered:
		// Keep the contradiction from safeWhen, which already counts as a movement.
	case !s.newest.ReadAt.IsZero():
		// An Output contradicts its safe value. NeverSafe means that the Output is still on its way there, so the equipment has not
		// started again. Drop that excuse if safeWhen shows a movement too.
		in.Contradiction = s.newest
		in.Contradiction.NeverSafe = s.newest.NeverSafe && in.Motion != MotionSeen
		in.Motion = MotionSeen
	case in.Motion != MotionEnded:
		// safeWhen shows no standstill, so keep its result. In the cases below it shows one, but the Outputs make it uncertain.
	case s.unobserved > 0:
		in.Motion = MotionUnknown
	case s.pending > 0:
		in.Motion = MotionPending
	}
}
