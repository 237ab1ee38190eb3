package outputs

import (
	"errors"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/debt"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// A user can take a device out of service, for example to repair a drive. The runtime must then leave the device alone, because people
// work there. But it must not leave equipment running that the Unit has started. This file collects the facts for package debt, applies its
// decisions, and decides what may still be written to the device. All callers hold the lock.

var errOutOfService = &driver.Error{
	Reason: runtimeapi.ReasonOutOfService, Err: errors.New("not sent: the device is out of service, or has a pending stop"),
}

// service is the state of one device. The effect of an override depends on when it comes:
//   - During a run that has started equipment at the device (started), it holds the Unit.
//   - During a stop that the device has not taken yet (debt), it leads to schedule.AwaitingStop.
//   - Otherwise it normally releases the device at once. debt.Device.Next has the exceptions.
type service struct {
	state schedule.ServiceState
	// started has the Outputs that the current run may have switched on, and the Commands that it may have sent.
	started map[runtimeapi.TagKey]bool
	// debt is what the device owes while it is in service.
	debt debt.Debt
	// onTrial is true if CLEAR was letting the watchdog run at the last assessment.
	onTrial bool
	// stop has the progress of the stop in the state schedule.AwaitingStop, and is nil in the other states.
	stop *pendingStop
}

// outOfService reports whether the device takes no part in the Unit's runs and stops.
func (w *writer) outOfService() bool { return w.service.state != schedule.InService }

// outOfService reports whether the named device takes no part in runs and stops. A device that is only read has no writer and nothing to
// stop, so its override applies at once.
func (p *plan) outOfService(module string) bool {
	if w := p.writers[module]; w != nil {
		return w.outOfService()
	}
	return p.devices[module] != nil && p.devices[module].OutOfService()
}

// hasOverride reports whether a user has taken the device out of service.
func (w *writer) hasOverride() bool { return w.device != nil && w.device.OutOfService() }

// serviceForbids reports whether a write must not reach the device.
// Writes that can start equipment (needsLease) end as soon as a user takes the device out of service. A device that has a pending stop gets
// its safe values, but no steps except those of that stop. A released device gets neither steps nor safe values.
func (w *writer) serviceForbids(r *request) bool {
	switch {
	case r.needsLease:
		return w.hasOverride() || w.outOfService()
	case r.kind == kindStep && w.service.state == schedule.AwaitingStop:
		// The steps of the pending stop are recognized by their own epoch.
		return r.epoch != w.service.stop.epoch
	case r.kind == kindStep, r.kind == kindHold:
		return w.service.state == schedule.Released
	default:
		return false
	}
}

// recordValue updates started after a run has written a tag. uncertain is true if the write may not have arrived.
func (s *service) recordValue(p *schedule.Point, isSafeValue, uncertain bool) {
	switch {
	case p.Tag.Role == v1alpha1.TagRoleSetpoint:
		// A Setpoint starts no equipment.
	case isSafeValue && !uncertain:
		// The run has certainly switched the Output off again.
		delete(s.started, p.Tag.TagKey)
	case s.started == nil:
		s.started = map[runtimeapi.TagKey]bool{p.Tag.TagKey: true}
	default:
		s.started[p.Tag.TagKey] = true
	}
}

// inheritService sets the state of the device when this runtime takes over, from what the previous runtime has reported to the server.
func (w *writer) inheritService() {
	m := &w.current
	state, owed := debt.Inherit(m.Desired, w.module, w.hasOverride())
	w.setServiceState(state)
	w.service.debt = owed
	if state == schedule.AwaitingStop {
		// The progress of the pending stop is unknown, so make all its writes due.
		w.beginHold()
	}
	if state != schedule.InService {
		// A stored confirmation does not cover this device, which may have returned to service during the takeover. The exception is a
		// device that owes its command: its stop can be confirmed, and no confirmation ends that debt.
		if !w.owesCommand() {
			w.stop.exempt = append(w.stop.exempt, w.module)
		}
		return
	}
	// The values that the previous runtime has written may have started equipment.
	for _, write := range m.Desired.Written {
		if p := w.byKey[write.TagKey]; p != nil {
			w.service.recordValue(p, permit.Stops(m.config, p.Tag, write.Value), write.Uncertain)
		}
	}
}

// followService moves each device to the schedule.ServiceState that it must have now.
func (o *Outputs) followService(check safeWhenCheck, now time.Time) {
	for _, w := range o.current.sortedWriters {
		// Forget what the run has started once the run is over.
		if o.current.phase() == schedule.PhaseIdle || o.current.holds() {
			w.service.started = nil
		}
		previous := w.service.state
		if stillPending := w.followPendingStop(check, now); stillPending {
			continue
		}
		switch next := w.nextServiceState(now); next {
		case previous:
			// The state stays.
		case schedule.InService:
			w.returnToService(previous == schedule.AwaitingStop, now)
		default:
			w.leaveService(next, now)
		}
	}
}

// followPendingStop advances the pending stop of the device, if it has one, and reports whether the stop is still pending.
func (w *writer) followPendingStop(check safeWhenCheck, now time.Time) (stillPending bool) {
	m := &w.current
	if w.service.state != schedule.AwaitingStop || !m.inCharge() {
		return false
	}
	if m.holds() && !w.hasOverride() {
		// A user has put the device back in service during a hold, so the Unit's own stop covers it.
		return false
	}
	taken := w.evaluatePendingStop(check, now)
	if taken {
		w.options.Events.Add(runtimeapi.Event{Type: v1alpha1.RecordStop, Action: v1alpha1.ActionEnded, Subject: w.module})
	}
	return !taken
}

// nextServiceState returns the state for a device that does not wait for a pending stop.
func (w *writer) nextServiceState(now time.Time) schedule.ServiceState {
	d := debt.Device{State: w.service.state, Debt: w.service.debt, Override: w.hasOverride(), InCharge: w.current.inCharge()}
	// Most devices have no override and no debt, so their tags need no search.
	if d.Override || d.Debt != debt.None {
		entry, _ := v1alpha1.FindDevice(ptr.Deref(w.current.Desired, runtimeapi.DesiredState{}).OutOfService, w.module)
		d.Unreachable = entry.PendingStop != "" || isLost(w.device)
		d.Stopping = w.current.goal.EndsWithSafeValues()
		d.AwaitsSequence = w.awaitsSequence()
		d.SharesOutput = w.sharesOutput()
		d.OpenPulse = w.hasOpenPulse()
		d.MayRestOnWatchdog = w.mayRestOnWatchdog(now)
	}
	return d.Next()
}

// mayRestOnWatchdog reports whether the equipment may stand still only because its watchdog has paused.
func (w *writer) mayRestOnWatchdog(now time.Time) bool {
	paused := !w.pausedSince.IsZero()
	onProbation := w.hasWatchdog() && now.Before(w.stop.state.ProbationEnd())
	return paused || onProbation
}

// awaitsSequence reports whether the device must stay in service, so that the Unit's sequence can stop all equipment in the declared
// order. That is so until a stop sequence has ended, and during a run that has started, or is just starting, equipment at the device.
func (w *writer) awaitsSequence() bool {
	m := &w.current
	if m.goal.EndsWithSafeValues() {
		return !m.holds()
	}
	starting := w.sending != nil && w.sending.needsLease
	return starting || len(w.service.started) > 0
}

func (w *writer) sharesOutput() bool {
	skipped := w.current.skipped
	return len(skipped) > 0 && slices.ContainsFunc(w.points, func(p *schedule.Point) bool { return skipped[p.Tag.TagKey] })
}

func (w *writer) hasOpenPulse() bool {
	return slices.ContainsFunc(w.points, (*schedule.Point).HasOpenPulse)
}

func (w *writer) hasWatchdog() bool {
	return slices.ContainsFunc(w.points, func(p *schedule.Point) bool { return p.Tag.Role == v1alpha1.TagRoleWatchdog })
}

// setServiceState enters a state. It cancels the writes of a previous pending stop, and resets the other fields of service.
func (w *writer) setServiceState(state schedule.ServiceState) {
	if pending := w.service.stop; pending != nil {
		pending.epoch.cancel()
	}
	w.service = service{state: state}
	if state == schedule.AwaitingStop {
		// The epoch only serves to identify and cancel the writes of this stop.
		const noGoal, noRevision = 0, 0
		w.service.stop = &pendingStop{epoch: newEpoch(holding, noGoal, noRevision)}
	}
	w.modes.Notify()
	w.options.Changes.Notify()
}

// leaveService enters schedule.AwaitingStop or released, and removes the device from the Unit's stop attempt.
func (w *writer) leaveService(next schedule.ServiceState, now time.Time) {
	w.options.Log.Info("A device leaves the Unit's runs and stops", "ioModule", w.module, "pendingStop", next == schedule.AwaitingStop)
	w.setServiceState(next)
	a := w.stop.attempt
	switch {
	case next != schedule.AwaitingStop:
		// A released device gets no stop.
	case a == nil:
		// No stop of the Unit is in progress, so the pending stop begins with all its writes due.
		w.beginHold()
	case a.deliveries[w.module] != nil:
		// The pending stop continues the device's delivery from the Unit's stop attempt.
		w.service.stop.Commands = *a.deliveries[w.module]
	}
	if a != nil {
		a.remove(w.module, now)
	}
}

// returnToService enters schedule.InService, and forgets what the Outputs showed while the device was out of service. If the Unit is
// stopped, the device gets its safe values and joins the stop attempt. It gets its stop commands at once if its stop was still pending, and
// otherwise only if the sensors do not show a standstill.
func (w *writer) returnToService(stopWasPending bool, now time.Time) {
	m := &w.current
	owesCommand := w.owesCommand()
	w.setServiceState(schedule.InService)
	if owesCommand {
		w.service.debt = debt.Command
	}
	w.forgetHold()
	for _, p := range w.points {
		p.Evidence = stopstate.Evidence{}
	}
	if m.enforced {
		w.beginHold()
	}
	if a := w.stop.attempt; a != nil && m.commandedModules(m.goal)[w.module] {
		a.deliveries[w.module] = &delivery.Tracker{Pending: stopWasPending, Needed: stopWasPending, Recovered: now}
	}
}

// owesCommand reports whether a pending stop withholds the watchdog until the device accepts its stop command.
func (w *writer) owesCommand() bool {
	return w.service.stop != nil && w.service.stop.Commands.Needed && w.hasWatchdog() && w.hasStopCommands()
}

// settleDebts ends the debt of each device that has taken its stop. Such a device can be released at once.
func (s *stop) settleDebts(m *mode, standstill bool, now time.Time) {
	a := s.attempt
	for _, w := range m.sortedWriters {
		owed := w.service.debt
		if owed == debt.None {
			continue
		}
		p := debt.Progress{Stopping: m.goal.EndsWithSafeValues(), SequenceEnded: a != nil, SharesOutput: w.sharesOutput(), Accepted: true}
		if a != nil {
			p.Confirmed = s.state.Phase() == stopstate.Confirmed
			p.Stopped = a.hasStopped(w.module) && w.hasSafeValues()
		}
		if a != nil && a.deliveries[w.module] != nil && w.hasWatchdog() {
			w.addRefusals(&p, a.deliveries[w.module], standstill, now)
		}
		w.service.debt = owed.Settle(p)
		if w.service.debt == debt.Command && owed != debt.Command {
			// evaluateDeliveries may have taken the refusal for harmless.
			a.deliveries[w.module].Needed = true
		}
	}
}

// addRefusals adds how a device has responded to its stop commands and to its watchdog.
func (w *writer) addRefusals(p *debt.Progress, d *delivery.Tracker, standstill bool, now time.Time) {
	p.Accepted = !d.Needed && !d.Pending && !w.hasOpenPulse()
	p.Refused = d.Acceptances == 0 && (d.Responses > 0 || d.Failure.Refusal)
	// A busy reply to the command, or a refused safe value, pauses the watchdog before the device can refuse it.
	pausedLong := !w.pausedSince.IsZero() && now.Sub(w.pausedSince) >= minPause
	p.Starved = pausedLong && d.Failure.Refusal && !d.Refused()
	for _, point := range w.points {
		p.Starved = p.Starved || point.Watchdog.Refused || (pausedLong && point.Hold.Failure.Refusal)
		p.Fed = p.Fed || point.Watchdog.FedAt.After(d.TriedAt)
	}
	wasOnTrial := w.service.onTrial
	w.service.onTrial = now.Before(w.stop.state.TrialEnd())
	p.Cleared = wasOnTrial && !w.service.onTrial && standstill && w.stop.failed == nil && !p.Starved
}

// abandonedEquipment returns a cause to hold the Unit for each device that has an override although the run has started equipment there.
func (m *mode) abandonedEquipment() []runtimeapi.HoldCause {
	var causes []runtimeapi.HoldCause
	for _, w := range m.sortedWriters {
		if len(w.service.started) > 0 && w.hasOverride() {
			message := w.module + " was taken out of service, but the run has started equipment there"
			causes = append(causes, runtimeapi.HoldCause{Cause: v1alpha1.HoldCauseDevice, Object: w.module, Message: message})
		}
	}
	return causes
}

// reportService lists the devices that are out of service. The server stores the list for the next runtime.
func (m *mode) reportService() []v1alpha1.DeviceOutOfService {
	if m.Desired != nil && !m.inCharge() {
		// A runtime without a config must not erase what the server has stored.
		return m.Desired.OutOfService
	}
	var all []v1alpha1.DeviceOutOfService
	for _, w := range m.sortedWriters {
		switch {
		case w.service.stop != nil:
			all = append(all, v1alpha1.DeviceOutOfService{Name: w.module, PendingStop: w.service.stop.State()})
		case w.service.debt == debt.Command:
			// The Unit's own stop collects this debt, but it must survive a takeover, and refuse RESTART.
			all = append(all, v1alpha1.DeviceOutOfService{Name: w.module, PendingStop: v1alpha1.PendingStopPending})
		case w.outOfService():
			all = append(all, v1alpha1.DeviceOutOfService{Name: w.module})
		}
	}
	return all
}
