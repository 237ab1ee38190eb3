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

// site is the equipment and its Unit at one moment, as a plant engineer sees them.
type site struct {
	*moment
	equipment.Sample
	design equipment.Design
	unit   *unit
	// plc has the outputs, and sensors has the level and the meter.
	plc, sensors *module
}

func atSite(check func(site, suspect)) func(*moment, suspect) {
	return eachUnit(func(m *moment, u *unit, report suspect) {
		s := site{moment: m, design: m.Process.Design, unit: u}
		s.Sample = m.Process.Trace[m.sampleAt(m.now)]
		s.plc = find(u.declared.modules, func(required *module) bool { return required.device == 0 })
		s.sensors = find(u.declared.modules, func(required *module) bool { return required.device == s.design.Sensors })
		if s.plc != nil && s.sensors != nil {
			check(s, report)
		}
	})
}

// sampleAt returns the index of the last sample up to a time.
func (m *moment) sampleAt(at time.Time) int {
	next, _ := slices.BinarySearchFunc(m.Process.Trace, at.Add(1), func(s equipment.Sample, t time.Time) int { return s.At.Compare(t) })
	return max(next-1, 0)
}

// fact is something that is true or false in each sample.
type fact func(equipment.Sample) bool

func isSafe(s equipment.Sample) bool    { return s.Safe }
func isDefiant(s equipment.Sample) bool { return s.Defiant }
func isFlowing(s equipment.Sample) bool { return s.Flowing }

// isHigh and isNearlyHigh allow for the whole numbers of the sensor.
func isNearlyHigh(s equipment.Sample) bool { return s.Level >= equipment.HighLevel }
func isHigh(s equipment.Sample) bool       { return s.Level >= equipment.HighLevel+1 }

// hasItsDose reports whether the meter has shown the dose in this run, with all that its falls have taken away.
func (s site) hasItsDose() bool {
	var previous, lost float64
	for _, sample := range s.Process.Trace[s.sampleAt(s.unit.runBegan) : s.sampleAt(s.now)+1] {
		lost += max(previous-sample.Meter, 0)
		previous = sample.Meter
		sample.Meter += lost
		if s.isDosed(sample) {
			return true
		}
	}
	return false
}

func (s site) isDosed(sample equipment.Sample) bool {
	return s.design.Dose > 0 && sample.Meter >= s.design.Dose
}

func (s site) ever(span history.Span, f fact) bool {
	return slices.ContainsFunc(s.Process.Trace[s.sampleAt(span.From):s.sampleAt(span.To)+1], f)
}

func (s site) always(span history.Span, f fact) bool {
	return !s.ever(span, func(sample equipment.Sample) bool { return !f(sample) })
}

// endOfLast returns the end of the last stretch in which a fact was true for a time, or zero.
func (s site) endOfLast(f fact, length time.Duration) (end time.Time) {
	for _, sample := range slices.Backward(s.Process.Trace[:s.sampleAt(s.now)+1]) {
		switch {
		case !f(sample):
			end = time.Time{}
		case end.IsZero():
			end = sample.At
		case end.Sub(sample.At) >= length:
			return end
		}
	}
	return time.Time{}
}

// interlock returns the interlock on a point, or nil.
func (s site) interlock(point int) *v1alpha1.Interlock {
	for i, declared := range s.unit.Spec.Interlocks {
		if s.unit.declared.tagNamed(declared.Tag).point == point {
			return &s.unit.Spec.Interlocks[i]
		}
	}
	return nil
}

// faultSince returns the beginning of one of the given faults that a point has at a time.
func (s site) faultSince(at time.Time, p devicePoint, kinds ...history.FaultKind) (time.Time, bool) {
	for _, f := range s.Faults {
		affected := f.Event.Device == p.device && (f.Event.Point == p.point || f.Event.Point == history.AllPoints)
		if affected && slices.Contains(kinds, f.Event.Kind) && f.Overlaps(history.Span{From: at, To: at}) {
			return f.From, true
		}
	}
	return time.Time{}, false
}

func (s site) halted() bool { return s.has(wholeDevice(0), history.Stopped, history.Faulted) }

func (s site) outOfService() bool { return s.mayBeOutOfService(s.plc) }

func (s site) anyOutOfService() bool { return s.outOfService() || s.mayBeOutOfService(s.sensors) }

func (s site) faulted(span history.Span) bool {
	return happened(s.Faults, span, func(history.Fault) bool { return true })
}

// cut reports whether requests were lost, so that a client may wait before it connects again.
func (s site) cut(span history.Span) bool {
	return happened(s.Faults, span, func(f history.Fault) bool {
		return f.Kind == history.PowerOff || f.Kind == history.Unresponsive || f.Kind == history.IgnoresWrites
	})
}

// troubled reports whether a device or a component had a problem.
func (s site) troubled(span history.Span) bool {
	return s.faulted(span) || happened(s.Disturbances, span, func(d history.Disturbance) bool { return d.Kind != history.Drained })
}

// healthy reports whether the PLC and the runtime have worked for some time. A planned move and a server failure are no problem,
// unless they come together. Neither is work on equipment that is out of service.
func (s site) healthy() bool {
	span := s.last(aftermath)
	failed := happened(s.Faults, span, func(f history.Fault) bool { return f.Device == 0 && f.Kind != history.HasNoValue })
	lost := happened(s.Disturbances, span, func(d history.Disturbance) bool {
		planned := d.Kind == history.Drained || (d.Kind == history.Deleted && d.Program == history.Runtime)
		return d.Program != history.Server && (!planned || s.disturbed(span, history.Server))
	})
	unsupervised := s.plc.outOfService.certain(s.last(0))
	changed := s.incident(span, equipment.Restarted, equipment.ValveCloses)
	latched := s.now.Sub(s.unit.latch.To) < configTime
	return !failed && !lost && !changed && !latched && !s.unattended() && (unsupervised || !s.ever(span, isDefiant))
}

func (s site) says(condition string) bool {
	return meta.IsStatusConditionTrue(s.unit.Status.Conditions, condition)
}

// unattended reports whether no component can act: the runtime is lost while no server can replace it, or a failed probe blocks a device.
func (s site) unattended() bool {
	return slices.ContainsFunc(s.Disturbances, func(d history.During[history.Disturbance]) bool {
		if d.Event.Program == history.Server {
			return d.Overlaps(s.present()) && s.disturbed(s.since(d.From.Add(-lossTime)), history.Runtime)
		}
		return d.Overlaps(s.present()) && s.prevents(d, s.unit, 0)
	})
}

// takesWrites reports whether a write can change a point of the PLC now.
func (s site) takesWrites(point int) bool {
	deaf := []history.FaultKind{
		history.PowerOff, history.Unresponsive, history.IgnoresWrites, history.RefusesWrites, history.DiscardsWrites,
	}
	return !s.has(devicePoint{0, point}, deaf...) && !s.unattended() && !s.halted()
}

// lossesDelay returns the time by which the recent component failures may delay a write.
func (s site) lossesDelay() (delay time.Duration) {
	for _, d := range s.Disturbances {
		if d.Event.Kind != history.Drained && d.Event.Kind != history.NewerMessages && d.Overlaps(s.last(lossTime)) {
			delay += lossTime
		}
	}
	return delay
}

// stopTime is the longest time from the decision to stop until the PLC has the write. Without a fault, no request waits for a timeout.
func (s site) stopTime() time.Duration {
	slowed := happened(s.Faults, s.last(aftermath), func(f history.Fault) bool { return f.Kind != history.HasNoValue })
	if !slowed && !s.disturbed(s.last(aftermath), history.Probe) {
		return promptTime + s.lossesDelay()
	}
	if !s.takesCommands() {
		return s.plc.writeTime() + s.stopSequenceTime() + s.lossesDelay()
	}
	return s.plc.spec.Probe.Period.Duration + commandRetry + s.stopSequenceTime() + s.stopWaits() + s.lossesDelay()
}

func (s site) stopSequenceTime() (longest time.Duration) {
	for _, name := range v1alpha1.SequenceNames() {
		if name.EndsWithSafeValues() {
			longest = max(longest, s.unit.sequenceTime(name))
		}
	}
	return longest
}

func (s site) stopWaits() (longest time.Duration) {
	for _, name := range v1alpha1.SequenceNames() {
		if name.EndsWithSafeValues() {
			longest = max(longest, s.unit.Spec.Sequences.TotalWait(name))
		}
	}
	return longest
}

// readTime is the longest time until the runtime has a new value of an IOModule, or has given up on it.
func (s site) readTime(required *module) time.Duration {
	failed := happened(s.Faults, s.last(aftermath), func(f history.Fault) bool { return f.Device == required.device })
	if failed || s.disturbed(s.last(aftermath), history.Probe) {
		// A value stays Good for three periods.
		return 3*inputPeriod + required.faultTime() + required.requestTime()
	}
	return inputPeriod + reactionTime
}

// isStopWrite reports whether a write tells the equipment to stop, or switches something off.
func isStopWrite(entry devices.Entry) bool {
	switch entry.Point {
	case equipment.Command:
		return slices.Contains([]process.Command{process.Hold, process.Stop, process.Abort}, process.Command(entry.Requested))
	case equipment.StopButton:
		return entry.Requested != 0
	}
	return entry.Requested == 0
}

func isStartWrite(entry devices.Entry) bool {
	harmless := []int{
		equipment.Speed, equipment.Temperature, equipment.Watchdog, equipment.StopButton, equipment.Mixer,
		equipment.Sampler, equipment.Gate,
	}
	return entry.Kind == devices.Write && !slices.Contains(harmless, entry.Point) && !isStopWrite(entry)
}

// takesCommands reports whether commands stop the equipment. Otherwise safe values do.
func (s site) takesCommands() bool { return s.design.Machine || s.design.Buttons }

// incident reports whether one of the given incidents happened during a span.
func (s site) incident(span history.Span, kinds ...equipment.Incident) bool {
	return happened(s.Incidents, span, func(i equipment.Incident) bool { return slices.Contains(kinds, i) })
}

// stopWrites returns the writes that have told a point to stop since a time, and that the PLC has accepted or refused.
func (s site) stopWrites(point int, since time.Time) (writes []devices.Entry) {
	for _, entry := range s.Devices[0].Record {
		answered := entry.Kind == devices.Write && entry.Fate != devices.IgnoreWrites && !s.isMissedPulse(entry)
		if answered && entry.Point == point && isStopWrite(entry) && !entry.At.Before(since) && !entry.At.After(s.now) {
			writes = append(writes, entry)
		}
	}
	return writes
}

// isMissedPulse reports whether a write has pressed the stop button of a halted program.
func (s site) isMissedPulse(e devices.Entry) bool {
	if e.Point != equipment.StopButton || !isStopWrite(e) {
		return false
	}
	_, halted := s.faultSince(e.At, wholeDevice(0), history.Stopped, history.Faulted)
	return halted
}

// lastWrite returns the time of the last write that the PLC has got before a time, or zero.
func (s site) lastWrite(before time.Time, matches func(devices.Entry) bool) time.Time {
	for _, entry := range slices.Backward(s.Devices[0].Record) {
		if entry.Kind == devices.Write && entry.At.Before(before) && matches(entry) {
			return entry.At
		}
	}
	return time.Time{}
}

// mustStop reports that a point of the PLC must be told to stop. notice is the time that the runtime needs to find that out.
//
// It excuses only a PLC that takes no writes, the documented end of the accepted repetitions, and a PLC that is out of service. In all
// these cases failuresAreAnnounced or safeMeansSafe checks what the Unit says.
func (s site) mustStop(point int, notice time.Duration, problem string, report suspect) {
	if !s.takesWrites(point) || s.outOfService() {
		return
	}
	since := latest(s.lastWrite(s.now, isStartWrite), s.causesOf(s.unit.holdBegan, 0).From)
	writes := 1 + maxRewrites
	rested := s.endOfLast(isSafe, rewriteWindow+s.plc.noticeTime())
	// A start just after a stop command looks like equipment that is still stopping.
	justStopped := slices.ContainsFunc(s.stopWrites(point, rested.Add(-pulseTime-readingLag)), func(e devices.Entry) bool {
		return e.At.Before(rested)
	})
	if s.takesCommands() && point == s.design.StopPoint() && rested.After(since) && !justStopped {
		// Only the repetitions count from zero again.
		since = rested
		writes = maxRewrites
	}
	if point == equipment.StopButton && s.lastWrite(s.now, s.isMissedPulse).After(since) {
		// The first attempt has gone to the halted program.
		writes = maxRewrites
	}
	sent := s.stopWrites(point, since)
	bound := notice + s.stopTime()
	if s.edited(s.last(configTime)) {
		bound += configTime
	}
	if len(sent) > 0 {
		bound += s.plc.noticeTime() + s.stopWaits()
		confirmable := sent[len(sent)-1].At.Add(pulseTime + readingLag)
		if wasSafe := s.endOfLast(isSafe, s.plc.noticeTime()).After(confirmable); !wasSafe || !s.takesCommands() {
			bound += max(s.unit.safeWithin(), rewritePause)
		}
	}
	if accepted := slices.DeleteFunc(slices.Clone(sent), isRefused); len(accepted) < writes {
		report(bound, "%s, after %d writes to stop that", problem, len(sent))
	}
}

func (u *unit) safeWithin() time.Duration {
	if declared := u.Spec.SafeWithin; declared != nil {
		return declared.Duration
	}
	return safeWithin
}
