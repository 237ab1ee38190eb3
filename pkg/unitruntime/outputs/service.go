package outputs

import (
	"errors"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file decides what the runtime writes to a device that a user takes out of service. All callers hold the lock.

var errOutOfService = &driver.Error{
	Reason: runtimeapi.ReasonOutOfService, Err: errors.New("not sent: the device is out of service, or has not taken its stop since"),
}

// serviceState is who is in charge of the equipment at a device.
//
//	inService ── leaves service ──────────────────────────────────► released ── back in service ──► inService
//	    └─────── leaves before it has its stop ──► stopOwed ── takes it ──┘
type serviceState uint8

const (
	// inService: the device takes part in runs and stops.
	inService serviceState = iota
	// stopOwed: it gets only its stop, in any state of the Unit. Then its watchdogs run on probation.
	stopOwed
	// released: people work there. It gets only its watchdogs, and the refreshes of hold values that it shows.
	released
)

// service is the state of one device.
type service struct {
	state serviceState
	// started has the Outputs that the present run may have switched on, and the Commands that it may have sent.
	started map[runtimeapi.TagKey]bool
	// unstopped is true from the beginning of a stop until the device has taken it.
	unstopped bool
	// owed is set in the state stopOwed.
	owed *owedStop
}

// outOfService reports whether the device takes no part in the Unit's runs and stops.
func (w *writer) outOfService() bool { return w.service.state != inService }

// outOfService is the same for any device of the Unit, also one that is only read.
func (p *plan) outOfService(module string) bool {
	if w := p.writers[module]; w != nil {
		return w.outOfService()
	}
	return p.devices[module] != nil && p.devices[module].OutOfService()
}

// hasOverride reports whether a user has taken the device out of service.
func (w *writer) hasOverride() bool { return w.device != nil && w.device.OutOfService() }

// serviceForbids reports whether a write must not reach the device.
// Writes that can start equipment (needsLease) end as soon as a user takes the device out of service. A device that is owed a stop gets
// its hold values, but no steps except those of that stop. A released device gets neither steps nor hold values.
func (w *writer) serviceForbids(r *request) bool {
	switch {
	case r.needsLease:
		return w.hasOverride() || w.outOfService()
	case r.kind == kindStep && w.service.state == stopOwed:
		return r.epoch != w.service.owed.epoch
	case r.kind == kindStep, r.kind == kindHold:
		return w.service.state == released
	default:
		return false
	}
}

// recordValue records that a run has sent a value. uncertain is true if the device may still have the previous one.
func (s *service) recordValue(p *point, isHoldValue, uncertain bool) {
	switch {
	case p.tag.Role == v1alpha1.TagRoleSetpoint:
		// A Setpoint starts no equipment.
	case isHoldValue && !uncertain:
		delete(s.started, p.tag.TagKey)
	case s.started == nil:
		s.started = map[runtimeapi.TagKey]bool{p.tag.TagKey: true}
	default:
		s.started[p.tag.TagKey] = true
	}
}

// inheritService continues from what the server has stored. A device that it does not list may have left service unnoticed.
func (w *writer) inheritService() {
	m := &w.current
	w.enterService(inService)
	for _, stored := range m.desired.OutOfService {
		switch {
		case stored.Name != w.module:
			continue
		case stored.OwedStop == "":
			w.enterService(released)
		default:
			w.enterService(stopOwed)
			w.beginHold()
		}
		return
	}
	if w.hasOverride() && m.desired.Stop == v1alpha1.StopConfirmed {
		w.enterService(released)
		return
	}
	// The previous runtime may not have finished a sequence, and the values that it has written may have started equipment.
	w.service.unstopped = isa88.Transient(m.desired.State)
	for _, write := range m.desired.Written {
		if p := w.byKey[write.TagKey]; p != nil {
			w.service.recordValue(p, m.stops(p.tag, write.Value), write.Uncertain)
		}
	}
}

// followService makes the next transition of each device.
func (o *Outputs) followService(check safeWhenCheck, now time.Time) {
	for _, w := range o.current.sortedWriters {
		if o.current.phase() == phaseIdle || o.current.holds() {
			w.service.started = nil
		}
		previous := w.service.state
		switch next := w.nextServiceState(check, now); next {
		case previous:
		case inService:
			w.returnToService(previous == stopOwed, now)
		default:
			w.leaveService(next, now)
		}
	}
}

// nextServiceState returns the state that the device must have now. The first case that applies decides.
func (w *writer) nextServiceState(check safeWhenCheck, now time.Time) serviceState {
	m := &w.current
	if w.service.state == stopOwed && m.inCharge() {
		// The stop stays owed until the device has taken it. The exception is a device that a user puts back in service during a hold,
		// because the Unit's own stop then covers it.
		rejoins := m.holds() && !w.hasOverride()
		if !rejoins && !w.judgeOwedStop(check, now) {
			return stopOwed
		}
	}
	switch {
	case !w.hasOverride():
		return inService
	case w.outOfService(), !m.inCharge():
		return released
	case w.awaitsSequence():
		// Delay the user's request until the Unit's sequence has stopped the equipment.
		return inService
	case w.sharesOutput():
		// Owe no stop, because it would outlast the present state. Only in this state does the server report which outputs belong to
		// another Unit.
		return released
	case w.service.unstopped, w.hasOpenPulse():
		return stopOwed
	case w.mayRestOnWatchdog(now):
		return stopOwed
	default:
		return released
	}
}

// mayRestOnWatchdog reports whether the equipment may stand still only because its watchdog has paused.
func (w *writer) mayRestOnWatchdog(now time.Time) bool {
	paused := !w.pausedSince.IsZero()
	onProbation := w.hasWatchdog() && now.Before(w.stop.state.probationEnd)
	return paused || onProbation
}

// awaitsSequence reports whether the equipment at the device must still be stopped together with the rest, in the declared order.
func (w *writer) awaitsSequence() bool {
	m := &w.current
	if m.goal.EndsWithHoldValues() {
		return !m.holds()
	}
	starting := w.sending != nil && w.sending.needsLease
	return starting || len(w.service.started) > 0
}

func (w *writer) sharesOutput() bool {
	return slices.ContainsFunc(w.points, func(p *point) bool { return w.current.skipped[p.tag.TagKey] })
}

func (w *writer) hasOpenPulse() bool {
	return slices.ContainsFunc(w.points, func(p *point) bool { return p.pulse != nil })
}

func (w *writer) hasWatchdog() bool {
	return slices.ContainsFunc(w.points, func(p *point) bool { return p.tag.Role == v1alpha1.TagRoleWatchdog })
}

// enterService sets the state, and wakes all that depends on it.
func (w *writer) enterService(state serviceState) {
	if owed := w.service.owed; owed != nil {
		owed.epoch.cancel()
	}
	w.service = service{state: state}
	if state == stopOwed {
		w.service.owed = &owedStop{epoch: newEpoch(holding, 0, 0)}
	}
	w.modes.Notify()
	w.options.Changes.Notify()
}

// leaveService takes the device out of the Unit's stop. An owed stop continues the attempts that were made.
func (w *writer) leaveService(next serviceState, now time.Time) {
	w.options.Log.Info("A device is out of service", "ioModule", w.module, "stopOwed", next == stopOwed)
	w.enterService(next)
	r := w.stop.round
	switch {
	case next != stopOwed:
	case r == nil:
		// No stop of the Unit is in progress, so the owed stop begins with all its writes due.
		w.beginHold()
	case r.deliveries[w.module] != nil:
		w.service.owed.commands = *r.deliveries[w.module]
	}
	if r != nil {
		r.remove(w.module, now)
	}
}

// returnToService adds the device to the Unit's stop. Unless they are owed, only a false safeWhen makes its stop commands due.
func (w *writer) returnToService(owed bool, now time.Time) {
	m := &w.current
	w.enterService(inService)
	w.forgetHold()
	for _, p := range w.points {
		p.evidence = evidence{}
	}
	if m.enforced {
		w.beginHold()
	}
	if r := w.stop.round; r != nil && m.commandedModules(m.goal)[w.module] {
		r.deliveries[w.module] = &delivery{owed: owed, needed: owed, recovered: now}
	}
}

// recordStopsTaken finds the devices that can now leave service without being owed a stop.
func (o *Outputs) recordStopsTaken() {
	r := o.stop.round
	for _, w := range o.current.sortedWriters {
		switch {
		case !w.service.unstopped:
		case !o.current.goal.EndsWithHoldValues():
			// A user has ended the hold with an override. Only a lost device still counts as not stopped.
			w.service.unstopped = isLost(w.device)
		case r == nil:
		case o.stop.state.phase == stopConfirmed:
			w.service.unstopped = false
		default:
			w.service.unstopped = !r.hasStopped(w.module) || !w.hasHoldValues()
		}
	}
}

// abandonedEquipment returns a cause for each device that was taken out of service although the run has started equipment there.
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

// reportService returns runtimeapi.ReportedState.OutOfService.
func (m *mode) reportService() []v1alpha1.DeviceOutOfService {
	if m.desired != nil && !m.inCharge() {
		// A runtime without a config must not erase what the server has stored.
		return m.desired.OutOfService
	}
	var all []v1alpha1.DeviceOutOfService
	for _, w := range m.sortedWriters {
		if w.outOfService() {
			all = append(all, v1alpha1.DeviceOutOfService{Name: w.module, OwedStop: w.service.owed.state()})
		}
	}
	return all
}
