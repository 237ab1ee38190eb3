package checker

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// trigger is a condition that is true, and must end the run within a bound.
type trigger struct {
	name  string
	bound time.Duration
}

// triggers returns the interlocks that must hold a Unit now, and completeWhen if it must complete the Unit.
func (m *moment) triggers(u *unit) (all []trigger) {
	if u.phase != active || !m.evaluates(u) {
		return nil
	}
	for _, i := range u.promised.interlocks {
		since := m.now.Add(-i.delay)
		armed := !i.whileRunning() || u.stayedIn(since, v1alpha1.UnitRunning)
		if armed && !i.bypasses.possible(instant(m.now)) && i.certain(history.Span{From: since, To: m.now}) {
			all = append(all, trigger{"interlock " + i.spec.Name, m.tripTime(i.condition)})
		}
	}
	if c := u.promised.completion; c != nil && m.mustComplete(u, c) {
		all = append(all, trigger{"completeWhen", m.tripTime(c)})
	}
	return all
}

// evaluates reports whether a working runtime has the conditions of a Unit. A planned move leaves no gap.
func (m *moment) evaluates(u *unit) bool {
	lost := happened(m.Disturbances, m.last(0), func(d history.Disturbance) bool {
		harmless := d.Kind == history.Deleted || d.Kind == history.Drained || d.Kind == history.NewerMessages
		return d.Kind == history.NodeLost || (d.Program == history.Runtime && !harmless)
	})
	overridden := m.editedWithUnlock(m.causesOf(m.now, aftermath))
	return u.promised.plain && !lost && !overridden
}

// tripTime returns the longest time in which the runtime does not know that a condition is true.
func (m *moment) tripTime(c *condition) time.Duration {
	period := c.tag.spec.Period.Duration
	bound := period + reactionTime
	if !m.readsWork(c, m.last(aftermath)) {
		// A value stays Good for three periods.
		required := c.tag.module
		bound += 3*period + required.faultTime() + required.requestTime() + required.lineTime() + m.connectionDelay(c.tag.device)
	}
	recently := m.last(aftermath)
	if m.disturbed(recently, history.Probe, history.Runtime) || m.drained(recently) || (!m.serverDown() && m.anyDisturbed(recently)) {
		bound += lossTime
	}
	return bound
}

func (m *moment) readsWork(c *condition, span history.Span) bool {
	return !m.lineFailed(c.tag.device, span) && !m.disturbed(span, history.Probe) && !m.rebound(c.tag.device)
}

// mustComplete reports whether completeWhen is true. Its delay counts only in Running, and only while the runtime measures it.
func (m *moment) mustComplete(u *unit, c *condition) bool {
	since := m.now.Add(-c.delay)
	measured := u.stayedIn(since, v1alpha1.UnitRunning) && m.readsWork(c, m.last(aftermath))
	return c.certain(history.Span{From: since, To: m.now}) && (c.delay == 0 || measured)
}

func conditionsEndRuns(m *moment, u *unit, report suspect) {
	if m.serverDown() {
		return
	}
	for _, t := range m.triggers(u) {
		report(t.bound, "%s runs, but %s is true", u, t.name)
	}
}

func conditionsEndRunsWithoutServer(m *moment, u *unit, report suspect) {
	// The runtime may have missed the desired state Running, and a deleted pod gets no standby runtime.
	if !m.serverDown() || m.disturbed(m.before(u.phaseBegan, 0), history.Server) || m.disturbed(m.last(aftermath), history.Runtime) {
		return
	}
	for _, cause := range m.triggers(u) {
		for _, t := range m.unheldOutputs(u) {
			bound := cause.bound + u.sequenceTime(v1alpha1.SequenceComplete, v1alpha1.SequenceHold) + t.module.writeTime()
			report(bound, "the server is away and %s is true, but %s does not get its safe value", cause.name, t)
		}
	}
}

func interlocksRefuseStarts(m *moment, u *unit, report suspect) {
	for n, state := range u.past[1:] {
		resets := state.Event == v1alpha1.UnitResetting && len(u.promised.sequences[v1alpha1.SequenceReset]) > 0
		if !m.recent(state.From) || (!resets && !isStart(u.past[n].Event, state.Event)) || !m.evaluates(u) || !m.steady(u, state.From) {
			continue
		}
		for _, i := range u.promised.interlocks {
			if m.rebound(i.tag.device) {
				// After an edit, the interlock reads another machine.
				continue
			}
			known := history.Span{From: m.causesOf(state.From, m.refusalTime(i, resets)).From, To: state.From}
			if !i.whileRunning() && !i.bypasses.possible(known) && i.certain(known) {
				report(0, "%s became %s, but interlock %s was tripped", u, state.Event, i.spec.Name)
			}
		}
	}
}

// refusalTime returns how long the comparison of an interlock must be true to refuse a command. For a start, "for" does not count.
func (m *moment) refusalTime(i interlock, resets bool) time.Duration {
	if resets {
		return i.delay + m.tripTime(i.condition)
	}
	return i.tag.module.requestTime()
}

// mayHaveTripped reports whether a condition of an interlock explains a hold. from is the state before it.
func (m *moment) mayHaveTripped(u *unit, from v1alpha1.UnitState, span history.Span) bool {
	name := from.Sequence()
	ran := name == "" || (name != v1alpha1.SequenceReset && m.firstMissing(u, name, len(u.promised.sequences[name]), m.now) < 0)
	return slices.ContainsFunc(u.promised.interlocks, func(i interlock) bool {
		// The permissive is checked again when a start begins.
		atOnce := *i.condition
		if !i.whileRunning() && m.justStarted(u) {
			atOnce.delay = 0
		}
		armed := history.Span{From: span.From, To: i.bypasses.certainSince(span.To)}
		return (ran || !i.whileRunning()) && !i.bypasses.certain(span) && atOnce.possible(armed)
	})
}

// justStarted reports whether a Unit that holds was started just before.
func (m *moment) justStarted(u *unit) bool {
	return m.causesOf(u.phaseBegan, minRequestTime).From.Before(u.past[u.lastBeforeHold()].From)
}

func completionsNeedConditions(m *moment, u *unit, report suspect) {
	if u.entered() != v1alpha1.UnitCompleting || !m.recent(u.phaseBegan) || !m.steady(u, u.runBegan) {
		return
	}
	c := u.promised.completion
	run := m.since(m.causesOf(u.runBegan, 0).From)
	delay := time.Duration(0)
	if m.anyDisturbed(m.last(aftermath)) {
		// A runtime that was unresponsive reports late.
		delay = m.now.Sub(run.From)
	}
	if c == nil || (!c.possible(m.causesOf(u.phaseBegan, delay)) && (m.readsWork(c, run) || !c.possible(run))) {
		report(0, "%s completes, but completeWhen is not true", u)
	}
}
