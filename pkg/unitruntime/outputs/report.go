package outputs

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// This file describes the state of the outputs to others: ReportedState to the server, and LostValues to the runtime's alarms.

// maxExplained is the number of Outputs that get an error message in a reported state, because the server limits the size of the report.
// An Output that shows a wrong value (ReasonNotKept) always gets its message.
const maxExplained = 64

// ReportedState assesses the equipment, and returns the current desired state and the state of the outputs.
func (o *Outputs) ReportedState() runtimeapi.ReportedState {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.assessStop(o.now())
	reported := o.assessSafeState()
	reported.EquipmentCheck = o.checkEquipment()
	return o.report(*reported)
}

// report adds the remaining fields to the result of an assessment. The caller holds the lock.
func (o *Outputs) report(reported runtimeapi.ReportedState) runtimeapi.ReportedState {
	m := &o.current
	drained := m.drained()
	reported.Desired = m.Desired
	reported.LocalDecision = m.Decision
	reported.FailedStop = o.stop.failed
	reported.HoldPlan = m.config.HoldPlan
	reported.ChecksPlausibility = true
	// Report a handover only after the last write has ended, because the server then lets the next runtime start equipment.
	reported.SteppedDown = m.SteppedDown && drained
	reported.IsActiveRuntime = m.NamedByServer()
	reported.Interlocks = m.verdict.Tripped
	reported.RecentlyTrue = m.verdict.RecentlyTrue
	reported.MissingValues = m.missingValues()
	reported.Count = m.verdict.Count
	reported.Tolerated = m.verdict.Tolerated
	reported.UndecidedInterlocks = m.verdict.Undecided
	reported.Permissive = o.permissive.resultFor(m)
	reported.Progress = o.options.Conditions.Progress()
	reported.Progress.StopTimeLeft = max(o.stop.deadline(m).Sub(o.now()), 0)
	reported.Progress.ReadbackTimeLeft = o.stop.readback.Left(o.now())
	reported.Outlook = o.options.Conditions.Outlook()
	reported.Stop = o.stop.report
	if m.SteppedDown && m.Desired != nil {
		// This runtime no longer follows the stop, and must not erase what the server has stored for the next one.
		reported.Stop.State = m.Desired.Stop
	}
	reported.OutOfService = m.reportService()
	reported.ProvenStop = o.stop.proven
	if m.execution != nil {
		reported.Sequence = &m.execution.SequenceStatus
	}
	if m.evaluatedConfig != m.config {
		// The verdict is about a previous config. Report all interlocks as undecided, so that the server does not start the Unit.
		reported.UndecidedInterlocks = nil
		for _, interlock := range m.config.Logic.Interlocks {
			reported.UndecidedInterlocks = append(reported.UndecidedInterlocks, interlock.Name)
		}
	}
	o.addBlockers(&reported)
	o.addUnsafeTags(&reported)
	for _, w := range m.sortedWriters {
		w.addProblems(&reported)
		if refusal := w.refusal(o.stop.attempt); refusal != "" {
			reported.Refusals = append(reported.Refusals, runtimeapi.Refusal{IOModule: w.module, Message: refusal})
		}
		for _, p := range w.points {
			// List the tags that are rewritten periodically but not read back. After a planned move, the next runtime continues only the
			// listed ones, because it cannot check whether the device still has the value.
			if p.RefreshedWithoutReadback() && !p.IsLost() {
				reported.Progress.Refreshed = append(reported.Progress.Refreshed, checksum(p, w.device))
			}
		}
	}
	reported.Applied = drained && m.applied(&reported)
	return reported
}

// addBlockers shows users in advance what would refuse the next START or RESTART. The caller holds the lock.
func (o *Outputs) addBlockers(reported *runtimeapi.ReportedState) {
	m := &o.current
	switch m.observedState() {
	case isa88.Idle:
		reported.Blockers = o.startBlockers(runtimeapi.Check{Command: v1alpha1.CommandStart}, schedule.LostReadings)
		reported.Blockers = append(reported.Blockers, m.verdict.StartBlockers...)
		if len(reported.Interlocks) > 0 {
			reported.IdleActivity = o.idleActivity()
		}
	case isa88.Held:
		reported.Blockers = o.startBlockers(runtimeapi.Check{Command: v1alpha1.CommandRestart}, schedule.LostReadings)
	default:
	}
}

// missingValues returns the missing values by the verdict. Until a new config has its verdict, all values of its conditions are awaited.
func (m *mode) missingValues() runtimeapi.MissingValues {
	if m.evaluatedConfig == m.config {
		return m.verdict.MissingValues
	}
	missing := runtimeapi.MissingValues{Overdue: m.verdict.MissingValues.Overdue}
	for _, r := range m.config.References {
		if r.Condition != nil {
			missing.Awaited = append(missing.Awaited, r.Tag.Path())
		}
	}
	return missing
}

// applied reports whether the runtime has done all that it can for the desired state. The server waits for that before it advances the
// Unit, for example from Holding to Held.
func (m *mode) applied(reported *runtimeapi.ReportedState) bool {
	switch {
	case !m.FromServer || !m.stored:
		// The desired state is only the one from before a restart of the process, or is still being saved.
		return false
	case m.SteppedDown || m.unfinished():
		// Another runtime has taken over, or the sequence has not finished.
		return false
	case slices.ContainsFunc(reported.Outstanding, func(w runtimeapi.HoldWrite) bool { return !w.Unreachable }):
		// A reachable Output is not at its safe value. Unreachable Outputs do not count, because the runtime cannot write them.
		return false
	case reported.Equipment != nil && reported.Equipment.State == runtimeapi.EquipmentPending:
		return false
	default:
		// The runtime must hold exactly if the server asks for that. The two differ after a local decision that the server has not stored
		// yet.
		return isa88.Holds(m.Desired.State) == m.holds()
	}
}

// assessSafeState returns the part of the reported state that shows whether the equipment is safe. Any failure ends the wait for
// readbacks. So the wait neither delays the report of that failure, nor turns it into Pending later. The caller holds the lock.
func (o *Outputs) assessSafeState() *runtimeapi.ReportedState {
	reported, awaitsReadback := o.describeSafeState()
	if reported.SafeState() == metav1.ConditionFalse {
		o.stop.readback = safevalue.Wait{}
		if awaitsReadback {
			reported, _ = o.describeSafeState()
		}
	}
	return reported
}

// describeSafeState also reports whether the wait for readbacks hides a difference.
func (o *Outputs) describeSafeState() (reported *runtimeapi.ReportedState, awaitsReadback bool) {
	m := &o.current
	reported = &runtimeapi.ReportedState{Equipment: o.stop.equipment}
	if m.goal.EndsWithSafeValues() {
		enforcing := m.holds() && m.configured()
		reported.BeforeSafeValues = !enforcing || !m.drained()
	}
	for _, w := range m.sortedWriters {
		for p, c := range schedule.CompareAll(w.points, w.catchUp()) {
			switch c.State {
			case safevalue.Confirmed:
				reported.Confirmed++
			case safevalue.Sent:
				// The device has accepted the safe value, but the Output cannot be read back.
				reported.Sent = append(reported.Sent, p.Tag.TagKey)
			default:
				if c.Reason == runtimeapi.ReasonNotKept && o.stop.readback.Awaits(p.Tag.TagKey, o.now()) {
					c.Problem = delivery.Problem{}
					awaitsReadback = true
				}
				entry := o.stop.outstandingEntry(p, c)
				if len(reported.Outstanding) >= maxExplained && c.Reason != runtimeapi.ReasonNotKept {
					entry.Message = ""
				}
				reported.Outstanding = append(reported.Outstanding, entry)
			}
		}
	}
	return reported, awaitsReadback
}

// outstandingEntry describes an Output that is not known to have its safe value.
func (s *unitStop) outstandingEntry(p *schedule.Point, c safevalue.Comparison) runtimeapi.HoldWrite {
	entry := entryOf(p.Tag, c.Problem)
	entry.Unreachable = c.State == safevalue.Unreachable
	// If an Output becomes unreachable after the stop was confirmed, report it only as unobserved, because no reading
	// contradicts the stop.
	onlyMissing := entry.Unreachable && p.Hold.Difference == ""
	wasConfirmed := s.state.Phase() == stopstate.Confirmed && entry.Supervised()
	if wasConfirmed && onlyMissing {
		entry.Reason = runtimeapi.ReasonUnobserved
	}
	return entry
}

// addProblems reports the device's failing watchdogs, and the safe values and values of steps that are outside the range that the device
// has reported. A watchdog that is paused on purpose does not count as failing. The caller holds the lock.
func (w *writer) addProblems(reported *runtimeapi.ReportedState) {
	if w.device == nil {
		return
	}
	check := func(t *config.Tag, value, reason string) {
		limits, _ := w.device.KnownRange(t)
		if err := t.CheckRange(value, limits); err != nil {
			reported.OutOfRange = append(reported.OutOfRange, entryOf(t, delivery.Problem{Reason: reason, Message: err.Error()}))
		}
	}
	for _, p := range w.points {
		if p.Tag.SafeValue != nil {
			check(p.Tag, *p.Tag.SafeValue, delivery.ReasonOutOfRange)
		}
		if p.Watchdog.Failure.Reason != "" && schedule.Feeds(w.points, w.writeInputs()) {
			reported.Watchdogs = append(reported.Watchdogs, entryOf(p.Tag, p.Watchdog.Failure))
		}
	}
	// Check each step that writes to this device. A step has either a fixed value or the name of a parameter of the run.
	parameters := v1alpha1.ParameterValues(w.current.config.Logic.Parameters, w.current.run().Parameters)
	for _, r := range w.current.config.References {
		if p := w.byKey[r.Tag]; r.Write != nil && p != nil {
			value := r.Write.Value
			if i := slices.IndexFunc(parameters, func(v v1alpha1.ParameterValue) bool { return v.Name == r.Write.ValueParameter }); i >= 0 {
				value = v1alpha1.FormatNumber(parameters[i].Value)
			}
			check(p.Tag, value, runtimeapi.ReasonStepOutOfRange)
		}
	}
}

func entryOf(t *config.Tag, p delivery.Problem) runtimeapi.HoldWrite {
	return runtimeapi.HoldWrite{
		ControlModule: t.ControlModule, Name: t.Name, IOModule: t.IOModule, Reason: p.Reason, Message: p.Message, Refused: p.Refusal,
	}
}

// LostValues returns an alarm for each tag whose device may no longer have the written value. It leaves out the Outputs that lack their
// safe value, because the Unit has one common alarm for equipment that is not safe.
func (o *Outputs) LostValues() (all []runtimeapi.Alarm) {
	o.mu.Lock()
	defer o.mu.Unlock()
	add := func(t *config.Tag, since time.Time, details, instruction string) {
		all = append(all, runtimeapi.Alarm{
			TagKey: t.TagKey, Reason: v1alpha1.ReasonValueLost, Priority: string(v1alpha1.AlarmMedium), Instruction: instruction,
			Details: details, Since: since,
		})
	}
	for _, w := range o.current.writers {
		c := w.catchUp()
		supervised := o.current.supervisesOutputs() && w.stop.TakesPart()
		for p, result := range schedule.CompareAll(w.points, c) {
			// The Output still shows its safe value, but the device no longer accepts the periodic writes that keep it there.
			if result.Lapsed && result.State == safevalue.Confirmed {
				add(p.Tag, c.Now, "the safe value is not refreshed: "+safevalue.LapseCause(p.Tag.RefreshPeriod),
					"The device may leave its safe state. Find out why it accepts no writes.")
			}
		}
		for _, p := range w.points {
			// A Setpoint must keep its value in every state. An Output must do so only during a run, and while its device is in service.
			watched := !p.IsOutput() || supervised
			if watched && p.IsLost() {
				add(p.Tag, p.Commanded.LostAt, p.Commanded.Lost, "Find out what changed the value. Write it again if you still want it.")
			}
		}
	}
	return all
}
