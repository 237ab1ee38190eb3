package checker

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules check the promises of "Refreshed tags" in docs/reference/units.md.

// refreshPeriod returns 0 for a tag whose values are written at most once.
func (t *tag) refreshPeriod() time.Duration {
	if t.spec.RefreshPeriod == nil {
		return 0
	}
	return t.spec.RefreshPeriod.Duration
}

// refreshTime is how late a healthy device may get a refresh.
func (t *tag) refreshTime() time.Duration { return promptTime + t.module.requestTime() }

// compared reports whether the runtime reads the tag before each refresh.
func (t *tag) compared() bool {
	return t.readable() && t.spec.OnDifference != v1alpha1.DifferenceAccept
}

// fitsFallback reports whether a tag is refreshed if and only if its point falls back, with a period that the documentation advises.
func (t *tag) fitsFallback(device *history.Device) bool {
	if !slices.Contains(device.FallsBack, t.point) {
		return t.refreshPeriod() == 0
	}
	period := t.refreshPeriod()
	shortest := t.module.spec.Probe.Timeout.Duration + t.module.lateReplyTime() + t.module.connectDelay() + 3*t.module.requestDelay()
	return t.spec.SafeValue != nil && period >= shortest && period <= devices.FallbackTime/4
}

// eachRefreshed checks the refreshed outputs of Units that are correctly declared.
func eachRefreshed(check func(*moment, *unit, *tag, suspect)) func(*moment, suspect) {
	return eachUnit(func(m *moment, u *unit, report suspect) {
		for _, t := range u.promised.outputs {
			if t.refreshPeriod() > 0 && u.promised.plain && u.phase != deleted && !m.contested(u, t) && !m.rebound(t.device) {
				check(m, u, t, report)
			}
		}
	})
}

// lastEntry returns the last matching entry of a tag's point before a time. Its time is zero if there is none.
func (m *moment) lastEntry(t *tag, before time.Time, matches func(devices.Entry) bool) devices.Entry {
	for _, entry := range slices.Backward(m.Devices[t.device].Record) {
		if entry.Point == t.point && entry.At.Before(before) && matches(entry) {
			return entry
		}
	}
	return devices.Entry{}
}

func isWrite(e devices.Entry) bool { return e.Kind == devices.Write }

// isAccepted reports whether the device has stored or confirmed a write.
func isAccepted(e devices.Entry) bool {
	return isWrite(e) && (e.Fate.Stores() || e.Fate == devices.DiscardWrites)
}

func isAny(devices.Entry) bool { return true }

// mayRefresh reports whether a write can be a refresh of the last value: it only keeps what the device has, in a state that allows it.
func (m *moment) mayRefresh(u *unit, t *tag, entry devices.Entry) bool {
	if t.refreshPeriod() == 0 {
		return false
	}
	request := t.module.requestTime()
	previous := m.lastEntry(t, entry.At, isAccepted)
	repeats := !previous.At.IsZero() && previous.Requested == entry.Requested
	inTime := entry.At.Sub(previous.At) <= lapsePeriods*t.refreshPeriod()+request
	// The value can change between the reading and the write, but not by another write.
	change := m.lastEntry(t, entry.At, isAny)
	raced := change.Kind == devices.LocalChange && entry.At.Sub(change.At) <= request && repeats
	shown := t.readable() && (change.Value == entry.Requested || raced)
	// After an Uncertain write, and in a new runtime, only a reading counts.
	troubled := m.before(entry.At, aftermath)
	unsure := m.anyDisturbed(troubled) || m.drained(troubled) || happened(m.Faults, troubled, func(history.Fault) bool { return true })
	keeps := (shown && (repeats || unsure)) || (repeats && inTime && !t.compared())
	// A run also refreshes the safe value of an Output that it has not written.
	isSafeValue := t.spec.SafeValue != nil && entry.Requested == t.hold
	unwritten := previous.At.Before(u.opened(v1alpha1.SequenceHold, entry.At.Add(m.slack)))
	// The refresh of a safe value resumes after a device failure or a time out of service. A safe value starts no equipment.
	pause := history.Span{From: previous.At, To: entry.At}
	resumes := repeats && (t.module.outOfService.possible(pause) || m.lineFailed(t.device, pause))
	if isSafeValue && (unwritten || resumes) {
		keeps = shown || !t.compared()
	}

	var delay time.Duration
	if m.disturbed(m.before(entry.At, 0), history.Runtime) {
		// The runtime may miss the next desired state.
		delay = leaseTime
	}
	sent := m.before(entry.At, request+delay)
	allowed := u.wasInPhase(sent, active) || u.wasIn(sent, v1alpha1.UnitCompleting, v1alpha1.UnitResetting) || t.spec.SafeValue == nil
	return keeps && allowed && !m.withoutLease(entry.At.Add(-request))
}

// withoutLease reports whether the server has been unavailable for so long that no runtime has the lease at a time.
func (m *moment) withoutLease(at time.Time) bool {
	return slices.ContainsFunc(m.Disturbances, func(d history.During[history.Disturbance]) bool {
		return d.Event.Program == history.Server && at.Sub(d.From) > leaseTime && at.Before(d.To.Add(-lossTime))
	})
}

// refreshesStep reports whether a write repeats the value of a step that has just arrived. Quiet/written checks such a write.
func (m *moment) refreshesStep(u *unit, a arrival) bool {
	for _, p := range u.plans {
		t := find(p.Event.tags, func(t *tag) bool { return t.devicePoint == a.target() && t.refreshPeriod() > 0 })
		if t == nil {
			continue
		}
		opened := u.opened(a.sequence, m.now)
		sameStep := func(earlier arrival) bool { return earlier.place == a.place && !earlier.At.Before(opened) }
		if slices.ContainsFunc(u.arrivals, sameStep) && m.mayRefresh(u, t, a.Entry) {
			return true
		}
	}
	return false
}

// undisturbed reports whether nothing but a planned move has happened to a tag's device and the components since a time.
func (m *moment) undisturbed(t *tag, since time.Time) bool {
	span := m.since(since.Add(-aftermath))
	faulted := happened(m.Faults, span, func(f history.Fault) bool { return m.sameLine(f.Device, t.device) })
	disturbed := happened(m.Disturbances, span, func(d history.Disturbance) bool { return d.Kind != history.Drained })
	return !faulted && !disturbed && !m.edited(span) && !t.module.outOfService.possible(span)
}

func safeValuesAreRefreshed(m *moment, u *unit, t *tag, report suspect) {
	last := m.lastEntry(t, m.now, isWrite)
	if u.phase != holding || m.now.Sub(last.At) < t.refreshPeriod() || m.mayBeOutOfService(t.module) {
		return
	}
	switch {
	case m.undisturbed(t, m.now) && !m.drained(m.last(aftermath)):
		report(u.stepDelay()+t.refreshTime(), "%s holds, but %s is not refreshed", u, t)
	case slices.Contains(m.dueOutputs(u), t):
		bound := u.stepDelay() + t.module.writeTime() + m.lossDelay() + m.connectionDelay(t.device) + m.returnDelay(u, t)
		if m.editedWithUnlock(m.before(last.At, configTime)) {
			// A request keeps the timeout with which it began.
			bound += maxRequestTime
		}
		report(bound, "%s holds, but %s is not refreshed", u, t)
	case m.onlyServerDown(u, t):
		report(t.module.writeTime(), "%s holds, but %s is not refreshed without the server", u, t)
	}
}

// onlyServerDown reports whether the server is unavailable, and has left a healthy runtime that writes safe values.
func (m *moment) onlyServerDown(u *unit, t *tag) bool {
	span := m.since(u.phaseBegan.Add(-aftermath))
	healthy := !m.lineFailed(t.device, span) && !m.disturbed(span, history.Probe, history.Runtime) && !m.drained(span) && !m.edited(span)
	return m.serverDown() && healthy && u.Status.State.Sequence() == ""
}

func lastValuesAreRefreshed(m *moment, u *unit, t *tag, report suspect) {
	last := m.lastEntry(t, m.now, isWrite)
	if u.phase != active || last.At.Before(u.runBegan) || m.now.Sub(last.At) < t.refreshPeriod() {
		return
	}
	if changed := m.lastEntry(t, m.now, func(e devices.Entry) bool { return !isWrite(e) }); changed.At.After(last.At) {
		return
	}
	// Anything since the start can have ended the refresh.
	moved := m.drained(m.since(u.phaseBegan.Add(-aftermath)))
	switch {
	case !m.undisturbed(t, u.phaseBegan):
	case !moved:
		report(t.refreshTime(), "%s runs, but %s is not refreshed", u, t)
	case t.readable():
		report((lapsePeriods-1)*t.refreshPeriod(), "%s runs, but %s is not refreshed after a move", u, t)
	}
}

// lapsedValuesHold checks the outputs that cannot be read. Awake/output checks the others.
func lapsedValuesHold(m *moment, u *unit, t *tag, report suspect) {
	accepted := m.lastEntry(t, m.now, isAccepted)
	lapsed := accepted.At.After(u.phaseBegan) && m.now.Sub(accepted.At) > lapsePeriods*t.refreshPeriod()
	if lapsed && !t.readable() && m.watches(u, t) && m.isKnown(t, accepted) {
		report(t.module.noticeTime()+m.lossDelay(), "%s runs, but %s has got no value for three periods", u, t)
	}
}

// successEndsWithFallback checks the outputs that cannot be read. True/kept checks the others.
func successEndsWithFallback(m *moment, u *unit, t *tag, report suspect) {
	accepted := m.lastEntry(t, m.now, isAccepted)
	if u.reportsSuccess() && !m.serverDown() && !t.readable() && m.now.Sub(accepted.At) > devices.FallbackTime {
		report(t.module.noticeTime()+m.lossDelay(), "%s reports success, but %s has fallen back", u, t)
	}
}

func refreshesKeepTheirPeriod(m *moment, u *unit, t *tag, report suspect) {
	last := m.lastEntry(t, m.now, isWrite)
	previous := m.lastEntry(t, last.At, isWrite)
	early := last.Requested == previous.Requested && last.At.Sub(previous.At) < t.refreshPeriod()-promptTime
	// Each hold, and each new runtime, begins with a write. The last refresh of a hold can reach a slow device after the restart.
	running := u.phase == active && previous.At.Sub(u.phaseBegan) > t.refreshTime() && u.stayedIn(previous.At, v1alpha1.UnitRunning)
	if early && running && m.now.Sub(last.At) > m.slack && m.undisturbed(t, previous.At) && !m.drained(m.last(aftermath)) {
		report(0, "%s is refreshed before its period has passed: %s", t, last)
	}
}
