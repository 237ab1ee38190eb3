package modbus

import (
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Each device is checked periodically with a read that shows whether it is alive. Many devices on one slow serial line can need more time
// for these checks than the line has. The load is the share of the line's time that the checks take: 20 devices that each need 50 ms once
// per second cause a load of 1. This file measures the load, and lengthens the period of the checks, first for devices whose tags are not
// used.

const (
	// maxLoad is the share of a line's time for checks. The rest is for tags.
	maxLoad = 0.5
	// hysteresis is a hysteresis: checks become more frequent again only if the load then stays below hysteresis * maxLoad.
	hysteresis = 0.8
	// maxUnusedSlowdown is the factor by which unused devices are slowed down before used devices are slowed down too.
	maxUnusedSlowdown = 8
	// maxSlowdown limits the effect of wrong measurements.
	maxSlowdown = 64
	// usedFor is how long a device counts as used after a read or write of its tags.
	usedFor = time.Minute
	// loadPeriod is the time between two measurements of the load. minAgreements measurements must agree before a change.
	loadPeriod    = time.Second
	minAgreements = 3
)

// demand is the load that the checks of one device cause on its line.
type demand struct {
	// cost is the time for one check, period the desired time between two checks.
	cost, period time.Duration
	// used is true if tags of the device are read or written.
	used bool
}

// slowdown has the factors by which checks are less frequent than desired: one for devices whose tags are used, and one for the others. The
// factor 1 means no slowdown.
type slowdown struct{ used, unused int }

// load is the state of the load on a line. endpoint.mu guards it.
type load struct {
	// slowdown is the slowdown that is in effect.
	slowdown slowdown
	// next is the slowdown that the last measurement asks for.
	next slowdown
	// agreements counts the measurements in a row that have asked for next. At minAgreements, next takes effect.
	agreements int
	// at is the time of the last measurement.
	at time.Time
	// reported is the load in messages. It changes only in large steps, so that the status is not updated all the time.
	reported float64
}

// loadOf returns the share of a line's time for checks with a slowdown.
func loadOf(demands []demand, s slowdown) float64 {
	var sum float64
	for _, d := range demands {
		factor := s.unused
		if d.used {
			factor = s.used
		}
		sum += float64(d.cost) / float64(d.period) / float64(factor)
	}
	return sum
}

// slowdownFor returns the smallest slowdown that keeps the load below its limit. It slows down unused devices first, in these steps:
//
//	unused  1  2  4  8  8  8  8  16  32  64
//	used    1  1  1  1  2  4  8  16  32  64
//
// A step below the current slowdown must meet a stricter limit, so that a load near the limit does not switch back and forth.
func slowdownFor(demands []demand, current slowdown) slowdown {
	s := slowdown{used: 1, unused: 1}
	for {
		limit := maxLoad
		if s.used < current.used || s.unused < current.unused {
			limit *= hysteresis
		}
		if loadOf(demands, s) <= limit || s.used == maxSlowdown {
			return s
		}
		s = s.nextStep(demands)
	}
}

// nextStep returns the next column of the table above. If all devices are used, it skips the steps that slow down only unused devices.
func (s slowdown) nextStep(demands []demand) slowdown {
	if s.unused < maxUnusedSlowdown && hasUnused(demands) {
		return slowdown{used: s.used, unused: 2 * s.unused}
	}
	used := 2 * s.used
	return slowdown{used: used, unused: max(s.unused, used)}
}

func hasUnused(demands []demand) bool {
	return slices.ContainsFunc(demands, func(d demand) bool { return !d.used })
}

// update measures the load, and changes the slowdown once minAgreements measurements agree.
func (l *load) update(demands []demand, now time.Time) {
	// The factors are still 0 before the first update.
	if l.slowdown.used == 0 {
		l.slowdown = slowdown{used: 1, unused: 1}
	}
	if now.Sub(l.at) < loadPeriod {
		return
	}
	l.at = now
	// Update the reported load only if it has changed by more than a quarter.
	if wanted := loadOf(demands, slowdown{used: 1, unused: 1}); wanted > l.reported*5/4 || wanted < l.reported*3/4 {
		l.reported = wanted
	}
	next := slowdownFor(demands, l.slowdown)
	if next != l.next {
		l.next = next
		l.agreements = 0
	}
	l.agreements++
	if l.agreements >= minAgreements {
		l.slowdown = next
	}
}

// recordUse records that tags of the device are read or written.
func (e *endpoint) recordUse(d *device) {
	e.mu.Lock()
	defer e.mu.Unlock()
	d.usedAt = time.Now()
}

// measure updates the cost of a check. A single slow response has little effect. The caller holds mu.
func (d *device) measure(elapsed time.Duration) {
	if d.cost == 0 {
		d.cost = elapsed
		return
	}
	// The cost is a moving average, in which a new measurement has a weight of 1/8. An outlier counts only as about twice the average.
	elapsed = min(elapsed, 2*d.cost+10*time.Millisecond)
	d.cost += (elapsed - d.cost) / 8
}

func (l *load) factor(used bool) int {
	if used {
		return l.slowdown.used
	}
	return l.slowdown.unused
}

// describeLoad adds to the check result of a device that its line is overloaded.
func (d *device) describeLoad(result driver.CheckResult) driver.CheckResult {
	e := d.endpoint
	e.mu.Lock()
	defer e.mu.Unlock()
	factor := e.load.factor(time.Since(d.usedAt) < usedFor)
	slowedDown := factor > 1 && len(e.devices) > 1
	// A check result has only one reason, so do not overwrite another one.
	if !slowedDown || result.Reason != "" {
		return result
	}
	result.Reason = driver.ReasonLineOverloaded
	result.Message = fmt.Sprintf("line %s is overloaded: checks need %.0f%% of its time (limit %.0f%%). This device is checked every %s. "+
		"Set a longer spec.probe.period, or use fewer devices on the line",
		e.address, e.load.reported*100, maxLoad*100, d.period*time.Duration(factor))
	return result
}
