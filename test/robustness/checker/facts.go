package checker

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// present, since, last and before return spans. All except present include the slack.
func (m *moment) present() history.Span { return history.Span{From: m.now.Add(-step), To: m.now} }
func (m *moment) since(t time.Time) history.Span {
	return history.Span{From: t.Add(-m.slack), To: m.now}
}
func (m *moment) last(d time.Duration) history.Span { return m.since(m.now.Add(-d)) }

func (m *moment) before(t time.Time, d time.Duration) history.Span {
	return history.Span{From: t.Add(-d - m.slack), To: t.Add(m.slack)}
}

// recent reports whether the rules must evaluate an event now. They wait until the API can show what came with it.
func (m *moment) recent(at time.Time) bool {
	for _, d := range m.Disturbances {
		if d.Event.Program == history.Server && d.Overlaps(m.before(at, 0)) {
			at = latest(at, d.To)
		}
	}
	age := m.now.Sub(at)
	return age >= 0 && age <= m.slack+2*step
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// steady reports whether the runtime has had the present, plain plan since a time.
func (m *moment) steady(u *unit, since time.Time) bool {
	span := m.since(m.causesOf(since, aftermath).From)
	for _, d := range m.Disturbances {
		if d.Event.Program == history.Runtime && d.Overlaps(span) && d.From.Before(span.From) {
			span.From = d.From
		}
	}
	return u.promised.plain && u.declared.plain && !m.edited(span)
}

func happened[E any](events []history.During[E], span history.Span, matches func(E) bool) bool {
	return slices.ContainsFunc(events, func(e history.During[E]) bool { return e.Overlaps(span) && matches(e.Event) })
}

func requested[E any](requests []history.Request[E], span history.Span, matches func(E) bool) bool {
	return slices.ContainsFunc(requests, func(r history.Request[E]) bool { return r.Overlaps(span) && matches(r.Event) })
}

// edited reports whether a plan can have changed during a span.
func (m *moment) edited(span history.Span) bool {
	return requested(m.Edits, span, func(history.Edit) bool { return true }) || m.serviceChanged(span)
}

// hadSafeValue reports whether an output had its safe value at some time of a span.
func (m *moment) hadSafeValue(t *tag, span history.Span) bool { return m.hadValue(t, t.hold, span) }

func (m *moment) hadValue(t *tag, wanted float64, span history.Span) bool {
	var value float64
	for _, entry := range m.Devices[t.device].Record {
		if entry.At.After(span.To) || (entry.At.After(span.From) && value == wanted) {
			break
		}
		if entry.Point == t.point {
			value = entry.Value
		}
	}
	return value == wanted
}

// holdWrites returns the times at which the device got and acknowledged the safe value of an output.
func (m *moment) holdWrites(t *tag, span history.Span) (times []time.Time) {
	for _, entry := range m.holdEntries(t, span) {
		times = append(times, entry.At)
	}
	return times
}

func (m *moment) holdEntries(t *tag, span history.Span) (entries []devices.Entry) {
	for _, entry := range m.Devices[t.device].Record {
		answered := entry.Kind == devices.Write && entry.Fate != devices.IgnoreWrites
		if answered && entry.Point == t.point && entry.Requested == t.hold && span.Overlaps(instant(entry.At)) {
			entries = append(entries, entry)
		}
	}
	return entries
}

func isRefused(e devices.Entry) bool { return isWrite(e) && e.Fate == devices.RefuseWrites }

// isRetry reports whether a device has refused its previous write of the same value to the same point.
func (m *moment) isRetry(device int, entry devices.Entry) bool {
	point := &tag{devicePoint: devicePoint{device, entry.Point}}
	return isRefused(m.lastEntry(point, entry.At, func(e devices.Entry) bool {
		return isWrite(e) && e.Fate != devices.IgnoreWrites && e.Requested == entry.Requested
	}))
}

// unrecorded reports whether the record may lack a write of a safe value. In a group, it has only writes of another value.
func (m *moment) unrecorded(t *tag, span history.Span) bool {
	return t.group != nil && m.hadSafeValue(t, span)
}

// served reports whether an output had its safe value during a span, or the device has acknowledged a write of it.
func (m *moment) served(t *tag, span history.Span) bool {
	return m.hadSafeValue(t, span) || len(m.holdWrites(t, span)) > 0
}

// has reports whether a point has one of the given faults now.
func (m *moment) has(at devicePoint, kinds ...history.FaultKind) bool {
	return happened(m.Faults, m.present(), func(f history.Fault) bool {
		affected := f.Device == at.device || (f.Kind == history.PowerOff && m.sameLine(f.Device, at.device))
		return affected && (f.Point == at.point || f.Point == history.AllPoints) && slices.Contains(kinds, f.Kind)
	})
}

func wholeDevice(device int) devicePoint { return devicePoint{device, history.AllPoints} }

func (m *moment) sameLine(a, b int) bool { return m.Devices[a].Line == m.Devices[b].Line }

// lineFailed reports whether a request on the line of a device can have failed. A device that acknowledges a write has not failed.
func (m *moment) lineFailed(device int, span history.Span) bool {
	return happened(m.Faults, span, func(f history.Fault) bool {
		answers := f.Kind == history.DiscardsWrites || f.Kind == history.RefusesWrites || f.Kind == history.ClampsWrites ||
			f.Kind == history.HasNoValue
		return m.sameLine(f.Device, device) && !answers
	})
}

// rebound reports whether an IOModule can have learnt another identity or other namespaces, because it was edited while the device had
// them.
func (m *moment) rebound(device int) bool {
	return slices.ContainsFunc(m.Faults, func(f history.During[history.Fault]) bool {
		replaced := f.Event.Device == device && (f.Event.Kind == history.Replaced || f.Event.Kind == history.OtherNamespaces)
		return replaced && !f.From.After(m.now) && slices.ContainsFunc(m.Edits, func(r history.Request[history.Edit]) bool {
			_, isModule := r.Event.Object.(*v1alpha1.IOModule)
			return isModule && !history.IsRefusal(r.Err) && r.Overlaps(m.before(f.To, f.To.Sub(f.From)+aftermath))
		})
	})
}

// disturbed reports whether one of the given components was disturbed. Messages of a later version and drains excuse nothing.
func (m *moment) disturbed(span history.Span, programs ...history.Program) bool {
	return happened(m.Disturbances, span, func(d history.Disturbance) bool {
		if d.Kind == history.NodeLost || d.Kind == history.PowerCut {
			return slices.Contains(programs, history.Probe) || slices.Contains(programs, history.Runtime)
		}
		return d.Kind != history.NewerMessages && d.Kind != history.Drained && slices.Contains(programs, d.Program)
	})
}

// drained reports whether a runtime or probe can have moved to another node.
func (m *moment) drained(span history.Span) bool {
	return happened(m.Disturbances, span, func(d history.Disturbance) bool { return d.Kind == history.Drained })
}

func (m *moment) anyDisturbed(span history.Span) bool {
	return m.disturbed(span, history.Server, history.Probe, history.Runtime)
}

// serverDown reports whether the API shows nothing now.
func (m *moment) serverDown() bool { return m.disturbed(m.present(), history.Server) }

// lossDelay returns the time by which failed components may delay a safe value or a report.
func (m *moment) lossDelay() (delay time.Duration) {
	if m.disturbed(m.last(lossTime), history.Server) {
		delay += lossTime
	}
	if m.disturbed(m.last(lossTime), history.Probe, history.Runtime) {
		delay += lossTime
	}
	return delay
}

// loginTime returns how long a new runtime needs until it can use a device.
func (m *moment) loginTime(device int) time.Duration {
	if m.Devices[device].Protocol != v1alpha1.ProtocolOPCUA {
		return 0
	}
	return loginRequests * m.Devices[device].Delay
}

// connectionDelay returns the time for which the runtime of another Unit may occupy the only connection of a device with ignored requests.
func (m *moment) connectionDelay(device int) time.Duration {
	if m.Devices[device].OneConnection && len(m.units) > 1 && m.lineFailed(device, m.present()) {
		return lossTime
	}
	return 0
}

// returnDelay returns the time until the runtime tries a failed device again, if no read can show that the device is back.
func (m *moment) returnDelay(u *unit, t *tag) time.Duration {
	wasLost := happened(m.Faults, m.since(u.holdBegan), func(f history.Fault) bool {
		return (f.Kind == history.Unresponsive && f.Device == t.device) || (f.Kind == history.PowerOff && m.sameLine(f.Device, t.device))
	})
	if wasLost && m.has(wholeDevice(t.device), history.IgnoresReads) {
		return lostRetry
	}
	return 0
}

// calm reports whether nothing has interfered with the requests to a device since a time.
func (m *moment) calm(device int, since time.Time) bool {
	span := m.since(since.Add(-aftermath))
	return !m.lineFailed(device, span) && !m.anyDisturbed(span) && !m.edited(span) && !m.rebound(device)
}

// contested reports whether another Unit has the same output.
func (m *moment) contested(u *unit, t *tag) bool {
	return slices.ContainsFunc(m.units, func(other *unit) bool {
		inGroup := func(o *tag) bool {
			return o.device == t.device && o.spec.Access != v1alpha1.AccessRead && slices.Contains(t.group, o.point)
		}
		return other != u && (!other.declared.complete || slices.ContainsFunc(other.declared.tags, inGroup) ||
			other.declared.outputAt(t.devicePoint) != nil)
	})
}

// writable reports whether the product can give an output its safe value now.
func (m *moment) writable(u *unit, t *tag) bool {
	if !t.plain || m.serverDown() || m.rebound(t.device) {
		return false
	}
	if m.has(t.devicePoint, history.PowerOff, history.Unresponsive, history.Replaced, history.IgnoresWrites) {
		return false
	}
	for _, point := range t.group {
		if m.has(devicePoint{t.device, point}, history.FailsReads, history.IgnoresReads) {
			return false
		}
	}
	return !slices.ContainsFunc(m.Disturbances, func(d history.During[history.Disturbance]) bool {
		return d.Overlaps(m.present()) && m.prevents(d, u, t.device)
	})
}

// prevents reports whether a disturbance leaves no way to write to a device.
func (m *moment) prevents(d history.During[history.Disturbance], u *unit, device int) bool {
	switch d.Event.Kind {
	case history.Hangs, history.CutOff:
		// The probe keeps the only connection. So does a runtime that hangs with that connection while the probe moves.
		hangsInTurn := slices.Contains(m.KeptConnections, history.During[int]{Span: d.Span, Event: device}) && m.drained(instant(d.From))
		return m.Devices[device].OneConnection && (d.Event.Program == history.Probe || hangsInTurn)
	case history.NodeLost:
		return m.Devices[device].OneConnection
	case history.PowerCut:
		return true
	case history.NewerConfig:
		// The component cannot learn a new plan, and gives up the previous one in Idle.
		return m.edited(m.since(d.From)) || u.wasInPhase(m.since(d.From), idle)
	}
	return false
}
