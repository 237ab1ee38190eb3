package checker

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// audit is the whole history of one Unit. Its rules know only the plan that the Unit had at the beginning.
type audit struct {
	*moment
	unit *unit
	plan *plan
	// records has the Unit's records, in the order of their times.
	records []v1alpha1.JournalRecord
	// altered is true while an object differs from its version at the beginning.
	altered []history.During[bool]
	// horizon is the time up to which the journal must be complete.
	horizon time.Time
}

// finding reports a broken promise.
type finding func(at time.Time, format string, args ...any)

type auditRule struct {
	name  string
	check func(audit, finding)
}

func auditRules() []auditRule {
	return []auditRule{
		{"Recorded/missing", changesAreRecorded},
		{"Recorded/invented", recordsNeedChanges},
		{"Recorded/twice", recordsComeOnce},
		{"Recorded/writes", writesAreRecorded},
		{"Recorded/held", safeValuesAreRecorded},
		{"Recorded/tripped", holdsFollowTheirTrips},
		{"Recorded/first", firstCausesAreRight},
		{"Recorded/gap", gapsNeedLosses},
		{"Quiet/flood", problemsRaiseFewAlarms},
	}
}

// audit returns the first violation of each rule for the whole history. The replay must have ended.
func (m *moment) audit() (violations []Violation) {
	a := audit{moment: m, altered: m.alterations(), horizon: m.To.Add(-deliveryTime)}
	a.horizon = m.widen(history.Span{From: a.horizon, To: m.To}, deliveryTime).From
	violations = a.checkOverrides()
	for _, u := range m.units {
		first := find(u.plans, func(p history.During[*plan]) bool { return p.Overlaps(instant(m.From)) })
		if first.Event == nil {
			continue
		}
		a.unit = u
		a.plan = first.Event
		a.records = slices.DeleteFunc(slices.Clone(m.Journal), func(r v1alpha1.JournalRecord) bool { return r.Unit != u.Name })
		slices.SortStableFunc(a.records, func(x, y v1alpha1.JournalRecord) int { return x.OccurredAt.Compare(y.OccurredAt.Time) })
		for _, r := range auditRules() {
			r.check(a, func(at time.Time, format string, args ...any) {
				if !slices.ContainsFunc(violations, func(v Violation) bool { return v.Rule == r.name }) {
					text := fmt.Sprintf("%s at %.3f s: %s", u, at.Sub(m.From).Seconds(), fmt.Sprintf(format, args...))
					settled := m.widen(pad(instant(at), aftermath), aftermath).To
					violations = append(violations, Violation{At: settled, Rule: r.name, Message: text})
				}
			})
		}
	}
	return violations
}

func instant(at time.Time) history.Span { return history.Span{From: at, To: at} }

func pad(span history.Span, d time.Duration) history.Span {
	return history.Span{From: span.From.Add(-d), To: span.To.Add(d)}
}

// spanOf returns the time of a record, with its repeats or its length.
func spanOf(r v1alpha1.JournalRecord) history.Span {
	if r.Until == nil {
		return instant(r.OccurredAt.Time)
	}
	return history.Span{From: r.OccurredAt.Time, To: r.Until.Time}
}

// widen extends a span until it includes, with a margin, each disturbance that it meets. Drains and new messages harm nothing.
func (m *moment) widen(span history.Span, margin time.Duration) history.Span {
	for range m.Disturbances {
		for _, d := range m.Disturbances {
			harmless := d.Event.Kind == history.Drained || d.Event.Kind == history.NewerMessages
			if padded := pad(d.Span, margin); d.Overlaps(span) && !harmless {
				span.To = latest(span.To, padded.To)
				if padded.From.Before(span.From) {
					span.From = padded.From
				}
			}
		}
	}
	return span
}

// alterations returns whether an object differed from its version at the beginning, for all times. A new Unit is never the same.
func (m *moment) alterations() (altered []history.During[bool]) {
	original := map[string]history.Object{}
	differing := map[string]bool{}
	specOf := func(object history.Object) any { return reflect.ValueOf(object).Elem().FieldByName("Spec").Interface() }
	for _, version := range m.Versions {
		kind := history.KindOf(version.Object)
		name := history.NameOf(version.Object)
		if !version.At.After(m.From) || kind == "Alarm" {
			original[name] = version.Object
			continue
		}
		same := version.Deleted
		if first := original[name]; first != nil {
			replaced := kind == "Unit" && first.GetUID() != version.Object.GetUID()
			same = !version.Deleted && !replaced && reflect.DeepEqual(specOf(first), specOf(version.Object))
		}
		if differing[name] = true; same {
			delete(differing, name)
		}
		altered = follow(altered, len(differing) > 0, version.At)
	}
	return follow(altered, false, m.To.Add(time.Hour))
}

// known reports whether the runtime had the plan of the beginning during a span, and the journal must have its events.
func (a audit) known(span history.Span) bool {
	// A component that is disturbed learns of an edit later.
	wide := a.widen(history.Span{From: span.From.Add(-aftermath), To: span.To}, configTime)
	unreadable := happened(a.Disturbances, pad(span, configTime), func(d history.Disturbance) bool { return d.Kind == history.NewerConfig })
	altered := happened(a.altered, wide, func(is bool) bool { return is })
	serviced := slices.ContainsFunc(a.plan.modules, func(required *module) bool { return required.outOfService.possible(wide) })
	return span.To.Before(a.horizon) && !unreadable && !a.edited(wide) && !altered && !serviced
}

// readable reports whether a runtime can have read a tag during a span. A failed runtime is no excuse: it needs a gap.
func (a audit) readable(t *tag, span history.Span) bool {
	recently := history.Span{From: span.From.Add(-aftermath), To: span.To}
	dead := happened(a.Faults, recently, func(f history.Fault) bool { return f.Kind == history.HasNoValue && f.Device == t.device })
	// Only the server replaces the probe of shared devices.
	probeLost := a.disturbed(a.causesOf(span.From, aftermath), history.Probe) || a.disturbed(span, history.Probe)
	// A drain moves their probe only while the Unit is Held or at rest.
	mayMove := a.unit.wasIn(span, v1alpha1.UnitHeld, v1alpha1.UnitIdle, v1alpha1.UnitComplete, v1alpha1.UnitStopped, v1alpha1.UnitAborted)
	probeLost = probeLost || (mayMove && a.drained(recently))
	return a.known(span) && !a.lineFailed(t.device, recently) && !dead && !a.rebound(t.device) && (!a.isShared(t) || !probeLost)
}

// isShared reports whether the device of a tag is reached through the probe.
func (a audit) isShared(t *tag) bool {
	return a.Devices[t.device].OneConnection || t.module.neighbours > 0
}

// inGap reports whether a gap of the Unit meets a span. A gap of the server excuses no event of a runtime.
func (a audit) inGap(span history.Span) bool {
	return slices.ContainsFunc(a.records, func(r v1alpha1.JournalRecord) bool {
		return r.Type == v1alpha1.RecordGap && spanOf(r).Overlaps(span)
	})
}

// selected returns the Unit's records with a type, a subject and one of the given actions.
func (a audit) selected(kind v1alpha1.RecordType, subject string, actions ...string) []v1alpha1.JournalRecord {
	return slices.DeleteFunc(slices.Clone(a.records), func(r v1alpha1.JournalRecord) bool {
		return r.Type != kind || r.Subject != subject || !slices.Contains(actions, r.Action)
	})
}

func (a audit) hasRecord(kind v1alpha1.RecordType, subject, action string, span history.Span) bool {
	return slices.ContainsFunc(a.selected(kind, subject, action), func(r v1alpha1.JournalRecord) bool { return span.Overlaps(spanOf(r)) })
}

// gapsNeedLosses prevents a product from keeping the other rules with gaps.
func gapsNeedLosses(a audit, report finding) {
	for _, r := range a.records {
		gap := spanOf(r)
		// A deleted runtime that has stopped the equipment can end a moment before the switchover. The gap begins earlier if the
		// record of its safe values is not stored yet.
		short := gap.To.Sub(gap.From) < gatherTime+recordTime
		if short && a.disturbed(pad(gap, aftermath), history.Runtime) && a.unit.wasInPhase(gap, holding) {
			continue
		}
		for at := latest(gap.From, a.From); r.Type == v1alpha1.RecordGap && !at.After(gap.To); at = at.Add(time.Second) {
			if a.known(pad(instant(at), a.slack)) && !a.mayBeUnobserved(at) {
				report(at, "this time is in a gap, but no runtime was lost")
			}
		}
	}
}

// mayBeUnobserved reports whether a runtime was lost near a time. It also loses the events that waited for the server.
func (a audit) mayBeUnobserved(at time.Time) bool {
	return slices.ContainsFunc(a.Disturbances, func(d history.During[history.Disturbance]) bool {
		own := d.Event.Program == history.Runtime && d.Event.Unit == a.unit.Name && d.Event.Kind != history.NewerMessages
		wholeNode := slices.Contains([]history.DisturbanceKind{history.NodeLost, history.PowerCut, history.Drained}, d.Event.Kind)
		// A planned move needs the server, and a standby runtime that works. An idle Unit gets none.
		near := pad(d.Span, aftermath)
		moves := d.Event.Kind == history.Deleted || d.Event.Kind == history.Drained
		planned := moves && !a.unit.wasIn(pad(d.Span, a.slack), v1alpha1.UnitIdle)
		if (!own && !wholeNode) || (planned && count(a.Faults, near) == 0 && !a.hasOtherLoss(d, near)) {
			return false
		}
		lost := a.widen(history.Span{From: d.From.Add(-leaseTime - a.slack), To: near.To}, leaseTime+a.slack)
		if a.disturbed(lost, history.Server) {
			// Only the journal knows when the runtime has worked, and only the server replaces it.
			// The last stored event can be an alarm that began a moment before the others.
			lost = history.Span{From: a.lastRecord(lost.From, isEvent).Add(-a.slack), To: lost.To.Add(aftermath)}
		}
		return lost.Overlaps(instant(at))
	})
}

// lastRecord returns the time of the last matching record before a time, or zero.
func (a audit) lastRecord(before time.Time, matches func(v1alpha1.JournalRecord) bool) (last time.Time) {
	for _, r := range a.records {
		if matches(r) && r.OccurredAt.Time.Before(before) {
			last = r.OccurredAt.Time
		}
	}
	return last
}

// isEvent reports whether only runtimes make records of this type.
func isEvent(r v1alpha1.JournalRecord) bool {
	return r.Type == v1alpha1.RecordInterlock || r.Type == v1alpha1.RecordStep || r.Type == v1alpha1.RecordStop
}

func (a audit) hasOtherLoss(d history.During[history.Disturbance], span history.Span) bool {
	return happened(a.Disturbances, span, func(other history.Disturbance) bool { return other != d.Event && other.Kind != history.Drained })
}
