package outputs

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// Equipment may keep moving although the runtime has stopped it. The last resort is the watchdog of its device: if the runtime pauses the
// watchdog values, the device goes to its own safe state. But such equipment may start again with the next watchdog value. So:
//  1. A stop fails if readings show a movement for longer than safeWithin.
//  2. The failed stop is latched (unitStop.failed): all watchdogs stay paused, even if the equipment is now at standstill.
//  3. A user repairs the fault and sends CLEAR. The runtime sends the stop again, and resumes the watchdogs.
//  4. Whenever a watchdog resumes, a probation of safeWithin begins. A new movement in this time fails the stop at once.
//  5. When the equipment has been safe for safeWithin after CLEAR, the runtime reports the stop to the server as proven.
//
// The state machine is stopstate.Machine. This file connects it with users' commands, the devices and the server. All callers hold the
// lock.

// These are the values for the parameter of Machine.Command. ABORT after HOLD is a new command, and a second HOLD is a repeated one.
const (
	newCommand      = false
	repeatedCommand = true
)

// clearedStop returns the ID of a failed stop that a user has cleared, or "". The server keeps that record in the desired state, no longer
// latched, until the runtime reports the stop as proven (stages 3 to 5).
func (m *mode) clearedStop() string {
	hasFailed := m.Desired != nil && m.Desired.FailedStop != nil
	if !hasFailed || m.Desired.FailedStop.Latched() {
		return ""
	}
	return m.Desired.FailedStop.ID
}

// followCommands passes a change of the mode to the state of the stop.
func (s *unitStop) followCommands(m, before *mode, now time.Time) {
	switch {
	case s.isLatched(m.clearedStop()):
		// A user has cleared the failed stop that is latched here.
		s.clear(now)
	case s.failed != nil:
		// Only CLEAR ends a failed stop.
	case !m.goal.EndsWithSafeValues(), !m.IsActive():
		// The Unit is not being stopped, or another runtime is responsible. So there is no stop to follow.
		s.state = stopstate.Machine{}
	case !before.IsActive():
		// This runtime has just taken over, and continues from the state that the server has stored.
		s.state = stopstate.Inherit(m.Desired.Stop)
		// The previous runtime had paused the watchdogs, or had not yet proven the stop. So watchdog values may restart the equipment.
		if s.state.PausesWatchdogs() || m.clearedStop() != "" {
			s.state.BeginProbation(now, m.config.Logic.TimeToStop())
		}
	case m.goalNumber != before.goalNumber:
		// The Unit has a new goal, such as abort after hold.
		s.state.Command(newCommand)
	case m.Desired.Command == "", m.Desired.Command == before.Desired.Command:
		// There is no new command.
	case m.Desired.Clear:
		// CLEAR without a failed stop resumes watchdogs that were paused because the stop was not confirmed.
		s.clear(now)
	default:
		s.state.Command(repeatedCommand)
	}
}

// clear ends a failed stop and a pause of the watchdogs. It does not end the alarm of equipment that is not safe.
func (s *unitStop) clear(now time.Time) {
	s.failed = nil
	s.inputs.Now = now
	s.state.Clear(s.inputs)
	s.attempt.RestartTime(now)
	if s.attempt != nil && !s.state.Clearing() {
		// s.state.Clear has left Clearing false, which means that the equipment moved or could not be observed at CLEAR. Keep reporting it
		// as not safe, although safeWithin has just begun again.
		s.attempt.RecordNotSafe()
	}
}

// advanceStop passes new observations to the state machine. It restarts safeWithin or latches a failed stop if the state machine asks for
// it.
func (o *Outputs) advanceStop(in stopstate.Inputs) {
	s := &o.stop
	s.inputs = in
	if restartsTime := s.state.Observe(in); restartsTime {
		s.attempt.RestartTime(in.Now)
	}
	if s.state.Phase() == stopstate.Failed {
		o.failStop(in.Contradiction)
	}
}

// failStop latches a failed stop and records an event, unless a failed stop is already latched. cause is the reading of the movement.
func (o *Outputs) failStop(cause stopstate.Contradiction) {
	s := &o.stop
	if s.failed != nil {
		return
	}
	// The reading shows only the effect. Use the past tense for its cause, because the message stays until CLEAR.
	for _, w := range o.current.sortedWriters {
		if refusal := w.refusal(s.attempt); refusal != "" {
			cause.Message += "; " + w.module + " refused " + refusal
			break
		}
	}
	s.state = stopstate.NewFailed()
	s.failed = &v1alpha1.FailedStop{ID: o.options.NewID(), Tag: cause.Tag.Path(), Message: cause.Message}
	event := runtimeapi.Event{
		Type: v1alpha1.RecordHold, Action: v1alpha1.ReasonStopFailed, At: cause.ReadAt, Subject: s.failed.Tag, Message: cause.Message,
		CorrelationID: s.failed.ID,
	}
	// Add the event to the record of the run, even if the run has finished. Leave out a failure that follows a CLEAR (the desired state
	// then has a FailedStop), because repeated CLEARs could add any number of lines to that record.
	if desired := o.current.Desired; desired.Run != nil && desired.FailedStop == nil {
		event.RunID = desired.Run.ID
	}
	o.options.Events.Add(event)
	o.options.Log.Info("The stop has failed, and is latched until CLEAR", "id", s.failed.ID, "message", cause.Message)
	o.options.Conditions.Changes.Notify()
}

// scopeGrew reports whether the stop now covers something that an earlier confirmation has not checked: the definition of the safe state
// (hold plan) was edited, a sensor is no longer bypassed, or a device is back in service. bypassed has the tags of the sensors that are
// bypassed now. The function remembers the current scope for the next call.
func (s *unitStop) scopeGrew(m *mode, bypassed []string) bool {
	// exempt are the sensors and devices that need not confirm the stop now.
	exempt := slices.Clone(bypassed)
	for module := range m.devices {
		if !m.takesPart(module) {
			exempt = append(exempt, module)
		}
	}
	edited := s.holdPlan != "" && s.holdPlan != m.config.HoldPlan
	returned := slices.ContainsFunc(s.exempt, func(name string) bool { return !slices.Contains(exempt, name) })
	s.holdPlan = m.config.HoldPlan
	s.exempt = exempt
	return edited || returned
}

// prove measures how long the equipment has been safe without interruption since a CLEAR (stage 5). It returns true once, when that
// time reaches safeWithin.
func (s *unitStop) prove(m *mode, now time.Time) bool {
	cleared := m.clearedStop()
	switch {
	case cleared == "", s.failed != nil:
		// There is nothing to prove, or the stop has failed again.
		s.proven = ""
		s.provingSince = time.Time{}
	case s.proven == cleared:
		// The stop is already proven.
	case !s.inputs.Safe():
		s.provingSince = time.Time{}
	case s.provingSince.IsZero():
		s.provingSince = now
	case now.Sub(s.provingSince) >= s.inputs.SafeWithin:
		s.proven = cleared
		return true
	}
	return false
}

// refusal describes the first write that a device refuses although its equipment needs it to stop, with the device's reason. It returns ""
// if there is none. a may be nil.
func (w *writer) refusal(a *stop.Attempt) string {
	if isLost(w.device) || w.stop.State() == schedule.Released {
		return ""
	}
	if message, refused := w.stop.RefusedCommand(a); refused {
		return "its stop command: " + message
	}
	goals := w.goals()
	for _, p := range w.points {
		lacksSafeValue := goals.Enforces(p) && p.Hold.Response != delivery.Accepted && p.Hold.Readback != safevalue.SafeValue
		switch {
		case p.Pulse != nil && p.Pulse.Refuses():
			return "to end the pulse of " + p.Tag.Path() + ": " + p.Pulse.Failure.Message
		case lacksSafeValue && p.Hold.Failure.Refusal:
			return "the safe value of " + p.Tag.Path() + ": " + p.Hold.Failure.Message
		}
	}
	return ""
}
