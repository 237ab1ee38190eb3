package outputs

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// This file collects the observations for the pending stop of a device. All callers hold the lock.

// followPendingStop advances a pending stop, and reports whether the device has taken it.
func (o *Outputs) followPendingStop(w *writer, s stop.Situation, check safeWhenCheck, now time.Time) (taken bool) {
	safeWithin := w.current.config.Logic.TimeToStop()
	shown := w.stop.Observe(stop.Observation{
		Situation: s, Link: linkOf(w.device), Now: now, SafeWithin: safeWithin, Responds: !isLost(w.device) && !haltedOrReplaced(w.device),
		Stopped: w.showsEffectOfCommands(check, w.stop.CommandsSentAt()), Moves: w.contradictionOfCommands(check) != nil,
		Resists: slices.ContainsFunc(w.points, (*schedule.Point).ResistsStop), HasSafeValues: w.hasSafeValues(),
		Rests: w.showsEffectOfCommands(check, time.Time{}),
	})
	if w.stop.CommandsDue() {
		o.pendingStops.Notify()
	}
	if !s.HasWatchdog {
		return shown
	}
	if movement := w.movement(check, s.HasCommands); movement != nil && w.stop.RecordMovement(now, safeWithin) {
		o.failStop(*movement)
	}
	return w.stop.RecordFeeding(schedule.Feeds(w.points, w.writeInputs()), now, safeWithin)
}

// movement returns a reading that shows that the equipment has not stopped, or nil. That is a false condition of safeWhen if the device has
// stop commands, or an Output that does not keep its safe value.
func (w *writer) movement(check safeWhenCheck, hasCommands bool) *stopstate.Contradiction {
	if f := w.contradictionOfCommands(check); f != nil && hasCommands {
		return &stopstate.Contradiction{Tag: f.Tag, Message: f.PastMessage, ReadAt: f.ReadAt}
	}
	for _, p := range w.points {
		if p.Evidence.Contradiction != nil {
			return p.Evidence.Contradiction
		}
	}
	return nil
}

// showsEffectOfCommands reports whether safeWhen confirms the stop commands that were sent at sentAt. The conditions at this device and at
// the devices in service (check.supervised) must all be true, in readings that are late enough to show the effect. Without any condition,
// or with a missing sensor, nothing is confirmed.
func (w *writer) showsEffectOfCommands(check safeWhenCheck, sentAt time.Time) bool {
	all := slices.Concat(check.sensorsOf(w.module), check.supervised)
	return len(all) > 0 && !check.lacksSensor && summarize(all).met && !predates(all, sentAt, sentAt.Add(delivery.SettleDelay))
}

// contradictionOfCommands returns a condition of safeWhen that shows that the device has not obeyed, or nil.
func (w *writer) contradictionOfCommands(check safeWhenCheck) *conditions.Feedback {
	all := check.sensorsOf(w.module)
	// Use the sensors of other devices only in Idle, where nothing else moves. In a run or a hold, the movement that they show may come
	// from the Unit's other equipment.
	if w.current.phase() == schedule.PhaseIdle {
		all = append(all, check.supervised...)
	}
	return summarize(all).contradiction
}
