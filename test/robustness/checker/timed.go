package checker

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// The other rules believe the overrides that the API shows. These rules compare them with the requests and the journal.

// checkOverrides returns the first violation of each rule.
func (a audit) checkOverrides() (violations []Violation) {
	for _, r := range []auditRule{
		{"Timed/begun", overridesNeedRequests},
		{"Timed/obeyed", requestsAreObeyed},
		{"Timed/kept", overridesLast},
		{"Timed/edited", editsEndBypasses},
		{"Recorded/override", overridesAreRecorded},
	} {
		r.check(a, func(at time.Time, format string, args ...any) {
			if !slices.ContainsFunc(violations, func(v Violation) bool { return v.Rule == r.name }) {
				violations = append(violations, Violation{At: at.Add(deliveryTime), Rule: r.name, Message: fmt.Sprintf(format, args...)})
			}
		})
	}
	return violations
}

// subject returns the subject of its records.
func (o *override) subject() string { return strings.TrimSpace(string(o.Type) + " " + o.Subject) }

func (o *override) String() string { return o.subject() + " of " + history.NameOf(o.first.Object) }

// concerns reports whether a request names an override. The test never ends the administrator's unlocks.
func (o *override) concerns(r history.Request[history.Override]) bool {
	name := r.Event.Unit
	if r.Event.Module != "" {
		name = r.Event.Module
	}
	subject := r.Event.Subject
	if subject == "" && o.Type == v1alpha1.OverrideUnlock {
		subject = o.Actor
	}
	return o.Type == r.Event.Type && o.Subject == subject && o.first.Object.GetName() == name && !history.IsRefusal(r.Err)
}

// answers reports whether an override has the times that a request asks for. The API has whole seconds.
func (o *override) answers(r history.Request[history.Override]) bool {
	return o.concerns(r) && r.Event.For > 0 && pad(r.Span, time.Second).Overlaps(instant(o.Until.Add(-r.Event.For)))
}

func overridesNeedRequests(a audit, report finding) {
	for _, o := range a.overrides {
		asks := func(r history.Request[history.Override]) bool {
			return o.answers(r) && r.Overlaps(a.causesOf(o.first.At, 0))
		}
		if !slices.ContainsFunc(a.Overrides, asks) {
			report(o.first.At, "no request has asked for %s until %s", o, o.Until.Sub(a.From))
		}
	}
}

func requestsAreObeyed(a audit, report finding) {
	for _, r := range a.Overrides {
		due := pad(r.Span, a.slack)
		if r.Err != nil || due.To.After(a.To) || a.disturbed(due, history.Server) {
			continue
		}
		begun := func(o *override) bool { return o.answers(r) }
		stays := func(o *override) bool {
			return o.concerns(r) && a.inNamespaceOf(r.Event.Unit, o) && o.first.At.Before(r.From) && o.end().After(due.To)
		}
		if (r.Event.For > 0 && !slices.ContainsFunc(a.overrides, begun)) || (r.Event.For == 0 && slices.ContainsFunc(a.overrides, stays)) {
			report(r.To, "this request has no effect: %s", r.Event)
		}
	}
}

// inNamespaceOf is needed because the IOModules of two namespaces have the same names.
func (a audit) inNamespaceOf(name string, o *override) bool {
	return slices.ContainsFunc(a.units, func(u *unit) bool { return u.Name == name && u.Namespace == o.first.Object.GetNamespace() })
}

// overridesLast finds an override that an apply, an edit of something else or a restart has ended.
func overridesLast(a audit, report finding) {
	for _, o := range a.overrides {
		if !o.gone() || !o.next.At.Before(o.Until.Time) || o.successor != nil {
			continue
		}
		deleted := o.next.Deleted || o.next.Object.GetUID() != o.first.Object.GetUID()
		ends := func(r history.Request[history.Override]) bool {
			return o.concerns(r) && r.Event.For == 0 && r.Overlaps(a.causesOf(o.next.At, 0))
		}
		if !deleted && !o.editedIn(o.next) && !slices.ContainsFunc(a.Overrides, ends) {
			report(o.next.At, "%s ends early without a cause", o)
		}
	}
}

func editsEndBypasses(a audit, report finding) {
	for _, o := range a.overrides {
		if o.editedIn(o.last) && o.last.At.Before(o.Until.Time) {
			report(o.last.At, "%s outlasts an edit of its interlock", o)
		}
	}
}

// editedIn reports whether a version lacks the interlock for which a bypass has begun.
func (o *override) editedIn(version history.Version) bool {
	if o.Type != v1alpha1.OverrideBypass {
		return false
	}
	first := find(o.first.Object.(*v1alpha1.Unit).Spec.Interlocks, func(i v1alpha1.Interlock) bool { return i.Name == o.Subject })
	same := func(i v1alpha1.Interlock) bool { return reflect.DeepEqual(first, i) }
	return !slices.ContainsFunc(version.Object.(*v1alpha1.Unit).Spec.Interlocks, same)
}

// overridesAreRecorded counts the records of each interlock, user and device. A replacement has only a Began.
func overridesAreRecorded(a audit, report finding) {
	for _, o := range a.overrides {
		var begins, ends []history.Span
		for _, same := range a.overridesOf(o.first.Object, o.Type, o.Subject) {
			begins = append(begins, history.Span{From: same.StartedAt.Time, To: same.first.At})
			if same.successor == nil && same.gone() {
				ends = append(ends, history.Span{From: same.end(), To: same.next.At})
			}
		}
		a.countRecords(o, v1alpha1.ActionBegan, begins, report)
		a.countRecords(o, v1alpha1.ActionEnded, ends, report)
		if due := a.widen(history.Span{From: o.Until.Time, To: o.Until.Add(deliveryTime)}, deliveryTime); due.To.Before(a.To) && !o.gone() {
			report(due.To, "%s has expired, but does not end", o)
		}
	}
}

// countRecords gets the spans in which the server has stored the changes.
func (a audit) countRecords(o *override, action string, changes []history.Span, report finding) {
	var certain int
	for _, change := range changes {
		// Only the server makes these records, so it may lose one if it is killed just then.
		lost := slices.ContainsFunc(a.Disturbances, func(d history.During[history.Disturbance]) bool {
			return d.Event.Program == history.Server && d.Event.Kind == history.Killed && pad(change, a.slack).Overlaps(instant(d.From))
		})
		if change.To.Before(a.horizon) && !lost {
			certain++
		}
	}
	// The record of a device is repeated for each Unit that uses it then.
	times := map[time.Time]bool{}
	var found int
	byUnit := map[string]int{}
	for _, r := range a.Journal {
		isSame := r.Type == v1alpha1.RecordOverride && r.Namespace == o.first.Object.GetNamespace() && r.Subject == o.subject()
		if isSame && r.Object.Name == o.first.Object.GetName() && r.Action == action && r.OccurredAt.Time.Before(a.horizon.Add(a.slack)) {
			times[r.OccurredAt.Time] = true
			byUnit[r.Unit]++
			found = max(len(times), byUnit[r.Unit], found)
		}
	}
	if found < certain || found > len(changes) {
		report(a.To, "%s needs %d records %s, but the journal has %d", o, len(changes), action, found)
	}
}
