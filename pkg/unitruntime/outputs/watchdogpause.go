package outputs

import (
	"cmp"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// If the runtime pauses the values of a watchdog, its device goes to its own safe state. Equipment that has stopped only for that reason
// starts again with the next value. So each pause is followed by a probation, in which a new movement fails the stop at once. A user can
// end a pause with the command CLEAR. All callers hold the lock.

// minPause is how long watchdog values must be withheld to count as a pause. Shorter times are normal: the first safe values of each
// hold go before the watchdog.
const minPause = 2 * time.Second

// followPauses tracks for each device since when its watchdog is paused, and begins a probation when a pause ends. It reports whether any
// watchdog is paused in a way that a user could end with CLEAR.
func (s *unitStop) followPauses(m *mode, now time.Time) (paused bool) {
	stops := m.goal.EndsWithSafeValues() && m.Operates()
	for _, w := range m.sortedWriters {
		if !stops || !w.hasWatchdog() {
			w.pausedSince = time.Time{}
			continue
		}
		if needsClear := s.followPause(w, now); needsClear {
			paused = true
		}
	}
	// Do not ask for CLEAR while a CLEAR is being carried out.
	return paused && !s.state.Clearing()
}

// followPause updates pausedSince for one device with a watchdog. It reports whether the device has a pause that CLEAR could end.
func (s *unitStop) followPause(w *writer, now time.Time) (needsClear bool) {
	since := cmp.Or(w.pausedSince, now)
	pausedLong := now.Sub(since) >= minPause
	switch c := w.writeInputs(); {
	case c.Link == schedule.LinkDown && c.Stop == stopstate.Confirmed:
		// The device was disconnected after a confirmed stop, for example switched off. Count no pause, so that no probation follows.
		// Otherwise its first readings after power-on could fail the stop.
		w.pausedSince = time.Time{}
		return false
	case c.Link == schedule.LinkDown || c.AwaitsPendingStop():
		// The device is disconnected, or has not taken its pending stop. Its watchdog pauses, but CLEAR would not resume it.
		w.pausedSince = since
		return false
	case !schedule.Feeds(w.points, c):
		// The runtime withholds the values. Report that only for a device that responds, and not for a short, normal gap.
		w.pausedSince = since
		certain := pausedLong || c.Stop == stopstate.Overdue
		return certain && !w.device.State().Failing
	default:
		// The watchdog gets its values.
		w.pausedSince = time.Time{}
		if pausedLong {
			s.state.BeginProbation(now, w.current.config.Logic.TimeToStop())
		}
		return false
	}
}

// watchdogMayRestart reports whether the readings are too early to show what the equipment does after a pause of its watchdog.
// If only the expired watchdog has stopped the equipment, the next value starts it again.
func (s *unitStop) watchdogMayRestart(m *mode, check stopCheck, now time.Time) bool {
	probationEnd := s.state.ProbationEnd()
	if !now.Before(probationEnd) || !slices.ContainsFunc(m.sortedWriters, (*writer).hasWatchdog) {
		return false
	}
	// The watchdog resumed at the beginning of the probation. A device needs up to delivery.SettleDelay to show its reaction.
	fedAt := probationEnd.Add(-m.config.Logic.TimeToStop())
	visibleAt := fedAt.Add(delivery.SettleDelay)
	for w, p := range m.points() {
		showsStop := p.Hold.Readback == safevalue.SafeValue && w.stop.TakesPart()
		if showsStop && p.Hold.ReadAt.Before(visibleAt) {
			return true
		}
	}
	return slices.ContainsFunc(check.supervised, func(f conditions.Feedback) bool { return f.ReadAt.Before(visibleAt) })
}
