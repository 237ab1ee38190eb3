package checker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules compare the records of trips and alarms with the values at the devices.

// signal is an interlock or an alarm of a tag, with the truth about it.
type signal struct {
	tag     *tag
	kind    v1alpha1.RecordType
	subject string
	// actions and delays belong to the changes to true and to false.
	actions map[bool]string
	delays  map[bool]time.Duration
	// states shows when the value was abnormal.
	states   []history.During[bool]
	bypasses overrides
	// holdTime is how long the writes and reads of a hold occupy a slow device. They go before the tags of alarms.
	holdTime time.Duration
	// queueTime is how long the tag can wait for other readings.
	queueTime time.Duration
}

// tolerance is how much the time of a record may differ from that of its change.
func (s signal) tolerance() time.Duration {
	return s.tag.spec.Period.Duration + recordTime + s.holdTime + s.queueTime
}

// noticed returns the time by which a runtime has accepted a state that lasts.
func (s signal) noticed(state history.During[bool]) time.Time {
	return state.From.Add(s.delays[state.Event] + s.tolerance())
}

func (s signal) lasts(state history.During[bool]) bool { return state.To.After(s.noticed(state)) }

func (a audit) judged(s signal, span history.Span) bool {
	return a.readable(s.tag, span) && !s.bypasses.possible(span)
}

func (a audit) signals() (all []signal) {
	for _, t := range a.plan.tags {
		alarm := t.spec.Alarm
		if alarm == nil {
			continue
		}
		s := signal{tag: t, kind: v1alpha1.RecordAlarm, subject: t.name + " " + v1alpha1.ReasonAbnormalState}
		// Each output is written and read back. Each of these requests can wait for one other request.
		s.holdTime = time.Duration(4*t.module.outputs) * a.Devices[t.device].Delay
		if a.Process != nil {
			// A step that waits for the stop takes half of the line, so one pass over all tags takes twice as long.
			s.holdTime += time.Duration(2*len(a.plan.tags)) * a.Devices[t.device].Delay
		}
		s.queueTime = a.queueTime(t.device)
		if alarm.High != nil {
			s.subject = t.name + " High"
		}
		s.actions = map[bool]string{true: v1alpha1.ActionBegan, false: v1alpha1.ActionEnded}
		s.delays = map[bool]time.Duration{true: alarm.EffectiveDelay(), false: alarm.EffectiveDelay()}
		s.states = a.comparisons(t, &v1alpha1.TagCondition{Above: alarm.High, In: alarm.In})
		all = append(all, s)
	}
	return append(all, a.trips()...)
}

// trips returns the interlocks that are always armed, and whose values the history has.
func (a audit) trips() (all []signal) {
	for _, i := range a.plan.interlocks {
		t := a.plan.tagNamed(i.spec.Tag)
		if i.whileRunning() || (a.Process != nil && t.point != equipment.Level) {
			continue
		}
		s := signal{tag: t, kind: v1alpha1.RecordInterlock, subject: i.spec.Name, delays: map[bool]time.Duration{true: i.spec.Delay()}}
		s.actions = map[bool]string{true: v1alpha1.ActionTripped, false: v1alpha1.ActionCleared}
		s.bypasses = i.bypasses
		s.queueTime = a.queueTime(t.device)
		if a.Process == nil {
			s.states = a.comparisons(t, &i.spec.TagCondition)
		} else {
			s.states = follow(s.states, false, a.From.Add(-time.Hour))
			for _, sample := range a.Process.Trace {
				s.states = follow(s.states, isHigh(sample), sample.At)
			}
		}
		all = append(all, s)
	}
	return all
}

func changesAreRecorded(a audit, report finding) {
	for _, s := range a.signals() {
		for n, state := range s.states[1:] {
			before := s.states[n]
			// The runtime must have known the previous state.
			watched := history.Span{From: state.From.Add(-s.noticed(before).Sub(before.From)), To: s.noticed(state)}
			// After a gap, a new runtime must log in before it can read that state.
			withLogin := history.Span{From: watched.From.Add(-a.loginTime(s.tag.device)), To: watched.To}
			if !s.lasts(before) || !s.lasts(state) || !a.judged(s, watched) || a.inGap(withLogin) {
				continue
			}
			// The new runtime can mistake an alarm for an earlier one, whose beginning and end the journal already has.
			onlyEnds := !state.Event && !a.hasRecord(s.kind, s.subject, s.actions[true], pad(before.Span, s.tolerance()))
			excused := (onlyEnds && a.mayMissHandover(s, state.From)) || a.delayRestarts(s, before) || a.delayRestarts(s, state)
			due := pad(instant(state.From), s.tolerance())
			if action := s.actions[state.Event]; !a.hasRecord(s.kind, s.subject, action, due) && !excused {
				report(state.From, "%s/%s %s is not in the journal within %s, and in no gap", s.kind, action, s.subject, s.tolerance())
			}
		}
	}
}

// delayRestarts reports whether a new runtime has taken over during the delay of an alarm. It counts from its own first reading.
func (a audit) delayRestarts(s signal, state history.During[bool]) bool {
	hasDelay := s.kind == v1alpha1.RecordAlarm && s.delays[state.Event] > 0
	return hasDelay && count(a.unit.runtimes, history.Span{From: state.From, To: s.noticed(state)}) > 1
}

// hasTakeover reports whether a runtime was lost or replaced during a span.
func (a audit) hasTakeover(span history.Span) bool {
	return a.inGap(span) || count(a.unit.runtimes, span) > 1
}

// mayMissHandover reports whether the server may have failed to hand over the last alarm that began before a time to a new runtime.
// That needs a takeover just as the alarm begins or ends, or near a server outage. See docs/reference/journal.md#alarms-during-a-takeover.
func (a audit) mayMissHandover(s signal, at time.Time) bool {
	begins := func(r v1alpha1.JournalRecord) bool { return r.Subject == s.subject && r.Action == v1alpha1.ActionBegan }
	began := cmp.Or(a.lastRecord(at, begins), at)
	firstReading := history.Span{From: began.Add(-s.tolerance() - a.loginTime(s.tag.device)), To: began}
	raised := pad(instant(began.Add(s.delays[true])), recordTime)
	around := pad(instant(at), s.tolerance())
	ends := a.hasTakeover(around) && happened(s.states, history.Span{From: at, To: around.To}, func(active bool) bool { return !active })
	withoutServer := slices.ContainsFunc(a.Disturbances, func(d history.During[history.Disturbance]) bool {
		duringAlarm := d.Overlaps(history.Span{From: began, To: around.To})
		return d.Event.Program == history.Server && duringAlarm && a.hasTakeover(pad(d.Span, deliveryTime))
	})
	return s.kind == v1alpha1.RecordAlarm && (a.hasTakeover(firstReading) || a.hasTakeover(raised) || ends || withoutServer)
}

func recordsNeedChanges(a audit, report finding) {
	for _, s := range a.signals() {
		records := a.selected(s.kind, s.subject, s.actions[true], s.actions[false])
		for n, r := range records {
			at := r.OccurredAt.Time
			abnormal := r.Action == s.actions[true]
			matchesDevice := happened(s.states, pad(instant(at), readingTime), func(state bool) bool { return state == abnormal })
			followsExpiry := n > 0 && a.expiredWhileFrozen(s, records[n-1])
			near := pad(instant(at), s.tolerance())
			inAlarm := happened(s.states, near, func(state bool) bool { return state })
			repeats := inAlarm && (abnormal || matchesDevice || a.hasRecord(s.kind, s.subject, s.actions[true], near))
			if a.expiredWhileFrozen(s, r) || (followsExpiry && matchesDevice) || (repeats && a.mayMissHandover(s, at)) {
				continue
			}
			span := history.Span{From: at.Add(-s.tolerance()), To: at.Add(s.delays[abnormal] + s.tolerance())}
			// The history lacks what happened while the plant was set up.
			if !at.Before(a.From) && a.judged(s, span) && !a.explains(s, abnormal, at) {
				report(at, "the device has no such change: %s", history.Describe(r))
			}
		}
	}
}

// expiredWhileFrozen reports whether a record is a trip for a value that has expired while the runtime was frozen.
func (a audit) expiredWhileFrozen(s signal, r v1alpha1.JournalRecord) bool {
	return r.Outcome == "BadQuality" && slices.ContainsFunc(a.Disturbances, func(d history.During[history.Disturbance]) bool {
		long := d.To.Sub(d.From) >= s.tag.module.spec.FaultTime.Duration
		return freezesRuntime(d.Event) && long && d.Overlaps(pad(spanOf(r), readingTime))
	})
}

// explains reports whether a runtime can have seen a change to a state at a time.
func (a audit) explains(s signal, abnormal bool, at time.Time) bool {
	for n, state := range s.states {
		near := history.Span{From: state.From.Add(-s.tolerance()), To: state.To.Add(readingTime)}
		if n == 0 || state.Event != abnormal || !near.Overlaps(instant(at)) {
			continue
		}
		// It can have missed the next state.
		end := at.Add(s.delays[abnormal])
		interrupted := slices.ContainsFunc(s.states[n:], func(next history.During[bool]) bool {
			return next.Event != abnormal && next.From.Add(s.tolerance()).Before(next.To) && next.From.Add(s.tolerance()).Before(end)
		})
		since := history.Span{From: state.From.Add(-a.loginTime(s.tag.device)), To: at}
		inTime := at.Sub(state.From) <= s.tolerance() || a.inGap(since) || !a.judged(s, since) || a.delayRestarts(s, state)
		if inTime && (!interrupted || a.inGap(history.Span{From: at, To: end})) {
			return true
		}
	}
	return false
}

// mayTripTwice reports whether a record is a trip during whose delay a runtime froze, and was replaced. It also trips when it wakes.
func (a audit) mayTripTwice(r v1alpha1.JournalRecord) bool {
	return r.Action == v1alpha1.ActionTripped && slices.ContainsFunc(a.plan.interlocks, func(i interlock) bool {
		delay := history.Span{From: r.OccurredAt.Time, To: r.OccurredAt.Add(i.spec.Delay())}
		return i.spec.Name == r.Subject && happened(a.Disturbances, delay, freezesRuntime) && a.hasTakeover(pad(delay, aftermath))
	})
}

func freezesRuntime(d history.Disturbance) bool {
	return d.Program == history.Runtime && d.Kind == history.Frozen
}

// allowedCopies returns how often the journal may have a record.
func (a audit) allowedCopies(r v1alpha1.JournalRecord) int {
	if r.Action == v1alpha1.ActionSuppressed {
		// An occurrence gets a new Alarm after each suppression.
		alarms := map[string]bool{}
		for _, version := range a.Versions {
			if alarm, ok := version.Object.(*v1alpha1.Alarm); ok && alarm.Status.OccurrenceID == r.CorrelationID {
				alarms[string(alarm.UID)] = true
			}
		}
		return max(len(alarms), 1)
	}
	// If another client has just taken a shared connection, a stop command and its retry fail at the same time.
	recently := a.before(r.OccurredAt.Time, lossTime)
	t := a.plan.tagNamed(r.Subject)
	broken := t != nil && a.isShared(t) && (a.disturbed(recently, history.Probe, history.Runtime) || a.drained(recently))
	if broken && r.Type == v1alpha1.RecordStop && r.Action == v1alpha1.ActionCommand && r.Outcome == string(v1alpha1.WriteUncertain) {
		return 2
	}
	return 1
}

func recordsComeOnce(a audit, report finding) {
	seen := map[string]int{}
	for _, r := range a.records {
		key := fmt.Sprint(history.Describe(r), r.Message, spanOf(r))
		if r.Type == v1alpha1.RecordAlarm && r.CorrelationID != "" {
			if r.Action == v1alpha1.ActionActive {
				continue // Each run has this record.
			}
			key = r.Action + r.Subject + r.CorrelationID
		} else if !isEvent(r) && r.Type != v1alpha1.RecordGap {
			continue
		}
		if seen[key] >= a.allowedCopies(r) && !a.mayTripTwice(r) {
			report(r.OccurredAt.Time, "the journal has this twice: %s", history.Describe(r))
		}
		seen[key]++
	}
	for _, s := range a.signals() {
		records := a.selected(s.kind, s.subject, s.actions[true], s.actions[false])
		for n := 1; n < len(records); n++ {
			between := history.Span{From: records[n-1].OccurredAt.Time, To: records[n].OccurredAt.Time}
			// The record between the two may be in a gap. A new runtime knows no previous trip.
			lost := a.inGap(between) && (count(s.states, pad(between, -readingTime)) > 1 || s.kind == v1alpha1.RecordInterlock)
			excused := lost || a.mayTripTwice(records[n]) || a.mayMissHandover(s, between.To)
			if records[n].Action == records[n-1].Action && a.judged(s, between) && !excused {
				report(between.To, "the journal has this again: %s", history.Describe(records[n]))
			}
		}
	}
}

// interlockHolds returns each hold of a running Unit by an interlock: the span in which it has begun, and all versions of its status.
func (a audit) interlockHolds() (holds []history.During[[]v1alpha1.UnitStatus]) {
	var episode string
	for _, version := range a.Versions {
		u, ok := version.Object.(*v1alpha1.Unit)
		if !ok || u.UID != a.unit.UID || u.Status.Hold == nil || u.Status.Hold.PreviousState != v1alpha1.UnitRunning {
			continue
		}
		hold := u.Status.Hold
		isCause := func(i interlock) bool { return i.spec.Name == hold.Causes[0].Object }
		if hold.Cause() != v1alpha1.HoldCauseInterlock || !slices.ContainsFunc(a.plan.interlocks, isCause) {
			continue
		}
		if len(holds) == 0 || hold.Episode != episode {
			holds = append(holds, history.During[[]v1alpha1.UnitStatus]{Span: a.causesOf(version.At, leaseTime)})
			episode = hold.Episode
		}
		holds[len(holds)-1].Event = append(holds[len(holds)-1].Event, u.Status)
	}
	return holds
}

// holdsFollowTheirTrips also covers the interlocks that are no signals.
func holdsFollowTheirTrips(a audit, report finding) {
	for _, held := range a.interlockHolds() {
		hold := held.Event[0].Hold
		name := hold.Causes[0].Object
		i := find(a.plan.interlocks, func(i interlock) bool { return i.spec.Name == name })
		began := find(a.records, func(r v1alpha1.JournalRecord) bool {
			return r.Type == v1alpha1.RecordHold && r.Action == v1alpha1.ActionBegan && r.CorrelationID == hold.Episode
		})
		// Only the server makes this record, so a killed one may have lost it.
		at := began.OccurredAt.Time
		span := pad(history.Span{From: at.Add(-i.spec.Delay()), To: at}, inputPeriod+recordTime)
		t := a.plan.tagNamed(i.spec.Tag)
		if at.IsZero() || !a.readable(t, span) || a.inGap(span) || i.bypasses.possible(span) {
			continue
		}
		// The first reading of a new runtime has the time of its request, which waits for the login.
		if withLogin := (history.Span{From: span.From.Add(-a.loginTime(t.device)), To: span.To}); a.inGap(withLogin) {
			span = withLogin
		}
		if !a.hasRecord(v1alpha1.RecordInterlock, name, v1alpha1.ActionTripped, span) {
			report(at, "the journal has a hold by %s, but no trip just before", name)
		}
	}
}

// firstTrip returns when an interlock has become true for its delay during a span, if it lasts. Otherwise it returns zero.
func (a audit) firstTrip(s signal, span history.Span) time.Time {
	for _, state := range s.states {
		due := state.From.Add(s.delays[true])
		watched := history.Span{From: state.From, To: latest(s.noticed(state), span.To)}
		if state.Event && span.Overlaps(instant(due)) {
			if !s.lasts(state) || !a.judged(s, watched) || a.inGap(watched) {
				break
			}
			return due
		}
	}
	return time.Time{}
}

func firstCausesAreRight(a audit, report finding) {
	trips := a.trips()
	for _, held := range a.interlockHolds() {
		named := find(trips, func(s signal) bool { return s.subject == held.Event[0].Hold.Causes[0].Object })
		first := a.firstTrip(named, held.Span)
		for _, other := range trips {
			at := a.firstTrip(other, history.Span{From: held.From, To: held.To.Add(deliveryTime)})
			if first.IsZero() || at.IsZero() || other.subject == named.subject {
				continue
			}
			marked := slices.ContainsFunc(held.Event, func(status v1alpha1.UnitStatus) bool {
				return find(status.Hold.Causes, func(c v1alpha1.UnitHoldCause) bool { return c.Object == other.subject }).Simultaneous
			})
			switch lead := first.Sub(at); {
			case lead > step && !marked && a.unit.wasIn(instant(at), v1alpha1.UnitRunning):
				report(at, "%s trips %s before the first cause %s, and is not simultaneous", other.subject, lead, named.subject)
			case -lead > named.tolerance()+other.tolerance() && marked:
				report(at, "%s trips %s after the first cause %s, and is simultaneous", other.subject, -lead, named.subject)
			}
		}
	}
}
