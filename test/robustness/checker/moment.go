package checker

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// moment is what the API shows at one time of a history.
type moment struct {
	*history.History
	slack time.Duration
	now   time.Time
	// future has the versions after now.
	future  []history.Version
	objects map[string]history.Object
	// alarms has the active Alarms, by name.
	alarms map[string]*v1alpha1.Alarm
	// writes has the writes after now, of all devices.
	writes []write
	// units includes deleted Units.
	units []*unit
	// overrides has the timed overrides of the whole history.
	overrides []*override
}

// phase is a group of states.
type phase int

const (
	idle phase = iota
	active
	holding
	deleted
)

func phaseOf(state v1alpha1.UnitState) phase {
	switch state {
	case v1alpha1.UnitStarting, v1alpha1.UnitRunning, v1alpha1.UnitRestarting:
		return active
	case v1alpha1.UnitHolding, v1alpha1.UnitHeld, v1alpha1.UnitStopping, v1alpha1.UnitStopped, v1alpha1.UnitAborting, v1alpha1.UnitAborted,
		v1alpha1.UnitCompleting, v1alpha1.UnitComplete:
		return holding
	}
	return idle
}

type unit struct {
	*v1alpha1.Unit
	phase phase
	// past has the states of the Unit. The last one lasts until now.
	past []history.During[v1alpha1.UnitState]
	// runtimes has the UIDs of the active runtimes. unconfirmed is true while the Unit holds and does not report success.
	runtimes    []history.During[string]
	unconfirmed []history.During[bool]
	// phaseBegan is the start of the phase. holdBegan is also renewed by each executed HOLD, STOP or ABORT.
	phaseBegan, holdBegan time.Time
	// declared is the plan of the current objects. promised ignores what was changed without an unlock, unless it was at rest.
	declared, promised *plan
	// plans has all declared plans. The last one lasts until now.
	plans []history.During[*plan]
	// runBegan is the time of the last START, and resultShown that of the last change of name or phase in status.sequence.
	runBegan, resultShown time.Time
	// localDecisions counts how often the runtime has completed or held the Unit in this phase, before the server did.
	localDecisions int
	// latch is the last time in which status.failedStop was latched. failedUntil also includes the time after CLEAR.
	latch       history.Span
	failedUntil time.Time
	// unsafeSince is the time since which the Unit says that it is not safe, or zero.
	unsafeSince time.Time
	// arrivals has the steps that devices have got.
	arrivals []arrival
}

// entered returns the state with which a Unit that holds began to hold, or "".
func (u *unit) entered() v1alpha1.UnitState {
	if i := u.lastBeforeHold(); u.phase == holding {
		return u.past[i+1].Event
	}
	return ""
}

// stateBefore returns the last state in which the Unit did not hold.
func (u *unit) stateBefore() v1alpha1.UnitState { return u.past[max(u.lastBeforeHold(), 0)].Event }

func (u *unit) stoppedFromIdle() bool {
	return u.phase == holding && u.stateBefore() == v1alpha1.UnitIdle
}

func (u *unit) lastBeforeHold() int {
	i := len(u.past) - 1
	for i >= 0 && phaseOf(u.past[i].Event) == holding {
		i--
	}
	return i
}

// stayedIn reports whether the Unit has had only some states since a time.
func (u *unit) stayedIn(since time.Time, states ...v1alpha1.UnitState) bool {
	return !slices.ContainsFunc(u.past, func(s history.During[v1alpha1.UnitState]) bool {
		return !s.To.Before(since) && !slices.Contains(states, s.Event)
	})
}

func (u *unit) String() string { return u.Name }

// reportsSuccess reports whether the Unit shows that its outputs have their safe values.
func (u *unit) reportsSuccess() bool {
	return u.phase != deleted && meta.IsStatusConditionTrue(u.Status.Conditions, v1alpha1.ConditionSafeState)
}

func (u *unit) latched() bool { return u.phase != deleted && u.Status.FailedStop.Latched() }

// reason returns the reason of the condition SafeState, or "".
func (u *unit) reason() string {
	if condition := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionSafeState); condition != nil {
		return condition.Reason
	}
	return ""
}

// wasIn reports whether the Unit had one of the given states during a span.
func (u *unit) wasIn(span history.Span, states ...v1alpha1.UnitState) bool {
	return happened(u.past, span, func(state v1alpha1.UnitState) bool { return slices.Contains(states, state) })
}

func (u *unit) wasInPhase(span history.Span, p phase) bool {
	return happened(u.past, span, func(state v1alpha1.UnitState) bool { return phaseOf(state) == p })
}

func newMoment(h *history.History, slack time.Duration) *moment {
	m := &moment{History: h, slack: slack, now: h.From.Add(-step), future: h.Versions, objects: map[string]history.Object{}}
	m.alarms = map[string]*v1alpha1.Alarm{}
	m.overrides = m.findOverrides()
	for i, device := range h.Devices {
		for _, entry := range device.Record {
			if entry.Kind == devices.Write {
				m.writes = append(m.writes, write{entry, i})
			}
		}
	}
	// In virtual time, two steps can reach two devices at the same moment. Their values have their order.
	slices.SortStableFunc(m.writes, func(a, b write) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Requested, b.Requested)) })
	return m
}

// advance goes to the next moment, and reports whether it is in the history.
func (m *moment) advance() bool {
	m.now = m.now.Add(step)
	for len(m.future) > 0 && !m.future[0].At.After(m.now) {
		m.apply(m.future[0])
		m.future = m.future[1:]
	}
	for len(m.writes) > 0 && !m.writes[0].At.After(m.now) {
		m.attribute(m.writes[0])
		m.writes = m.writes[1:]
	}
	// If the server is lost right after an edit, the API shows the edit only when the server is back.
	recent := history.Span{From: m.causesOf(m.now, 0).From, To: m.now}
	overridden := m.editedWithUnlock(recent)
	for _, u := range m.units {
		u.past[len(u.past)-1].To = m.now
		u.plans[len(u.plans)-1].To = m.now
		u.unconfirmed = follow(u.unconfirmed, u.phase == holding && !u.reportsSuccess(), m.now)
		atRest := u.wasIn(m.last(0), v1alpha1.UnitIdle, v1alpha1.UnitStopped, v1alpha1.UnitAborted, v1alpha1.UnitComplete)
		if u.latched() {
			u.latch.To = m.now
		}
		if u.Status.FailedStop != nil {
			u.failedUntil = m.now
		}
		guarded := !atRest || (u.latched() && m.now.Sub(u.latch.From) > m.slack)
		if !guarded || overridden || u.promised == nil {
			u.promised = u.declared
		}
	}
	return m.now.Before(m.To)
}

// attribute adds the write of a step to the arrivals of its Unit.
func (m *moment) attribute(w write) {
	for _, u := range m.units {
		if at, ok := u.placeOf(w); ok && !m.lostRace(w.device, w.Entry) && !m.refreshesStep(u, arrival{w, at}) {
			u.arrivals = append(u.arrivals, arrival{w, at})
		}
	}
}

func (m *moment) apply(version history.Version) {
	name := history.NameOf(version.Object)
	if alarm, ok := version.Object.(*v1alpha1.Alarm); ok {
		m.alarms[name] = alarm
		if version.Deleted || !alarm.Active() {
			delete(m.alarms, name)
		}
		return
	}
	before := m.objects[name]
	m.objects[name] = version.Object
	if version.Deleted {
		delete(m.objects, name)
	}
	if object, ok := version.Object.(*v1alpha1.Unit); ok {
		m.applyUnit(object, version)
	}
	if before != nil && !version.Deleted && before.GetUID() == version.Object.GetUID() &&
		before.GetGeneration() == version.Object.GetGeneration() {
		return
	}
	for _, u := range m.units {
		u.declared = &plan{complete: true}
		if u.phase != deleted {
			u.declared = m.planOf(u.Unit)
		}
		u.plans = follow(u.plans, u.declared, version.At)
	}
}

func (m *moment) applyUnit(object *v1alpha1.Unit, version history.Version) {
	u := find(m.units, func(u *unit) bool { return u.UID == object.UID })
	if u == nil {
		u = &unit{Unit: object}
		m.units = append(m.units, u)
	}
	state := object.Status.State
	next := phaseOf(state)
	if version.Deleted {
		next = deleted
		state = v1alpha1.UnitAborting
	}
	if next != u.phase {
		u.phaseBegan = version.At
		u.localDecisions = 0
	}
	if state != u.Status.State && (state == v1alpha1.UnitCompleting || (state == v1alpha1.UnitHolding && byRuntime(object.Status.Hold))) {
		u.localDecisions++
	}
	if id := executedStop(object); next != u.phase || (id != "" && id != executedStop(u.Unit)) {
		u.holdBegan = version.At
	}
	if next == active && u.phase != active && u.Status.State != v1alpha1.UnitHeld {
		u.runBegan = version.At
	}
	if shown, before := object.Status.Sequence, u.Status.Sequence; shown != nil &&
		(before == nil || before.Name != shown.Name || before.Phase != shown.Phase) {
		u.resultShown = version.At
	}
	if object.Status.FailedStop.Latched() && !u.latched() {
		u.latch = history.Span{From: version.At, To: version.At}
	}
	if !showsUnsafeEquipment(object) {
		u.unsafeSince = time.Time{}
	} else if u.unsafeSince.IsZero() {
		u.unsafeSince = version.At
	}
	u.Unit = object
	u.phase = next
	u.past = follow(u.past, state, version.At)
	u.runtimes = follow(u.runtimes, string(object.Status.RuntimePodUID), version.At)
}

// showsUnsafeEquipment leaves out the reasons that only an edit can end.
func showsUnsafeEquipment(u *v1alpha1.Unit) bool {
	safe := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionSafeState)
	return meta.IsStatusConditionFalse(u.Status.Conditions, v1alpha1.ConditionSafeState) &&
		safe.Reason != v1alpha1.ReasonHoldPlanOutdated && safe.Reason != v1alpha1.ReasonSafeValuesSkipped
}

// byRuntime reports whether a hold has a cause that the runtime acts on locally.
func byRuntime(hold *v1alpha1.UnitHold) bool {
	own := []v1alpha1.HoldCause{v1alpha1.HoldCauseInterlock, v1alpha1.HoldCauseSequence, v1alpha1.HoldCauseOutput}
	return hold != nil && slices.Contains(own, hold.Cause())
}

// executedStop returns the id of the last command if it is an executed HOLD, STOP or ABORT.
func executedStop(u *v1alpha1.Unit) string {
	if last := u.Status.LastCommand; last != nil && last.Outcome == v1alpha1.CommandDone && sendsStop(last.Command) {
		return last.ID
	}
	return ""
}

// sendsStop reports whether a command sends the safe values and stop commands.
func sendsStop(name v1alpha1.UnitCommandName) bool {
	return isStop(name) || name == v1alpha1.CommandClear
}

func isStop(name v1alpha1.UnitCommandName) bool {
	return name == v1alpha1.CommandHold || name == v1alpha1.CommandStop || name == v1alpha1.CommandAbort
}

// follow ends the last span of a list and begins the next one, unless their events are equal.
func follow[E comparable](list []history.During[E], event E, at time.Time) []history.During[E] {
	if len(list) > 0 {
		last := &list[len(list)-1]
		last.To = at
		if last.Event == event {
			return list
		}
	}
	return append(list, history.During[E]{Span: history.Span{From: at, To: at}, Event: event})
}
