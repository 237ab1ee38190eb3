package conditions

import (
	"time"
)

const (
	// minRestTime is how long a counter must at least be steady to be at rest. Many meters update once a second.
	minRestTime = 1500 * time.Millisecond
	// maxJump is the number of whole batches by which a counter may rise at once.
	maxJump = 3
)

// pace is how fast a counter, such as a flow meter, has risen in the current run. It shows when the flow has ended, and whether the meter
// has missed a part of the flow.
type pace struct {
	// step and previousStep are the last two rises. Both are kept, because an extra reading can split the rise of one period in two.
	step, previousStep float64
	roseAt             time.Time
	// updateTime is the shortest time between two rises, or 0.
	updateTime time.Duration
	// ranAt is the last time at which the Unit was Running. It stays zero if the meter's device also switches the equipment, because
	// the flow then ends when the meter fails.
	ranAt time.Time
}

// record records two readings in a row.
func (p *pace) record(before, after sample) {
	if before.at.IsZero() || after.value <= before.value {
		return
	}
	if !p.roseAt.IsZero() {
		apart := after.at.Sub(p.roseAt)
		if p.updateTime == 0 || apart < p.updateTime {
			p.updateTime = apart
		}
	}
	p.previousStep = p.step
	p.step = after.value - before.value
	p.roseAt = after.at
}

// restTime returns how long the counter must be steady to be at rest.
func (p *pace) restTime() time.Duration { return max(minRestTime, p.updateTime*3/2) }

// stoppedCounting reports whether the meter has missed a flow between two readings that are far apart. A meter without power keeps its
// total, but counts nothing. For example, a meter rises by 1 l each second, and is then unresponsive while the Unit runs for another 10 s.
// If it returns with at most 2 l more, its last two rises, it cannot have counted in that time.
func (p *pace) stoppedCounting(before, after sample, period time.Duration) bool {
	wasRising := before.at.Sub(p.roseAt) < p.restTime()
	ranOn := isGap(p.ranAt.Sub(before.at), max(period, p.updateTime))
	if !wasRising || !ranOn {
		return false
	}
	return after.value-before.value <= p.step+p.previousStep
}

// isJump reports whether a rise is implausible: more than maxJump batches, and more than one batch per second. limit is the size of a
// batch. A meter that restarts may show such values.
func isJump(before, after sample, limit float64) bool {
	batches := max(maxJump, after.at.Sub(before.at).Seconds())
	return after.value-before.value > batches*limit
}
