package checker

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// override is one entry of status.timedOverrides, with its whole life.
type override struct {
	v1alpha1.TimedOverride
	// first is the first version with the entry. next is the first one without it, and has no object if the entry stays.
	first, next history.Version
	// last is the last version with the entry.
	last history.Version
	// successor has replaced it, or is nil.
	successor *override
	// possible and certain are the times in which a runtime may and must honour it.
	possible, certain history.Span
}

func (o *override) gone() bool { return o.next.Object != nil }

// end returns the time at which it has expired or has left the status.
func (o *override) end() time.Time {
	if o.gone() {
		return earliest(o.next.At, o.Until.Time)
	}
	return o.Until.Time
}

func earliest(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func timedOverrides(version history.Version) []v1alpha1.TimedOverride {
	if version.Deleted {
		return nil
	}
	switch object := version.Object.(type) {
	case *v1alpha1.Unit:
		return object.Status.TimedOverrides
	case *v1alpha1.IOModule:
		return object.Status.TimedOverrides
	}
	return nil
}

// findOverrides returns all overrides that the API has shown, oldest first.
func (m *moment) findOverrides() (all []*override) {
	open := map[string][]*override{}
	for _, version := range m.Versions {
		name := history.NameOf(version.Object)
		before := open[name]
		open[name] = nil
		for _, entry := range timedOverrides(version) {
			o := find(before, func(o *override) bool { return o.Type == entry.Type && o.Subject == entry.Subject })
			if o == nil || !o.Until.Equal(&entry.Until) {
				added := &override{TimedOverride: entry, first: version}
				if o != nil && entry.StartedAt.Before(&o.Until) {
					o.successor = added
				}
				all = append(all, added)
				o = added
			}
			o.last = version
			open[name] = append(open[name], o)
		}
		for _, o := range before {
			if !slices.Contains(open[name], o) {
				o.next = version
			}
		}
	}
	for _, o := range slices.Backward(all) {
		m.setSpans(o)
	}
	return all
}

// setSpans needs the spans of the successor. A runtime learns of a request later, but of an expiry never late.
func (m *moment) setSpans(o *override) {
	learnt := func(at time.Time) time.Time {
		return m.widen(history.Span{From: at, To: at.Add(configTime)}, configTime).To
	}
	o.possible = history.Span{From: m.causesOf(o.first.At, 0).From, To: o.Until.Time}
	o.certain = history.Span{From: learnt(o.first.At), To: o.Until.Time}
	if !o.gone() {
		return
	}
	o.possible.To = earliest(o.possible.To, learnt(o.next.At))
	if o.successor != nil {
		o.certain.To = earliest(o.certain.To, o.successor.certain.To)
	} else {
		o.certain.To = earliest(o.certain.To, m.causesOf(o.next.At, 0).From)
	}
}

// overrides are the overrides of one interlock or device.
type overrides []*override

func (m *moment) overridesOf(object history.Object, kind v1alpha1.OverrideType, subject string) overrides {
	return slices.DeleteFunc(slices.Clone(m.overrides), func(o *override) bool {
		return history.NameOf(o.first.Object) != history.NameOf(object) || o.Type != kind || o.Subject != subject
	})
}

// possible reports whether a runtime can have honoured one at some time of a span.
func (list overrides) possible(span history.Span) bool {
	return slices.ContainsFunc(list, func(o *override) bool { return o.possible.Overlaps(span) })
}

// certainSince returns the beginning of the time in which a runtime must honour one without a break until a time, or that time.
func (list overrides) certainSince(at time.Time) time.Time {
	for _, o := range slices.Backward(list) {
		if o.certain.From.Before(at) && !o.certain.To.Before(at) {
			at = o.certain.From
		}
	}
	return at
}

// certain reports whether a runtime must honour one during a whole span.
func (list overrides) certain(span history.Span) bool {
	return list.certainSince(span.To).Before(span.From)
}

// mayBeOutOfService reports whether the runtime may leave a device alone now.
func (m *moment) mayBeOutOfService(required *module) bool {
	return required.outOfService.possible(instant(m.now))
}

// mayGetPendingStop reports whether a device can get a stop at a time because it has missed one. It has then left service, or a user has
// overridden the Unit's stop.
func (m *moment) mayGetPendingStop(u *unit, required *module, at time.Time) bool {
	mayMissStop := func(span history.Span) bool {
		return m.anyDisturbed(span) || happened(m.Faults, span, func(f history.Fault) bool { return m.sameLine(f.Device, required.device) })
	}
	overridden := slices.ContainsFunc(m.Commands, func(c history.Request[history.Command]) bool {
		return c.Event.Override && c.From.Before(at) && mayMissStop(m.before(c.To, aftermath))
	})
	past := history.Span{From: m.From, To: at}
	pending := (overridden || required.outOfService.possible(past)) && u.wasInPhase(past, holding)
	return pending && mayMissStop(m.before(at, aftermath+maxRewrites*u.safeWithin()))
}

// serviceChanged reports whether a device has left or entered service during a span.
func (m *moment) serviceChanged(span history.Span) bool {
	return slices.ContainsFunc(m.overrides, func(o *override) bool {
		begins := history.Span{From: o.possible.From, To: o.first.At}
		ends := history.Span{From: o.end(), To: latest(o.end(), o.next.At)}
		return o.Type == v1alpha1.OverrideOutOfService && (begins.Overlaps(span) || ends.Overlaps(span))
	})
}

// editedWithUnlock reports whether a user with an unlock has made an edit during a span.
func (m *moment) editedWithUnlock(span history.Span) bool {
	return slices.ContainsFunc(m.Edits, func(edit history.Request[history.Edit]) bool {
		allows := func(o *override) bool {
			valid := history.Span{From: o.possible.From, To: o.end()}
			return o.Type == v1alpha1.OverrideUnlock && o.Subject == string(edit.Event.User) && valid.Overlaps(edit.Span)
		}
		return edit.Overlaps(span) && (edit.Event.User == history.Administrator || slices.ContainsFunc(m.overrides, allows))
	})
}
