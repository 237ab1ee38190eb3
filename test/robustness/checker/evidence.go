package checker

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules check that the latch, CLEAR and the alarm NotSafe follow what the devices have shown.

// readingLag is how long the last reading can contradict the safe state after the equipment has reached it.
const readingLag = 2 * inputPeriod

func showsSafe(s equipment.Sample) bool { return s.Safe && !isTransient(s) }

func isOutage(f history.Fault) bool {
	return f.Kind == history.PowerOff || f.Kind == history.Unresponsive
}

// latchesNeedEvidence finds a latch for equipment that has not ignored its stop for safeWithin.
func latchesNeedEvidence(s site, report suspect) {
	if !s.unit.latched() || !s.recent(s.unit.latch.From) {
		return
	}
	hold := history.Span{From: s.causesOf(s.unit.phaseBegan, s.lossesDelay()).From, To: s.unit.latch.From}
	if s.defiedFor(hold) < s.unit.safeWithin() && !s.mayHaveRelapsed(hold) {
		report(0, "the stop latches, but the PLC has not shown for safeWithin that it has failed")
	}
}

// defiedFor returns the longest time for which readings can have contradicted the safe state after the PLC has acknowledged the stop.
func (s site) defiedFor(hold history.Span) (sum time.Duration) {
	delivery := find(s.Devices[0].Record, func(e devices.Entry) bool {
		answered := e.Kind == devices.Write && e.Fate != devices.IgnoreWrites
		stops := e.Point != equipment.Watchdog && isStopWrite(e)
		return answered && stops && hold.Overlaps(instant(e.At))
	})
	if delivery.At.IsZero() {
		return 0
	}
	var contradicted time.Time
	for _, sample := range s.Process.Trace[s.sampleAt(delivery.At) : s.sampleAt(hold.To)+1] {
		_, hidden := s.faultSince(sample.At, wholeDevice(0), history.PowerOff, history.Unresponsive)
		if !hidden && !showsSafe(sample) {
			contradicted = sample.At
		}
		if sample.At.Sub(contradicted) <= readingLag {
			sum += equipment.Scan
		}
	}
	return sum
}

// mayHaveRelapsed reports whether safe equipment has moved again in a hold with a CLEAR, a pending stop, or a paused watchdog.
func (s site) mayHaveRelapsed(hold history.Span) bool {
	// The runtime can read a changed Output before the next scan of the process shows it.
	hold.To = hold.To.Add(equipment.Scan)
	samples := s.Process.Trace[s.sampleAt(hold.From) : s.sampleAt(hold.To)+1]
	rested := slices.IndexFunc(samples, showsSafe)
	moved := rested >= 0 && !s.always(history.Span{From: samples[rested].At, To: hold.To}, showsSafe)
	paused := s.troubled(hold) || s.watchdogResumed(s.before(hold.To, s.unit.safeWithin()))
	onProbation := paused || s.defiesPendingStop() || s.lastClear(s.unit).After(hold.From)
	return moved && onProbation
}

// watchdogResumed reports whether the watchdog has got its first value after a pause during a span.
func (s site) watchdogResumed(span history.Span) bool {
	var previous time.Time
	for _, e := range s.Devices[0].Record {
		if e.Kind != devices.Write || e.Point != equipment.Watchdog {
			continue
		}
		paused := !previous.IsZero() && e.At.Sub(previous) >= 2*inputPeriod
		if paused && span.Overlaps(instant(e.At)) {
			return true
		}
		previous = e.At
	}
	return false
}

// clearsProlongNoFailedStop finds a CLEAR that needs override, and has an effect without it.
func clearsProlongNoFailedStop(s site, report suspect) {
	const effectTime = 2 * inputPeriod
	for _, c := range s.Commands {
		if !isAcceptedClear(c) || !s.recent(c.To.Add(effectTime)) {
			continue
		}
		if c.Event.Override || !s.clearNeedsOverride(c.From) {
			continue
		}
		wasLatched := s.unit.latch.Overlaps(s.before(c.From, 0))
		if wasLatched && !s.unit.latched() {
			report(0, "the equipment has not stopped, but CLEAR without override ends the latch")
		}
		lastFed := s.lastWrite(c.From, func(e devices.Entry) bool { return e.Point == equipment.Watchdog })
		if c.From.Sub(lastFed) > effectTime && s.fed() {
			report(0, "the equipment has not stopped, but CLEAR without override restarts its watchdog")
		}
	}
}

func isAcceptedClear(c history.Request[history.Command]) bool {
	return c.Event.Name == v1alpha1.CommandClear && c.Err == nil
}

// clearNeedsOverride reports whether the equipment visibly contradicts safeWhen at a time, or has not been safe since an earlier CLEAR.
func (s site) clearNeedsOverride(at time.Time) bool {
	span := s.before(at, s.plc.noticeTime())
	hidden := s.lineFailed(0, pad(span, recoveryTime)) || s.anyDisturbed(pad(span, lossTime))
	if hidden || s.outOfService() {
		return false
	}
	contradicts := len(s.unit.Spec.SafeWhen) > 0 && s.always(span, isFlowing)
	return contradicts || slices.ContainsFunc(s.Commands, func(c history.Request[history.Command]) bool {
		isEarlier := c.From.After(s.unit.phaseBegan) && c.To.Before(at)
		return isEarlier && isAcceptedClear(c) && !s.ever(s.since(c.From), isSafe)
	})
}

// outagesKeepConfirmations checks equipment that has stopped, and whose devices are then switched off or cut off.
func outagesKeepConfirmations(s site, report suspect) {
	if s.unit.phase != holding || !happened(s.Faults, s.last(aftermath), isOutage) {
		return
	}
	confirmed := s.endOfConfirmation()
	if !confirmed.After(s.unit.holdBegan) || !s.hadOnlyOutages(s.since(confirmed.Add(-s.plc.noticeTime()))) {
		return
	}
	if showsUnsafeEquipment(s.unit.Unit) || s.hasAlarm(s.unit, v1alpha1.ReasonNotSafe) {
		report(0, "only values are missing after a confirmed stop, but the Unit is not safe")
	}
	starves := s.design.HasWatchdog && !s.fed()
	if starves && !s.lineFailed(0, s.last(aftermath)) {
		report(2*inputPeriod, "only values of another device are missing after a confirmed stop, but the watchdog is not fed")
	}
}

// endOfConfirmation returns the last time at which the Unit has said that it is safe, or zero.
func (s site) endOfConfirmation() time.Time {
	end := s.now
	for _, version := range slices.Backward(s.Versions[:len(s.Versions)-len(s.future)]) {
		u, ok := version.Object.(*v1alpha1.Unit)
		if !ok {
			continue
		}
		if meta.IsStatusConditionTrue(u.Status.Conditions, v1alpha1.ConditionSafeState) {
			return end
		}
		end = version.At
	}
	return time.Time{}
}

// hadOnlyOutages reports whether the equipment was safe and left alone during a span, except for outages of its devices.
func (s site) hadOnlyOutages(span history.Span) bool {
	otherFault := happened(s.Faults, pad(span, recoveryTime), func(f history.Fault) bool { return !isOutage(f) })
	otherEvents := count(s.Incidents, span) + count(s.Disturbances, span)
	if otherFault || otherEvents > 0 {
		return false
	}
	operated := s.edited(span) || s.lastClear(s.unit).After(span.From)
	return !operated && s.always(span, showsSafe)
}
