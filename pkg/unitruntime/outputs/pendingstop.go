package outputs

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// A user can take a device out of service before its equipment has stopped, for example a drive that lost its connection while it ran. The
// Unit then goes on without the device, but the device's stop stays pending in every state of the Unit:
//  1. The runtime keeps trying to send the device's stop commands and safe values, and to end its open pulses.
//  2. When all of these have had their effect, a device with a watchdog must also pass a probation.
//  3. The device has now "taken" its stop, and service.go drops the pendingStop.

// assumeConnected is the argument "lost" of Tracker.Undeliverable that asks only whether the device refuses or repeatedly ignores a write.
const assumeConnected = false

// pendingStop is the progress of one device's pending stop.
type pendingStop struct {
	// epoch is the lifetime of the writes of this stop. It is separate from the Unit's epoch, so a change of the Unit's state does not
	// cancel them.
	epoch *epoch
	// commands has the attempts to send the stop commands.
	commands delivery.Tracker
	// due is set by evaluatePendingCommands to request an attempt. sendPendingStops clears it, and sets sending until the attempt has
	// ended.
	due, sending bool
	// failingSince is since when the device has been reachable but has not obeyed the stop. Otherwise it is zero.
	failingSince time.Time
	// overdue is true once failingSince is safeWithin ago.
	overdue   bool
	probation probation
}

// probation tests whether equipment stays stopped while its watchdog is fed. If only the expired watchdog has stopped the equipment, new
// watchdog values start it again.
type probation struct {
	// mayFeed is true while the device shows the effect of its stop. Only then may its watchdog get values.
	mayFeed bool
	// fedSince is since when the watchdog has been fed without a break. It is zero while the watchdog is not fed.
	// fedAt is the last time at which it was being fed. It is kept during a break.
	fedSince, fedAt time.Time
}

// state returns the state for the Unit's status. s may be nil.
func (s *pendingStop) state() v1alpha1.PendingStopState {
	switch {
	case s == nil:
		return ""
	case s.overdue:
		return v1alpha1.PendingStopOverdue
	default:
		return v1alpha1.PendingStopPending
	}
}

// pendingStopSteps returns the stop sequence up to the last step that writes a Command of a device. It is empty if there is no such step.
func (m *mode) pendingStopSteps(module string) []v1alpha1.Step {
	steps := m.config.Logic.Sequences.StopSteps(m.goal)
	return steps[:m.lastCommand(steps, module)+1]
}

// evaluatePendingStop decides whether the stop commands are due, and reports whether the device has taken its stop. The caller holds the
// lock.
func (w *writer) evaluatePendingStop(check safeWhenCheck, now time.Time) (taken bool) {
	s := w.service.stop
	commandsTaken, commandsFail := w.evaluatePendingCommands(check, now)
	if s.due {
		w.pendingStops.Notify()
	}
	// The responses of a halted program or of replaced hardware prove nothing, so they do not count.
	responds := !isLost(w.device) && !haltedOrReplaced(w.device)
	fails := commandsFail || slices.ContainsFunc(w.points, (*schedule.Point).ResistsStop)
	// Only a device that responds can become overdue. A device that is out of service need not respond.
	if responds && fails {
		s.failingSince = cmp.Or(s.failingSince, now)
		s.overdue = now.Sub(s.failingSince) >= w.current.config.Logic.TimeToStop()
	} else {
		s.failingSince = time.Time{}
		s.overdue = false
	}
	delivered := commandsTaken && !w.hasOpenPulse()
	showsSafeValues := responds && w.hasSafeValues()
	if !w.hasWatchdog() {
		return delivered && showsSafeValues
	}
	s.probation.mayFeed = delivered && showsSafeValues
	return w.evaluateProbation(check, now)
}

// evaluateProbation reports whether the equipment has stood still for safeWithin with a fed watchdog. If the equipment moves instead, the
// stop fails, which pauses all watchdogs of the Unit until a user sends CLEAR.
func (w *writer) evaluateProbation(check safeWhenCheck, now time.Time) (passed bool) {
	p := &w.service.stop.probation
	safeWithin := w.current.config.Logic.TimeToStop()
	// A movement within safeWithin of the last watchdog value fails the stop, because the watchdog may have started the equipment.
	if movement := w.movement(check); movement != nil && now.Sub(p.fedAt) < safeWithin {
		*p = probation{}
		w.failStop(*movement)
	}
	// A break in the feeding restarts the probation.
	if !schedule.Feeds(w.points, w.writeInputs()) {
		p.fedSince = time.Time{}
		return false
	}
	p.fedSince = cmp.Or(p.fedSince, now)
	p.fedAt = now
	return now.Sub(p.fedSince) >= safeWithin
}

// movement returns a reading that shows that the equipment has not stopped, or nil. That is a false condition of safeWhen if the device has
// stop commands, or an Output that does not keep its safe value.
func (w *writer) movement(check safeWhenCheck) *stopstate.Contradiction {
	if f := w.contradictionOfCommands(check); f != nil && len(w.current.pendingStopSteps(w.module)) > 0 {
		return &stopstate.Contradiction{Tag: f.Tag, Message: f.PastMessage, ReadAt: f.ReadAt}
	}
	for _, p := range w.points {
		if p.Evidence.Contradiction != nil {
			return p.Evidence.Contradiction
		}
	}
	return nil
}

// evaluatePendingCommands sets pendingStop.due. It reports whether the device has taken its stop commands, and whether it refuses or
// ignores them.
func (w *writer) evaluatePendingCommands(check safeWhenCheck, now time.Time) (taken, failing bool) {
	s := w.service.stop
	s.due = false
	if len(w.current.pendingStopSteps(w.module)) == 0 {
		return true, false
	}
	d := &s.commands
	recordRecovery(d, w.device)
	// stopped and moves are both false if the sensors are missing, unreadable or not yet read again.
	stopped := w.showsEffectOfCommands(check, d.TriedAt)
	moves := w.contradictionOfCommands(check) != nil
	// Only the failures of a reachable device matter here.
	failing = moves || d.Undeliverable(assumeConnected)
	if s.sending {
		return false, failing
	}
	// Without a sensor that confirms the stop, accepted commands count after all repetitions, unless a sensor shows a movement.
	presumedStopped := d.PrecautionsDone() && !moves
	safe := stopped || presumedStopped
	s.due = d.Due(delivery.Inputs{
		Now: now, Safe: safe, Unsafe: !safe, TimeToStop: w.current.config.Logic.TimeToStop(), Lost: isLost(w.device),
	})
	switch {
	case d.Pending:
		// The first attempt to send the commands has not ended yet.
		return false, failing
	case d.Needed:
		// The device has not accepted the commands. A refusal is good enough if the equipment is at standstill, because some PLCs refuse to
		// stop what has already stopped. That does not apply with a watchdog: the expired watchdog may be all that keeps the equipment
		// stopped.
		harmless := stopped && !w.hasWatchdog()
		return d.Refused() && harmless, failing
	case stopped:
		return true, false
	default:
		return presumedStopped, failing
	}
}

// ownFeedback returns the conditions of safeWhen that read this device and are not bypassed.
func (w *writer) ownFeedback(check safeWhenCheck) []conditions.Feedback {
	return slices.DeleteFunc(slices.Clone(check.trusted), func(f conditions.Feedback) bool { return moduleOf(f) != w.module })
}

// showsEffectOfCommands reports whether safeWhen confirms the stop commands that were sent at sentAt. The conditions at this device and at
// the devices in service (check.supervised) must all be true, in readings that are late enough to show the effect. Without any condition,
// or with a missing sensor, nothing is confirmed.
func (w *writer) showsEffectOfCommands(check safeWhenCheck, sentAt time.Time) bool {
	all := slices.Concat(w.ownFeedback(check), check.supervised)
	for _, f := range all {
		if !f.Met || predates(f, sentAt, sentAt.Add(delivery.SettleDelay)) {
			return false
		}
	}
	return len(all) > 0 && !check.lacksSensor
}

// contradictionOfCommands returns a condition of safeWhen that shows that the device has not obeyed, or nil.
func (w *writer) contradictionOfCommands(check safeWhenCheck) *conditions.Feedback {
	all := w.ownFeedback(check)
	// Use the sensors of other devices only in Idle, where nothing else moves. In a run or a hold, the movement that they show may come
	// from the Unit's other equipment.
	if w.current.phase() == schedule.PhaseIdle {
		all = append(all, check.supervised...)
	}
	return summarize(all).contradiction
}

// hasSafeValues reports whether no Output needs a further write. The caller holds the lock.
func (w *writer) hasSafeValues() bool {
	for p, result := range schedule.CompareAll(w.points, w.catchUp()) {
		// An Output that is configured to be written only once needs nothing more after that write, whatever it shows.
		hasOnlyWrite := p.WriteOnce() && p.Hold.Response == delivery.Accepted
		if !result.State.HasSafeValue() && !hasOnlyWrite {
			return false
		}
	}
	return true
}

// hasPendingStop reports whether any device has a pending stop.
func (o *Outputs) hasPendingStop() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.current.sortedWriters, func(w *writer) bool { return w.service.stop != nil })
}

// canDeliverPendingStop reports whether a device that has a pending stop can be reached. The caller holds the lock.
func (m *mode) canDeliverPendingStop() bool {
	return slices.ContainsFunc(m.sortedWriters, func(w *writer) bool { return w.service.stop != nil && !isLost(w.device) })
}

// sendPendingStops sends the stop commands that are due, until ctx ends. Each device has its own goroutine.
func (o *Outputs) sendPendingStops(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	due, cancel := o.pendingStops.Subscribe()
	defer cancel()
	for notify.Wait(ctx, o.options.Clock, idleWait, due) {
		o.locked(func() {
			for _, w := range o.current.sortedWriters {
				if s := w.service.stop; s != nil && s.due {
					s.due = false
					s.sending = true
					running.Go(func() { w.sendPendingCommands(ctx, s) })
				}
			}
		})
	}
}

// sendPendingCommands makes one attempt to send the stop commands. It uses a copy of the mode with the epoch of the pending stop.
func (w *writer) sendPendingCommands(ctx context.Context, s *pendingStop) {
	ctx, cancel := s.epoch.bind(ctx)
	defer cancel()
	m := w.mode()
	m.epoch = s.epoch
	r := repetition{
		steps: m.pendingStopSteps(w.module), modules: map[string]bool{w.module: true},
		record: func(_ string, result delivery.Result, now time.Time) { s.commands.Record(now, result) },
	}
	w.locked(func() {
		r.refused = map[string]bool{w.module: s.commands.RetriesRefusal()}
		r.skipServedWaits(m)
		s.commands.Begin()
	})
	w.sendStopCommands(ctx, m, r)
	w.locked(func() { s.sending = false })
}
