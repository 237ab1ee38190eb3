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
)

// owedStop is the stop of a device that was taken out of service before its equipment had stopped. Until the device has taken this stop,
// its writer sends hold values and stop commands as in a hold, in any state of the Unit.
//
// A device has taken its stop when it has got its stop commands, has no open pulse, and has its hold values. A device with a watchdog must
// also pass a probation. safeWhen is the Unit's list of conditions that show a standstill, and safeWithin is the time to reach it.
type owedStop struct {
	// epoch allows the stop commands. It does not depend on the state of the Unit.
	epoch    *epoch
	commands delivery
	// due is true if the stop commands are due, and sending while they are on their way.
	due, sending bool
	// failingSince is zero unless the device refuses or contradicts the stop. overdue is true after safeWithin of that.
	failingSince time.Time
	overdue      bool
	probation    probation
}

// probation tests whether equipment stays stopped while its watchdog is fed. If only the expired watchdog has stopped the equipment, new
// watchdog values start it again.
type probation struct {
	// running is true while the device shows the effect of its stop. Its watchdog may then get values.
	running bool
	// fedSince is zero unless it gets them. fedAt is the last such time.
	fedSince, fedAt time.Time
}

// state returns the state for the Unit's status. s may be nil.
func (s *owedStop) state() v1alpha1.OwedStopState {
	switch {
	case s == nil:
		return ""
	case s.overdue:
		return v1alpha1.OwedStopOverdue
	default:
		return v1alpha1.OwedStopPending
	}
}

// owedSteps returns the stop sequence up to the last Command of a device.
func (m *mode) owedSteps(module string) []v1alpha1.Step {
	steps := m.config.Logic.Sequences.StopSteps(m.goal)
	return steps[:m.lastCommand(steps, module)+1]
}

// judgeOwedStop decides whether the stop commands are due, and reports whether the device has taken its stop. The caller holds the lock.
func (w *writer) judgeOwedStop(check safeWhenCheck, now time.Time) (taken bool) {
	s := w.service.owed
	commandsTaken, commandsFail := w.judgeOwedCommands(check, now)
	if s.due {
		w.owedStops.Notify()
	}
	answers := !isLost(w.device) && !isUntrusted(w.device)
	fails := commandsFail || slices.ContainsFunc(w.points, (*point).resistsStop)
	// Only a device that answers can become overdue. Silence is expected of a device that is out of service.
	s.failingSince = cmp.Or(s.failingSince, now)
	s.overdue = now.Sub(s.failingSince) >= w.current.config.Logic.TimeToStop()
	if !answers || !fails {
		s.failingSince = time.Time{}
		s.overdue = false
	}
	delivered := commandsTaken && !w.hasOpenPulse()
	shown := answers && w.hasHoldValues()
	if !w.hasWatchdog() {
		return delivered && shown
	}
	s.probation.running = delivered && shown
	return w.judgeProbation(check, now)
}

// judgeProbation reports whether the equipment has stood still for safeWithin with a running watchdog. A movement closes the latch.
func (w *writer) judgeProbation(check safeWhenCheck, now time.Time) (passed bool) {
	p := &w.service.owed.probation
	safeWithin := w.current.config.Logic.TimeToStop()
	// A movement within safeWithin of the last watchdog value fails the stop, because the watchdog may have started the equipment.
	if movement := w.movement(check); movement != nil && now.Sub(p.fedAt) < safeWithin {
		*p = probation{}
		w.failStop(*movement)
	}
	if !feeds(w.points, w.circumstances()) {
		p.fedSince = time.Time{}
		return false
	}
	p.fedSince = cmp.Or(p.fedSince, now)
	p.fedAt = now
	return now.Sub(p.fedSince) >= safeWithin
}

// movement returns a Good value that contradicts an owed stop, or nil.
func (w *writer) movement(check safeWhenCheck) *contradiction {
	if f := w.contradictionOfCommands(check); f != nil && len(w.current.owedSteps(w.module)) > 0 {
		return &contradiction{tag: f.Tag, message: f.Message, readAt: f.ReadAt}
	}
	for _, p := range w.points {
		if p.evidence.contradiction != nil {
			return p.evidence.contradiction
		}
	}
	return nil
}

// judgeOwedCommands sets owedStop.due. It reports whether the device has taken its stop commands, and whether it refuses or ignores them.
func (w *writer) judgeOwedCommands(check safeWhenCheck, now time.Time) (taken, failing bool) {
	s := w.service.owed
	s.due = false
	if len(w.current.owedSteps(w.module)) == 0 {
		return true, false
	}
	d := &s.commands
	d.recordRecovery(w.device)
	stopped := w.showsEffectOfCommands(check, d.triedAt)
	moves := w.contradictionOfCommands(check) != nil
	failing = moves || d.undeliverable(false)
	if s.sending {
		return false, failing
	}
	s.due = d.due(situation{
		now: now, safe: stopped, unsafe: !stopped, timeToStop: w.current.config.Logic.TimeToStop(), lost: isLost(w.device),
	})
	switch {
	case d.owed:
		// The first attempt has not ended yet.
		return false, failing
	case d.needed:
		// Accept a refusal if the equipment has stopped, because some PLCs refuse a stop then. Do not if the device has a watchdog: that
		// may have stopped the equipment, and its next value would start it.
		harmless := stopped && !w.hasWatchdog()
		return d.refused() && harmless, failing
	case stopped:
		return true, false
	default:
		// The commands were accepted, but no sensor confirms the stop. It counts as taken after all repetitions, unless a sensor shows a
		// movement.
		return d.exhausted() && !moves, failing
	}
}

// ownFeedback returns the conditions of safeWhen that read this device and are not bypassed.
func (w *writer) ownFeedback(check safeWhenCheck) []conditions.Feedback {
	return slices.DeleteFunc(slices.Clone(check.trusted), func(f conditions.Feedback) bool { return moduleOf(f) != w.module })
}

// showsEffectOfCommands reports whether safeWhen confirms stop commands that were sent at a time.
func (w *writer) showsEffectOfCommands(check safeWhenCheck, sentAt time.Time) bool {
	all := slices.Concat(w.ownFeedback(check), check.supervised)
	for _, f := range all {
		if !f.Met || predates(f, sentAt, sentAt.Add(settleTime)) {
			return false
		}
	}
	return len(all) > 0 && !check.lacksSensor
}

// contradictionOfCommands returns a condition of safeWhen that shows that the device has not obeyed, or nil.
func (w *writer) contradictionOfCommands(check safeWhenCheck) *conditions.Feedback {
	all := w.ownFeedback(check)
	// Use the sensors of other devices only in Idle. In a run they show the running equipment, and in a hold the Unit's own stop.
	if w.current.phase() == phaseIdle {
		all = append(all, check.supervised...)
	}
	return summarize(all).contradiction
}

// resistsStop reports whether the device does not take the hold value, or the end of a pulse.
func (p *point) resistsStop() bool {
	if p.pulse != nil {
		return p.pulse.undeliverable(false)
	}
	rejected := p.hold.response == refused || p.hold.silences >= failureThreshold
	return rejected || p.hold.difference != ""
}

// hasHoldValues reports whether no Output needs a further write. The caller holds the lock.
func (w *writer) hasHoldValues() bool {
	for p, result := range compareAll(w.points, w.catchUp()) {
		hasOnlyWrite := p.writeOnce() && p.hold.response == accepted
		if !result.state.hasHoldValue() && !hasOnlyWrite {
			return false
		}
	}
	return true
}

// owesStop reports whether any device is owed a stop.
func (o *Outputs) owesStop() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.current.sortedWriters, func(w *writer) bool { return w.service.owed != nil })
}

// owedStopsAnswer reports whether a device that is owed a stop can be reached. The caller holds the lock.
func (m *mode) owedStopsAnswer() bool {
	return slices.ContainsFunc(m.sortedWriters, func(w *writer) bool { return w.service.owed != nil && !isLost(w.device) })
}

// sendOwedStops sends the stop commands that are due, until ctx ends. Each device has its own goroutine.
func (o *Outputs) sendOwedStops(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	due, cancel := o.owedStops.Subscribe()
	defer cancel()
	for notify.Wait(ctx, o.options.Clock, idleWait, due) {
		o.locked(func() {
			for _, w := range o.current.sortedWriters {
				if s := w.service.owed; s != nil && s.due {
					s.due = false
					s.sending = true
					running.Go(func() { w.sendOwedCommands(ctx, s) })
				}
			}
		})
	}
}

// sendOwedCommands makes one attempt.
func (w *writer) sendOwedCommands(ctx context.Context, s *owedStop) {
	ctx, cancel := s.epoch.bind(ctx)
	defer cancel()
	m := w.mode()
	m.epoch = s.epoch
	w.sendStopCommands(ctx, m, stopAttempt{
		steps: m.owedSteps(w.module), modules: map[string]bool{w.module: true},
		record: func(_ string, result writeResult, now time.Time) { s.commands.record(now, result) },
	})
	w.locked(func() { s.sending = false })
}
