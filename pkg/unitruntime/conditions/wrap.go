package conditions

import (
	"math"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// A Total meter with an integer type wraps: a uint16 in hundredths of a litre goes from 655.35 to 0. This file tells a wrap from a reset.
// A wrap moves the base of the count by one span, so the rest of the counter sees a meter that has only risen. With the base 650 and the
// span 655.36, the reading 4 makes the base -5.36, and the amount 9.36.

const (
	// maxSpeedUp is how many times faster than its recent rate a meter may plausibly rise.
	maxSpeedUp = 3
	// minRateWindow is the shortest time over which a rate is measured. An extra reading can follow a regular one within milliseconds.
	minRateWindow = 500 * time.Millisecond
	// spanStep is the share of the span after which the server stores the amount at the latest. A new runtime can then tell on which side
	// of a wrap the stored reading was.
	spanStep = 0.125
)

// wrap is what a counter knows to judge a wrap.
type wrap struct {
	// span is the amount after which the meter wraps, or 0 if it does not.
	span float64
	rate rate
	// countedAt is when this runtime or a previous one last counted a reading. It is zero if that is unknown.
	countedAt time.Time
	// mayFlow is false if the equipment and the meter have been at rest since then.
	mayFlow bool
	// suspect is the first reading of a fall that may be a wrap, while the rate is still being measured.
	suspect sample
	// gap is the longest gap during a flow that has not been compared with a rate yet.
	gap time.Duration
}

// rate is how fast a meter has risen recently. It is 0 for a steady meter.
type rate struct {
	perSecond float64
	// from is the beginning of the present window. windows is the number of those that were measured since the meter was steady.
	from    sample
	windows int
}

// known reports whether the rate is reliable. The flow may have begun late in the first window.
func (r *rate) known() bool { return r.windows > 1 }

// maxRise returns the largest plausible rise in a time.
func (r *rate) maxRise(elapsed time.Duration) float64 {
	return maxSpeedUp * r.perSecond * elapsed.Seconds()
}

// nearest returns the number that differs from value by whole spans, and is within half a span of another.
func (w *wrap) nearest(value, other float64) float64 {
	if w.span == 0 {
		return value
	}
	return difference(value, math.Round((value-other)/w.span)*w.span)
}

// recordRate measures the rate with the last two readings. A standby runtime does that too, so that it knows the rate when it takes over.
func (c *counter) recordRate(period time.Duration) {
	r := &c.wrap.rate
	rise := c.last.value - c.previous.value
	window := c.last.at.Sub(r.from.at)
	switch {
	case rise < 0, rise > c.wrap.span/2, isGap(c.last.at.Sub(c.previous.at), period):
		r.from = c.last
	case c.isSteady():
		*r = rate{from: c.last}
	case rise > 0 && window >= minRateWindow:
		*r = rate{perSecond: (c.last.value - r.from.value) / window.Seconds(), from: c.last, windows: r.windows + 1}
	}
}

// followWrap moves the base if the last reading shows a wrap. It returns false if the next readings must decide that, and the count must
// wait for them.
func (c *counter) followWrap(period time.Duration, run Run) (decided bool) {
	w := &c.wrap
	if w.span == 0 {
		return true
	}
	c.recordRate(period)
	if !run.Active {
		return true
	}
	if c.count.Phase == v1alpha1.CountCounting || c.mayStillFlow {
		c.checkGap(period, run.State)
		isWrap, decided := c.judgeWrap(period, run.State)
		if !decided {
			return false
		}
		if isWrap {
			c.moveBase()
		}
	}
	w.suspect = sample{}
	w.countedAt = c.last.at
	w.mayFlow = isa88.Holdable(run.State) || !c.isSteady()
	return true
}

// counted returns the value of the meter that the count has seen last.
func (c *counter) counted() float64 {
	if c.mayStillFlow {
		return c.previous.value
	}
	return c.count.Base + c.unconfirmed
}

// roseByHalfSpan reports whether the last reading is so high that the meter has rather run backwards through its wrap.
func (c *counter) roseByHalfSpan() bool {
	return c.wrap.span > 0 && c.last.value-c.counted() > c.wrap.span/2
}

// judgeWrap reports whether the last reading has plausibly passed the wrap, in either direction.
func (c *counter) judgeWrap(period time.Duration, state isa88.State) (isWrap, decided bool) {
	w := &c.wrap
	counted := c.counted()
	switch {
	case math.Abs(c.last.value-counted) <= w.span/2:
		return false, true
	case c.last.value > counted:
		// A little backflow, or the return from a single wrong value, loses nothing of the amount.
		return w.nearest(c.last.value, counted)-c.count.Base >= c.count.Amount-c.tolerance(), true
	}
	if w.suspect.at.IsZero() || c.last.value < w.suspect.value-c.tolerance() {
		w.suspect = c.last
	}
	rise := w.nearest(w.suspect.value, counted) - counted
	if rise <= c.tolerance() {
		return true, true
	}
	if w.countedAt.IsZero() {
		return false, true
	}
	apart := w.suspect.at.Sub(w.countedAt)
	if rise <= w.rate.maxRise(max(apart, period, c.pace.updateTime)) {
		// If the run has ended in a gap, the flow may have ended too. A reset of the meter then explains the reading just as well.
		if isGap(apart, period) && !isa88.Holdable(state) {
			c.storeUncertain()
		}
		return true, true
	}
	// Just after a start or a takeover, the rate is that of the next readings. Waiting for them avoids a needless hold.
	measuring := !w.rate.known() && isa88.Holdable(state) && !c.falling
	mayWait := measuring && c.count.Amount+rise <= c.limit*(1+maxExcess)
	return false, !mayWait || c.last.at.Sub(w.suspect.at) >= max(minRestTime, period)
}

// moveBase moves the base and the earlier readings to the same side of the wrap as the last reading.
func (c *counter) moveBase() {
	w := &c.wrap
	c.count.Base = w.nearest(c.count.Base, c.last.value-(c.counted()-c.count.Base))
	c.previous.value = w.nearest(c.previous.value, c.last.value)
	c.plausible.value = w.nearest(c.plausible.value, c.last.value)
	// Store each wrap only once. A meter at rest can go back and forth across it for hours.
	if c.count.Base < c.checkpoint.Base {
		c.count.Revision++
		c.checkpoint = c.count
	}
}

// checkGap makes the amount Uncertain if the meter can have risen by a whole span while it was not observed.
func (c *counter) checkGap(period time.Duration, state isa88.State) {
	w := &c.wrap
	runs := isa88.Holdable(state)
	unknownTime := w.countedAt.IsZero() && w.mayFlow
	apart := c.last.at.Sub(w.countedAt)
	if !w.countedAt.IsZero() && w.mayFlow && isGap(apart, period) {
		w.gap = max(w.gap, apart)
	}
	var possibleRise float64
	switch {
	case unknownTime, w.gap > 0 && w.rate.perSecond == 0 && !runs:
		// Without a time or a rate, only the size of the batch limits the rise.
		possibleRise = maxJump * c.limit
	case w.gap > 0:
		possibleRise = w.rate.maxRise(w.gap)
	}
	if possibleRise >= w.span {
		c.storeUncertain()
	}
	if w.rate.known() || !runs {
		w.gap = 0
	}
}

// follow notes that equipment may be moving. That matters for a gap that begins before the next reading, or before the first one.
func (w *wrap) follow(run Run) {
	moves := run.State == isa88.Running || isa88.Transient(run.State)
	w.mayFlow = w.mayFlow || moves && run.Active
}
