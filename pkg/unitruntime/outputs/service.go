package outputs

import (
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// This file collects the facts for the record of each device's stop (stop.Device), and applies its decisions. All callers hold the lock.

// followService moves each device to the schedule.ServiceState that it must have now.
func (o *Outputs) followService(check safeWhenCheck, now time.Time) {
	m := &o.current
	for _, w := range m.sortedWriters {
		if m.phase() == schedule.PhaseIdle || m.holds() {
			w.stop.EndRun()
		}
		if w.stop.TakesPart() && !w.stop.Owes() && !w.outOfService() {
			// That is true of most devices, so their tags need no search.
			continue
		}
		s := o.situation(w, now)
		if w.stop.Delivers(s) {
			if taken := o.followPendingStop(w, s, check, now); !taken {
				continue
			}
			o.recordEvent(runtimeapi.Event{Type: v1alpha1.RecordStop, Action: v1alpha1.ActionEnded, Subject: w.module})
		}
		if changed := w.stop.Follow(o.stop.attempt, s, now); changed {
			w.applyServiceChange()
		}
	}
}

func (o *Outputs) situation(w *writer, now time.Time) stop.Situation {
	m := &o.current
	entry, _ := v1alpha1.FindDevice(ptr.Deref(m.Desired, runtimeapi.DesiredState{}).OutOfService, w.module)
	hasWatchdog := w.hasWatchdog()
	return stop.Situation{
		OutOfService: w.outOfService(), InCharge: m.inCharge(), Stopping: m.goal.EndsWithSafeValues(), SequenceEnded: m.holds(),
		Unreachable: entry.PendingStop != "" || isLost(w.device), Starting: w.sending != nil && w.sending.needsLease,
		SharesOutput: w.sharesOutput(), SharesCommand: m.skipsCommands(w.module), OpenPulse: w.hasOpenPulse(),
		HasCommands: m.stopSteps(m.goal).FirstCommand(w.module) >= 0, HasWatchdog: hasWatchdog,
		MayRestOnWatchdog: !w.pausedSince.IsZero() || hasWatchdog && now.Before(o.stop.state.ProbationEnd()),
	}
}

// applyServiceChange makes the writes due that the new state of the device needs.
func (w *writer) applyServiceChange() {
	w.replacePendingEpoch()
	if w.stop.TakesPart() {
		// Forget what the Outputs showed while the device was out of service.
		w.forgetHold()
		for _, p := range w.points {
			p.Evidence = stopstate.Evidence{}
		}
		if w.current.enforced {
			w.beginHold()
		}
		return
	}
	pending := w.stop.State() == schedule.AwaitingStop
	w.options.Log.Info("A device leaves the Unit's runs and stops", "ioModule", w.module, "pendingStop", pending)
	if pending && !w.current.holds() {
		// No stop of the Unit is in progress, so the pending stop begins with all its writes due.
		w.beginHold()
	}
}

// replacePendingEpoch cancels the writes of a previous pending stop, and announces the new state of the device.
func (w *writer) replacePendingEpoch() {
	if w.pendingEpoch != nil {
		w.pendingEpoch.cancel()
		w.pendingEpoch = nil
	}
	if w.stop.State() == schedule.AwaitingStop {
		const noGoal, noRevision = 0, 0
		w.pendingEpoch = newEpoch(holding, noGoal, noRevision)
	}
	w.modes.Notify()
	w.options.Changes.Notify()
}

// settleDebts ends the debt of each device that has taken its stop. Such a device can be released at once.
func (s *unitStop) settleDebts(m *mode, standstill bool, now time.Time) {
	for _, w := range m.sortedWriters {
		if !w.stop.Owes() {
			continue
		}
		p := stop.Progress{
			Stopping: m.goal.EndsWithSafeValues(), Confirmed: s.state.Phase() == stopstate.Confirmed,
			HasSafeValues: s.attempt != nil && w.hasSafeValues(), SharesOutput: w.sharesOutput(), OpenPulse: w.hasOpenPulse(),
		}
		if w.hasWatchdog() {
			p.Watchdog = w.watchdogResponses(now)
			p.Watchdog.OnTrial = now.Before(s.state.TrialEnd())
			p.Watchdog.Standstill = standstill && s.failed == nil
		}
		w.stop.Settle(s.attempt, p)
	}
}

func (w *writer) watchdogResponses(now time.Time) *stop.Watchdog {
	all := &stop.Watchdog{Paused: !w.pausedSince.IsZero() && now.Sub(w.pausedSince) >= minPause}
	for _, p := range w.points {
		all.FedAt = times.Later(all.FedAt, p.Watchdog.FedAt)
		all.Refused = all.Refused || p.Watchdog.Refused
		all.SafeValueRefused = all.SafeValueRefused || p.Hold.Failure.Refusal
	}
	return all
}

// abandonedEquipment returns a cause to hold the Unit for each device that is out of service although the run has started equipment there.
func (m *mode) abandonedEquipment() []runtimeapi.HoldCause {
	var causes []runtimeapi.HoldCause
	for _, w := range m.sortedWriters {
		if w.stop.Started() && w.outOfService() {
			message := w.module + " was taken out of service, but the run has started equipment there"
			causes = append(causes, runtimeapi.HoldCause{Cause: v1alpha1.HoldCauseDevice, Object: w.module, Message: message})
		}
	}
	return causes
}

// reportService lists the devices that are out of service. The server stores the list for the next runtime.
func (m *mode) reportService() (all []v1alpha1.DeviceOutOfService) {
	if m.Desired != nil && !m.inCharge() {
		// A runtime without a config must not erase what the server has stored.
		return m.Desired.OutOfService
	}
	for _, w := range m.sortedWriters {
		if entry, listed := w.stop.Report(); listed {
			all = append(all, entry)
		}
	}
	return all
}
