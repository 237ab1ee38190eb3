package outputs

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

// This file measures the time to stop (safeWithin) of a stop attempt. The time begins at clockStart, which is zero while the first run of
// the stop sequence is awaited.

// over reports whether the time to stop has run out at the given time.
func (a *stopAttempt) over(at time.Time, timeToStop time.Duration) bool {
	return !a.clockStart.IsZero() && at.Sub(a.clockStart) >= timeToStop
}

// timeHasBegun reports whether the time to stop is running or over. Its beginning can be in the future: see endRepetition.
func (a *stopAttempt) timeHasBegun(now time.Time) bool { return a.over(now, 0) }

// deadline returns the end of the time to stop, or zero if that is not known yet. a may be nil.
func (a *stopAttempt) deadline(timeToStop time.Duration) time.Time {
	switch {
	case a == nil || a.clockStart.IsZero():
		return time.Time{}
	case a.lateTakeover:
		// The equipment has already had its time under the previous runtime.
		return a.clockStart
	default:
		return a.clockStart.Add(timeToStop)
	}
}

// restartTime begins the time to stop again, if it has begun. a may be nil.
func (a *stopAttempt) restartTime(now time.Time) {
	if a != nil && a.timeHasBegun(now) {
		a.clockStart = now
		a.lateTakeover = false
	}
}

// beginRepetition records that a repetition begins, and returns the index of its first step. Only the first repetition resumes a failed
// sequence in the middle, and only if commands are pending. All others begin at index 0.
func (a *stopAttempt) beginRepetition(timeToStop time.Duration, now time.Time) (resumeAt int) {
	if a.hasPendingCommands() {
		resumeAt = a.resumeAt
	}
	a.resumeAt = 0
	hasTime := a.lateTakeover || !a.over(now, timeToStop)
	if !a.sequenceRan && hasTime {
		// This is the first run of the stop sequence, and the equipment is not overdue under this runtime. Cancel the time to stop,
		// because the steps may lead through unsafe states such as Stopping. endRepetition begins the time again.
		a.clockStart = time.Time{}
	}
	a.sequenceRan = true
	a.repetitions++
	a.lateTakeover = false
	return resumeAt
}

// endRepetition begins the time to stop after the first run of the stop sequence. A repetition ends with its last command, so the waits
// after that are added.
// For example, after the steps "write stop, wait 5s", the time to stop begins 5 s after the write.
func (a *stopAttempt) endRepetition(steps []v1alpha1.Step, now time.Time) {
	a.repetitions--
	firstRunGoesOn := a.repetitions > 0 || a.hasPendingCommands()
	if !a.clockStart.IsZero() || firstRunGoesOn {
		return
	}
	a.clockStart = now
	for _, step := range slices.Backward(steps) {
		if step.Write != nil {
			break
		}
		// A step is either a fixed wait or an "until" with a timeout. Take the duration that is set.
		timeout := ptr.Deref(step.Until, v1alpha1.UntilStep{}).Timeout
		longestWait := cmp.Or(step.Wait, timeout, &scalar.Duration{})
		a.clockStart = a.clockStart.Add(longestWait.Duration)
	}
}
