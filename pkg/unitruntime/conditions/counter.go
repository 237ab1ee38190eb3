package conditions

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// maxFall is the share of its limit by which a counter may fall, or differ from 0. A meter counts backwards when a valve closes.
const maxFall = 0.02

const (
	// checkpointStep is the share of the limit after which the amount is stored again. restingStep applies in Held.
	checkpointStep = 0.1
	restingStep    = 0.005
	// maxOverrun is the share of the limit by which one reading may carry the end of a run past the range of the counter.
	maxOverrun = 0.25
)

// counter turns the readings of a meter, the tag of completeWhen, into the amount of a run. The run ends when the amount reaches limit.
//
// Meters show wrong values, for example when they restart. So the amount rises only to what two readings in a row show. A confirmed
// fall pauses the count and holds the Unit. An implausible jump upwards counts as a fall. The phases of a count are:
//
//	START ─▶ Counting ── a fall ──▶ Paused ── RESTART, or a step sees the cleared counter ──▶ Counting ── the result ──▶ Final
//
// The amount is the meter's value minus count.Base. With a base of 1000, the readings 1010, 1020 and 1030 give the amounts 0, 10 and 20,
// because each value counts only when the next reading confirms it. A count is Uncertain if the real amount may be higher, and Exceeded if
// the batch has overrun its limit. A gap is a time without readings.
type counter struct {
	tag   string
	kind  v1alpha1.CounterKind
	limit float64
	// separate is true if the meter's device switches no equipment of the Unit. The flow can then go on while the meter has no power.
	separate bool

	// last and previous are the newest usable readings. The value has been the same since changedAt.
	last, previous sample
	changedAt      time.Time
	// plausible is the last reading that was no fall. While a run repeats the same value, it keeps the earliest time. So a frozen meter
	// that catches up is not mistaken for a jump.
	plausible sample
	pace      pace
	// sinceGap is the number of readings since the last gap.
	sinceGap int
	// resting is true if the counter stood still in Held at the last reading before any fall.
	resting bool

	// count has no phase without a run, and in a manual run that counts nothing.
	// checkpoint is the version of count that the server stores. It changes in large steps, to keep the writes few.
	count, checkpoint runtimeapi.Count
	// unconfirmed is the amount by the last reading before any fall. falling is true while a fall waits for its second reading.
	unconfirmed float64
	falling     bool
	// fall describes a fall since the last START or RESTART, or is empty.
	fall string
	// clearsLeft is the number of steps of the present sequence that still wait for the cleared counter.
	clearsLeft int
	// unsettled is true from the final count of a run until the meter is seen at rest.
	unsettled bool
}

// sample is a usable reading. Its zero value is none.
type sample struct {
	value float64
	at    time.Time
}

func (c *counter) tolerance() float64 { return maxFall * math.Abs(c.limit) }

func (c *counter) nearZero(value float64) bool { return math.Abs(value) <= c.tolerance() }

func (c *counter) reached() bool { return c.amount() >= c.limit }

func (c *counter) standsStill() bool { return c.last.at.Sub(c.changedAt) >= c.pace.restTime() }

// hasOpenCount reports whether a run has a count that is not final.
func (c *counter) hasOpenCount() bool {
	return c.count.Phase == v1alpha1.CountCounting || c.count.Phase == v1alpha1.CountPaused
}

// amount returns the value that completeWhen compares with its limit.
func (c *counter) amount() float64 {
	switch {
	case c.hasOpenCount():
		return c.count.Amount
	case c.kind == v1alpha1.CounterBatch:
		// A Batch counter begins near 0, so its value is the amount. Take the lower reading, which both readings confirm.
		return min(c.last.value, c.previous.value)
	default:
		return 0
	}
}

// confirmed reports whether the last two readings agree.
func (c *counter) confirmed() bool {
	agree := !c.previous.at.IsZero() && c.nearZero(c.last.value-c.previous.value)
	return agree && !c.falling
}

// record records a usable reading of a tag with a period. It reports whether a second reading is due at once.
func (c *counter) record(next sample, period time.Duration, run Run) (readAgain bool) {
	if next.value != c.last.value || c.last.at.IsZero() {
		c.changedAt = next.at
	}
	if !run.Active || isGap(next.at.Sub(c.last.at), period) {
		c.sinceGap = 0
	}
	if run.Active {
		// Only the active runtime counts the amount, so the time as a standby is a gap.
		c.sinceGap++
	}
	c.previous = c.last
	c.last = next
	readAgain = c.countLast(period, run)
	mayBeFrozen := next.value == c.plausible.value && isa88.Holdable(run.State)
	if !c.falling && !mayBeFrozen {
		c.plausible = next
	}
	return readAgain
}

// countLast applies the last reading to the count.
func (c *counter) countLast(period time.Duration, run Run) (readAgain bool) {
	amount := difference(c.last.value, c.count.Base)
	jumps := isJump(c.plausible, c.last, c.limit)
	switch {
	case !run.Active, c.count.Phase == v1alpha1.CountPaused:
		return false
	case c.unsettled:
		c.recordAfterResult(run.State)
		return false
	case !c.hasOpenCount():
		// Nothing is counted, but the value of a Batch counter can still end the run. Ask for the reading that confirms it.
		mayEnd := c.kind == v1alpha1.CounterBatch && c.last.value >= c.limit
		return mayEnd && !c.reached()
	case amount >= c.count.Amount-c.tolerance() && !jumps:
		// This is the normal case: the meter has risen plausibly, or stands still.
		c.recordPace(period, run.State)
		c.resting = run.State == isa88.Held && c.standsStill()
		c.recordRise(amount, run.StopLate)
		// Confirm a large or final rise with a second reading at once. If the meter fell first, that rise would be lost.
		matters := amount >= c.limit || amount > c.count.Amount+c.tolerance()
		return matters && !c.reached()
	case c.falling:
		// This second reading confirms the fall or the jump.
		c.recordFall(jumps)
		return false
	default:
		// This is the first reading of a fall or a jump. Read again before acting, because it may be a single wrong value.
		c.falling = true
		return true
	}
}

// recordPace makes the amount uncertain if the meter has not counted during a failure that has held the Unit.
func (c *counter) recordPace(period time.Duration, state isa88.State) {
	if c.falling {
		return
	}
	if isa88.Holds(state) && c.pace.stoppedCounting(c.previous, c.last, period) {
		c.count.Uncertain = true
		c.checkpoint = c.count
	}
	c.pace.record(c.previous, c.last)
}

// recordRise counts the amount that this reading and the one before it both show.
func (c *counter) recordRise(amount float64, stopLate bool) {
	before := c.count.Amount
	after := max(before, min(amount, c.unconfirmed))
	c.count.Amount = after
	c.unconfirmed = amount
	c.falling = false

	// The batch is exceeded only if the runtime could not stop it in time, because some flow after a stop is normal. Either the limit was
	// passed unobserved (missedEnd), or the amount still rises while the stop is late (missedStop).
	ends := before < c.limit && after >= c.limit
	// A rise during a gap reaches the amount with the second reading after the gap.
	roseInGap := c.sinceGap <= 2
	roseByWholeBatch := after-before > c.limit
	unobserved := roseInGap || roseByWholeBatch
	missedEnd := ends && unobserved
	missedStop := stopLate && after > before
	uncontrolled := missedEnd || missedStop
	exceeds := uncontrolled && after > c.limit+c.tolerance()
	if exceeds && !c.count.Exceeded {
		c.storeExcess()
	}
	c.updateCheckpoint(ends)
}

// updateCheckpoint passes the count to the server if it has just reached the limit, or has risen enough. With a limit of 200 l, that is
// every 20 l, and every 1 l while the meter rests in Held. Above the limit, the distance grows with the amount.
func (c *counter) updateCheckpoint(reachedLimit bool) {
	amount := c.count.Amount
	step := checkpointStep
	if c.resting {
		step = restingStep
	}
	if reachedLimit || amount-c.checkpoint.Amount >= step*max(c.limit, amount) {
		c.checkpoint = c.count
	}
}

func (c *counter) storeExcess() {
	c.count.Exceeded = true
	c.checkpoint = c.count
}

// recordAfterResult finds an excess that the final count lacks, because the meter had no value then, or still rose.
func (c *counter) recordAfterResult(state isa88.State) {
	if !isa88.Holds(state) {
		c.unsettled = false
		return
	}
	c.unsettled = !c.standsStill()
	amount := difference(min(c.last.value, c.previous.value), c.count.Base)
	step := c.tolerance()
	if c.count.Exceeded && c.unsettled {
		// The excess is already reported and still grows. Update it in larger steps, because the server stores each update.
		step = checkpointStep * amount
	}
	if amount > max(c.limit, c.count.Amount)+step {
		c.count.Amount = amount
		c.storeExcess()
	}
}

// overruns reports whether a value plausibly continues the count to its limit or beyond. Such a value is accepted even outside the tag's
// range, because the largest batch may end at the top of that range.
func (c *counter) overruns(value float64) bool {
	if c.count.Phase != v1alpha1.CountCounting && c.count.Phase != v1alpha1.CountFinal {
		return false
	}
	amount := difference(value, c.count.Base)
	return amount >= c.limit && amount <= c.unconfirmed+maxOverrun*c.limit
}

// recordFall pauses the count at its present amount. It does not count on from the new value, because a restarting device may show 0
// before it loads its total.
func (c *counter) recordFall(jumps bool) {
	verb := "fell"
	if jumps {
		verb = "jumped"
		c.count.Uncertain = true
	}
	if !c.reached() {
		// Add the base to the amount, to get the highest confirmed value of the meter.
		highest := difference(c.count.Amount, -c.count.Base)
		c.fall = fmt.Sprintf("%s %s from %s to %s", c.tag, verb, v1alpha1.FormatNumber(highest), v1alpha1.FormatNumber(c.last.value))
		// Flow during the fall is not counted. So the amount stays exact only if the meter was at rest before.
		c.count.Uncertain = c.count.Uncertain || !c.resting
	}
	c.set(inPhase(c.count, v1alpha1.CountPaused))
}

// set replaces the count.
func (c *counter) set(count runtimeapi.Count) {
	c.count = count
	c.checkpoint = count
	c.unconfirmed = count.Amount
	c.falling = false
	c.unsettled = false
}

// merge takes a count of the same run from the server or a previous runtime, if it is newer.
func (c *counter) merge(other runtimeapi.Count) {
	if other.RunID == c.count.RunID && other.NewerThan(c.count.RunCount) {
		c.set(other)
	}
}

// follow takes the count that is stored with a run.
func (c *counter) follow(run Run) {
	if run.ID != c.count.RunID {
		c.set(runtimeapi.Count{RunID: run.ID})
		c.pace = pace{}
	}
	if run.Count != nil {
		c.merge(runtimeapi.Count{RunID: run.ID, RunCount: *run.Count})
	}
	needsCount := run.isAutomatic() || c.hasOpenCount()
	if needsCount && c.count.Tag != c.tag {
		// An edit has given the run another counter.
		c.count.Tag = c.tag
		c.count.Uncertain = true
		c.set(inPhase(c.count, v1alpha1.CountPaused))
	}
	if c.mayMissFlow(run) {
		c.count.Uncertain = true
		c.checkpoint = c.count
	}
}

// mayMissFlow reports whether the count may lack a part of the batch.
func (c *counter) mayMissFlow(run Run) bool {
	switch c.count.Phase {
	case v1alpha1.CountCounting:
		// After a power cut, a stored value near 0 is ambiguous: the counter may have risen and been reset, without a visible fall.
		return run.Unwatched && c.nearZero(c.count.Base+c.count.Amount)
	case v1alpha1.CountPaused:
		// In a manual run, the operator can let material flow while the count is paused.
		return run.Manual != nil && !c.reached()
	default:
		return false
	}
}

// resumed returns a count that continues from the last reading.
func (c *counter) resumed(count runtimeapi.Count) runtimeapi.Count {
	from := c.last.value
	if c.kind == v1alpha1.CounterBatch && c.nearZero(from) {
		// Count from exactly 0. A PLC may stop when its own counter shows the limit, and the amount would then never reach the limit.
		from = 0
	}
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

// holdCause returns why the counter holds the Unit, or "". A manual run can go on without a count.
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

func inPhase(count runtimeapi.Count, phase v1alpha1.CountPhase) runtimeapi.Count {
	count.Phase = phase
	count.Revision++
	return count
}

// difference subtracts decimals: 41060.1 - 41000.1 is 60, not 59.99999999999.
func difference(a, b float64) float64 {
	if b == 0 {
		return a
	}
	return driver.NewScaling(1, -b).ScaleFloat(a, 64, 0)
}
