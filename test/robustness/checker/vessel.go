package checker

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// unwrittenTime is how long a stop sequence may delay the safe value of an Output that it does not write.
const unwrittenTime = 10 * time.Second

// vesselRules returns the rules for the moments of a batch.
func vesselRules() []rule {
	return []rule{
		{"True/safe", atSite(safeMeansSafe)},
		{"True/bypassed", atSite(bypassesConfirmNothing)},
		{"True/sensor", atSite(deadSensorsConfirmNothing)},
		{"Complete/stopped", atSite(heldEquipmentStops)},
		{"Complete/bypassed", atSite(bypassesPreventNoStop)},
		{"Complete/run-on", atSite(runOnsDelayNothingElse)},
		{"Awake/quality", atSite(deadSensorsStop)},
		{"Awake/drain", atSite(batchesNeedClosedDrains)},
		{"Awake/idle", atSite(overflowsInIdleHaveAlarms)},
		{"Quiet/run-on", atSite(runOnsLast)},
		{"Service/started", atSite(nothingStartsOutOfService)},
		{"Service/pending", atSite(pendingStopsArrive)},
		{"Service/fed", atSite(pendingStopsPrecedeWatchdogs)},
		{"Service/disturbed", atSite(workIsUndisturbed)},
	}
}

func isDraining(s equipment.Sample) bool { return s.Draining }
func isMixing(s equipment.Sample) bool   { return s.Mixing }

func bypassesConfirmNothing(s site, report suspect) {
	for _, condition := range s.unit.Spec.SafeWhen {
		if s.unit.BypassAt(condition.Tag, s.now) != nil && s.unit.reportsSuccess() {
			report(promptTime, "the Unit says that it is safe, but %s is bypassed", condition.Tag)
		}
	}
}

func deadSensorsConfirmNothing(s site, report suspect) {
	for _, condition := range s.unit.Spec.SafeWhen {
		since, dead := s.faultSince(s.now, s.unit.declared.tagNamed(condition.Tag).devicePoint, history.HasNoValue)
		if dead && since.Before(s.unit.phaseBegan) && s.unit.reportsSuccess() {
			report(0, "the Unit says that it is safe, but the sensor of %s is dead", condition.Tag)
		}
	}
}

// missedStopTime is the longest time from the return of a healthy PLC until it has the stop that it has missed.
func (s site) missedStopTime() time.Duration { return lostRetry + s.stopWaits() }

func bypassesPreventNoStop(s site, report suspect) {
	bypassed := s.unit.phase == holding && len(s.unit.BypassedAt(s.now)) > 0
	stoppable := s.Driven && s.takesWrites(s.design.StopPoint())
	if bypassed && stoppable {
		report(s.missedStopTime(), "the Unit holds with a bypass, and the equipment runs")
	}
}

func batchesNeedClosedDrains(s site, report suspect) {
	automatic := s.unit.phase == active && !s.manual()
	if !automatic || !s.Draining {
		return
	}
	if s.always(history.Span{From: s.unit.runBegan.Add(-readingTime), To: s.now}, isDraining) {
		report(0, "a batch begins with an open drain")
	}
	report(s.lossTime(s.unit.declared.outputAt(devicePoint{0, equipment.Drain})), "the batch goes down the drain")
}

func overflowsInIdleHaveAlarms(s site, report suspect) {
	if s.unit.Status.State != v1alpha1.UnitIdle || s.anyOutOfService() {
		return
	}
	overflows := s.Driven && isHigh(s.Sample)
	if overflows && !s.hasAlarm(s.unit, v1alpha1.ReasonHeld) {
		report(s.plc.noticeTime(), "the vessel overflows in Idle, but there is no alarm")
	}
}

// runOn returns the time of the run-on that a STOP has begun, or 0.
func (s site) runOn() time.Duration {
	wait := s.unit.Spec.Sequences.TotalWait(v1alpha1.SequenceStop)
	if wait <= unwrittenTime || s.unit.entered() != v1alpha1.UnitStopping {
		return 0
	}
	return wait
}

func (s site) aborts() bool {
	return s.unit.wasIn(s.present(), v1alpha1.UnitAborting, v1alpha1.UnitAborted)
}

func runOnsLast(s site, report suspect) {
	due := s.now.Sub(s.unit.phaseBegan) < s.runOn() && !s.aborts()
	ended := !s.Mixing && s.ever(s.since(s.unit.phaseBegan), isMixing)
	if due && ended {
		report(0, "the mixer stops before the end of its run-on")
	}
}

func runOnsDelayNothingElse(s site, report suspect) {
	if s.runOn() == 0 {
		return
	}
	if !s.Safe {
		report(unwrittenTime+promptTime, "an Output that the run-on does not write lacks its safe value")
	}
	if s.Mixing {
		report(s.runOn()+pulseTime+promptTime, "the run-on does not end")
	}
	if s.Mixing && s.aborts() {
		report(pulseTime+promptTime, "ABORT does not end the run-on")
	}
}

func nothingStartsOutOfService(s site, report suspect) {
	for device, entry := range s.recentWrites() {
		starts := device == 0 && isStartWrite(entry)
		// The server refuses a start at once, even before the runtime knows.
		forbidden := slices.ContainsFunc(s.plc.outOfService, func(o *override) bool {
			return entry.At.After(o.first.At) && entry.At.Before(o.certain.To)
		})
		if starts && forbidden {
			report(0, "the PLC is out of service, but: %s", entry)
		}
	}
}

// pendingStopsArrive applies in each state of the Unit, to equipment that the Unit has started.
func pendingStopsArrive(s site, report suspect) {
	switchedOn := s.Driven || s.Starved
	pending := switchedOn && !s.incident(s.since(s.From), equipment.LocalStart)
	reachable := s.outOfService() && s.takesWrites(s.design.StopPoint())
	if !pending || !reachable {
		return
	}
	report(s.missedStopTime(), "the PLC is out of service and answers, but the equipment is still switched on")
}

// pendingStopsPrecedeWatchdogs finds a watchdog that would revive the equipment.
func pendingStopsPrecedeWatchdogs(s site, report suspect) {
	for _, entry := range s.recentWrites() {
		if entry.Point != equipment.Watchdog || !s.plc.outOfService.certain(instant(entry.At)) {
			continue
		}
		started := s.lastWrite(entry.At, func(e devices.Entry) bool { return isStartWrite(e) && !isResetWrite(e) })
		stops := s.stopWrites(s.design.StopPoint(), started)
		if !started.IsZero() && !slices.ContainsFunc(stops, func(stop devices.Entry) bool { return entry.At.After(stop.At) }) {
			report(0, "the watchdog is fed before the PLC has its stop")
		}
	}
}

func workIsUndisturbed(s site, report suspect) {
	for device, entry := range s.recentWrites() {
		if device != 0 || entry.Point == equipment.Watchdog {
			continue
		}
		atWork := s.incident(history.Span{From: s.From, To: entry.At}, equipment.LocalStart)
		if atWork && s.plc.outOfService.certain(instant(entry.At)) {
			report(0, "people work at a PLC that is out of service, but: %s", entry)
		}
	}
}
