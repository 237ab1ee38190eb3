package physical

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// TagCondition compares the value of a tag. Set exactly one of in, above, below and unchangedFor.
type TagCondition struct {
	// Tag of the Unit as CONTROLMODULE/TAG. It must be readable.
	Tag string
	// The value is one of these, in engineering units as text ("17", "true"). At most 32.
	In []string
	// The value is greater than this, in engineering units.
	Above *float64
	// The value is less than this, in engineering units.
	Below *float64
	// The value has not changed for this long, at most 24h. It must be at least two periods of the tag.
	UnchangedFor *metav1.Duration
	// How long in, above or below must be true, at most 24h. Default 0s.
	For *metav1.Duration
}

// Interlock holds the Unit while its condition is true, or its tag has no good value. It is not a certified safety function.
type Interlock struct {
	// Name of the interlock, such as "overfill".
	Name string
	// When the interlock trips.
	TagCondition
	// Always (default): the interlock also refuses commands that move equipment, such as START.
	// Running: it is checked only after the start or restart sequence.
	Armed InterlockArming
	// Takes the interlock out of effect for a limited time. Setting it needs the verb override on units/command.
	Bypass *InterlockBypass
}

// InterlockArming defines when an interlock is checked.
type InterlockArming string

const (
	// ArmedAlways: the interlock is checked in every state.
	ArmedAlways InterlockArming = "Always"
	// ArmedRunning: the interlock is checked from the end of the start or restart sequence until the Unit holds or completes.
	ArmedRunning InterlockArming = "Running"
)

// InterlockBypass takes an interlock out of effect.
type InterlockBypass struct {
	// Why the interlock is bypassed. All users who can read the Unit see it.
	Reason string
	// When the interlock is in effect again, at most 7 days from now.
	Until metav1.Time
}

// Sequences are the steps that the runtime executes when the Unit changes its state. Each has at most 32 steps. Hold values follow hold,
// stop, abort and complete. The waits and timeouts of each of hold, stop and abort total at most 10s.
type Sequences struct {
	// Steps in Starting. If one fails, the Unit is held.
	Start []Step
	// Steps in Holding.
	Hold []Step
	// Steps in Restarting. If one fails, the Unit is held again.
	Restart []Step
	// Steps in Stopping, except after Idle.
	Stop []Step
	// Steps in Aborting, except after Idle.
	Abort []Step
	// Steps in Completing.
	Complete []Step
	// Steps in Resetting. If one fails, the Unit is held.
	ResetSteps []Step
}

// Step is one step of a sequence. Set exactly one of write, wait and until.
type Step struct {
	// Writes a value once. It is not read back.
	Write *WriteStep
	// Waits for this long, at most 1h.
	Wait *metav1.Duration
	// Waits until a condition is true. Only good values that were read after the step began count.
	Until *UntilStep
}

// WriteStep writes a value to a tag.
type WriteStep struct {
	// Tag of the Unit as CONTROLMODULE/TAG. It must be writable, and neither a parameter nor a watchdog.
	Tag string
	// Value in engineering units, as text ("25.5", "true").
	Value string
}

// UntilStep waits until a condition is true.
type UntilStep struct {
	// What the step waits for.
	TagCondition
	// How long the step may wait before the sequence fails, at most 1h. Required.
	Timeout *metav1.Duration
}

// SequenceName is the name of a field of spec.sequences.
type SequenceName string

// The sequences.
const (
	SequenceStart    SequenceName = "start"
	SequenceHold     SequenceName = "hold"
	SequenceRestart  SequenceName = "restart"
	SequenceStop     SequenceName = "stop"
	SequenceAbort    SequenceName = "abort"
	SequenceComplete SequenceName = "complete"
	SequenceReset    SequenceName = "reset"
)

// SequencePhase shows whether a sequence runs or how it has ended.
type SequencePhase string

const (
	// SequenceRunning: the runtime executes a step.
	SequenceRunning SequencePhase = "Running"
	// SequenceDone: all steps have ended.
	SequenceDone SequencePhase = "Done"
	// SequenceFailed: a step failed or timed out, or the runtime must not run the steps. The remaining steps are not executed.
	SequenceFailed SequencePhase = "Failed"
)

// SequenceStatus is the progress of a sequence.
type SequenceStatus struct {
	// Name of the sequence.
	Name SequenceName
	// Running, Done or Failed.
	Phase SequencePhase
	// Number of the current or last step, from 1. It is 0 if no step is known to have begun.
	Step int32
	// Number of all steps.
	Steps int32
	// What the step does or waits for, or why the sequence failed.
	Message string
	// When the step began or the sequence ended, by the runtime's clock.
	Since *metav1.Time
}

// TrippedInterlock is an interlock whose condition is true, or whose tag has no good value.
type TrippedInterlock struct {
	// Name of the interlock.
	Name string
	// Condition and the value that tripped it, for example "tank/level is 93 %, above 90 for 2s".
	Message string
	// When it tripped.
	Since *metav1.Time
}
