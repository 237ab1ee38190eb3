package outputs

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/debt"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// This file collects the observations for the pending stop of a device, and sends its stop commands. debt.PendingStop decides.

// assumeConnected is the argument "lost" of Tracker.Undeliverable that asks only whether the device refuses or repeatedly ignores a write.
const assumeConnected = false

// pendingStop is one device's pending stop.
type pendingStop struct {
	debt.PendingStop
	// epoch is the lifetime of the writes of this stop. It is separate from the Unit's epoch, so a change of the Unit's state does not
	// cancel them.
	epoch *epoch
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
	safeWithin := w.current.config.Logic.TimeToStop()
	recordRecovery(&s.Commands, w.device)
	shown := s.Observe(debt.Observation{
		Now: now, SafeWithin: safeWithin, HasCommands: w.hasStopCommands(), HasWatchdog: w.hasWatchdog(),
		Lost: isLost(w.device), Responds: !isLost(w.device) && !haltedOrReplaced(w.device),
		Stopped: w.showsEffectOfCommands(check, s.Commands.TriedAt), Moves: w.contradictionOfCommands(check) != nil,
		Resists: slices.ContainsFunc(w.points, (*schedule.Point).ResistsStop), Written: !w.hasOpenPulse() && w.hasSafeValues(),
		Rests: !w.hasOverride() && w.showsEffectOfCommands(check, time.Time{}) && w.hasSafeValues(),
	})
	if s.Due {
		w.pendingStops.Notify()
	}
	if !w.hasWatchdog() {
		return shown
	}
	if movement := w.movement(check); movement != nil && s.Probation.Blames(now, safeWithin) {
		s.Probation = debt.Probation{}
		w.failStop(*movement)
	}
	return s.Probation.Record(schedule.Feeds(w.points, w.writeInputs()), now, safeWithin)
}

func (w *writer) hasStopCommands() bool { return len(w.current.pendingStopSteps(w.module)) > 0 }

// movement returns a reading that shows that the equipment has not stopped, or nil. That is a false condition of safeWhen if the device has
// stop commands, or an Output that does not keep its safe value.
func (w *writer) movement(check safeWhenCheck) *stopstate.Contradiction {
	if f := w.contradictionOfCommands(check); f != nil && w.hasStopCommands() {
		return &stopstate.Contradiction{Tag: f.Tag, Message: f.PastMessage, ReadAt: f.ReadAt}
	}
	for _, p := range w.points {
		if p.Evidence.Contradiction != nil {
			return p.Evidence.Contradiction
		}
	}
	return nil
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
				if s := w.service.stop; s != nil && s.Due {
					s.Due = false
					s.Sending = true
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
		record: func(_ string, result delivery.Result, now time.Time) { s.Commands.Record(now, result) },
	}
	w.locked(func() {
		r.refused = map[string]bool{w.module: s.Commands.RetriesRefusal()}
		r.skipServedWaits(m)
		s.Commands.Begin()
	})
	w.sendStopCommands(ctx, m, r)
	w.locked(func() { s.Sending = false })
}
