// Package conditions compares readings with a Unit's interlocks, completeWhen and safeWhen, and with the condition of the current step
// (requirements E-01, E-03, E-05, E-06, E-09 to E-11). It writes nothing: package outputs acts on its verdicts.
//
// An interlock holds the Unit, completeWhen ends its run, and safeWhen proves that its equipment has stopped. A condition is blind while
// one of its tags has no usable value.
package conditions

import (
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/events"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// Run is what conditions need to know about the Unit.
type Run struct {
	State isa88.State
	// ID is empty without a run. Count is the one that the server has stored, or nil.
	ID    string
	Count *v1alpha1.RunCount
	// Active is true in the active runtime. Unwatched is true if it has taken over after a power cut.
	Active, Unwatched bool
	Parameters        []v1alpha1.ParameterValue
	// Manual is nil unless the Unit is Running in a manual run.
	Manual *v1alpha1.ManualRun
	// Bypasses has the end of each bypass, by its subject.
	Bypasses map[string]time.Time
	// StopLate is true while the equipment may have missed its stop. A rise above the limit then raises an alarm.
	StopLate bool
}

// isAutomatic reports whether an automatic run starts or runs.
func (r Run) isAutomatic() bool {
	runs := r.ID != "" && isa88.Holdable(r.State)
	return runs && r.Manual == nil
}

// Verdict is the state of the conditions of a Unit at one moment.
type Verdict struct {
	// Tripped are the tripped interlocks, the first to trip first. During a run, a completeWhen without a good value counts as one.
	Tripped []v1alpha1.TrippedInterlock
	// RecentlyTrue are the armed interlocks whose condition has been true within the last 5 s.
	RecentlyTrue []string
	// Undecided are the interlocks that were not observed for long enough.
	Undecided []string
	// Tolerated are the interlocks and completeWhen that hold nothing in this manual run, until they have cleared.
	Tolerated []string
	// CounterProblem is why the counter holds the Unit, such as a fall.
	CounterProblem string
	// Count is the amount of the run that the server should store.
	Count runtimeapi.Count
	// StartBlockers has an entry if completeWhen would refuse an automatic START now.
	StartBlockers []v1alpha1.UnitBlocker
	// Completion describes completeWhen and its value if it ends the run.
	Completion string
	// Settled is true if all interlocks and completeWhen are decided.
	Settled bool
}

// Monitor follows the conditions of a Unit.
type Monitor struct {
	// Changes notifies when Judge may have another result.
	Changes notify.Broadcaster

	store  *values.Store
	clock  clock.Clock
	events *events.Log
	reads  sync.WaitGroup

	mu  sync.Mutex
	set *values.Set
	run Run
	// logic has the conditions and sequences of the config, with the parameters of the run filled in.
	logic plantconfig.Logic
	// manualID is the command ID of the manual run whose tolerated conditions were set, or "".
	manualID string
	// counter is nil unless completeWhen has one.
	counter *counter
	// startedAt is when the Unit last began to start or restart.
	startedAt  time.Time
	interlocks []*interlock
	// completion is nil without completeWhen. Only a tag without a good value trips it.
	completion *interlock
	safeWhen   []*watch
	// completed describes completeWhen once it has ended the run, and is otherwise empty.
	completed string
	// steps are the steps that wait for a condition: one of the Unit's sequence, and one for each stop that a device gets later.
	steps []*Step
	// qualityDue is when a tag without a good value trips its interlock, or zero.
	qualityDue time.Time
	// reading has the devices with an extra reading on its way.
	reading map[*values.Device]bool
	// previous has the delays of a previous runtime by name, and previousCounts its counts, until the next verdict.
	previous       map[string]previousDelay
	previousCounts []runtimeapi.Count
	// firstTripBy is the latest time at which the first cause of the most recent hold can have tripped.
	firstTripBy time.Time
	// recorded has the last event of each interlock.
	recorded map[string]recordedTrip
}

// New returns a Monitor that observes a store, and records the trips of interlocks in a log.
func New(store *values.Store, c clock.Clock, log *events.Log) *Monitor {
	m := &Monitor{
		store: store, clock: c, events: log, set: &values.Set{Config: &config.Config{}},
		reading: map[*values.Device]bool{}, recorded: map[string]recordedTrip{},
	}
	store.AddObserver(m.observe)
	store.AddChangeObserver(m.observeChanges)
	return m
}

// Apply sets the conditions of a new config. A condition keeps its history if it compares the same value in the same way.
func (m *Monitor) Apply(set *values.Set) {
	defer m.Changes.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.apply(set)
}

// apply builds the conditions from a config and the parameters of the run, and reuses those that are unchanged. The caller holds the lock.
func (m *Monitor) apply(set *values.Set) {
	now := m.clock.Now()
	changed := func(key runtimeapi.TagKey) bool {
		before := m.set.Config.Tag(key)
		after := set.Config.Tag(key)
		if before == nil || after == nil {
			return true
		}
		return !before.SameValue(after) || !m.set.Devices[before.IOModule].SameSource(set.Devices[after.IOModule])
	}
	unchanged := func(w *watch, condition *v1alpha1.TagCondition) bool {
		return reflect.DeepEqual(w.condition, condition) && !slices.ContainsFunc(w.keys(), changed)
	}
	renewed := func(name string, condition *v1alpha1.TagCondition) *interlock {
		i := newInterlock(name, condition, now)
		for _, previous := range m.holdConditions() {
			if previous.name != name {
				continue
			}
			if unchanged(&previous.watch, condition) {
				return previous
			}
			// Keep the timers of the edited condition. Otherwise frequent edits would hide that a tag has no value.
			i.blindSince = previous.blindSince
			i.tolerated = previous.tolerated
			i.clearsAt = previous.clearsAt
		}
		return i
	}
	logic := set.Config.Logic.With(m.run.Parameters)
	interlocks := make([]*interlock, len(logic.Interlocks))
	for n := range logic.Interlocks {
		declared := &logic.Interlocks[n]
		interlocks[n] = renewed(declared.Name, &declared.TagCondition)
		interlocks[n].whileRunning = declared.Armed == v1alpha1.ArmedRunning
		interlocks[n].ignoredInManual = declared.Manual == v1alpha1.ManualIgnore
	}
	var completion *interlock
	if logic.CompleteWhen != nil {
		completion = renewed(v1alpha1.ObjectCompleteWhen, &logic.CompleteWhen.TagCondition)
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
	m.logic = logic
	m.set = set
	m.applyCounter()
	// Forget the events of removed interlocks. An empty hash means that there is no config, so it is unknown which interlocks exist.
	maps.DeleteFunc(m.recorded, func(name string, _ recordedTrip) bool {
		return set.Config.Hash != "" && !slices.ContainsFunc(m.holdConditions(), func(i *interlock) bool { return i.name == name })
	})
}

// holdConditions returns the conditions that can hold the Unit: the interlocks and completeWhen.
func (m *Monitor) holdConditions() []*interlock {
	if m.completion == nil {
		return m.interlocks
	}
	return append(slices.Clip(m.interlocks), m.completion)
}

func (m *Monitor) observe(all []values.Reading) {
	var readings []values.Reading
	for _, r := range all {
		if r.Tag.InCondition {
			readings = append(readings, r)
		}
	}
	if len(readings) == 0 {
		return
	}
	defer m.Changes.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record(readings)
}

// observeChanges trips the interlocks that were met between two readings. A change can never clear an interlock or confirm a condition.
func (m *Monitor) observeChanges(changes []values.Reading) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, change := range changes {
		// A change from before the start does not count: the check before START or RESTART has covered that time.
		if !change.Tag.InCondition || change.At.Before(m.startedAt) {
			continue
		}
		for _, i := range m.interlocks {
			canTrip := i.trip == nil && i.armed(m.run)
			if canTrip && i.missed(change) {
				now := m.clock.Now()
				i.setTripped(now, onset{change.At, change.At, now}, m.describeValue(i.comparisons[0], change.Value), "")
				m.Changes.Notify()
			}
		}
	}
}

// record passes the readings of one request to all conditions.
func (m *Monitor) record(readings []values.Reading) {
	for _, i := range m.interlocks {
		met := i.record(readings) && i.met()
		canTrip := i.armed(m.run) && !i.trippedByValue()
		if met && canTrip {
			delay := i.condition.Delay()
			// The condition became true between its last false and its first true reading. It tripped one delay later.
			at := onset{since: i.since, earliest: i.falseAt.Add(delay), latest: i.since.Add(delay)}
			i.setTripped(m.clock.Now(), at, m.describe(&i.watch), "")
		}
	}
	if m.completion != nil {
		m.recordCompletion(readings)
	}
	for _, w := range m.safeWhen {
		w.confirms(readings)
	}
	m.recordSteps(readings)
	for _, i := range m.holdConditions() {
		i.endBlindTimes(readings)
	}
}

// Judge returns the verdict for the state and the run of the Unit.
func (m *Monitor) Judge(run Run) Verdict {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	m.enter(run, now)
	m.continueProgress()
	for _, i := range m.holdConditions() {
		i.followOffDelay(now)
	}
	verdict := Verdict{StartBlockers: m.startBlockers()}
	m.qualityDue = time.Time{}
	for _, i := range m.interlocks {
		m.update(i, i.armed(run), now)
		if !i.known {
			verdict.Undecided = append(verdict.Undecided, i.name)
		}
		if i.armed(run) && i.recentlyTrue(now) {
			verdict.RecentlyTrue = append(verdict.RecentlyTrue, i.name)
		}
	}
	verdict.Settled = len(verdict.Undecided) == 0
	if c := m.completion; c != nil {
		// A completeWhen without a value holds only an automatic run. In a manual run, the operator decides when to stop.
		m.update(c, isa88.Holdable(run.State) && run.Manual == nil, now)
		verdict.Completion = m.completed
		verdict.Settled = verdict.Settled && c.decided(now)
	}
	if m.counter != nil {
		verdict.CounterProblem = m.counter.holdCause(run)
		verdict.Count = m.counter.checkpoint
	}
	m.reportTrips(&verdict, now)
	return verdict
}

// reportTrips adds the tripped and the tolerated conditions to a verdict, the earliest trip first, and records changes in the journal.
func (m *Monitor) reportTrips(verdict *Verdict, now time.Time) {
	ordered := slices.Clone(m.holdConditions())
	slices.SortStableFunc(ordered, func(a, b *interlock) int { return a.tripAt.Compare(b.tripAt) })
	m.markSimultaneous(ordered, now)
	for _, i := range ordered {
		m.recordTrip(i, now)
		if i.trip != nil {
			i.reported = true
			verdict.Tripped = append(verdict.Tripped, *i.trip)
		}
		if i.tolerated {
			verdict.Tolerated = append(verdict.Tolerated, i.name)
		}
	}
}

// Enter begins the conditions that apply to new parameters, or in a new state. Judge does that too.
func (m *Monitor) Enter(run Run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.enter(run, m.clock.Now())
}

func (m *Monitor) enter(run Run, now time.Time) {
	previous := m.run
	m.run = run
	if !slices.Equal(run.Parameters, previous.Parameters) {
		if previous.State == isa88.Running {
			m.moveLimits()
		}
		m.apply(m.set)
		m.Changes.Notify()
	}
	m.followCounter(previous.State)
	m.followManual(now)
	if run.State == previous.State {
		return
	}
	defer m.Changes.Notify()
	m.completed = ""
	if isa88.Holdable(run.State) && !isa88.Holdable(previous.State) {
		m.startedAt = now
	}
	for _, i := range m.interlocks {
		if i.armed(run) != i.armed(previous) {
			i.restart(now)
			clear(i.blindSince)
			i.trip = nil
		}
	}
	if m.completion != nil && isa88.Holdable(run.State) {
		// Restart the delay of completeWhen, because the time of a hold or a start sequence does not count towards it.
		m.completion.restart(now)
	}
	if isa88.Holds(run.State) && !isa88.Holds(previous.State) {
		// A hold begins. Discard the earlier readings of safeWhen, because they cannot prove that this stop has worked.
		for _, w := range m.safeWhen {
			w.restart(now)
		}
	}
}

// moveLimits gives the conditions the parameters of the run, and keeps their history. Otherwise a program that keeps writing a Setpoint
// would restart their delays for ever.
func (m *Monitor) moveLimits() {
	logic := m.set.Config.Logic.With(m.run.Parameters)
	for n, i := range m.interlocks {
		i.setLimits(&logic.Interlocks[n].TagCondition)
	}
	if m.completion != nil {
		m.completion.setLimits(&logic.CompleteWhen.TagCondition)
	}
}

// followManual marks the conditions that a manual run tolerates, such as "tank full" in a run that drains the tank. It takes them from the
// server's list once, when the run begins or the first config arrives. A condition that has cleared is not tolerated again, even if the
// server still lists it.
func (m *Monitor) followManual(now time.Time) {
	manual := ptr.Deref(m.run.Manual, v1alpha1.ManualRun{})
	if m.set.Config.Hash == "" {
		return
	}
	begins := manual.CommandID != m.manualID
	m.manualID = manual.CommandID
	for _, i := range m.holdConditions() {
		mayBeTolerated := begins || i.tolerated
		i.tolerated = mayBeTolerated && slices.Contains(manual.Tolerated, i.name)
		if begins && i.tolerated {
			// A new runtime does not know when the condition was last true, so the whole off delay applies.
			i.clearsAt = now.Add(offDelay)
		}
	}
}

// update trips an armed interlock that has a tag without a good value, and clears one whose condition is false.
func (m *Monitor) update(i *interlock, armed bool, now time.Time) {
	blind := m.followBlindTags(i, now)
	isBlind := blind.path != ""
	blindTooLong := isBlind && !now.Before(blind.tripsAt)
	// A Good reading since the trip is enough to clear it, even if the tag is blind again. On a slow link, each reading may already be
	// too old when it arrives.
	readSinceTrip := blind.since.After(i.tripAt) && !blindTooLong
	hasValues := !isBlind || readSinceTrip
	cleared := hasValues && !i.met()
	switch {
	case !armed, cleared && i.reported:
		// An armed interlock clears only after a verdict has reported its trip, so that even a short trip holds the Unit.
		i.trip = nil
	case blindTooLong:
		if i.tolerated {
			// End the tolerance, because without a value the operator cannot see whether the condition gets better.
			i.tolerated = false
			i.trip = nil
		}
		i.setTripped(now, onset{now, now, now}, blind.message, blind.path)
	}
	if isBlind && !blindTooLong {
		m.qualityDue = earliest(m.qualityDue, blind.tripsAt)
	}
	hasResult := blindTooLong || i.decided(now)
	readWhileUnarmed := !armed && !i.readAt.IsZero()
	if hasResult || readWhileUnarmed {
		i.known = true
	}
}

// problem returns the first tag of a watch that has no usable value now, and why. Without a problem, it returns the first tag and "".
func (m *Monitor) problem(w *watch) (runtimeapi.TagKey, string) {
	for _, in := range w.inputs {
		if problem := m.problemOf(in); problem != "" {
			return in.key, problem
		}
	}
	return w.inputs[0].key, ""
}

// problemOf returns why a tag has no usable value now, or "".
func (m *Monitor) problemOf(in input) string {
	switch current := m.store.Current(in.key); {
	case current.Doubt != "":
		return current.Doubt
	case !current.Status.Good():
		return current.Status.String()
	case in.unusable:
		return "its last reading is not Good, has the wrong type, or is outside its range"
	case !in.value.Exists():
		return "not read yet"
	default:
		return ""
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
