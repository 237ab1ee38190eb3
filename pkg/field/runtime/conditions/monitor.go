// Package conditions compares readings with a Unit's interlocks, its completeWhen, and the condition of the current step (E-01, E-03).
// It writes nothing: package outputs acts on its verdicts.
package conditions

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/physical/validation"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Verdict is the state of the conditions of a Unit at one moment.
type Verdict struct {
	// Tripped are the tripped interlocks, the first to trip first. Undecided are those that were not observed for long enough.
	Tripped   []v1alpha1.TrippedInterlock
	Undecided []string
	// ArmedCompletion describes completeWhen if it was false in this run. Completion describes it and its value if it ends the run.
	ArmedCompletion, Completion string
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

	mu         sync.Mutex
	set        *values.Set
	state      isa88.State
	interlocks []*interlock
	// completion is nil without completeWhen.
	completion *watch
	// inheritedArming is true if a former runtime saw that completeWhen was false.
	inheritedArming bool
	// completed is Verdict.Completion.
	completed string
	// step is nil until a step waits, and after its condition is met.
	step *Step
	// qualityDue is when a tag without a good value trips its interlock, or zero.
	qualityDue time.Time
}

// New returns a Monitor that observes a store.
func New(store *values.Store, c clock.Clock) *Monitor {
	m := &Monitor{store: store, clock: c, set: &values.Set{Config: &config.Config{}}}
	store.AddObserver(m.observe)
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
	logic := set.Config.Logic
	interlocks := make([]*interlock, len(logic.Interlocks))
	for n := range logic.Interlocks {
		declared := &logic.Interlocks[n]
		i := &interlock{watch: newWatch(&declared.TagCondition, now), name: declared.Name}
		if at := slices.IndexFunc(m.interlocks, func(former *interlock) bool { return former.name == declared.Name }); at >= 0 {
			// Frequent edits must not hide that a tag has no value.
			i.badSince = m.interlocks[at].badSince
			if unchanged(&m.interlocks[at].watch, &declared.TagCondition) {
				i = m.interlocks[at]
			}
		}
		i.whileRunning = declared.Armed == v1alpha1.ArmedRunning
		interlocks[n] = i
	}
	if logic.CompleteWhen == nil {
		m.completion = nil
	} else if m.completion == nil || !unchanged(m.completion, logic.CompleteWhen) {
		m.completion = new(newWatch(logic.CompleteWhen, now))
	}
	m.interlocks = interlocks
	m.set = set
}

func (m *Monitor) observe(readings []values.Reading) {
	if !slices.ContainsFunc(readings, func(r values.Reading) bool { return r.Tag.InCondition }) {
		return
	}
	defer m.Changes.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range readings {
		if !r.Tag.InCondition {
			continue
		}
		for _, i := range m.interlocks {
			if !i.record(r) {
				continue
			}
			if _, d := m.source(i.key); !i.unusable && d != nil && d.ProbeAway() {
				// The runtime's own connection has delivered the value, although the quality shows the lost probe.
				i.badSince = time.Time{}
			}
			if i.met() && i.armed(isa88.Started(m.state)) && i.trip == nil {
				i.setTripped(m.clock.Now(), m.describe(&i.watch))
			}
		}
		if w := m.completion; w != nil && w.confirms(r) && m.state == isa88.Running && (w.wasFalse || m.inheritedArming) {
			m.completed = cmp.Or(m.completed, m.describe(w))
		}
		if m.step != nil && m.step.watch.confirms(r) {
			close(m.step.met)
			m.step = nil
		}
	}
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
	switch status := m.store.Current(w.key).Status; {
	case !status.Good():
		return status.String()
	case w.unusable:
		return "its type does not fit the condition"
	case !w.value.Exists():
		return "not read yet"
	default:
		return ""
	}
}

// Judge returns the verdict for a state of the Unit. armedCompletion is from the order.
func (m *Monitor) Judge(state isa88.State, armedCompletion string) Verdict {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	m.enter(state, now)
	var verdict Verdict
	var tripped []*interlock
	m.qualityDue = time.Time{}
	for _, i := range m.interlocks {
		m.update(i, now)
		if i.trip != nil {
			i.reported = true
			tripped = append(tripped, i)
		}
		if !i.known {
			verdict.Undecided = append(verdict.Undecided, i.name)
		}
	}
	slices.SortStableFunc(tripped, func(a, b *interlock) int { return a.tripAt.Compare(b.tripAt) })
	for _, i := range tripped {
		verdict.Tripped = append(verdict.Tripped, *i.trip)
	}
	verdict.Settled = len(verdict.Undecided) == 0
	if w := m.completion; w != nil && isa88.InRun(state) {
		if _, d := m.source(w.key); d != nil && d.State().Failing && !d.ProbeAway() {
			w.interrupt()
		}
		m.inheritedArming = armedCompletion == w.condition.Describe()
		if w.wasFalse || m.inheritedArming {
			verdict.ArmedCompletion = w.condition.Describe()
		}
		verdict.Completion = m.completed
		verdict.Settled = verdict.Settled && (w.wasFalse || w.decided(now))
	}
	return verdict
}

// enter begins the conditions that apply in a new state.
func (m *Monitor) enter(state isa88.State, now time.Time) {
	former := m.state
	m.state = state
	if state == former {
		return
	}
	defer m.Changes.Notify()
	m.completed = ""
	for _, i := range m.interlocks {
		if i.whileRunning && isa88.Started(state) != isa88.Started(former) {
			i.restart(now)
			i.badSince = time.Time{}
			i.trip = nil
		}
	}
	switch {
	case m.completion == nil:
	case !isa88.InRun(former) && former != isa88.Completing:
		// A new run begins. A hold in Completing does not begin one.
		*m.completion = newWatch(m.completion.condition, now)
		m.inheritedArming = false
	case state == isa88.Running:
		// The time of a hold or a pause does not count.
		m.completion.restart(now)
	}
}

// update trips an interlock whose tag has no good value, and clears one whose condition is false.
func (m *Monitor) update(i *interlock, now time.Time) {
	problem := m.problem(&i.watch)
	faultTime := effective.MaxFaultTime
	if _, d := m.source(i.key); d != nil {
		faultTime = effective.FaultTime(&d.Module().Spec, d.Pace())
	}
	remaining := i.recordQuality(now, problem == "", faultTime)
	armed := i.armed(isa88.Started(m.state))
	switch {
	case !armed, problem == "" && i.reported && !i.met():
		i.trip = nil
	case remaining <= 0:
		i.setTripped(now, fmt.Sprintf("%s has had no good value for %s (%s)", i.condition.Tag, faultTime, problem))
	case problem != "":
		m.qualityDue = earliest(m.qualityDue, now.Add(remaining))
	}
	if remaining <= 0 || i.decided(now) || !armed && i.value.Exists() {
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

// Wait requests the extra readings that are due. Then it waits until Judge may have another result, at most for limit. It returns false
// after ctx has ended and all readings have returned. changed is a subscription of Changes.
func (m *Monitor) Wait(ctx context.Context, limit time.Duration, changed <-chan struct{}) bool {
	if next := m.requestReadings(ctx); !next.IsZero() {
		limit = min(limit, next.Sub(m.clock.Now()))
	}
	if notify.Wait(ctx, m.clock, limit, changed) {
		return true
	}
	m.reads.Wait()
	return false
}

// requestReadings starts the extra readings that are due. It returns when the next reading or verdict is due, or zero.
func (m *Monitor) requestReadings(ctx context.Context) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	var watches []*watch
	for _, i := range m.interlocks {
		if i.armed(isa88.Started(m.state)) || !i.value.Exists() {
			watches = append(watches, &i.watch)
		}
	}
	if m.completion != nil && isa88.InRun(m.state) {
		watches = append(watches, m.completion)
	}
	now := m.clock.Now()
	next := m.qualityDue
	tags := map[*values.Device][]*config.Tag{}
	for _, w := range watches {
		t, d := m.source(w.key)
		var retry time.Duration
		if d != nil && t.Period > d.Interval() {
			retry = d.Interval()
		}
		due := w.due(retry)
		if due.IsZero() || due.After(now) {
			next = earliest(next, due)
			continue
		}
		w.requestedAt = now
		// The reader finds out when a failing device is back.
		if d != nil && t.Readable() && !d.State().Failing && d.Exchanged() == nil && !slices.Contains(tags[d], t) {
			tags[d] = append(tags[d], t)
		}
	}
	for d, list := range tags {
		// After an error, a later reading decides.
		m.reads.Go(func() { _ = d.ReadNow(ctx, d.Driver, list) })
	}
	return next
}

// earliest returns the earlier of two times that are not zero.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Step is the condition of a step that waits.
type Step struct {
	monitor *Monitor
	watch   watch
	met     chan struct{}
}

// BeginStep follows a condition from now on, instead of that of the former step.
func (m *Monitor) BeginStep(condition *v1alpha1.TagCondition) *Step {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.step = &Step{monitor: m, watch: newWatch(condition, m.clock.Now()), met: make(chan struct{})}
	return m.step
}

// Met returns a channel that is closed when the condition is true.
func (s *Step) Met() <-chan struct{} { return s.met }

// Missed records that the tag could not be read.
func (s *Step) Missed() {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	s.watch.interrupt()
}

// Observed describes the last value, such as "it is 3.5 l/min".
func (s *Step) Observed() string {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	if problem := s.monitor.problem(&s.watch); problem != "" {
		return fmt.Sprintf("it has no good value (%s)", problem)
	}
	return "it is " + s.monitor.display(&s.watch)
}
