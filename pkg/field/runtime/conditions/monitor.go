// Package conditions compares readings with a Unit's interlocks, completeWhen and safeWhen, and with the condition of the current step
// (E-01, E-03, E-05, E-06). It writes nothing: package outputs acts on its verdicts.
package conditions

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/physical/validation"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Verdict is the state of the conditions of a Unit at one moment.
type Verdict struct {
	// Tripped are the tripped interlocks, the first to trip first. During a run, a completeWhen without a good value counts as one.
	Tripped []v1alpha1.TrippedInterlock
	// Undecided are the interlocks that were not observed for long enough.
	Undecided []string
	// Completion describes completeWhen and its value if it ends the run.
	Completion string
	// Settled is true if all interlocks and completeWhen are decided.
	Settled bool
}

// Monitor follows the conditions of a Unit.
type Monitor struct {
	// Changes notifies when Judge may have another result.
	Changes notify.Broadcaster

	store *values.Store
	clock clock.Clock
	reads sync.WaitGroup

	mu    sync.Mutex
	set   *values.Set
	state isa88.State
	// startedAt is when the Unit last began to start or restart.
	startedAt  time.Time
	interlocks []*interlock
	// completion is nil without completeWhen. Only a tag without a good value trips it.
	completion *interlock
	safeWhen   []*watch
	// completed is Verdict.Completion.
	completed string
	// step is nil until a step waits, and after its condition is met.
	step *Step
	// qualityDue is when a tag without a good value trips its interlock, or zero.
	qualityDue time.Time
	// reading has the devices with an extra reading on its way.
	reading map[*values.Device]bool
	// previous has the delays of a previous runtime by name, until the next verdict.
	previous map[string]previousDelay
}

// New returns a Monitor that observes a store.
func New(store *values.Store, c clock.Clock) *Monitor {
	m := &Monitor{store: store, clock: c, set: &values.Set{Config: &config.Config{}}, reading: map[*values.Device]bool{}}
	store.AddObserver(m.observe)
	store.AddChangeObserver(m.observeChanges)
	return m
}

// Apply sets the conditions of a new config. A condition keeps its history if it compares the same value in the same way.
func (m *Monitor) Apply(set *values.Set) {
	defer m.Changes.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	unchanged := func(w *watch, condition *v1alpha1.TagCondition) bool {
		before := m.set.Config.Tag(w.key)
		after := set.Config.Tag(w.key)
		return reflect.DeepEqual(w.condition, condition) && before != nil && after != nil && before.SameValue(after) &&
			m.set.Devices[before.IOModule].SameSource(set.Devices[after.IOModule])
	}
	renewed := func(name string, condition *v1alpha1.TagCondition) *interlock {
		i := newInterlock(name, condition, now)
		for _, previous := range m.holding() {
			if previous.name != name {
				continue
			}
			if unchanged(&previous.watch, condition) {
				return previous
			}
			// Frequent edits must not hide that a tag has no value.
			i.badSince = previous.badSince
		}
		return i
	}
	logic := set.Config.Logic
	interlocks := make([]*interlock, len(logic.Interlocks))
	for n := range logic.Interlocks {
		declared := &logic.Interlocks[n]
		interlocks[n] = renewed(declared.Name, &declared.TagCondition)
		interlocks[n].whileRunning = declared.Armed == v1alpha1.ArmedRunning
	}
	var completion *interlock
	if logic.CompleteWhen != nil {
		completion = renewed(v1alpha1.ObjectCompleteWhen, logic.CompleteWhen)
	}
	safeWhen := make([]*watch, len(logic.SafeWhen))
	for n := range logic.SafeWhen {
		safeWhen[n] = new(newPolledWatch(&logic.SafeWhen[n], now))
		if n < len(m.safeWhen) && unchanged(m.safeWhen[n], &logic.SafeWhen[n]) {
			safeWhen[n] = m.safeWhen[n]
		}
	}
	m.completion = completion
	m.safeWhen = safeWhen
	m.interlocks = interlocks
	m.set = set
}

// holding returns the conditions that can hold the Unit: the interlocks and completeWhen.
func (m *Monitor) holding() []*interlock {
	if m.completion == nil {
		return m.interlocks
	}
	return append(slices.Clip(m.interlocks), m.completion)
}

func (m *Monitor) observe(readings []values.Reading) {
	if !slices.ContainsFunc(readings, func(r values.Reading) bool { return r.Tag.InCondition }) {
		return
	}
	defer m.Changes.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range readings {
		if r.Tag.InCondition {
			m.record(r)
		}
	}
}

// observeChanges trips the interlocks that were met between two readings. A change can never clear an interlock or confirm a condition.
func (m *Monitor) observeChanges(changes []values.Reading) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, change := range changes {
		// The permissive has decided about the time before the start.
		if !change.Tag.InCondition || change.At.Before(m.startedAt) {
			continue
		}
		for _, i := range m.interlocks {
			if i.trip == nil && i.armed(m.state) && i.missed(change) {
				pulse := i.watch
				pulse.value = change.Value
				i.setTripped(m.clock.Now(), m.describe(&pulse))
				m.Changes.Notify()
			}
		}
	}
}

// record passes a reading to all conditions.
func (m *Monitor) record(r values.Reading) {
	_, d := m.source(r.Tag.TagKey)
	if d != nil && d.Halted() != nil {
		// A stopped program keeps its last values.
		r.Good = false
	}
	for _, i := range m.interlocks {
		if i.record(r) && i.met() && i.armed(m.state) && i.trip == nil {
			i.setTripped(m.clock.Now(), m.describe(&i.watch))
		}
	}
	if c := m.completion; c != nil && c.confirms(r) && m.mayComplete() {
		m.completed = cmp.Or(m.completed, m.describe(&c.watch))
	}
	for _, w := range m.safeWhen {
		w.confirms(r)
	}
	if m.step != nil && m.step.watch.confirms(r) {
		close(m.step.met)
		m.step = nil
	}
	if d == nil || !d.ProbeAway() {
		return
	}
	// The runtime's own connection has delivered the value, although the quality shows the lost probe.
	for _, i := range m.holding() {
		if i.key == r.Tag.TagKey && !i.unusable {
			i.badSince = time.Time{}
		}
	}
}

// mayComplete reports whether completeWhen ends the run in the present state. A delay begins in Running.
func (m *Monitor) mayComplete() bool {
	return m.state == isa88.Running || (isa88.Holdable(m.state) && m.completion.condition.Delay() == 0)
}

// describe returns a text such as "tank/level is 93 %, above 90 for 2s".
func (m *Monitor) describe(w *watch) string {
	text := w.condition.Tag + " is " + m.display(w)
	if len(w.condition.In) == 0 {
		return text + ", " + w.condition.Comparison()
	}
	if delay := w.condition.Delay(); delay > 0 {
		return text + " for " + delay.String()
	}
	return text
}

// display returns the last usable value with its unit or its text.
func (m *Monitor) display(w *watch) string {
	value := w.value.Text()
	if t := m.set.Config.Tag(w.key); t != nil && t.TextFor(value) != "" {
		return validation.Cut(fmt.Sprintf("%s (%s)", value, t.TextFor(value)))
	}
	return validation.Cut(strings.TrimSpace(value + " " + m.store.Current(w.key).Unit))
}

// problem returns why a watch has no usable value now, or "".
func (m *Monitor) problem(w *watch) string {
	_, d := m.source(w.key)
	switch status := m.store.Current(w.key).Status; {
	case !status.Good():
		return status.String()
	case d != nil && d.Halted() != nil:
		return driver.CauseOf(d.Halted())
	case w.unusable:
		return "its last value does not fit the condition"
	case !w.value.Exists():
		return "not read yet"
	default:
		return ""
	}
}

// Judge returns the verdict for a state of the Unit.
func (m *Monitor) Judge(state isa88.State) Verdict {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	m.enter(state, now)
	m.continueDelays()
	var verdict Verdict
	m.qualityDue = time.Time{}
	for _, i := range m.interlocks {
		m.update(i, i.armed(state), now)
		if !i.known {
			verdict.Undecided = append(verdict.Undecided, i.name)
		}
	}
	verdict.Settled = len(verdict.Undecided) == 0
	if c := m.completion; c != nil {
		if _, d := m.source(c.key); d != nil && d.State().Failing && !d.ProbeAway() {
			c.interrupt()
		}
		m.update(c, isa88.Holdable(state), now)
		verdict.Completion = m.completed
		verdict.Settled = verdict.Settled && c.decided(now)
	}
	tripped := slices.DeleteFunc(slices.Clone(m.holding()), func(i *interlock) bool { return i.trip == nil })
	slices.SortStableFunc(tripped, func(a, b *interlock) int { return a.tripAt.Compare(b.tripAt) })
	for _, i := range tripped {
		i.reported = true
		verdict.Tripped = append(verdict.Tripped, *i.trip)
	}
	return verdict
}

// enter begins the conditions that apply in a new state.
func (m *Monitor) enter(state isa88.State, now time.Time) {
	previous := m.state
	m.state = state
	if state == previous {
		return
	}
	defer m.Changes.Notify()
	m.completed = ""
	if isa88.Holdable(state) && !isa88.Holdable(previous) {
		m.startedAt = now
	}
	for _, i := range m.interlocks {
		if i.armed(state) != i.armed(previous) {
			i.restart(now)
			i.badSince = time.Time{}
			i.trip = nil
		}
	}
	if m.completion != nil && isa88.Holdable(state) {
		// The time of a hold or a start does not count.
		m.completion.restart(now)
	}
	if isa88.Holds(state) != isa88.Holds(previous) {
		for _, w := range m.safeWhen {
			w.restart(now)
		}
	}
}

// update trips an armed interlock whose tag has no good value, and clears one whose condition is false.
func (m *Monitor) update(i *interlock, armed bool, now time.Time) {
	problem := m.problem(&i.watch)
	faultTime := effective.MaxFaultTime
	if _, d := m.source(i.key); d != nil {
		faultTime = effective.FaultTime(&d.Module().Spec, d.Pace())
		if d.Subscribes() && m.store.Current(i.key).Waiting {
			// No read has failed, and the first value waits for the subscription.
			faultTime = max(faultTime, driver.MaxPending)
		}
	}
	remaining := i.recordQuality(now, problem == "", faultTime)
	switch {
	case !armed, problem == "" && i.reported && !i.met():
		i.trip = nil
	case remaining <= 0:
		i.setTripped(now, fmt.Sprintf("%s has had no good value for %s (%s)", i.condition.Tag, faultTime, problem))
	case problem != "":
		m.qualityDue = earliest(m.qualityDue, now.Add(remaining))
	}
	if remaining <= 0 || i.decided(now) || (!armed && i.value.Exists()) {
		i.known = true
	}
}

// source returns a tag and its device. Each may be nil.
func (m *Monitor) source(key runtimeapi.TagKey) (*config.Tag, *values.Device) {
	t := m.set.Config.Tag(key)
	if t == nil {
		return nil, nil
	}
	return t, m.set.Devices[t.IOModule]
}
