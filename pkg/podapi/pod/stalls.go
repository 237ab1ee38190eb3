// Package pod has what the programs on the plant floor share: flags, config file, servers, health and the detection of pauses of the
// process.
package pod

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

const (
	// interval is the time between two beats. A delay below minStall is normal scheduling.
	interval = 20 * time.Millisecond
	minStall = 30 * time.Millisecond
	// remembered is how many stalls are kept. They cover at least two seconds.
	remembered = 64
)

// StallDetector detects when this process was paused, for example by CPU throttling. A response may have arrived meanwhile, so a timeout
// is then no fault of the device. The detector runs a short timer again and again, and a late beat of that timer shows a pause.
// It beats only during calls to devices: constant beats would take most of the CPU time of a small Unit.
type StallDetector struct {
	clock clock.PassiveClock
	timer *time.Timer

	mu      sync.Mutex
	watches int
	last    time.Time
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

// Watch detects stalls until end is called.
func (p *StallDetector) Watch() (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watches++; p.watches == 1 {
		p.last = p.clock.Now()
		p.timer.Reset(interval)
	}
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
	now := p.clock.Now()
	if s, ok := p.lateness(now); ok {
		p.stalls[p.next%remembered] = s
		p.next++
	}
	p.last = now
	if p.watches > 0 {
		p.timer.Reset(interval)
	}
}

// lateness returns the current stall, if there is one. The caller holds mu.
func (p *StallDetector) lateness(now time.Time) (stall, bool) {
	due := p.last.Add(interval)
	return stall{due, now}, p.watches > 0 && now.Sub(due) >= minStall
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
