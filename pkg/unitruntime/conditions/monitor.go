// Package conditions compares readings with a Unit's interlocks, completeWhen and safeWhen, and with the condition of the current step
// (requirements E-01, E-03, E-05, E-06, E-09 to E-11). It writes nothing: package outputs acts on its verdicts.
//
// An interlock holds the Unit, completeWhen ends its run, and safeWhen proves that its equipment has stopped. A condition has bad quality
// while one of its tags has no usable value.
package conditions

import (
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/events"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// noBadTag means that a value has tripped the interlock, and not the lack of one.
const noBadTag = ""

// Run is what conditions need to know about the Unit.
type Run struct {
	State isa88.State
	// ID identifies the run. It is empty without a run.
	ID string
	// Count is the metered amount of the run that the server has stored, or nil.
	Count *v1alpha1.RunCount
	// Active is true if this is the Unit's active runtime, and false in a standby. Unwatched is true if for some time neither the
	// server nor a runtime has watched the run, as after a power failure.
	Active, Unwatched bool
	Parameters        []v1alpha1.ParameterValue
	// Manual is nil unless the Unit is Running in a manual run.
	Manual *v1alpha1.ManualRun
	// Bypasses has the interlocks and tags that a user has suspended, each with the time at which the bypass ends.
	Bypasses map[string]time.Time
	// StopLate is true while the equipment may have missed its stop. An amount that then rises above the batch size raises an alarm.
	// StopFails is true if that is because of a failed write or device, and not only because the time to stop is over.
	StopLate, StopFails bool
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
	// Tolerated are the conditions that were already true when this manual run began. They have no effect until they have cleared once.
	Tolerated []string
	// CounterProblem is why the meter of completeWhen holds the Unit, for example because its value has fallen. It is otherwise empty.
	CounterProblem string
	// Count is the amount of the run that the server should store.
	Count runtimeapi.Count
	// StartBlockers has an entry if completeWhen would refuse an automatic START now.
	StartBlockers []v1alpha1.UnitBlocker
	// Completion describes completeWhen and its value if it ends the run.
	Completion string
	// Settled is true if Undecided is empty, and completeWhen was observed for long enough too.
	Settled bool
	// MissingValues are the tags of conditions and steps that have no good value.
	MissingValues runtimeapi.MissingValues
}

// Monitor follows the conditions of a Unit. It is driven from two sides. The store passes each reading to observe, which trips the
// interlocks that are met: true for their delay. Package outputs calls Evaluate, which applies the Unit's state, trips the conditions that
// have had bad quality for too long, clears trips, and returns the Verdict.
//
// Two groups of states have similar names:
//   - isa88.Holdable: Starting, Restarting and Running. The equipment works, so a fault must hold it.
//   - isa88.Holds: Held, Stopped, Aborted, Complete, and the states that lead to them. The equipment must be safe, or become so.
type Monitor struct {
	// Changes notifies when Evaluate may have another result.
	Changes notify.Broadcaster

	store  *values.Store
	clock  clock.Clock
	events *events.Log
	// reads counts the goroutines of extra readings, which conditions request outside the periods of their tags (readings.go).
	reads sync.WaitGroup

	mu sync.Mutex
	// set has the current config and its devices. Config.Hash is empty while the runtime has no config.
	set *values.Set
	run Run
	// logic has the conditions and sequences of the config, with the parameters of the run filled in.
	logic plantconfig.Logic
	// manualID identifies the manual run that followManual has last seen, or is "".
	manualID string
	// counter is nil unless completeWhen ends the run by a metered amount.
	counter *counter
	// timer is nil unless completeWhen ends the run by a time that adds up.
	timer *timer
	// startedAt is when the Unit last began to start or restart.
	startedAt  time.Time
	interlocks []*interlock
	// completion follows completeWhen, or is nil. It is an interlock because a completeWhen with bad quality must hold the Unit: the run
	// would otherwise miss its end. If the condition is met, it does not trip, but sets completed.
	completion *interlock
	safeWhen   []*watch
	// completed describes completeWhen once it has ended the run, and is otherwise empty.
	completed string
	// steps are the steps of sequences that wait for a condition now. There can be several: if a device has missed its stop, the runtime
	// repeats that device's stop steps later, while the Unit may be in another sequence.
	steps []*Step
	// nextQualityTripAt is the next time at which a condition will have had bad quality for too long, or zero. Evaluate must run again
	// then.
	nextQualityTripAt time.Time
	// missingSince has the time since which each tag in Verdict.MissingValues lacks its value.
	missingSince map[string]time.Time
	// beingRead has the devices with an extra reading on its way.
	beingRead map[*values.Device]bool
	// previousDelays has the elapsed delays, by condition, of the runtime pod that this one replaces. previousCounts has the amounts that
	// such pods have counted. Evaluate applies and clears both (progress.go).
	previousDelays map[string]previousDelay
	previousCounts []previousCount
	// firstTripBy is the latest possible time of the trip that caused the last hold. Another trip that may have happened before this time
	// is marked as simultaneous (events.go).
	firstTripBy time.Time
	// recorded has the last journal event of each interlock, so that each trip is recorded once.
	recorded map[string]recordedTrip
}

// New returns a Monitor that observes a store, and records the trips of interlocks in a log.
func New(store *values.Store, c clock.Clock, log *events.Log) *Monitor {
	m := &Monitor{
		store: store, clock: c, events: log, set: &values.Set{Config: &config.Config{}},
		beingRead: map[*values.Device]bool{}, recorded: map[string]recordedTrip{}, missingSince: map[string]time.Time{},
	}
	store.AddObserver(m.observe)
	store.AddChangeObserver(m.observeChanges)
	return m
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

// observeChanges gets the values that an OPC UA subscription has reported between two readings, so that a short spike trips an interlock
// too. Such a value may be older than the last reading, so it never clears an interlock, and never counts for another kind of condition.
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
			if canTrip && i.metBySpike(change) {
				now := m.clock.Now()
				message := m.describeValue(i.comparisons[0], change.Value, i.limit(i.comparisons[0]))
				at := onset{since: change.At, earliest: change.At, latest: now}
				i.setTripped(now, at, message, noBadTag)
				m.Changes.Notify()
			}
		}
	}
}

// record passes the readings of one request to all conditions.
func (m *Monitor) record(readings []values.Reading) {
	for _, i := range m.interlocks {
		i.mayExplain = m.explains(i)
		recorded := i.record(readings)
		met := recorded && i.met() && i.matchesAll()
		canTrip := i.armed(m.run) && !i.trippedByValue()
		if met && canTrip {
			delay := i.condition.Delay()
			// The condition became true between its last false and its first true reading. It tripped one delay later.
			at := onset{since: i.firstTrueAt, earliest: i.falseAt.Add(delay), latest: i.trueSince.Add(delay)}
			i.setTripped(m.clock.Now(), at, m.describe(&i.watch), noBadTag)
		}
	}
	wasTrue := m.completion != nil && m.completion.isTrue()
	recorded := m.completion != nil && m.recordCompletion(readings)
	m.explainImplausible()
	if recorded {
		m.completeIfMet()
	}
	if m.completion != nil {
		m.holdIfImplausiblyComplete(wasTrue)
	}
	for _, w := range m.safeWhen {
		// Only record the readings. Feedback reports later whether the condition is met.
		w.confirms(readings)
	}
	m.recordSteps(readings)
	for _, i := range m.holdConditions() {
		i.resetQualityTimers(readings)
	}
}

// Evaluate brings all conditions up to date with the Unit's state and the current time, records trips in the journal, and returns the
// verdict. The caller must act on each verdict, because a short trip appears in only one.
func (m *Monitor) Evaluate(run Run) Verdict {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	m.enter(run, now)
	m.continueProgress()
	for _, i := range m.holdConditions() {
		i.followOffDelay(now)
	}
	verdict := Verdict{StartBlockers: m.startBlockers(), MissingValues: m.followMissingValues(now)}
	m.nextQualityTripAt = time.Time{}
	for _, i := range m.interlocks {
		m.updateTrip(i, now)
		if !i.known {
			verdict.Undecided = append(verdict.Undecided, i.name)
		}
		if i.armed(run) && i.recentlyTrue(now) {
			verdict.RecentlyTrue = append(verdict.RecentlyTrue, i.name)
		}
	}
	verdict.Settled = len(verdict.Undecided) == 0
	if c := m.completion; c != nil {
		m.updateTrip(c, now)
		verdict.Completion = m.completed
		verdict.Settled = verdict.Settled && c.decided(now)
	}
	if m.counter != nil {
		verdict.CounterProblem = m.counter.holdCause(run)
		verdict.Count = m.counter.checkpoint
	}
	if m.timer != nil {
		verdict.Count = m.timer.checkpoint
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

// updateTrip trips an interlock that has had bad quality for too long, and removes a trip that is over. Trips by a value happen in record.
// An interlock that is not armed does not apply in the Unit's current state, and has no trip.
func (m *Monitor) updateTrip(i *interlock, now time.Time) {
	armed := i.armed(m.run)
	bad := m.updateQualityTimers(i, now)
	isBad := bad.path != ""
	badTooLong := isBad && !now.Before(bad.tripsAt)
	// A trip clears only if the tags have values. "Good quality now" would be too strict a test: on a slow link, each value is already
	// outdated when it arrives, so the tag always has bad quality. But each Good reading resets bad.since. So if bad.since is after the
	// trip, a value has arrived since the trip.
	readSinceTrip := bad.since.After(i.tripAt) && !badTooLong
	hasValues := !isBad || readSinceTrip
	cleared := hasValues && !i.met()
	switch {
	case !armed:
		i.trip = nil
	case cleared && i.reported:
		// An armed interlock clears only after a verdict has reported its trip, so that even a short trip holds the Unit.
		i.trip = nil
	case badTooLong:
		if i.tolerated {
			// End the tolerance, because without a value the operator cannot see whether the condition gets better.
			i.tolerated = false
			// Remove the tolerated trip, because setTripped would keep it instead of reporting the missing value.
			i.trip = nil
		}
		i.setTripped(now, onset{since: now, earliest: now, latest: now}, bad.message, bad.path)
	}
	if isBad && !badTooLong {
		m.nextQualityTripAt = earliest(m.nextQualityTripAt, bad.tripsAt)
	}
	// Setting known takes the interlock out of Verdict.Undecided.
	hasResult := badTooLong || i.decided(now)
	// An interlock that is not armed cannot trip, so its first reading is enough to know its result.
	readWhileUnarmed := !armed && !i.readAt.IsZero()
	if hasResult || readWhileUnarmed {
		i.known = true
	}
}

// problem returns the first tag of a watch that has no usable value now, and why. Without a problem, it returns the first tag and "".
func (m *Monitor) problem(w *watch) (runtimeapi.TagKey, string) {
	for _, in := range w.inputs {
		if problem := m.problemOf(w, in); problem != "" {
			return in.key, problem
		}
	}
	return w.inputs[0].key, ""
}

// problemOf returns why a tag of a watch has no usable value now, or "".
func (m *Monitor) problemOf(w *watch, in input) string {
	switch current := m.store.Current(in.key); {
	case current.UncertainReason != "":
		return current.UncertainReason
	case !current.Status.Good():
		return current.Status.String()
	case in.unusable:
		return "its last reading is not Good, has the wrong type, or is outside its range"
	case !in.value.Exists():
		return "not read yet"
	case w.doubts(in):
		return implausibleProblem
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
