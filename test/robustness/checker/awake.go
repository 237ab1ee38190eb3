package checker

import (
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// supervised returns the devices whose failure must hold a Unit now.
func (m *moment) supervised(u *unit) []*module {
	if u.phase != active {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(u.promised.modules), func(required *module) bool {
		overridden := slices.ContainsFunc(u.Status.Overridden, func(o v1alpha1.OverriddenObject) bool { return o.Name == required.name })
		excused := overridden || m.mayBeOutOfService(required)
		promised := required.holds && required.plain
		return excused || !promised
	})
}

// holdTime returns the longest time from the first failed request to the hold.
func (m *moment) holdTime(required *module) time.Duration {
	bound := required.faultTime()
	// The fault time restarts in a probe that has moved. That delays the hold only if the runtime fails too.
	movedDuringFailure := m.drained(m.last(bound)) && m.disturbed(m.last(0), history.Runtime)
	if m.disturbed(m.last(0), history.Probe) || movedDuringFailure {
		bound += probeLossTime
	}
	return bound
}

// unwatched reports whether a Unit may lack the server or a working runtime.
func (m *moment) unwatched(u *unit) bool {
	return m.serverDown() || m.disturbed(m.last(0), history.Runtime) || !u.promised.plain
}

func lostDevicesHold(m *moment, u *unit, report suspect) {
	if m.serverDown() || (m.unwatched(u) && m.disturbed(m.last(0), history.Probe)) {
		return
	}
	for _, required := range m.supervised(u) {
		if m.has(wholeDevice(required.device), history.PowerOff, history.Unresponsive) {
			report(m.holdTime(required), "%s runs, but %s is lost", u, required.name)
		}
	}
}

func runtimesHoldWithoutServer(m *moment, u *unit, report suspect) {
	if !m.serverDown() || !u.promised.plain || m.disturbed(m.last(aftermath), history.Probe, history.Runtime) {
		return
	}
	for _, required := range m.supervised(u) {
		if !m.has(wholeDevice(required.device), history.PowerOff, history.Unresponsive) {
			continue
		}
		for _, t := range m.unheldOutputs(u) {
			steps := u.sequenceTime(v1alpha1.SequenceComplete, v1alpha1.SequenceHold)
			bound := max(contactTimeout, required.faultTime()) + steps + t.module.writeTime()
			report(bound, "the server is away and %s is lost, but %s does not get its safe value", required.name, t)
		}
	}
}

// unheldOutputs returns the outputs of an active Unit that work, and have not got their safe values since its start.
func (m *moment) unheldOutputs(u *unit) []*tag {
	run := history.Span{From: u.phaseBegan, To: m.now}
	return slices.DeleteFunc(slices.Clone(u.promised.outputs), func(t *tag) bool {
		return m.lineFailed(t.device, m.present()) || m.rebound(t.device) || len(m.holdWrites(t, run)) > 0 || m.unrecorded(t, run)
	})
}

func unreadableDevicesHold(m *moment, u *unit, report suspect) {
	for _, required := range m.supervised(u) {
		var periods []time.Duration
		// Each group of ignored reads takes its own timeout.
		ignoredGroups := map[string]bool{}
		allFail := true
		for _, t := range u.declared.tags {
			if t.module.name == required.name && t.readable() {
				periods = append(periods, t.spec.Period.Duration)
				if m.has(t.devicePoint, history.IgnoresReads) {
					ignoredGroups[fmt.Sprint(t.spec.Period.Duration, slices.Contains(u.declared.outputs, t))] = true
				}
				allFail = allFail && m.has(t.devicePoint, history.FailsReads, history.IgnoresReads)
			}
		}
		if allFail && len(periods) > 0 && !m.unwatched(u) {
			reads := time.Duration(max(len(ignoredGroups), 1)) * required.requestTime()
			bound := slices.Min(periods) + reads + m.holdTime(required) + m.connectionDelay(required.device)
			report(bound, "%s runs, but no tag of %s can be read", u, required.name)
		}
	}
}

func replacedDevicesHold(m *moment, u *unit, report suspect) {
	for _, required := range m.supervised(u) {
		if m.has(wholeDevice(required.device), history.Replaced) && !m.rebound(required.device) && !m.unwatched(u) {
			report(identityPeriod+m.holdTime(required), "%s runs, but %s is another product", u, required.name)
		}
	}
}
