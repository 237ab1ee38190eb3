package outputs

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// Why a runtime does not execute a sequence.
const (
	refusalInherited = "a previous runtime may have begun it"
	refusalExpired   = "it did not begin within 10s of the command"
)

// Step numbers in a SequenceStatus.
const (
	beforeFirstStep = 0
	firstStep       = 1
)

// sequencing is the part of the runtime's mode that decides about steps.
//
// A new goal increases goalNumber, sets due, and determines refusal. When the sequence begins, due is cleared and execution is set. The
// execution ends as Done or Failed, and stays until the next goal.
type sequencing struct {
	// goal is the sequence that the desired state or the local decision asks for, or "". It is hold in both Holding and Held, and likewise
	// for stop, abort and complete.
	goal v1alpha1.SequenceName
	// goalNumber increases with each new goal. It also distinguishes two holds in a row.
	goalNumber int
	// due is true until the sequence of goal begins, or turns out not to be needed.
	due bool
	// refusal is why this runtime must not execute the sequence of goal, or "".
	refusal string
	// execution is the current or last sequence for goal, or nil.
	execution *execution
	// witness is true once this runtime has seen the Unit without any cause for a local decision. A later cause is then known to be new, so
	// no previous runtime can have begun its sequence.
	witness bool
	// switchedOver is true if this runtime became the active runtime by a planned move. Such a move never interrupts a sequence.
	switchedOver bool
	// refreshed has checksums of the tags that the previous runtime wrote periodically without reading them back. After a planned move,
	// this runtime continues those writes. A new config clears the list.
	refreshed []uint32
}

// execution is a sequence and its progress. It is replaced but never changed, because copies of the mode share it.
type execution struct {
	v1alpha1.SequenceStatus
	steps []v1alpha1.Step
	// began is when the sequence began, and stepBegan when its current step did.
	began, stepBegan time.Time
	// duration is how long the sequence can take: the sum of its waits, timeouts and pulses.
	duration time.Duration
	// goalNumber is the value of sequencing.goalNumber when the sequence began.
	goalNumber int
	// failedWrite is the result of the write that made the sequence fail, or nil.
	failedWrite *delivery.Result
}

// advanced returns a copy with the given progress. step counts from 1.
func (e execution) advanced(phase v1alpha1.SequencePhase, step int32, message string, now time.Time) *execution {
	e.Phase = phase
	e.Step = step
	e.stepBegan = now
	e.Message = message
	e.ChangedAt = new(metav1.NewTime(now).Rfc3339Copy())
	return &e
}

// executes reports whether steps are being executed.
func (s sequencing) executes() bool {
	return s.execution != nil && s.execution.Phase == v1alpha1.SequenceRunning
}

// startOrResetFailed reports whether a start, restart or reset sequence has failed.
func (s sequencing) startOrResetFailed() bool {
	failed := s.execution != nil && s.execution.Phase == v1alpha1.SequenceFailed
	return failed && !s.execution.Name.EndsWithSafeValues()
}

// beginsRun reports whether the goal is the start or restart sequence.
func (s sequencing) beginsRun() bool {
	return s.goal == v1alpha1.SequenceStart || s.goal == v1alpha1.SequenceRestart
}

// unfinished reports whether the Unit must not advance yet, for example from Starting to Running. That is so while the sequence is due or
// running, and after a failed start.
func (s sequencing) unfinished() bool {
	inProgress := s.due || s.executes()
	return inProgress || s.startOrResetFailed()
}

// setGoal makes the sequence of a new goal due, and drops the running steps. The exception is STOP during a hold sequence, which waits
// until those steps have ended.
func (s *sequencing) setGoal(goal v1alpha1.SequenceName) {
	stopAfterHold := goal == v1alpha1.SequenceStop && s.goal == v1alpha1.SequenceHold
	keepsSteps := stopAfterHold && s.executes()
	if !keepsSteps {
		s.execution = nil
	}
	s.goal = goal
	s.goalNumber++
	s.due = goal != ""
}

// remainingWrites returns the tags that the current step and the later ones write.
func (e *execution) remainingWrites() map[runtimeapi.TagKey]bool {
	tags := map[runtimeapi.TagKey]bool{}
	for _, step := range e.steps[e.Step-1:] {
		if step.Write != nil {
			tags[runtimeapi.ParseTagKey(step.Write.Tag)] = true
		}
	}
	return tags
}
