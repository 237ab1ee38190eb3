package fast

import (
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// thawPeriod is how often a frozen process looks whether it may continue.
const thawPeriod = 20 * time.Millisecond

// freeze stops the process like SIGSTOP. Goroutines cannot be stopped, so it holds back what wakes them: timers and received data.
func (p *process) freeze() (thaw func()) {
	p.frozen.Store(true)
	return func() { p.frozen.Store(false) }
}

func (p *process) awaitThaw() {
	for p.frozen.Load() && p.ctx.Err() == nil {
		time.Sleep(thawPeriod)
	}
}

// delayInput waits a little longer than the timers. In the worst case, a program acts before it learns what has happened.
func (p *process) delayInput() {
	if p.frozen.Load() {
		p.awaitThaw()
		time.Sleep(2 * thawPeriod)
	}
}

// processClock is a clock whose timers do not fire while its process is frozen.
type processClock struct {
	clock.RealClock
	process *process
}

func (c processClock) After(d time.Duration) <-chan time.Time { return c.NewTimer(d).C() }
func (c processClock) NewTimer(d time.Duration) clock.Timer   { return c.start(d, 0) }
func (c processClock) NewTicker(d time.Duration) clock.Ticker { return ticker{c.start(d, d)} }

func (c processClock) start(delay, period time.Duration) *timer {
	t := &timer{process: c.process, period: period, fired: make(chan time.Time, 1)}
	t.Reset(delay)
	return t
}

type timer struct {
	process *process
	// period is 0 for a timer that fires once.
	period time.Duration
	fired  chan time.Time

	mu sync.Mutex
	// pending is nil while the timer is stopped.
	pending *time.Timer
}

func (t *timer) C() <-chan time.Time { return t.fired }

func (t *timer) Stop() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	active := t.pending != nil
	if active {
		t.pending.Stop()
	}
	t.pending = nil
	select {
	case <-t.fired:
		return true
	default:
		return active
	}
}

func (t *timer) Reset(delay time.Duration) bool {
	active := t.Stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	var own *time.Timer
	own = time.AfterFunc(delay, func() {
		t.process.awaitThaw()
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.pending == own {
			t.fire()
		}
	})
	t.pending = own
	return active
}

// fire needs the lock.
func (t *timer) fire() {
	if len(t.fired) == 0 {
		t.fired <- time.Now()
	}
	if t.period > 0 && t.process.ctx.Err() == nil {
		t.pending.Reset(t.period)
		return
	}
	t.pending = nil
}

type ticker struct{ *timer }

func (t ticker) Stop() { t.timer.Stop() }
