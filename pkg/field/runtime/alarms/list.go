// Package alarms decides which tags have an alarm: their value is outside their limits, or their measurement is bad (U-02, S-15).
package alarms

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// pace is the minimum time between two changes of the reported alarms. Each change is stored in the Unit's status.
const pace = time.Second

// List has the alarms of a Unit.
type List struct {
	clock clock.PassiveClock
	store *values.Store
	log   logr.Logger

	mu sync.Mutex
	// byTag has the tags with limits. ofOutputs are the alarms of outputs that differ.
	byTag     map[runtimeapi.TagKey]*alarm
	ofOutputs []runtimeapi.Alarm
	// running is true while the Unit is Running. resumed is true after the first desired state.
	running, resumed bool
	// active are the alarms at updatedAt, the most urgent first. Reported states share the slice, so it is replaced but never changed.
	active    []runtimeapi.Alarm
	updatedAt time.Time
}

// New returns a List that observes a store.
func New(store *values.Store, c clock.PassiveClock, log logr.Logger) *List {
	l := &List{clock: c, store: store, log: log}
	store.AddObserver(l.observe)
	store.AddChangeObserver(l.observeChanges)
	return l
}

// Apply sets the limits of a new config.
func (l *List) Apply(c *config.Config) {
	l.mu.Lock()
	defer l.mu.Unlock()
	byTag := map[runtimeapi.TagKey]*alarm{}
	for _, t := range c.Tags {
		if t.Alarm != nil {
			a := cmp.Or(l.byTag[t.TagKey], &alarm{})
			a.setLimits(limitsOf(t.Alarm), l.store.Current(t.TagKey))
			byTag[t.TagKey] = a
		}
	}
	l.byTag = byTag
}

// armed reports whether the limits of an alarm apply now. a may be nil.
func (l *List) armed(a *alarm) bool { return a != nil && (l.running || !a.limits.whileRunning) }

func (l *List) observe(readings []values.Reading) {
	l.eachArmed(readings, func(a *alarm, value float64, at time.Time) { a.record(value, at) })
}

func (l *List) observeChanges(changes []values.Reading) { l.eachArmed(changes, (*alarm).recordChange) }

// eachArmed calls record for each reading that has a number and an armed alarm.
func (l *List) eachArmed(readings []values.Reading, record func(a *alarm, value float64, at time.Time)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, read := range readings {
		a := l.byTag[read.Tag.TagKey]
		if number, ok := read.Value.Number(); ok && l.armed(a) {
			record(a, number, read.At)
		}
	}
}

// SetRunning sets whether the Unit is Running. Alarms that apply only then end at once when it no longer is.
func (l *List) SetRunning(running bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running != running {
		l.running = running
		l.update()
	}
}

// Resume continues the alarms of the former runtime, in the format of runtimeapi.DesiredState. Only the first call has an effect.
func (l *List) Resume(encoded string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.resumed {
		return
	}
	l.resumed = true
	var former []runtimeapi.Alarm
	// Ignore invalid JSON: it has no alarms.
	_ = json.Unmarshal([]byte(encoded), &former)
	for _, f := range former {
		// The alarms of outputs begin again if their cause lasts.
		ofLimits := f.Reason == v1alpha1.ReasonOutsideLimits || f.Reason == v1alpha1.ReasonBadMeasurement
		if a := l.byTag[f.TagKey]; l.armed(a) && ofLimits {
			a.resume(f, l.clock.Now())
		}
	}
	l.update()
}

// Update updates the reported alarms, at most once a second. It reports whether they changed.
func (l *List) Update(ofOutputs []runtimeapi.Alarm) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ofOutputs = ofOutputs
	return l.clock.Since(l.updatedAt) >= pace && l.update()
}

// AddTo sets the alarms of a reported state.
func (l *List) AddTo(reported *runtimeapi.ReportedState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	reported.Alarms = l.active[:min(len(l.active), runtimeapi.MaxAlarms)]
	reported.AlarmCount = len(l.active)
	reported.AlarmsKnown = l.resumed && !reported.StoodDown
}

// update finds bad measurements and lists the active alarms. It reports whether they changed. The caller holds the lock.
func (l *List) update() bool {
	l.updatedAt = l.clock.Now()
	active := slices.Clone(l.ofOutputs)
	for key, a := range l.byTag {
		current := l.store.Current(key)
		switch {
		case !l.armed(a):
			a.end()
		case current.Status.Bad() && !current.Waiting:
			a.move(bad, l.updatedAt)
		}
		if a.active || a.unlisted {
			a.unlisted = false
			active = append(active, runtimeapi.Alarm{
				TagKey: key, Reason: a.reason(), Message: a.describe(current),
				Priority: string(a.limits.priority), Response: a.limits.response, Since: a.since,
			})
		}
	}
	for i := range active {
		active[i].Since = active[i].Since.UTC().Truncate(time.Second)
	}
	slices.SortFunc(active, compareUrgency)
	if slices.Equal(active, l.active) {
		return false
	}
	l.logMissing("Alarm ended", l.active, active)
	l.logMissing("Alarm began", active, l.active)
	l.active = active
	return true
}

// logMissing logs the alarms that another sorted list does not have.
func (l *List) logMissing(event string, list, other []runtimeapi.Alarm) {
	for _, a := range list {
		if _, found := slices.BinarySearchFunc(other, a, compareUrgency); !found {
			l.log.Info(event, "tag", a.Path(), "message", a.Message, "priority", a.Priority)
		}
	}
}

// compareUrgency sorts alarms by priority, then the oldest first.
func compareUrgency(a, b runtimeapi.Alarm) int {
	return cmp.Or(
		v1alpha1.AlarmPriority(a.Priority).Rank()-v1alpha1.AlarmPriority(b.Priority).Rank(),
		a.Since.Compare(b.Since), a.Compare(b.TagKey), strings.Compare(a.Message, b.Message))
}
