package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// TagCondition compares the value of a tag. Set exactly one of in, above, below, aboveParameter, belowParameter, aboveTag and belowTag.
type TagCondition struct {
	// Tag of the Unit as CONTROLMODULE/TAG. It must be readable.
	// +required
	// +k8s:required
	Tag string `json:"tag" protobuf:"bytes,1,opt,name=tag"`
	// The value is one of these, in engineering units as a string ("17", "true"). At most 32.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	In []string `json:"in,omitempty" protobuf:"bytes,2,rep,name=in"`
	// The value is greater than this, in engineering units.
	// +optional
	// +k8s:optional
	Above *float64 `json:"above,omitempty" protobuf:"fixed64,3,opt,name=above"`
	// The value is less than this, in engineering units.
	// +optional
	// +k8s:optional
	Below *float64 `json:"below,omitempty" protobuf:"fixed64,4,opt,name=below"`
	// How long all comparisons must be true together, at most 24h. Default 0s.
	// +optional
	// +k8s:optional
	For *scalar.Duration `json:"for,omitempty" protobuf:"bytes,6,opt,name=for"`
	// The value is greater than this run parameter.
	// +optional
	// +k8s:optional
	AboveParameter string `json:"aboveParameter,omitempty" protobuf:"bytes,7,opt,name=aboveParameter"`
	// The value is less than this run parameter.
	// +optional
	// +k8s:optional
	BelowParameter string `json:"belowParameter,omitempty" protobuf:"bytes,8,opt,name=belowParameter"`
	// The value is greater than that of this tag, which needs a range. Outside its range, the condition cannot be evaluated.
	// +optional
	// +k8s:optional
	AboveTag string `json:"aboveTag,omitempty" protobuf:"bytes,9,opt,name=aboveTag"`
	// The value is less than that of this tag, which needs a range.
	// +optional
	// +k8s:optional
	BelowTag string `json:"belowTag,omitempty" protobuf:"bytes,10,opt,name=belowTag"`
	// Additional comparisons that must also be true, at most 4.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=4
	And []TagComparison `json:"and,omitempty" protobuf:"bytes,11,rep,name=and"`
}

// TagComparison is one comparison of a condition. Set tag and exactly one other field.
type TagComparison struct {
	// Tag of the Unit as CONTROLMODULE/TAG. It must be readable.
	// +required
	// +k8s:required
	Tag string `json:"tag" protobuf:"bytes,1,opt,name=tag"`
	// The value is one of these, in engineering units as a string ("17", "true"). At most 32.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	In []string `json:"in,omitempty" protobuf:"bytes,2,rep,name=in"`
	// The value is greater than this, in engineering units.
	// +optional
	// +k8s:optional
	Above *float64 `json:"above,omitempty" protobuf:"fixed64,3,opt,name=above"`
	// The value is less than this, in engineering units.
	// +optional
	// +k8s:optional
	Below *float64 `json:"below,omitempty" protobuf:"fixed64,4,opt,name=below"`
	// The value is greater than this run parameter.
	// +optional
	// +k8s:optional
	AboveParameter string `json:"aboveParameter,omitempty" protobuf:"bytes,5,opt,name=aboveParameter"`
	// The value is less than this run parameter.
	// +optional
	// +k8s:optional
	BelowParameter string `json:"belowParameter,omitempty" protobuf:"bytes,6,opt,name=belowParameter"`
	// The value is greater than that of this tag, which needs a range. Outside its range, the condition cannot be evaluated.
	// +optional
	// +k8s:optional
	AboveTag string `json:"aboveTag,omitempty" protobuf:"bytes,7,opt,name=aboveTag"`
	// The value is less than that of this tag, which needs a range.
	// +optional
	// +k8s:optional
	BelowTag string `json:"belowTag,omitempty" protobuf:"bytes,8,opt,name=belowTag"`
}

// CompleteWhen is the condition that ends a run. It cannot use aboveTag or belowTag.
type CompleteWhen struct {
	// When the run ends.
	TagCondition `json:",inline" protobuf:"bytes,1,opt,name=tagCondition"`
	// Set it to Total or Batch if the tag counts up, as a flow meter does. The run then ends when the counted amount reaches the limit in
	// above or aboveParameter. The Unit is held if the reading falls by more than 2 % of that limit, unless a Total of an integer type has
	// wrapped. A reading outside the range of the tag counts as missing.
	// +optional
	// +k8s:optional
	Counter CounterKind `json:"counter,omitempty" protobuf:"bytes,3,opt,name=counter,casttype=CounterKind"`
	// What a hold does to the time in the field "for": Continue or Repeat. Required if that time is above 10s. With a counter, only
	// Repeat is possible.
	// +optional
	// +k8s:optional
	AfterHold AfterHoldPolicy `json:"afterHold,omitempty" protobuf:"bytes,4,opt,name=afterHold,casttype=AfterHoldPolicy"`
}

// AfterHoldPolicy defines what a hold does to the time of a timed run.
// +enum
// +k8s:enum
type AfterHoldPolicy string

const (
	// AfterHoldContinue: the time adds up, as for a dose. A hold or a false condition pauses it.
	AfterHoldContinue AfterHoldPolicy = "Continue"
	// AfterHoldRepeat: the time must be unbroken, as for a soak. After a hold or a false condition, it starts at 0.
	AfterHoldRepeat AfterHoldPolicy = "Repeat"
)

// CounterKind defines how a counter measures the amount of a run.
// +enum
// +k8s:enum
type CounterKind string

const (
	// CounterTotal: the counter keeps a running total. The amount is its increase since START.
	CounterTotal CounterKind = "Total"
	// CounterBatch: the counter is cleared for each run. START needs a reading near 0, unless a start step waits for one.
	CounterBatch CounterKind = "Batch"
)

// RunCount is what the counter of completeWhen has counted in a run, or the time of a run with "afterHold: Continue". It survives restarts
// of the runtime and the server.
type RunCount struct {
	// Tag of completeWhen, as CONTROLMODULE/TAG.
	// +required
	// +k8s:required
	Tag string `json:"tag" protobuf:"bytes,1,opt,name=tag"`
	// Counting, Paused or Final.
	// +required
	// +k8s:required
	Phase CountPhase `json:"phase" protobuf:"bytes,2,opt,name=phase,casttype=CountPhase"`
	// Sequence number that increases with each phase change and each wrap. The server and the runtimes use it to find the newer of two
	// counts.
	// +optional
	// +k8s:optional
	Revision int32 `json:"revision,omitempty" protobuf:"varint,3,opt,name=revision"`
	// Counter reading that corresponds to the amount 0, while Counting. With base 1000, the reading 1030 is the amount 30. Each wrap of
	// the counter lowers it.
	// +optional
	// +k8s:optional
	Base float64 `json:"base,omitempty" protobuf:"fixed64,4,opt,name=base"`
	// Counted amount, in engineering units. This is not a live value: while Counting, it is updated in steps of a tenth of the limit.
	// +optional
	// +k8s:optional
	Amount float64 `json:"amount,omitempty" protobuf:"fixed64,5,opt,name=amount"`
	// Whether the amount may be too high or too low, for example because the counter has decreased.
	// +optional
	// +k8s:optional
	Uncertain bool `json:"uncertain,omitempty" protobuf:"varint,6,opt,name=uncertain"`
	// Whether the amount has ended more than a quarter above the limit, or has passed the limit while the counter was not observed, or
	// because the stop came late.
	// +optional
	// +k8s:optional
	Exceeded bool `json:"exceeded,omitempty" protobuf:"varint,7,opt,name=exceeded"`
	// Whether the amount is the time of a run with "afterHold: Continue", in seconds.
	// +optional
	// +k8s:optional
	Timed bool `json:"timed,omitempty" protobuf:"varint,8,opt,name=timed"`
}

// CountPhase shows whether the amount of a run follows its counter.
// +enum
// +k8s:enum
type CountPhase string

const (
	// CountCounting: the amount follows the counter.
	CountCounting CountPhase = "Counting"
	// CountPaused: the amount stays as it is until RESTART, or until a step has seen that the counter was cleared.
	CountPaused CountPhase = "Paused"
	// CountFinal: the run has its result.
	CountFinal CountPhase = "Final"
)

// Interlock holds the Unit while its condition is true, or one of its tags has no good-quality value. It is not a certified safety
// function.
type Interlock struct {
	// Name of the interlock, such as "overfill".
	// +required
	// +k8s:required
	// +k8s:format=k8s-short-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// Trip condition.
	TagCondition `json:",inline" protobuf:"bytes,2,opt,name=tagCondition"`
	// Always (default): the interlock also refuses commands that move equipment, such as START.
	// Running: it is checked only after the start or restart sequence.
	// +optional
	// +k8s:optional
	Armed InterlockArming `json:"armed,omitempty" protobuf:"bytes,3,opt,name=armed,casttype=InterlockArming"`
	// Outputs and Commands with which the operator can remove the cause, such as the drain valve of a tank that is too full. With this
	// list, a manual run can begin while the interlock is tripped. Until the interlock has cleared, the operator can switch on only these
	// tags. Each is CONTROLMODULE/TAG. At most 16.
	// +optional
	// +listType=set
	// +k8s:optional
	// +k8s:listType=set
	// +k8s:maxItems=16
	Allows []string `json:"allows,omitempty" protobuf:"bytes,5,rep,name=allows"`
	// Armed (default) or Ignore: whether an interlock with armed Running is checked in a manual run.
	// +optional
	// +k8s:optional
	Manual InterlockManual `json:"manual,omitempty" protobuf:"bytes,6,opt,name=manual,casttype=InterlockManual"`
	// Operator instruction for a trip, at most 256 characters. For example: close the lid.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Instruction string `json:"instruction,omitempty" protobuf:"bytes,7,opt,name=instruction"`
	// Set it if only the reset sequence can clear the condition, as with a drive fault. While the condition is true, the server advises
	// RESET instead of RESTART or START. It needs "armed: Running" and a reset sequence.
	// +optional
	// +k8s:optional
	NeedsReset bool `json:"needsReset" protobuf:"varint,8,opt,name=needsReset"`
}

// InterlockArming defines when an interlock is checked.
// +enum
// +k8s:enum
type InterlockArming string

const (
	// ArmedAlways: the interlock is checked in every state.
	ArmedAlways InterlockArming = "Always"
	// ArmedRunning: the interlock is checked from the end of the start or restart sequence until the Unit holds or completes.
	ArmedRunning InterlockArming = "Running"
)

// InterlockManual defines whether an interlock with armed Running is checked in a manual run.
// +enum
// +k8s:enum
type InterlockManual string

const (
	// ManualArmed: the interlock is checked, as in an automatic run.
	ManualArmed InterlockManual = "Armed"
	// ManualIgnore: the interlock is not checked, for example one that expects flow.
	ManualIgnore InterlockManual = "Ignore"
)

// Sequences are the steps that the runtime executes when the Unit changes its state. Each has at most 32 steps. After the hold, stop, abort
// and complete sequences, each Output is set to its safeValue. The hold, stop and abort sequences may write only Commands, Triggers and
// safe values. Their waits, timeouts and pulses may total 60s in hold, 60s in stop, and 10s in abort. If stop takes more than 10s, you must
// also declare hold and abort, because they would otherwise use the slow steps of stop.
type Sequences struct {
	// Steps in Starting. If one fails, the Unit is held.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Start []Step `json:"start,omitempty" protobuf:"bytes,1,rep,name=start"`
	// Steps in Holding. Default: those of stop.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Hold []Step `json:"hold,omitempty" protobuf:"bytes,2,rep,name=hold"`
	// Steps in Restarting. If one fails, the Unit is held again.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Restart []Step `json:"restart,omitempty" protobuf:"bytes,3,rep,name=restart"`
	// Steps in Stopping. They are skipped if the Unit was Idle.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Stop []Step `json:"stop,omitempty" protobuf:"bytes,4,rep,name=stop"`
	// Steps in Aborting. They are skipped if the Unit was Idle. By default, the runtime writes the safe values immediately, and then
	// executes the steps of stop.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Abort []Step `json:"abort,omitempty" protobuf:"bytes,5,rep,name=abort"`
	// Steps in Completing. Default: those of stop.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Complete []Step `json:"complete,omitempty" protobuf:"bytes,6,rep,name=complete"`
	// Steps in Resetting. If one fails, the Unit is held. They must leave each Output at its safe value.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	ResetSteps []Step `json:"reset,omitempty" protobuf:"bytes,7,rep,name=reset"` // Reset is a method of each protobuf message.
}

// Step is one step of a sequence. Set exactly one of write, wait and until.
type Step struct {
	// Writes a value once. For a Command with a pulse, the step lasts until the pulse has ended.
	// +optional
	// +k8s:optional
	Write *WriteStep `json:"write,omitempty" protobuf:"bytes,1,opt,name=write"`
	// Waits for this long, at most 1h.
	// +optional
	// +k8s:optional
	Wait *scalar.Duration `json:"wait,omitempty" protobuf:"bytes,2,opt,name=wait"`
	// Waits until a condition is true. Only good values that were read after the step began count.
	// +optional
	// +k8s:optional
	Until *UntilStep `json:"until,omitempty" protobuf:"bytes,3,opt,name=until"`
}

// WriteStep writes a value to a tag.
type WriteStep struct {
	// Tag of the Unit as CONTROLMODULE/TAG. It must be an Output, a Setpoint, a Command or a Trigger.
	// +required
	// +k8s:required
	Tag string `json:"tag" protobuf:"bytes,1,opt,name=tag"`
	// Value in engineering units, as a string ("25.5", "true").
	// +optional
	// +k8s:optional
	Value string `json:"value,omitempty" protobuf:"bytes,2,opt,name=value"`
	// Run parameter whose value is written, instead of value.
	// +optional
	// +k8s:optional
	ValueParameter string `json:"valueParameter,omitempty" protobuf:"bytes,3,opt,name=valueParameter"`
}

// UntilStep waits until a condition is true.
type UntilStep struct {
	// What the step waits for.
	TagCondition `json:",inline" protobuf:"bytes,1,opt,name=tagCondition"`
	// How long the step may wait before the sequence fails, at most 1h.
	// +required
	Timeout *scalar.Duration `json:"timeout,omitempty" protobuf:"bytes,2,opt,name=timeout"`
}

// SequenceName is the name of a field of spec.sequences.
// +enum
// +k8s:enum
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
// +enum
// +k8s:enum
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
	// +required
	// +k8s:required
	Name SequenceName `json:"name" protobuf:"bytes,1,opt,name=name,casttype=SequenceName"`
	// Running, Done or Failed.
	// +required
	// +k8s:required
	Phase SequencePhase `json:"phase" protobuf:"bytes,2,opt,name=phase,casttype=SequencePhase"`
	// Number of the current or last step, starting at 1. It is 0 if no step is known to have begun.
	// +optional
	// +k8s:optional
	Step int32 `json:"step,omitempty" protobuf:"varint,3,opt,name=step"`
	// Total number of steps.
	// +optional
	// +k8s:optional
	Steps int32 `json:"steps,omitempty" protobuf:"varint,4,opt,name=steps"`
	// What the step does or waits for, or why the sequence failed.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,5,opt,name=message"`
	// When the step began or the sequence ended, by the runtime's clock.
	// +optional
	// +k8s:optional
	ChangedAt *metav1.Time `json:"changedAt,omitempty" protobuf:"bytes,6,opt,name=changedAt"`
}

// TrippedInterlock is an interlock whose condition is true, or whose tag has no good-quality value.
type TrippedInterlock struct {
	// Name of the interlock.
	// +required
	// +k8s:required
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// Condition and the value that tripped it, for example "tank/level was 93 %, above 90 for 2s".
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,2,opt,name=message"`
	// When it tripped.
	// +optional
	// +k8s:optional
	TrippedAt *metav1.Time `json:"trippedAt,omitempty" protobuf:"bytes,3,opt,name=trippedAt"`
	// Tag whose missing value has tripped the interlock, as CONTROLMODULE/TAG. Absent if the condition has tripped it.
	// +optional
	// +k8s:optional
	BadQualityTag string `json:"badQualityTag,omitempty" protobuf:"bytes,4,opt,name=badQualityTag"`
	// Evidence that the equipment ran although the Unit was Idle and this interlock was tripped, for example "dosing/flow was not below 1".
	// It raises an alarm.
	// +optional
	// +k8s:optional
	IdleActivity string `json:"idleActivity,omitempty" protobuf:"bytes,6,opt,name=idleActivity"`
	// Whether this interlock may actually have tripped before the first one of the list. Tags are read at intervals, so the order of two
	// trips that are close together can be unknown.
	// +optional
	// +k8s:optional
	Simultaneous bool `json:"simultaneous,omitempty" protobuf:"varint,5,opt,name=simultaneous"`
}
