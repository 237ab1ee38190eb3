package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
)

// A runtime that takes over knows only the desired state, in which the server repeats what the previous runtime has reported. It inherits:
//   - the progress of the conditions, the time to stop that is left, and the refreshed tags (takeOver)
//   - each device's service state and debt, and what the run has started there (inheritService)
//   - every pulse, as if its button were still pressed (inheritPulses)
//   - whether the stop is confirmed, overdue or failed (unitStop.followCommands and unitStop.adopt)
//   - the last written values (mode.inheritWrites), and the wait for readbacks (Outputs.accept)
//
// It executes no sequence that has begun, and does not know which stop commands have arrived. So all of them are due (stop.NewAttempt).

// takeOver continues the work of the previous runtime, with the first desired state that names this pod.
func (o *Outputs) takeOver(desired runtimeapi.DesiredState, previous *mode) {
	if desired.Previous != nil {
		o.options.Conditions.Continue(*desired.Previous)
		// Continue the previous runtime's time to stop: 8 s left in a report that is 3 s old leave 5 s.
		left := min(desired.Previous.StopTimeLeft-desired.Previous.Age, previous.config.Logic.TimeToStop())
		o.locked(func() {
			o.stop.previousDeadline = o.now().Add(left)
			// Also take over the previous runtime's record of the values that it has been writing periodically.
			o.current.refreshed = desired.Previous.Refreshed
		})
	}
	// In a planned move (switchover), no sequence was running, so this runtime may execute the next one. Trust that only if this process
	// has already had a desired state as the standby. Otherwise it may have restarted in the middle of a sequence after the move.
	o.locked(func() { o.current.switchedOver = desired.Phase == runtimeapi.PhaseSwitchover && previous.FromServer })
}

// inheritService sets the state of a device from what the previous runtime has reported. The caller holds the lock.
func (o *Outputs) inheritService(w *writer, now time.Time) {
	m := &o.current
	w.stop.Inherit(o.stop.attempt, m.Desired, w.outOfService(), now)
	w.replacePendingEpoch()
	if w.stop.State() == schedule.AwaitingStop {
		// The progress of the pending stop is unknown, so make all its writes due.
		w.beginHold()
	}
	if !w.stop.TakesPart() {
		// A stored confirmation does not cover this device, which may have returned to service during the takeover. The exception is a
		// device that owes its command: its stop can be confirmed, and no confirmation ends that debt.
		if !w.stop.AwaitsCommand(o.situation(w, now)) {
			o.stop.exempt = append(o.stop.exempt, w.module)
		}
		return
	}
	if w.stop.Owes() && w.outOfService() {
		// As a standby, this runtime has released the device, and has counted its safe values as written.
		w.forgetHold()
	}
	// The values that the previous runtime has written may have started equipment.
	for _, write := range m.Desired.Written {
		if p := w.byKey[write.TagKey]; p != nil {
			w.stop.RecordValue(p.Tag, permit.Stops(m.config, p.Tag, write.Value) && !write.Uncertain)
		}
	}
}

// inheritPulses makes the end of each pulse due. The previous runtime may have ended while the button was pressed. The caller holds the
// lock.
func (o *Outputs) inheritPulses(now time.Time) {
	m := &o.current
	for w, p := range m.points() {
		switch {
		case p.Tag.Pulse == 0 || m.skipped[p.Tag.TagKey]:
			// The tag has no pulse, or its output belongs to another tag.
		case m.Desired.State == isa88.Idle && w.stop.TakesPart():
			// The runtime writes no Commands in Idle.
		case w.stop.State() == schedule.Released:
			// Write nothing, because people may be working on the device.
		default:
			// Assume the worst case, a start button. The empty epoch is never the current one, so the pulse ends at once. If the Unit
			// holds, the stop commands are then sent again.
			p.Pulse = &schedule.Pulse{EndAt: now, StartedIn: &epoch{}, Tracker: delivery.Tracker{Pending: true, Needed: true}}
			p.Pulse.Precaution = w.needsNoRelease(p.Tag, o.situation(w, now))
		}
	}
}

// needsNoRelease reports whether a device can take its stop without the end of an inherited pulse.
func (w *writer) needsNoRelease(t *config.Tag, s stop.Situation) bool {
	m := w.current
	// A PLC that refuses to stop what has stopped may also refuse the release of its stop button. That must not block the way out.
	stopButton := t.Channel.DataType == driver.Bool && permit.Stops(m.config, t, "true", v1alpha1.SequenceStop)
	covered := w.stop.TakesPart() || (w.stop.AwaitsCommand(s) && !s.OutOfService)
	return stopButton || (covered && m.Desired.Stop == v1alpha1.StopConfirmed)
}
