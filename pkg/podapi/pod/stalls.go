// Package pod has the code that the I/O pods share: flags, config file, servers, health and the detection of pauses of the
// process.
package pod

import (
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// The time between two beats is in this range. At maxInterval, they coincide with the other periodic work of a runtime.
	minInterval = 20 * time.Millisecond
	maxInterval = 250 * time.Millisecond
	// A delay below minStall is normal scheduling.
	minStall = 30 * time.Millisecond
	// remembered is how many stalls are kept. They cover about two seconds or more.
	remembered = 64
)

// StallDetector detects when this process was paused, for example by CPU throttling. A response may have arrived meanwhile, so a timeout
// is then not a device fault. The detector runs a short timer repeatedly, and a late beat of that timer shows a pause.
// It beats only during calls to devices, and only as often as they need: a call to an unresponsive device is almost always pending.
type StallDetector struct {
	clock clock.PassiveClock
	timer *time.Timer

	mu      sync.Mutex
	watches int
	// interval is the finest resolution of the overlapping watches, and due is the time of the next beat.
	interval time.Duration
	due      time.Time
	// stalls is a ring buffer.
	stalls [remembered]stall
	next   int
}

// stall is a time in which this process did not run.
type stall struct{ from, to time.Time }

// NewStallDetector returns a detector that measures with a clock.
func NewStallDetector(c clock.PassiveClock) *StallDetector {
	p := &StallDetector{clock: c}
	// Create the timer stopped. Watch starts it.
	p.timer = time.AfterFunc(time.Hour, p.beat)
	p.timer.Stop()
	return p
}

// Watch detects stalls until end is called. The measured length of a stall is too short by at most resolution, or by minInterval.
func (p *StallDetector) Watch(resolution time.Duration) (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	interval := min(max(resolution, minInterval), maxInterval)
	if p.watches == 0 || interval < p.interval {
		p.interval = interval
		p.restart()
	}
	p.watches++
	return p.endWatch
}

func (p *StallDetector) endWatch() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watches--; p.watches == 0 {
		p.timer.Stop()
	}
}

func (p *StallDetector) beat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watches > 0 {
		p.restart()
	}
}

// restart records the current stall, if there is one, and schedules the next beat. The caller holds mu.
func (p *StallDetector) restart() {
	now := p.clock.Now()
	if s, ok := p.lateness(now); ok {
		p.stalls[p.next%remembered] = s
		p.next++
	}
	wait := wakeup.UntilTick(now, p.interval)
	p.due = now.Add(wait)
	p.timer.Reset(wait)
}

// lateness returns the current stall, if there is one. The caller holds mu.
func (p *StallDetector) lateness(now time.Time) (stall, bool) {
	return stall{p.due, now}, p.watches > 0 && now.Sub(p.due) >= minStall
}

// LongestStall returns the longest time since a recent time for which this process was paused during a Watch.
func (p *StallDetector) LongestStall(since time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	longest := time.Duration(0)
	count := func(s stall) {
		if s.from.Before(since) {
			s.from = since
		}
		longest = max(longest, s.to.Sub(s.from))
	}
	for _, s := range p.stalls {
		count(s)
	}
	// Also count a stall that beat has not recorded yet. After a pause, the caller may run before the timer.
	if s, ok := p.lateness(p.clock.Now()); ok {
		count(s)
	}
	return longest
}
