package stop

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
)

// over reports whether the time to stop (safeWithin) has run out at the given time.
func (a *Attempt) over(at time.Time, timeToStop time.Duration) bool {
	return !a.clockStart.IsZero() && at.Sub(a.clockStart) >= timeToStop
}

// TimeHasBegun reports whether the time to stop is running or over. Its beginning can be in the future: see beginTimeAfter.
func (a *Attempt) TimeHasBegun(now time.Time) bool { return a.over(now, 0) }

// Deadline returns the end of the time to stop, or zero if that is not known yet. a may be nil.
func (a *Attempt) Deadline(timeToStop time.Duration) time.Time {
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

// HasTime reports whether the equipment still had time to stop at the last check.
func (a *Attempt) HasTime() bool { return !a.expired && !a.lateTakeover }

// RestartTime begins the time to stop again, if it has begun. a may be nil.
func (a *Attempt) RestartTime(now time.Time) {
	if a != nil && a.TimeHasBegun(now) {
		a.clockStart = now
		a.lateTakeover = false
	}
}

// beginTimeAfter begins the time to stop after the first run of the stop sequence. A repetition ends with its last command, so the waits
// after that are added. For example, after the steps "write stop, wait 5s", the time to stop begins 5 s after the write.
func (a *Attempt) beginTimeAfter(steps permit.Steps, now time.Time) {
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
