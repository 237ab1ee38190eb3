package discovery

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
)

// schedule runs the sweeps of one cluster at a time.
//
// A sweep is periodic, or urgent because the ranges changed or a user requested it. An urgent sweep starts at once. It replaces the current
// sweep of its cluster, or suspends the periodic sweep of another cluster, which continues later and cannot be suspended again. A cluster
// cannot overtake a waiting periodic sweep twice, so every cluster gets its turn.
type schedule struct {
	clock clock.Clock
	// wake makes next check again.
	wake chan struct{}

	mu sync.Mutex
	// due has at most one waiting turn for each cluster.
	due     map[types.NamespacedName]turn
	running *turn
	// lastStart has the start of the last turn of each cluster.
	lastStart map[types.NamespacedName]time.Time
}

// turn allows a cluster to sweep.
type turn struct {
	key types.NamespacedName
	// dueAt is the time at which it is due.
	dueAt  time.Time
	urgent bool
	// suspendedSweep is the suspended sweep to continue, or nil.
	suspendedSweep *sweep

	// cancel ends the running sweep, and stopped is true after that.
	// Closing suspend makes the sweep finish its current requests and return.
	cancel             context.CancelFunc
	suspend            chan struct{}
	stopped, suspended bool
}

func (t *turn) stop() {
	t.stopped = true
	t.cancel()
}

func newSchedule(clk clock.Clock) *schedule {
	return &schedule{
		clock:     clk,
		wake:      make(chan struct{}, 1),
		due:       make(map[types.NamespacedName]turn),
		lastStart: make(map[types.NamespacedName]time.Time),
	}
}

// restart makes a sweep due at once and ends the running one, whose addresses may be outdated.
func (s *schedule) restart(key types.NamespacedName) { s.addUrgent(key, true) }

// request makes a sweep due at once. A running urgent sweep ends first; otherwise repeated requests could prevent it from finishing.
func (s *schedule) request(key types.NamespacedName) { s.addUrgent(key, false) }

func (s *schedule) addUrgent(key types.NamespacedName, changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.clock.Now()
	if waiting, ok := s.due[key]; ok && waiting.urgent {
		at = waiting.dueAt
	}
	s.due[key] = turn{key: key, dueAt: at, urgent: true}
	switch running := s.running; {
	case running == nil:
	case running.key == key:
		if changed || !running.urgent {
			running.stop()
		}
	case !running.urgent && running.suspendedSweep == nil && !running.suspended && s.lastStart[key].Before(running.dueAt):
		running.suspended = true
		close(running.suspend)
	}
	s.signal()
}

// addPeriodic makes the periodic sweep of an existing cluster due now.
func (s *schedule) addPeriodic(key types.NamespacedName) { s.addAfter(key, 0) }

// addAfter makes a periodic sweep due later, unless another one is due earlier.
func (s *schedule) addAfter(key types.NamespacedName, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(turn{key: key, dueAt: s.clock.Now().Add(d)})
}

func (s *schedule) put(t turn) {
	if _, ok := s.due[t.key]; !ok {
		s.due[t.key] = t
	}
	s.signal()
}

// drop ends the turns of a cluster that needs no sweep.
func (s *schedule) drop(key types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.due, key)
	if s.running != nil && s.running.key == key {
		s.running.stop()
	}
}

// forget removes a deleted cluster.
func (s *schedule) forget(key types.NamespacedName) {
	s.drop(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.lastStart, key)
}

// next waits for the next turn and returns it with its context. The turn is nil when ctx ends. Call done before the next call.
func (s *schedule) next(ctx context.Context) (context.Context, *turn) {
	for ctx.Err() == nil {
		turnCtx, t, wait := s.begin(ctx)
		if t != nil {
			return turnCtx, t
		}
		var timer clock.Timer
		var elapsed <-chan time.Time
		if wait > 0 {
			timer = s.clock.NewTimer(wait)
			elapsed = timer.C()
		}
		select {
		case <-ctx.Done():
		case <-s.wake:
		case <-elapsed:
		}
		if timer != nil {
			timer.Stop()
		}
	}
	return ctx, nil
}

// begin returns the turn that is due, or the time until the next one. 0 means that none is planned.
func (s *schedule) begin(ctx context.Context) (context.Context, *turn, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	t, wait := s.first(now)
	if t == nil {
		return ctx, nil, wait
	}
	delete(s.due, t.key)
	if t.suspendedSweep == nil {
		s.lastStart[t.key] = now
	}
	t.suspend = make(chan struct{})
	ctx, t.cancel = context.WithCancel(ctx)
	s.running = t
	return ctx, t, 0
}

func (s *schedule) first(now time.Time) (*turn, time.Duration) {
	var urgent, periodic *turn
	// Sort equal times by name, because the order of a map is random.
	earlier := func(a, b *turn) bool {
		return b == nil || a.dueAt.Before(b.dueAt) || (a.dueAt.Equal(b.dueAt) && a.key.String() < b.key.String())
	}
	var wait time.Duration
	for _, t := range s.due {
		if delay := t.dueAt.Sub(now); delay > 0 {
			if wait == 0 || delay < wait {
				wait = delay
			}
		} else if !t.urgent && earlier(&t, periodic) {
			periodic = &t
		}
	}

	for _, t := range s.due {
		if t.urgent && (periodic == nil || s.lastStart[t.key].Before(periodic.dueAt)) && earlier(&t, urgent) {
			urgent = &t
		}
	}
	if urgent != nil {
		return urgent, 0
	}
	return periodic, wait
}

// done ends a turn. A suspended sweep continues at its cluster's next turn.
func (s *schedule) done(t *turn, rest *sweep) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.cancel()
	s.running = nil
	if rest != nil && !t.stopped {
		s.put(turn{key: t.key, dueAt: t.dueAt, suspendedSweep: rest})
	}
}

func (s *schedule) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}
