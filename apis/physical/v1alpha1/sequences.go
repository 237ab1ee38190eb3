package v1alpha1

import (
	"fmt"
	"slices"
	"time"
)

// Users declare sequences in spec.sequences, and may omit some. This file finds the steps that apply.
//
// The runtime brings equipment to rest in three parts:
//
//	1. It runs a sequence once (Steps).
//	2. It writes the safe values.
//	3. While the equipment has not stopped, it repeats the stop commands (StopSteps).

// SequenceNames returns the names of all sequences.
func SequenceNames() []SequenceName {
	return []SequenceName{SequenceStart, SequenceHold, SequenceRestart, SequenceStop, SequenceAbort, SequenceComplete, SequenceReset}
}

// Sequence returns the sequence that runs in a state, or "".
func (s UnitState) Sequence() SequenceName {
	switch s {
	case UnitStarting:
		return SequenceStart
	case UnitHolding:
		return SequenceHold
	case UnitRestarting:
		return SequenceRestart
	case UnitStopping:
		return SequenceStop
	case UnitAborting:
		return SequenceAbort
	case UnitCompleting:
		return SequenceComplete
	case UnitResetting:
		return SequenceReset
	default:
		return ""
	}
}

// EndsWithSafeValues reports whether the outputs get their safe values after the sequence.
func (n SequenceName) EndsWithSafeValues() bool {
	return n.Stops() || n == SequenceComplete
}

// Stops reports whether the sequence is hold, stop or abort. These three start no equipment, so it is safe to repeat them.
func (n SequenceName) Stops() bool {
	return slices.Contains([]SequenceName{SequenceHold, SequenceStop, SequenceAbort}, n)
}

// Steps returns the steps that run once, before any safe values are written. The stop sequence replaces a missing hold or complete
// sequence. It does not replace a missing abort sequence here, because ABORT then writes the safe values immediately. s may be nil.
func (s *Sequences) Steps(name SequenceName) []Step {
	steps := s.Declared(name)
	defaultsToStop := name == SequenceHold || name == SequenceComplete
	if len(steps) == 0 && defaultsToStop {
		return s.Declared(SequenceStop)
	}
	return steps
}

// StopSteps returns the steps to repeat if the equipment has not stopped after the named sequence. A declared hold, stop or abort sequence
// is itself repeated. If the sequence is missing, or is not safe to repeat (complete), the stop sequence takes its place.
func (s *Sequences) StopSteps(name SequenceName) []Step {
	if steps := s.Declared(name); len(steps) > 0 && name.Stops() {
		return steps
	}
	return s.Declared(SequenceStop)
}

// Declared returns the steps that the user has written for a sequence, without any fallback. s may be nil.
func (s *Sequences) Declared(name SequenceName) []Step {
	if s == nil {
		return nil
	}
	switch name {
	case SequenceStart:
		return s.Start
	case SequenceHold:
		return s.Hold
	case SequenceRestart:
		return s.Restart
	case SequenceStop:
		return s.Stop
	case SequenceAbort:
		return s.Abort
	case SequenceComplete:
		return s.Complete
	case SequenceReset:
		return s.ResetSteps
	default:
		return nil
	}
}

// TotalWait returns the sum of the waits and timeouts of a sequence. s may be nil.
func (s *Sequences) TotalWait(name SequenceName) time.Duration {
	var total time.Duration
	for _, step := range s.Steps(name) {
		if step.Wait != nil {
			total += step.Wait.Duration
		}
		if step.Until != nil && step.Until.Timeout != nil {
			total += step.Until.Timeout.Duration
		}
	}
	return total
}

// Describe returns a string such as "wait until dosing/flow is below 1, at most 5s".
func (s *Step) Describe() string {
	switch {
	case s.Write != nil && s.Write.ValueParameter != "":
		return fmt.Sprintf("write parameter %s to %s", s.Write.ValueParameter, s.Write.Tag)
	case s.Write != nil:
		return fmt.Sprintf("write %s to %s", s.Write.Value, s.Write.Tag)
	case s.Wait != nil:
		return fmt.Sprintf("wait %s", s.Wait.Duration)
	case s.Until != nil && s.Until.Timeout != nil:
		return fmt.Sprintf("wait until %s, at most %s", s.Until.Describe(), s.Until.Timeout.Duration)
	default:
		return "invalid step"
	}
}

// Describe returns a string such as "hold sequence, step 2 of 3: wait 2s".
func (s *SequenceStatus) Describe() string {
	switch {
	case s.Phase == SequenceDone:
		return fmt.Sprintf("%s sequence done", s.Name)
	case s.Phase == SequenceFailed && s.Step == 0: // Steps count from 1, so no step is known to have begun.
		return fmt.Sprintf("%s sequence failed: %s", s.Name, s.Message)
	case s.Phase == SequenceFailed:
		return fmt.Sprintf("%s sequence failed at step %d of %d: %s", s.Name, s.Step, s.Steps, s.Message)
	default:
		return fmt.Sprintf("%s sequence, step %d of %d: %s", s.Name, s.Step, s.Steps, s.Message)
	}
}
