package device

import (
	"sync"
	"time"
)

// gridSpacing is the distance between the moments of a Grid.
const gridSpacing = 500 * time.Millisecond

// Grid has the two moments of each second at which a process sends its periodic requests. Waking the process costs more CPU time than a
// request, so all devices share these moments. The first device sets them, so they differ between processes. The zero value is ready to
// use.
//
// Only the first request to a device is moved. Shorter periods would delay a fault: five periods of 0.98 s miss a fault time of 5 s.
type Grid struct {
	once   sync.Once
	origin time.Time
}

// sinceMoment returns the time from the last moment of the grid until t.
func (g *Grid) sinceMoment(t time.Time) time.Duration {
	g.once.Do(func() { g.origin = t })
	// The first remainder is negative if t is before the origin.
	return (t.Sub(g.origin)%gridSpacing + gridSpacing) % gridSpacing
}

// align moves the time of a first check to the grid, but keeps it between now and now + spread.
func (g *Grid) align(first, now time.Time, spread time.Duration) time.Time {
	if g == nil || spread%gridSpacing != 0 {
		return first
	}
	moved := first.Add(-g.sinceMoment(first))
	if moved.Before(now) {
		// Wrap around, so that all moments get equal shares of the devices.
		return moved.Add(spread)
	}
	return moved
}

// WithoutDrift returns the moment of Options.Grid if a routine check has started just after it, and otherwise started. Timers fire a
// little late, so checks that count their interval from the real start would leave the grid. A check that has left it drifts on to the
// next moment. The checks of a device with an uncertain state are not corrected, because their distance decides when the state changes.
func (m *Monitor) WithoutDrift(started time.Time) time.Time {
	state := m.State()
	routine := state.Connected && !state.Failing
	if !routine || m.options.Grid == nil {
		return started
	}
	if late := m.options.Grid.sinceMoment(started); late < m.Interval()/20 {
		return started.Add(-late)
	}
	return started
}
