package unit

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
)

// timers has the clocks, and all durations that this leader measures.
type timers struct {
	clock clock.WithTicker
	wall  func() time.Time
	// startTime returns the time of its first call, which is when the workers start.
	startTime func() time.Time

	// unitAges has the age of the state of each Unit.
	unitAges    *stateAges
	unknownAges *unknownAges
	// blockerAges has the age of the stored blockers of each Unit.
	blockerAges *stateAges
	// runtimesLost has the Units without a runtime in contact.
	runtimesLost *stateAges
	failures     *failures
}

func newTimers(c clock.WithTicker, wall func() time.Time) timers {
	return timers{
		clock:        c,
		wall:         wall,
		startTime:    sync.OnceValue(c.Now),
		unitAges:     newStateAges(c),
		unknownAges:  &unknownAges{clock: c, since: map[types.NamespacedName]map[types.UID]time.Time{}},
		blockerAges:  newStateAges(c),
		runtimesLost: newStateAges(c),
		failures:     newFailures(),
	}
}

// start begins the uptime, even if there is no Unit to reconcile.
func (t *timers) start(context.Context) { t.startTime() }

func (t *timers) uptime() time.Duration { return t.clock.Since(t.startTime()) }

func (t *timers) forgetUnit(key types.NamespacedName) {
	t.unitAges.forget(key)
	t.unknownAges.update(key, nil)
	t.blockerAges.forget(key)
	t.runtimesLost.forget(key)
	t.failures.take(key)
}

// stateAges measures how long this process has seen each object in its state, by a monotonic clock.
type stateAges struct {
	clock clock.PassiveClock
	// origin is the zero point of stateAge.at. It has a monotonic reading, so a change of the wall clock has no effect.
	origin time.Time

	mu   sync.Mutex
	seen map[types.NamespacedName]stateAge
}

type stateAge struct {
	observed observedState
	at       time.Duration
}

// observedState identifies a state. If any field changes, the age begins again at 0.
type observedState struct {
	uid   types.UID
	state string
	// since is the stored time at which the state began.
	since int64
}

func newStateAges(c clock.PassiveClock) *stateAges {
	return &stateAges{clock: c, origin: c.Now(), seen: map[types.NamespacedName]stateAge{}}
}

// age returns the time since the object was first seen in this state.
func (s *stateAges) age(key types.NamespacedName, observed observedState) time.Duration {
	now := s.clock.Since(s.origin)
	s.mu.Lock()
	defer s.mu.Unlock()
	if seen, ok := s.seen[key]; ok && seen.observed == observed {
		return now - seen.at
	}
	s.seen[key] = stateAge{observed, now}
	return 0
}

func (s *stateAges) forget(key types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.seen, key)
}

// unknownAges measures with a monotonic clock how long each device has been unknown. It does so for each Unit separately, because the
// runtime of one Unit may still read a device that the runtime of another Unit does not.
type unknownAges struct {
	clock clock.PassiveClock

	mu    sync.Mutex
	since map[types.NamespacedName]map[types.UID]time.Time
}

// update sets UnknownFor in the modules of a Unit that are unknown now. It forgets all other devices, so that their time begins at 0 when
// they become unknown again.
func (a *unknownAges) update(unit types.NamespacedName, modules []decision.Module) {
	a.mu.Lock()
	defer a.mu.Unlock()
	since := map[types.UID]time.Time{}
	for i, m := range modules {
		if !m.Unknown() {
			continue
		}
		at, seen := a.since[unit][m.UID]
		if !seen {
			at = a.clock.Now()
		}
		since[m.UID] = at
		modules[i].UnknownFor = a.clock.Since(at)
	}
	delete(a.since, unit)
	if len(since) > 0 {
		a.since[unit] = since
	}
}
