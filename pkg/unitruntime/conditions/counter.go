package conditions

import (
	"fmt"
	"math"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

// maxFall is the tolerance of a meter, as a share of the batch size. A smaller fall is no fault, because a meter counts backwards a little
// when a valve closes. The same tolerance decides whether a meter is cleared, and whether two readings agree.
const maxFall = 0.02

const (
	// The server stores the amount each time it has risen by checkpointStep of the batch size. The finer restingStep applies while the Unit
	// is Held and the meter is steady.
	checkpointStep = 0.1
	restingStep    = 0.005
	// maxOverrun is the largest rise, as a share of the batch size, with which a value outside the tag's range is accepted. See overruns.
	maxOverrun = 0.25
	// maxExcess is the share of its limit by which a final amount may exceed it without an alarm.
	maxExcess = 0.25
)

// counter measures a batch, as in "fill 200 l". It turns the readings of a meter, the tag of completeWhen, into the amount of the run. The
// run ends when the amount reaches limit, the batch size. A Total meter is never reset. A Batch meter is cleared to 0 before each run.
//
// Meters show wrong values, for example when they restart. So one reading decides nothing. The amount is the meter's value minus
// count.Base, and rises only to what two readings in a row show. With a base of 1000, the readings 1010, 1020 and 1030 give the amounts 0,
// 10 and 20. If two readings show that the meter has fallen, the count pauses and the Unit is held until RESTART. An implausible jump
// upwards is treated like a fall. The phases of a count are:
//
//	START ─▶ Counting ── a fall ──▶ Paused ── RESTART, or a step sees the cleared meter ──▶ Counting ── the run's result ──▶ Final
//
// A count is Uncertain if it may be too high or too low, and Exceeded if the batch has overrun its limit. Both raise an alarm.
type counter struct {
	tag   string
	kind  v1alpha1.CounterKind
	limit float64
	// onSeparateDevice is true if the meter's device switches no equipment of the Unit. The flow can then go on while the meter has no
	// power.
	onSeparateDevice bool

	// last is the newest usable reading, and previous is the reading before it.
	last, previous sample
	// changedAt is when the meter's value last changed.
	changedAt time.Time
	// plausible is the reading from which a jump is measured: the last reading that was not suspected of a fall. If the value repeats while
	// the equipment runs, plausible keeps the time of the first such reading. A frozen meter that catches up has then risen over a long
	// time, which is no jump.
	plausible sample
	// pace is how fast the meter has risen in this run.
	pace pace
	wrap wrap
	// readingsSinceGap is the number of readings since the last gap.
	readingsSinceGap int
	// resting is true if the Unit was Held and the meter was steady at the last plausible reading. A fall then loses no flow.
	resting bool

	// count has no phase without a run, and in a manual run that counts nothing.
	// checkpoint is the version of count that the server stores. It changes in large steps, to keep the writes few.
	count, checkpoint runtimeapi.Count
	// unconfirmed is the amount that the last plausible reading shows. It counts when the next reading shows at least as much.
	unconfirmed float64
	// falling is true after the first reading of a fall or jump, until the second reading confirms or refutes it.
	falling bool
	// fall is the message for a confirmed fall, or "". The next START or RESTART clears it.
	fall string
	// pausedValue is the value of the meter from which a rise during a pause is measured. It is NaN while that is unknown.
	pausedValue float64
	// A start or restart sequence can clear the meter, and then wait in a step until it shows 0. clearsLeft is the number of such steps
	// that are still to come. The count stays Paused until then, and that pause does not hold the Unit.
	clearsLeft int
	// mayStillFlow is true if the count became Final while material may still have been flowing. It ends when the meter is steady.
	mayStillFlow bool
}

// sample is a usable reading of the meter. The zero value means that there is no reading yet.
type sample struct {
	value float64
	at    time.Time
}

func (c *counter) tolerance() float64 { return maxFall * math.Abs(c.limit) }

func (c *counter) nearZero(value float64) bool { return math.Abs(value) <= c.tolerance() }

func (c *counter) reached() bool { return c.amount() >= c.limit }

func (c *counter) isSteady() bool { return c.last.at.Sub(c.changedAt) >= c.pace.restTime() }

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
	agree := !c.previous.at.IsZero() && c.nearZero(c.last.value-c.wrap.nearest(c.previous.value, c.last.value))
	return agree && !c.falling
}

// record applies a usable reading. period is the time between the regular readings of the meter. record reports whether the value needs a
// second reading at once, to confirm it.
func (c *counter) record(next sample, period time.Duration, run Run) (readAgain bool) {
	if next.value != c.last.value || c.last.at.IsZero() {
		c.changedAt = next.at
	}
	switch {
	case !run.Active:
		// Only the active runtime counts the amount, so the time as a standby is a gap, and this reading is still inside it.
		c.readingsSinceGap = 0
	case isGap(next.at.Sub(c.last.at), period):
		c.readingsSinceGap = 1 // This is the first reading after the gap.
	default:
		c.readingsSinceGap++
	}
	c.previous = c.last
	c.last = next
	if decided := c.followWrap(period, run); !decided {
		return false
	}
	readAgain = c.countLast(period, run)
	// Measure the next jump from this reading, unless it is suspected of a fall, or only repeats the value of a meter that may be frozen.
	mayBeFrozen := next.value == c.plausible.value && isa88.Holdable(run.State)
	if !c.falling && !mayBeFrozen {
		c.plausible = next
	}
	return readAgain
}

// countLast applies the last reading to the count.
func (c *counter) countLast(period time.Duration, run Run) (readAgain bool) {
	amount := difference(c.last.value, c.count.Base)
	keepsAmount := amount >= c.count.Amount-c.tolerance()
	jumps := isJump(c.plausible, c.last, c.limit) || c.roseByHalfSpan()
	switch {
	case !run.Active:
		// A standby runtime does not count.
		return false
	case c.count.Phase == v1alpha1.CountPaused:
		c.recordInPause(run.State)
		return false
	case c.mayStillFlow:
		c.recordAfterResult(run.State)
		return false
	case !c.hasOpenCount():
		// Nothing is counted, but the value of a Batch counter can still end the run. Ask for the reading that confirms it.
		mayEnd := c.kind == v1alpha1.CounterBatch && c.last.value >= c.limit
		return mayEnd && !c.reached()
	case keepsAmount && !jumps:
		// This is the normal case: the meter has risen plausibly, or is steady.
		c.recordPace(period, run.State)
		c.resting = run.State == isa88.Held && c.isSteady()
		c.recordRise(amount, run.StopLate)
		// Ask for the confirming reading at once if the rise ends the batch, or is large. If the meter fell before the next regular
		// reading, the unconfirmed rise would be missing from the amount.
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

// recordPace records how fast the meter rises. It also detects a meter that has lost its power during the run: after the gap, such a meter
// shows nearly its old value although material has flowed. The amount is then Uncertain.
func (c *counter) recordPace(period time.Duration, state isa88.State) {
	if c.falling {
		// The previous reading was a single wrong value, so the difference to it means nothing.
		return
	}
	if isa88.Holds(state) && c.pace.stoppedCounting(c.previous, c.last, period) {
		c.storeUncertain()
	}
	c.pace.record(c.previous, c.last)
}

// recordRise raises the count to the lower of two amounts: that of this reading, and that of the plausible reading before it. The count
// never decreases. stopLate is true while the equipment may have missed its stop.
func (c *counter) recordRise(amount float64, stopLate bool) {
	before := c.count.Amount
	after := max(before, min(amount, c.unconfirmed))
	c.count.Amount = after
	c.unconfirmed = amount
	c.falling = false

	if !c.count.Exceeded && c.isExcess(before, after, stopLate) {
		c.storeExcess()
	}
	c.updateCheckpoint(c.reachesLimit(before, after))
}

// reachesLimit reports whether a rise of the amount from before to after fills the batch.
func (c *counter) reachesLimit(before, after float64) bool {
	return before < c.limit && after >= c.limit
}

// isExcess reports whether a rise of the amount makes the batch Exceeded. Some flow after a stop is normal, so a rise above the limit
// counts only if the runtime could not stop it in time: the stop is late, or the limit was passed unobserved.
func (c *counter) isExcess(before, after float64, stopLate bool) bool {
	overLimit := after > c.limit+c.tolerance()
	if !overLimit {
		return false
	}
	if stopLate && after > before {
		return true
	}
	if !c.reachesLimit(before, after) {
		return false
	}
	// The first reading after a gap shows what has flowed in the gap, and the second one confirms it. So a rise that is counted by then has
	// happened unobserved.
	roseInGap := c.readingsSinceGap <= 2
	roseByWholeBatch := after-before > c.limit
	return roseInGap || roseByWholeBatch
}

// updateCheckpoint passes the count to the server if it has just reached the limit, or has risen enough. With a limit of 200 l, that is
// every 20 l, and every 1 l while the meter rests in Held. Above the limit, the distance grows with the amount.
func (c *counter) updateCheckpoint(reachedLimit bool) {
	amount := c.count.Amount
	step := checkpointStep
	if c.resting {
		step = restingStep
	}
	distance := step * max(c.limit, amount)
	if c.wrap.span > 0 {
		distance = min(distance, spanStep*c.wrap.span)
	}
	if reachedLimit || amount-c.checkpoint.Amount >= distance {
		c.checkpoint = c.count
	}
}

func (c *counter) storeUncertain() {
	if !c.count.Uncertain {
		c.count.Uncertain = true
		c.checkpoint = c.count
	}
}

func (c *counter) storeExcess() {
	c.count.Exceeded = true
	c.checkpoint = c.count
}

// recordAfterResult follows the meter after the count became Final, because the meter had no value then, or still rose. If the batch turns
// out to have overrun its limit, recordAfterResult corrects the amount and marks it as Exceeded.
func (c *counter) recordAfterResult(state isa88.State) {
	if !isa88.Holds(state) {
		// The Unit has moved on, for example by RESET. Further flow does not belong to the run.
		c.mayStillFlow = false
		return
	}
	c.mayStillFlow = !c.isSteady()
	amount := difference(min(c.last.value, c.previous.value), c.count.Base)
	step := c.tolerance()
	if c.count.Exceeded && c.mayStillFlow {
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

// recordFall pauses the count at its present amount. It does not continue from the new value, because a restarting device may show 0
// before it loads its total.
func (c *counter) recordFall(jumps bool) {
	verb := "fell"
	if jumps {
		verb = "jumped"
		c.count.Uncertain = true
	}
	// A fall after the batch is full does not hold the Unit, so it needs no message.
	if !c.reached() {
		// The highest confirmed value of the meter is amount + base. Subtracting the negative base adds it without rounding errors.
		highest := difference(c.count.Amount, -c.count.Base)
		c.fall = fmt.Sprintf("%s %s from %s to %s", c.tag, verb, digits.Format(highest), digits.Format(c.last.value))
		// Flow during the fall is not counted. So the amount stays exact only if the meter was at rest before.
		c.count.Uncertain = c.count.Uncertain || !c.resting
	}
	c.set(inPhase(c.count, v1alpha1.CountPaused))
	c.pausedValue = c.last.value
}

// recordInPause makes the amount Uncertain if the meter rises while the Unit is Held. A jump does not count, because the meter has only
// loaded its total.
func (c *counter) recordInPause(state isa88.State) {
	if c.previous.at.IsZero() {
		return // A value needs two readings.
	}
	if max(c.last.value, c.previous.value) < c.pausedValue-c.tolerance() {
		// The meter has fallen again, or this runtime has inherited the pause. It may have risen since the fall, so measure from 0.
		c.pausedValue = 0
	}
	value := min(c.last.value, c.previous.value)
	switch rise := value - c.pausedValue; {
	case state != isa88.Held, math.IsNaN(rise), rise > maxJump*c.limit:
		c.pausedValue = value
	case rise > c.tolerance():
		c.storeUncertain()
	}
}

// difference returns a - b without binary rounding errors: 41060.1 - 41000.1 is 60, not 59.99999999999. It borrows the decimal arithmetic
// of the drivers' scaling, and scales a as a 64-bit float with the factor 1 and the offset -b.
func difference(a, b float64) float64 {
	if b == 0 {
		return a
	}
	const floatBits, exponent = 64, 0
	return driver.NewScaling(1, -b).ScaleFloat(a, floatBits, exponent)
}
