package checker

import (
	"reflect"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules check the edits of users without an unlock.

// stoppedStates returns the states at rest in which the runtime still writes.
func stoppedStates() []v1alpha1.UnitState {
	return []v1alpha1.UnitState{v1alpha1.UnitStopped, v1alpha1.UnitAborted, v1alpha1.UnitComplete}
}

// lockedUnitsKeepTheirPlans finds an edit of a Unit that is active or not safe, also if nothing shows it at the devices afterwards.
func lockedUnitsKeepTheirPlans(m *moment, u *unit, report suspect) {
	for n, changed := range u.plans[1:] {
		if !m.recent(changed.From) {
			continue
		}
		span := m.causesOf(changed.From, 0)
		atRest := u.wasIn(span, append(stoppedStates(), "", v1alpha1.UnitIdle)...)
		unsafe := !u.unsafeSince.IsZero() && u.unsafeSince.Before(span.From)
		edited := requested(m.Edits, span, func(history.Edit) bool { return true })
		if (atRest && !unsafe) || !edited || m.editedWithUnlock(m.causesOf(changed.From, aftermath)) {
			continue
		}
		if !sameEffect(u.plans[n].Event, changed.Event) {
			report(0, "%s is active or not safe, but an edit without an unlock changes its plan", u)
		}
	}
}

func sameEffect(a, b *plan) bool {
	sameTag := func(x, y *tag) bool { return x.name == y.name && x.devicePoint == y.devicePoint && x.hold == y.hold }
	sameInterlock := func(x, y interlock) bool {
		// Help texts need no unlock.
		edited := *x.spec
		edited.Instruction = y.spec.Instruction
		return reflect.DeepEqual(&edited, y.spec)
	}
	for _, name := range v1alpha1.SequenceNames() {
		sameWrite := func(x, y action) bool { return reflect.DeepEqual(x.Write, y.Write) }
		if !slices.EqualFunc(a.sequences[name], b.sequences[name], sameWrite) {
			return false
		}
	}
	sameTags := slices.EqualFunc(a.tags, b.tags, sameTag) && slices.EqualFunc(a.outputs, b.outputs, sameTag)
	return sameTags && slices.EqualFunc(a.interlocks, b.interlocks, sameInterlock)
}

// stoppedUnitsKeepTheirWrites finds a write that only an edit without an unlock explains, made while the Unit was stopped.
func stoppedUnitsKeepTheirWrites(m *moment, report suspect) {
	for device, entry := range m.recentWrites() {
		explains := func(u *unit) bool { return m.mayWrite(u, u.plans, device, entry) }
		agrees := func(u *unit) bool { return m.mayWrite(u, m.agreedPlans(u), device, entry) }
		if !slices.ContainsFunc(m.units, agrees) && slices.ContainsFunc(m.units, explains) && !m.lostRace(device, entry) {
			report(0, "an edit without an unlock makes a stopped Unit write this at device%d: %s", device, entry)
		}
	}
}

// agreedPlans leaves out the plans since the Unit has stopped, until the next command or unlock.
func (m *moment) agreedPlans(u *unit) []history.During[*plan] {
	stopped := u.past[len(u.past)-1]
	if !slices.Contains(stoppedStates(), stopped.Event) {
		return u.plans
	}
	// The watches of different kinds have no order. So a plan that appears with the state counts, if an edit in Idle can have made it.
	since := stopped.From.Add(-time.Nanosecond)
	if u.wasIn(m.causesOf(since, 0), "", v1alpha1.UnitIdle) {
		since = since.Add(m.slack)
	}
	return slices.DeleteFunc(slices.Clone(u.plans), func(p history.During[*plan]) bool {
		return p.From.After(since) && !m.editedWithUnlock(m.since(m.causesOf(p.From, 0).From))
	})
}
