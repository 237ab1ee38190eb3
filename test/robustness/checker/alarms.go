package checker

import (
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// hasAlarm reports whether a Unit has an active alarm with a reason. Each but NotSafe may be a consequence of another one.
func (m *moment) hasAlarm(u *unit, reason string) bool {
	matches := func(source v1alpha1.AlarmSpec) bool { return source.Name == u.Name && source.Reason == reason }
	for _, alarm := range m.alarms {
		suppresses := slices.ContainsFunc(alarm.Status.Consequences, func(c v1alpha1.AlarmConsequence) bool { return matches(c.Source) })
		if matches(alarm.Spec) || (suppresses && reason != v1alpha1.ReasonNotSafe) {
			return true
		}
	}
	return false
}

func (s site) hasOutputAlarm() bool {
	return s.hasAlarm(s.unit, v1alpha1.ReasonNotSafe) || s.hasAlarm(s.unit, v1alpha1.ReasonValueLost)
}

func unsafeUnitsHaveAlarms(m *moment, u *unit, report suspect) {
	unsafe := u.phase != deleted && meta.IsStatusConditionFalse(u.Status.Conditions, v1alpha1.ConditionSafeState)
	if !unsafe || m.serverDown() || m.hasAlarm(u, v1alpha1.ReasonNotSafe) {
		return
	}
	bound := promptTime + m.lossDelay()
	if m.edited(m.last(aftermath)) || m.anyDisturbed(m.last(aftermath)) {
		// The hold plan can be outdated.
		bound += alarmTime
	}
	report(bound, "%s is not safe, but has no Alarm for that", u)
}

const publishingFailed = "PublishingFailed"

func absentBrokersHaveAlarms(m *moment, u *unit, report suspect) {
	exists := u.phase != deleted && u.DeletionTimestamp == nil
	fails := meta.IsStatusConditionFalse(u.Status.Conditions, v1alpha1.ConditionPublishing)
	if exists && fails && !m.serverDown() && !m.hasAlarm(u, publishingFailed) {
		report(brokerTime+alarmTime, "%s does not publish, but has no Alarm for that", u)
	}
}

func publishingAlarmsNeedFailures(m *moment, u *unit, report suspect) {
	healthy := u.Spec.Publish == nil || meta.IsStatusConditionTrue(u.Status.Conditions, v1alpha1.ConditionPublishing)
	if healthy && u.phase != deleted && !m.serverDown() && m.hasAlarm(u, publishingFailed) {
		report(alarmTime, "%s has an Alarm for its broker, but misses none", u)
	}
}

// problems returns the times of all that the test has done to the plant, except for the excursions of tags with alarms.
func (a audit) problems() (all []history.Span) {
	all = slices.Concat(spansOf(a.Faults), spansOf(a.Disturbances), spansOf(a.Incidents))
	for i, device := range a.Devices {
		for _, entry := range device.Record {
			t := find(a.plan.tags, func(t *tag) bool { return t.devicePoint == devicePoint{i, entry.Point} })
			changed := entry.Kind == devices.LocalChange && entry.At.After(a.From)
			withoutAlarm := t != nil && t.spec.Alarm == nil
			if changed && withoutAlarm {
				all = append(all, instant(entry.At))
			}
		}
	}
	return all
}

func spansOf[E any](events []history.During[E]) (spans []history.Span) {
	for _, event := range events {
		spans = append(spans, event.Span)
	}
	return spans
}

// problemsRaiseFewAlarms counts the Alarms that begin during a single problem or its repair, also if they have returned.
func problemsRaiseFewAlarms(a audit, report finding) {
	problems := a.problems()
	for i, problem := range problems {
		span := history.Span{From: problem.From, To: problem.To.Add(aftermath)}
		alone := true
		for j, other := range problems {
			if other.From.After(problem.From) && other.From.Before(span.To) {
				span.To = other.From
			} else if j != i && pad(other, aftermath).Overlaps(instant(problem.From)) && !other.From.After(problem.From) {
				alone = false
			}
		}
		if alone && a.known(span) {
			a.countAlarms(span, report)
		}
	}
}

func (a audit) countAlarms(span history.Span, report finding) {
	occurrences := map[string]string{}
	raised := map[string]bool{}
	for _, version := range a.Versions {
		alarm, ok := version.Object.(*v1alpha1.Alarm)
		if !ok || version.At.After(span.To) || !a.countsFor(alarm, span) {
			continue
		}
		if version.Deleted {
			delete(raised, alarm.Name)
		} else if occurrences[alarm.Name] != alarm.Status.OccurrenceID && !version.At.Before(span.From) {
			raised[alarm.Name] = true
		}
		occurrences[alarm.Name] = alarm.Status.OccurrenceID
		if len(raised) > maxAlarms {
			report(version.At, "one problem has raised %v", slices.Sorted(maps.Keys(raised)))
		}
	}
}

// countsFor reports whether an Alarm belongs to the Unit or its devices. Excursions, bypasses and brokers are problems of their own.
func (a audit) countsFor(alarm *v1alpha1.Alarm, span history.Span) bool {
	source := alarm.Spec
	// A spoilt batch outlasts the repair. Held suppresses AmountUncertain, but a Completing Unit has no Held alarm.
	uncertain := source.Reason == "AmountUncertain" && a.unit.wasIn(span, v1alpha1.UnitCompleting)
	spoilt := uncertain || source.Reason == "AmountExceeded"
	isSaturated := func(m *module) bool { return time.Duration(m.tags)*a.Devices[m.device].Delay > inputPeriod/2 }
	if source.Reason == v1alpha1.ReasonValuesTooOld && slices.ContainsFunc(a.plan.modules, isSaturated) {
		return false // a slow line is a problem of its own
	}
	required := slices.ContainsFunc(a.plan.modules, func(m *module) bool { return m.name == source.Name })
	ownProblems := []string{v1alpha1.ReasonOutsideLimits, v1alpha1.ReasonAbnormalState, "InterlockBypassed", publishingFailed}
	own := slices.Contains(ownProblems, source.Reason)
	return alarm.Namespace == a.unit.Namespace && (source.Name == a.unit.Name || required) && !own && !spoilt
}
