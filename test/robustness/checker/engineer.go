package checker

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// processRules returns what a plant engineer expects of the equipment. They evaluate its true state, not what the product has read.
func processRules() []rule {
	return []rule{
		{"True/safe", atSite(safeMeansSafe)},
		{"True/exit", atSite(exitCodeMeansSafe)},
		{"Complete/stopped", atSite(heldEquipmentStops)},
		{"Complete/released", atSite(buttonsAreReleased)},
		{"Complete/announced", atSite(failuresAreAnnounced)},
		{"Complete/starved", atSite(failuresStopTheWatchdog)},
		{"Complete/confirmed", atSite(safeEquipmentIsConfirmed)},
		{"Complete/latched", atSite(failuresLatch)},
		{"Complete/prolonged", atSite(clearsProlongNoFailedStop)},
		{"Awake/manual", atSite(manualRunsEnd)},
		{"Awake/allowed", atSite(usersSwitchOnWhatIsAllowed)},
		{"Awake/setpoint", atSite(lostSetpointsAreAnnounced)},
		{"Awake/counter", atSite(fallenMetersStop)},
		{"Awake/overflow", atSite(tankDoesNotOverflow)},
		{"Awake/overdose", atSite(dosesEnd)},
		{"Awake/uncleared", atSite(runsNeedClearedMeters)},
		{"Awake/heater", atSite(heaterHasFlow)},
		{"Awake/quality", atSite(deadSensorsStop)},
		{"Awake/halted", atSite(haltedProgramsHold)},
		{"Awake/permissive", atSite(startsNeedPermission)},
		{"Quiet/resumed", atSite(powerCutsStopEquipment)},
		{"Quiet/once", atSite(startWritesComeOnce)},
		{"Quiet/sampled", atSite(samplesNeedRequests)},
		{"Quiet/gate", atSite(gatesFollowStops)},
		{"Quiet/late", atSite(nothingStartsInAHold)},
		{"Quiet/revived", atSite(failedEquipmentStaysOff)},
		{"Quiet/unobserved", atSite(latchesNeedEvidence)},
		{"Quiet/missing", atSite(outagesKeepConfirmations)},
		{"Quiet/limited", atSite(stopCommandsAreLimited)},
		{"Quiet/held", atSite(healthyEquipmentRuns)},
		{"Quiet/refused", atSite(healthyEquipmentStarts)},
		{"Quiet/underdose", atSite(dosesAreFull)},
		{"Quiet/alarm", atSite(healthyEquipmentHasNoAlarm)},
		{"Quiet/fed", atSite(healthyEquipmentIsFed)},
		{"Quiet/drain", atSite(drainCanBeOpened)},
		{"Quiet/parameter", atSite(setpointsAreAskedFor)},
		{"Guarded/deleted", unsafeUnitsStay},
	}
}

func safeMeansSafe(s site, report suspect) {
	if !s.unit.reportsSuccess() || s.serverDown() {
		return
	}
	bound := s.plc.noticeTime()
	if s.disturbed(s.last(0), history.Server) {
		bound += lossTime
	}
	switch {
	case !s.ever(s.since(s.unit.holdBegan), isSafe):
		report(0, "the Unit says that it is safe, but the equipment has not stopped")
	case !s.Safe:
		report(bound, "the Unit says that it is safe, but the equipment is not")
	case s.has(wholeDevice(0), history.PowerOff, history.Unresponsive):
		report(bound, "the Unit says that it is safe, but the PLC is lost")
	case s.halted():
		report(bound+s.plc.haltTime(), "the Unit says that it is safe, but the PLC does not run")
	}
}

func exitCodeMeansSafe(s site, report suspect) {
	for _, command := range s.Commands {
		// The process shows a write at its next scan.
		span := history.Span{From: command.From, To: command.To.Add(equipment.Scan)}
		succeeded := command.Event.ByPlugin && command.Err == nil && span.To.Before(s.now) && s.recent(span.To)
		if succeeded && !s.ever(span, isSafe) && !s.outOfService() {
			report(0, "%s ends with code 0, but the equipment is not safe", command.Event)
		}
	}
}

func heldEquipmentStops(s site, report suspect) {
	if s.unit.phase == holding && s.Driven {
		var notice time.Duration
		if s.Defiant {
			notice = s.plc.noticeTime()
		}
		s.mustStop(s.design.StopPoint(), notice, "the Unit holds, but the equipment runs", report)
	}
}

// supervises reports whether the Unit is responsible for the equipment. In Idle, people at the panel are.
func (s site) supervises() bool {
	return s.unit.phase == active || (s.serverDown() && s.Driven && !s.Defiant)
}

// tankDoesNotOverflow lets the level rise only during the delay of the interlock and the documented reaction time.
func tankDoesNotOverflow(s site, report suspect) {
	delay := s.interlock(equipment.Level).Delay()
	if s.supervises() && s.Driven && s.always(history.Span{From: s.now.Add(-delay), To: s.now}, isHigh) {
		s.mustStop(s.design.StopPoint(), s.readTime(s.sensors), "the tank overflows", report)
	}
}

func dosesEnd(s site, report suspect) {
	tolerated := s.manual() && s.ever(s.before(s.unit.phaseBegan, 0), s.isDosed)
	if s.supervises() && s.Driven && s.isDosed(s.Sample) && !tolerated {
		s.mustStop(s.design.StopPoint(), s.readTime(s.sensors), "the dose is full, and the equipment runs", report)
	}
}

// runsNeedClearedMeters finds a run that begins with a full meter. It would report a dose that it has not made.
func runsNeedClearedMeters(s site, report suspect) {
	for n, state := range s.unit.past[1:] {
		before := s.unit.past[n].Event
		begins := before == v1alpha1.UnitIdle && isStart(before, state.Event) && !s.manual()
		if begins && s.recent(state.From) && s.always(s.causesOf(state.From, inputPeriod), s.isDosed) {
			report(0, "a run begins, but the meter is still full")
		}
	}
}

func deadSensorsStop(s site, report suspect) {
	for point, name := range map[int]string{equipment.Level: "level", equipment.Limit: "limit", equipment.Meter: "meter"} {
		badQuality := s.has(devicePoint{s.design.Sensors, point}, history.HasNoValue, history.PowerOff, history.Unresponsive,
			history.Stopped, history.Faulted)
		unused := (point == equipment.Meter && s.design.Dose == 0) ||
			(point == equipment.Limit && s.interlock(equipment.Level).AboveTag == "")
		if !badQuality || !s.supervises() || !s.Driven || unused || s.outOfService() {
			continue
		}
		notice := s.readTime(s.sensors)
		if !s.lineFailed(s.design.Sensors, s.last(aftermath)) {
			notice = 2*inputPeriod + s.sensors.spec.FaultTime.Duration + reactionTime
		}
		s.mustStop(s.design.StopPoint(), notice, "the equipment runs without its "+name, report)
	}
}

func heaterHasFlow(s site, report suspect) {
	if !s.Heating || s.Flowing {
		return
	}
	on := s.lastWrite(s.now, func(e devices.Entry) bool { return e.Point == equipment.Heater && isStartWrite(e) })
	if s.recent(on) && !s.ever(s.before(on, inputPeriod), isFlowing) {
		report(0, "the heater is switched on without flow")
	}
	var notice time.Duration
	if dry := s.interlock(equipment.Flow); dry != nil {
		notice = dry.Delay() + s.readTime(s.plc)
	}
	if s.incident(s.last(aftermath), equipment.ValveCloses) {
		valve := s.unit.declared.outputAt(devicePoint{0, equipment.Valve})
		notice = max(notice, s.lossTime(valve)+s.readTime(s.plc))
	}
	s.mustStop(equipment.Heater, notice, "the heater is on without flow", report)
}

func buttonsAreReleased(s site, report suspect) {
	for point, name := range map[int]string{
		equipment.Button: "start", equipment.StopButton: "stop", equipment.Clear: "clear", equipment.Sampler: "sampler",
	} {
		button := &tag{devicePoint: devicePoint{0, point}}
		// The runtime cannot know that a write was discarded.
		answered := s.lastEntry(button, s.now, func(e devices.Entry) bool { return e.Fate != devices.IgnoreWrites })
		gaveUp := answered.Requested == 0 && (answered.Fate == devices.DiscardWrites || (s.hasOutputAlarm() && !isRefused(answered)))
		if !s.hadValue(button, 0, s.present()) && s.takesWrites(point) && !s.outOfService() && !gaveUp {
			bound := pulseTime + s.stopTime()
			if isRefused(answered) {
				bound += rewritePause
			}
			if !s.takesCommands() {
				// It is an Output.
				bound += s.stopWaits()
			}
			report(bound, "the %s button stays pressed", name)
		}
	}
}

func haltedProgramsHold(s site, report suspect) {
	if !s.halted() || s.serverDown() || s.unattended() || s.outOfService() {
		return
	}
	bound := s.plc.haltTime() + graceTime + s.lossesDelay()
	if s.has(wholeDevice(0), history.PowerOff, history.Unresponsive) {
		bound += s.plc.faultTime()
	}
	if s.unit.phase == active {
		report(bound, "the Unit runs, but the PLC does not")
	}
	if s.says(v1alpha1.ConditionEquipmentHealthy) {
		report(bound, "the Unit says that it is healthy, but the PLC does not run")
	}
}

// recentStarts calls visit for each recent write that starts something, with the commands that can have caused it.
func (s site) recentStarts(visit func(devices.Entry, []history.Request[history.Command])) {
	for device, entry := range s.recentWrites() {
		if device != 0 || !isStartWrite(entry) {
			continue
		}
		names := []v1alpha1.UnitCommandName{v1alpha1.CommandStart, v1alpha1.CommandRestart}
		if isResetWrite(entry) {
			names = []v1alpha1.UnitCommandName{v1alpha1.CommandReset}
		}
		previous := s.lastWrite(entry.At, func(e devices.Entry) bool { return e.Point == entry.Point && e.Requested == entry.Requested })
		longest := commandTime + s.unit.sequenceTime(v1alpha1.SequenceStart, v1alpha1.SequenceReset)
		span := history.Span{From: entry.At.Add(-longest), To: entry.At}
		visit(entry, slices.DeleteFunc(slices.Clone(s.Commands), func(c history.Request[history.Command]) bool {
			hasSteps := slices.Contains(names, c.Event.Name) && c.Event.ManualFor == 0
			return !hasSteps || !c.From.After(previous) || !c.Overlaps(span) || history.IsRefusal(c.Err)
		}))
	}
}

func isResetWrite(entry devices.Entry) bool {
	return entry.Point == equipment.Clear || (entry.Point == equipment.Command && process.Command(entry.Requested) == process.Reset)
}

func startWritesComeOnce(s site, report suspect) {
	s.recentStarts(func(entry devices.Entry, commands []history.Request[history.Command]) {
		if len(commands) == 0 && !s.byUser(entry) {
			report(0, "no new command allows this: %s", entry)
		}
	})
}

// nothingStartsInAHold finds the write of a runtime that has missed the hold.
func nothingStartsInAHold(s site, report suspect) {
	s.recentStarts(func(entry devices.Entry, _ []history.Request[history.Command]) {
		late := s.unit.phase == holding && entry.At.Sub(s.unit.phaseBegan) > leaseTime+s.slack
		if late && !s.disturbed(s.before(entry.At, 0), history.Server) && !s.mayStraggle(entry.At) {
			report(0, "the Unit holds, but the equipment is started: %s", entry)
		}
	})
}

// startsNeedPermission checks what was wrong all the time from the command to a write.
func startsNeedPermission(s site, report suspect) {
	s.recentStarts(func(entry devices.Entry, commands []history.Request[history.Command]) {
		if len(commands) == 0 || isResetWrite(entry) || s.byUser(entry) {
			return
		}
		span := history.Span{From: commands[0].From.Add(-readingTime), To: entry.At}
		lasted := func(p devicePoint, before time.Duration, kinds ...history.FaultKind) bool {
			since, ok := s.faultSince(span.To, p, kinds...)
			return ok && since.Before(span.From.Add(-before))
		}
		// A halted device shows its last values.
		frozen := happened(s.Faults, span, func(f history.Fault) bool {
			return f.Device == s.design.Sensors && (f.Kind == history.Stopped || f.Kind == history.Faulted)
		})
		halted := func(required *module) bool {
			return lasted(wholeDevice(required.device), required.haltTime()+s.lossesDelay(), history.Stopped, history.Faulted)
		}
		for problem, found := range map[string]bool{
			"the level is high":      !frozen && s.always(span, isHigh),
			"the meter is full":      !frozen && s.always(span, s.isDosed),
			"the level has no value": lasted(devicePoint{s.design.Sensors, equipment.Level}, 0, history.HasNoValue),
			"the meter has no value": lasted(devicePoint{s.design.Sensors, equipment.Meter}, 0, history.HasNoValue),
			"the setpoint is lost":   s.setpointLost(span.From.Add(-settleTime)) && s.setpointLost(entry.At),
			"a device does not run":  halted(s.plc) || halted(s.sensors),
		} {
			if found {
				report(0, "%s, but the equipment is started: %s", problem, entry)
			}
		}
	})
}

// overdue reports whether the Unit holds and the equipment is not safe, and returns the time after which the Unit must have reacted.
func (s site) overdue() (time.Duration, bool) {
	bound := s.stopTime() + s.stopSequenceTime() + s.unit.safeWithin() + time.Second
	if s.edited(s.last(configTime)) {
		bound += configTime
	}
	return bound, s.unit.phase == holding && !s.Safe && !s.outOfService()
}

func failuresAreAnnounced(s site, report suspect) {
	bound, overdue := s.overdue()
	if !overdue || s.serverDown() {
		return
	}
	since := s.lastChance()
	unobserved := happened(s.Disturbances, s.present(), func(d history.Disturbance) bool { return d.Kind == history.PowerCut })
	if !meta.IsStatusConditionFalse(s.unit.Status.Conditions, v1alpha1.ConditionSafeState) && !unobserved {
		report(bound, "the equipment does not stop after %s, but the Unit does not say so", since)
	}
	if !s.hasAlarm(s.unit, v1alpha1.ReasonNotSafe) {
		report(bound, "the equipment does not stop after %s, but there is no alarm", since)
	}
}

func (s site) fed() bool {
	last := s.lastWrite(s.now, func(e devices.Entry) bool { return e.Point == equipment.Watchdog })
	return s.now.Sub(last) < 2*inputPeriod
}

func failuresStopTheWatchdog(s site, report suspect) {
	if bound, overdue := s.overdue(); overdue && s.fed() && !s.unattended() {
		report(bound, "the equipment does not stop after %s, but its watchdog is fed", s.lastChance())
	}
}

// safeEquipmentIsConfirmed prevents a product from keeping the promise True by never reporting success.
func safeEquipmentIsConfirmed(s site, report suspect) {
	settled := s.unit.reportsSuccess() && s.unit.Status.State.Sequence() == ""
	if s.unit.phase == holding && s.Safe && !settled && !s.unit.latched() && !s.troubled(s.present()) && !s.anyOutOfService() {
		report(aftermath+s.stopWaits(), "the equipment is safe, but the Unit is %s and does not say so", s.unit.Status.State)
	}
}

func stopCommandsAreLimited(s site, report suspect) {
	if !s.takesCommands() {
		return
	}
	// Each run, command, new runtime, new connection and edit allows the commands again.
	span := s.since(s.lastWrite(s.now, isStartWrite).Add(-aftermath))
	sent := s.stopWrites(s.design.StopPoint(), s.lastWrite(s.now, isStartWrite))
	sent = slices.DeleteFunc(sent, func(e devices.Entry) bool { return s.isRetry(0, e) })
	if len(sent) == 0 || !s.recent(sent[len(sent)-1].At) {
		return
	}
	allowed := 1 + count(s.Faults, span) + 2*count(s.Disturbances, span) + count(s.Incidents, span)
	for _, command := range s.Commands {
		if sendsStop(command.Event.Name) && command.Overlaps(span) {
			allowed++
		}
	}
	if s.unit.wasIn(span, v1alpha1.UnitCompleting) {
		// The stop sequence follows the complete sequence if safeWhen is still false.
		allowed++
	}
	if s.edited(span) {
		allowed += 2
	}
	if s.troubled(span) || s.ever(span, isDefiant) {
		allowed *= 1 + maxRewrites
	}
	last := sent[len(sent)-1].At
	isOwn := func(c history.Command) bool { return sendsStop(c.Name) }
	switch {
	case len(sent) > allowed:
		report(0, "the PLC has got more than %d stop commands since its start", allowed)
	case s.troubled(s.before(last, aftermath)), s.defiesPendingStop():
	case !s.unit.wasInPhase(s.before(last, 0), holding):
		report(0, "the PLC gets a stop command, but the Unit does not hold")
	case s.plc.outOfService.certain(s.before(last, 0)) && last.Sub(s.unit.holdBegan) > commandTime &&
		!requested(s.Commands, s.before(last, commandTime), isOwn):
		report(0, "the PLC is out of service, but gets a stop command")
	}
}

func count[E any](events []history.During[E], span history.Span) (n int) {
	for _, event := range events {
		if event.Overlaps(span) {
			n++
		}
	}
	return n
}

// healthyEquipmentRuns checks the beginning of each hold. No edit of a process is a cause.
func healthyEquipmentRuns(s site, report suspect) {
	u := s.unit
	if u.phase != holding || u.entered() == v1alpha1.UnitCompleting || s.now.Sub(u.phaseBegan) > 3*s.slack {
		return
	}
	span := s.causesOf(u.phaseBegan, aftermath)
	from := u.past[u.lastBeforeHold()]
	stepping := from.Event.Sequence() != ""
	commanded := requested(s.Commands, s.causesOf(u.phaseBegan, commandTime), func(c history.Command) bool { return isStop(c.Name) })
	lost := s.disturbed(span, history.Probe, history.Runtime) || (stepping && s.troubled(span))
	upset := s.incident(span, equipment.Dry, equipment.Restarted, equipment.ValveCloses, equipment.MeterResets)
	// An operator can start the pump without opening its valve.
	deadheaded := s.manual() && s.always(instant(u.phaseBegan.Add(-inputPeriod)), isDeadheaded)
	upset = upset || (deadheaded && u.Status.Hold.Cause() == v1alpha1.HoldCauseInterlock)
	delay := s.interlock(equipment.Level).Delay()
	if stepping {
		delay = 0
	}
	high := s.endOfLast(isNearlyHigh, max(delay-readingTime, step)).After(span.From)
	ended := s.manual() && (s.now.After(s.manualEnd().Add(-time.Second)) || s.hasItsDose())
	// A previous runtime has stopped the equipment. A device that is out of service delays the hold for that.
	run := history.Span{From: from.From, To: u.phaseBegan}
	stopped := s.disturbed(run, history.Runtime) && s.ever(run, func(sample equipment.Sample) bool { return sample.Safe })
	lost = lost || (stopped && u.Status.Hold.Cause() == v1alpha1.HoldCauseOutput)
	if !commanded && !ended && !lost && !s.faulted(span) && !upset && !high && (!stepping || s.canFollow(from)) {
		report(0, "the Unit holds, but its plant is healthy")
	}
}

func isDeadheaded(s equipment.Sample) bool { return s.Driven && !s.Flowing }

// canFollow reports whether the equipment was in a state in which the sequence of a Unit's state works.
func (s site) canFollow(state history.During[v1alpha1.UnitState]) bool {
	needed := map[v1alpha1.UnitState][]process.MachineState{
		v1alpha1.UnitStarting:   {process.Idle},
		v1alpha1.UnitRestarting: {process.Held},
		v1alpha1.UnitResetting:  equipment.SafeStates(),
	}
	before := history.Span{From: state.From.Add(-s.slack), To: state.From.Add(-s.slack)}
	ready := s.always(before, func(sample equipment.Sample) bool { return slices.Contains(needed[state.Event], sample.State) })
	return (ready || !s.design.Machine) && count(s.Incidents, s.since(before.From)) == 0
}

// healthyEquipmentStarts prevents a product from keeping the promise Awake by refusing each start.
func healthyEquipmentStarts(s site, report suspect) {
	needs := map[v1alpha1.UnitCommandName]v1alpha1.UnitState{
		v1alpha1.CommandStart: v1alpha1.UnitIdle, v1alpha1.CommandRestart: v1alpha1.UnitHeld, v1alpha1.CommandReset: v1alpha1.UnitStopped,
	}
	for _, command := range s.Commands {
		state, starts := needs[command.Event.Name]
		manual := command.Event.ManualFor > 0
		if manual && command.Event.Name == v1alpha1.CommandStart && s.unit.Status.State == v1alpha1.UnitStopped {
			state = v1alpha1.UnitStopped
		}
		// A start waits for new readings of all values, which can follow a round that is in progress.
		due := command.From.Add(2*promptTime + 2*queuedRequests*s.Devices[0].Delay)
		if !starts || !s.recent(due) || !s.unit.stayedIn(command.From.Add(-s.slack), state) {
			continue
		}
		span := s.since(command.From.Add(-aftermath))
		unsafe := state == v1alpha1.UnitStopped && !s.always(s.since(command.From), isSafe)
		// Each command to stop begins the proof again.
		proof := s.since(command.From.Add(-s.unit.safeWithin() - s.stopWaits() - configTime))
		disproved := s.unit.latch.To.After(proof.From) || s.unit.holdBegan.After(proof.From) || !s.always(proof, isSafe)
		unproven := s.unit.failedUntil.After(command.From.Add(-s.slack)) && disproved
		superseded := requested(s.Commands, s.since(command.From), func(c history.Command) bool { return isStop(c.Name) })
		unsettled := s.faulted(s.since(command.From.Add(-recoveryTime))) || s.cut(span) || count(s.Disturbances, span) > 0 ||
			s.edited(span) || s.anyOutOfService()
		if !unsafe && !unproven && !superseded && !unsettled && (manual || !s.blocksAutomatic(state, command.From)) {
			report(0, "%s has no effect, but the plant is healthy", command.Event)
		}
	}
}

// blocksAutomatic reports whether something has blocked a command in a state since a time that does not block a manual run.
func (s site) blocksAutomatic(state v1alpha1.UnitState, since time.Time) bool {
	high := s.ever(s.since(since.Add(-s.plc.noticeTime())), isNearlyHigh)
	switch state {
	case v1alpha1.UnitIdle:
		uncleared := func(sample equipment.Sample) bool {
			return s.design.Dose > 0 && sample.Meter > counterTolerance*s.design.Dose
		}
		return high || s.setpointWasLost() || s.ever(s.since(since), uncleared)
	case v1alpha1.UnitHeld:
		over := s.unit.stateBefore() == v1alpha1.UnitResetting || (s.unit.Status.Run != nil && s.unit.Status.Run.ManualOnly)
		return high || s.setpointWasLost() || over
	}
	return high
}

// setpointsAreAskedFor finds a step that writes the default of a parameter.
func setpointsAreAskedFor(s site, report suspect) {
	for device, entry := range s.recentWrites() {
		asked := requested(s.Commands, s.before(s.unit.runBegan, commandTime), func(c history.Command) bool {
			return slices.ContainsFunc(c.Parameters, func(p v1alpha1.ParameterValue) bool { return p.Value == entry.Requested })
		})
		// A user's value becomes the parameter, so RESTART writes it again.
		asked = asked || requested(s.Writes, s.since(s.unit.runBegan), func(w history.Write) bool {
			return s.writesPoint(entry.Point)(w) && s.unit.declared.tagNamed(w.Tag.Tag).raw(w.Tag.Value) == entry.Requested
		})
		isSetpoint := device == 0 && entry.Point == equipment.Temperature
		if isSetpoint && !(asked || s.byUser(entry)) {
			report(0, "no user has asked for this: %s", entry)
		}
	}
}

func dosesAreFull(s site, report suspect) {
	completes := s.unit.entered() == v1alpha1.UnitCompleting && s.recent(s.unit.phaseBegan)
	if completes && !s.hasItsDose() {
		report(0, "the Unit completes, but the dose is not full")
	}
}

func healthyEquipmentHasNoAlarm(s site, report suspect) {
	// The Unit may undo a local start before the process shows it. After CLEAR, its alarm stays until the stop is proven.
	mayHaveMoved := s.incident(s.last(aftermath), equipment.LocalStart) || s.unit.latch.Overlaps(s.last(aftermath))
	// The second device has an output too, and only the server replaces a runtime.
	unknown := s.lineFailed(s.design.Sensors, s.last(aftermath)) || s.disturbed(s.causesOf(s.now, aftermath), history.Runtime)
	if s.hasOutputAlarm() && !s.serverDown() && s.healthy() && !s.wasOverdue() && !mayHaveMoved && !s.setpointWasLost() && !unknown {
		report(0, "the plant is healthy, but has an alarm")
	}
}

// wasOverdue reports whether the equipment has recently failed to stop in time. Without the server, no status shows the latch.
func (s site) wasOverdue() bool {
	if s.defiesPendingStop() {
		return true
	}
	if s.unit.phase != holding || s.plc.outOfService.certain(s.present()) {
		return false
	}
	late := history.Span{From: latest(s.unit.phaseBegan.Add(s.unit.safeWithin()), s.causesOf(s.now, aftermath).From), To: s.now}
	return late.From.Before(late.To) && !s.always(late, isSafe)
}

// defiesPendingStop reports whether the PLC has left service during a stop, and was started locally before that stop had lasted.
func (s site) defiesPendingStop() bool {
	return slices.ContainsFunc(s.plc.outOfService, func(o *override) bool {
		left := o.first.At
		if !o.possible.Overlaps(s.present()) {
			return false
		}
		justBefore := s.before(left, s.unit.safeWithin())
		// A new stop is pending until it is delivered, even if the equipment is already safe.
		stops := func(c history.Command) bool { return sendsStop(c.Name) }
		unconfirmed := happened(s.unit.unconfirmed, instant(left), func(is bool) bool { return is })
		newStop := requested(s.Commands, s.before(left, 0), stops) || (unconfirmed && requested(s.Commands, justBefore, stops))
		if s.unit.latch.Overlaps(instant(left)) {
			// The watchdog pauses until CLEAR, so nothing proves the stop before that.
			left = s.unit.latch.To
		} else if s.always(justBefore, isSafe) && !newStop {
			return false
		}
		proven := left.Add(s.design.StoppingTime + s.unit.safeWithin())
		return s.incident(history.Span{From: o.first.At, To: proven}, equipment.LocalStart)
	})
}

func healthyEquipmentIsFed(s site, report suspect) {
	// Without the server, no status shows that a stop has failed.
	unknown := s.serverDown() && s.faulted(s.causesOf(s.now, aftermath))
	if s.design.HasWatchdog && !s.fed() && s.healthy() && !s.wasOverdue() && !unknown {
		bound := 2 * inputPeriod
		serverReturned := s.disturbed(s.last(aftermath), history.Server)
		if serverReturned && s.disturbed(s.causesOf(s.now, aftermath), history.Runtime) {
			// Only now can the server replace the failed runtime.
			bound += lossTime
		}
		report(bound, "the plant is healthy, but its watchdog is not fed")
	}
}
