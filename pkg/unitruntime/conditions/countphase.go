package conditions

import (
	"cmp"
	"math"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// counter.go raises the count with each reading. This file has the changes with other causes: a new run, a newer count from the server, an
// edit, and a step that waits for a cleared (reset) meter.

// set replaces the count.
func (c *counter) set(count runtimeapi.Count) {
	c.count = count
	c.checkpoint = count
	c.unconfirmed = count.Amount
	c.pausedValue = math.NaN()
	if c.hasBase() {
		c.pausedValue = count.Base + count.Amount
	}
	c.falling = false
	c.mayStillFlow = false
}

// merge takes a count of the same run from the server or a previous runtime, if it is newer.
func (c *counter) merge(other runtimeapi.Count) {
	if other.Timed {
		other = ofOtherKind(other)
	}
	if other.RunID == c.count.RunID && other.NewerThan(c.count.RunCount) {
		c.set(other)
	}
}

// follow adapts the count to the run as the server describes it. A new run begins with an empty count, and the server's count replaces an
// older count of this runtime.
func (c *counter) follow(run Run) {
	if run.ID != c.count.RunID {
		c.set(runtimeapi.Count{RunID: run.ID})
		c.pace = pace{}
		c.wrap.gap = 0
	}
	if run.Count != nil {
		c.merge(runtimeapi.Count{RunID: run.ID, RunCount: *run.Count})
	}
	c.wrap.follow(run)
	needsCount := run.isAutomatic() || c.hasOpenCount()
	awaitsRestart := c.count.Phase == v1alpha1.CountPaused && c.count.Uncertain
	if needsCount && c.count.Tag != c.tag && !awaitsRestart {
		// An edit has given the run another meter. The base belongs to the previous one, so the count keeps that tag until it resumes.
		c.count.Tag = cmp.Or(c.count.Tag, c.tag)
		c.count.Uncertain = true
		c.set(inPhase(c.count, v1alpha1.CountPaused))
	}
	if c.mayMissFlow(run) {
		c.storeUncertain()
	}
}

// mayMissFlow reports whether the count may lack a part of the batch.
func (c *counter) mayMissFlow(run Run) bool {
	switch c.count.Phase {
	case v1alpha1.CountCounting:
		// Unwatched means that nothing has observed the run for a time, as in a power failure. A meter that was reset in that time normally
		// shows a fall. But if its last known value (base plus amount) was near 0, it can have risen and been reset without a visible fall.
		return run.Unwatched && c.nearZero(c.count.Base+c.count.Amount)
	case v1alpha1.CountPaused:
		// In a manual run, the operator can let material flow while the count is paused.
		return run.Manual != nil && !c.reached()
	default:
		return false
	}
}

// hasBase reports whether base + amount is a known reading of the present meter. A sum of 0 means unknown: forgetBase sets it, and so does
// a start whose step has not yet cleared the meter.
func (c *counter) hasBase() bool { return c.count.Tag == c.tag && c.count.Base+c.count.Amount != 0 }

// forgetBase pauses the count without a known value of its meter.
func (c *counter) forgetBase() {
	c.count.Base = -c.count.Amount
	c.count.Uncertain = true
	c.set(inPhase(c.count, v1alpha1.CountPaused))
}

// withFlowDuringPause returns the paused count from which RESTART continues. Material can flow during a pause, for example if someone runs
// the pump at its panel. If the meter shows more than before the pause, the difference is added, so that RESTART does not overfill the
// tank. The amount is then Uncertain, because the meter may have missed a part of that flow, or the flow may have gone elsewhere.
func (c *counter) withFlowDuringPause() runtimeapi.Count {
	count := c.count
	shown := difference(c.last.value, count.Base)
	rise := shown - count.Amount
	jumped := rise > maxJump*c.limit
	if c.hasBase() && rise > c.tolerance() && !jumped {
		count.Amount = shown
		count.Uncertain = true
	}
	return count
}

// resumed returns the count in the phase Counting, with a base at which the last reading gives the amount so far. For example, with 50 l
// counted and a meter that now shows 300, the base is 250.
func (c *counter) resumed(count runtimeapi.Count) runtimeapi.Count {
	from := c.last.value
	if c.kind == v1alpha1.CounterBatch && c.nearZero(from) {
		// Count from exactly 0. A PLC may stop when its own counter shows the limit, and the amount would then never reach the limit.
		from = 0
	}
	count.Tag = c.tag
	count.Base = difference(from, count.Amount)
	return inPhase(count, v1alpha1.CountCounting)
}

// recordStep resumes the count after the last step that has waited for the cleared counter.
func (c *counter) recordStep(met *v1alpha1.TagCondition) {
	if c.clearsLeft == 0 || !c.awaitsClear(met) {
		return
	}
	c.clearsLeft--
	if c.clearsLeft == 0 && c.count.Phase == v1alpha1.CountPaused {
		c.set(c.resumed(c.count))
	}
}

// clearsIn returns the number of steps that wait for the cleared counter.
func (c *counter) clearsIn(steps []v1alpha1.Step) (count int) {
	for _, step := range steps {
		if step.Until != nil && c.awaitsClear(&step.Until.TagCondition) {
			count++
		}
	}
	return count
}

// awaitsClear reports whether the condition of a step waits for a reset of the meter: for 0, or for a threshold below the batch size.
func (c *counter) awaitsClear(condition *v1alpha1.TagCondition) bool {
	return slices.ContainsFunc(condition.Comparisons(), func(comparison v1alpha1.TagComparison) bool {
		isLow := comparison.Below != nil && *comparison.Below < c.limit
		isZero := slices.ContainsFunc(comparison.In, func(value string) bool { return plantconfig.SameValue(value, "0") })
		cleared := isLow || isZero
		return comparison.Tag == c.tag && cleared
	})
}

// holdCause returns why the Unit must be held, or "". A fall holds any run that has not reached its limit. An automatic run is also held if
// nothing is counted and no step will resume the count, because the run would never end. A manual run is ended by its operator.
func (c *counter) holdCause(run Run) string {
	stalled := c.count.Phase != v1alpha1.CountCounting && c.clearsLeft == 0
	switch {
	case !isa88.Holdable(run.State), c.reached():
		return ""
	case c.fall != "":
		return c.fall
	case stalled && run.isAutomatic():
		return c.tag + " no longer shows the amount of the run"
	default:
		return ""
	}
}

// ofOtherKind returns what remains of a count after an edit has replaced a counter by a time, or the reverse: an unknown amount. The count
// of a finished run is of no use, so nothing remains of it.
func ofOtherKind(count runtimeapi.Count) runtimeapi.Count {
	rest := runtimeapi.Count{RunID: count.RunID}
	if count.Phase == v1alpha1.CountCounting || count.Phase == v1alpha1.CountPaused {
		rest.RunCount = v1alpha1.RunCount{Tag: count.Tag, Phase: v1alpha1.CountPaused, Revision: count.Revision + 1, Uncertain: true}
	}
	return rest
}

// finished returns the count as the result of a run with a limit.
func finished(count runtimeapi.Count, limit float64) runtimeapi.Count {
	count.Exceeded = count.Exceeded || count.Amount > limit*(1+maxExcess)
	return inPhase(count, v1alpha1.CountFinal)
}

// inPhase returns the count in another phase. The higher revision marks it as newer than the copies with the previous phase.
func inPhase(count runtimeapi.Count, phase v1alpha1.CountPhase) runtimeapi.Count {
	count.Phase = phase
	count.Revision++
	return count
}
