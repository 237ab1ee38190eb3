// Package alarms decides which tags have an alarm: their value is outside a limit, or their measurement is bad (U-02, S-15, R-05).
package alarms

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// pace is the minimum time between two changes of the list. The server stores each change.
const pace = time.Second

// Options are the dependencies of a List.
type Options struct {
	Store *values.Store
	Clock clock.PassiveClock
	// Changed gets each new list, and its differences from the last one.
	Changed func(active []runtimeapi.Alarm, changes []Change)
	Log     logr.Logger
}

// Change is an alarm that has begun or changed, or has ended.
type Change struct {
	runtimeapi.Alarm
	Active bool
}

// List has the alarms of a Unit. A hold calls only SetRunning and AddTo, which never wait.
type List struct {
	options Options
	running atomic.Bool
	// current is shared with reported states, so it is replaced but never changed.
	current atomic.Pointer[snapshot]

	// mu guards byTag, which has the tags with limits. The readers of devices wait for it.
	mu    sync.Mutex
	byTag map[runtimeapi.TagKey]*tagAlarms

	// updateMu keeps the updates in order, and guards the fields below. Lock it before mu.
	updateMu   sync.Mutex
	updatedAt  time.Time
	wasRunning bool
	// ofOutputs are the alarms of outputs that differ. inherited are those of the previous runtime that this one has not decided since
	// resumedAt.
	ofOutputs []runtimeapi.Alarm
	inherited map[runtimeapi.AlarmID]runtimeapi.Alarm
	resumedAt time.Time
	// known has the last change of each alarm that Options.Changed knows as active.
	known map[runtimeapi.AlarmID]runtimeapi.Alarm
}

// snapshot is the result of an update.
type snapshot struct {
	// alarms has the most urgent first.
	alarms   []runtimeapi.Alarm
	revision int64
	resumed  bool
}

// New returns a List that observes the store.
func New(o Options) *List {
	l := &List{options: o, inherited: map[runtimeapi.AlarmID]runtimeapi.Alarm{}, known: map[runtimeapi.AlarmID]runtimeapi.Alarm{}}
	l.current.Store(&snapshot{})
	o.Store.AddObserver(func(readings []values.Reading) { l.eachArmed(readings, (*tagAlarms).record) })
	o.Store.AddChangeObserver(func(changes []values.Reading) { l.eachArmed(changes, (*tagAlarms).recordChange) })
	return l
}

// Apply sets the limits of a new config.
func (l *List) Apply(c *config.Config) {
	l.mu.Lock()
	defer l.mu.Unlock()
	byTag := map[runtimeapi.TagKey]*tagAlarms{}
	for _, t := range c.Tags {
		if t.Alarm != nil {
			alarms := cmp.Or(l.byTag[t.TagKey], &tagAlarms{})
			alarms.apply(t.Alarm, l.options.Store.Current(t.TagKey))
			byTag[t.TagKey] = alarms
		}
	}
	l.byTag = byTag
}

// armed reports whether the limits of a tag apply now. t may be nil.
func (l *List) armed(t *tagAlarms) bool {
	return t != nil && (l.running.Load() || t.settings.When != v1alpha1.AlarmWhileRunning)
}

// eachArmed calls record for each reading that has a number and armed limits.
func (l *List) eachArmed(readings []values.Reading, record func(t *tagAlarms, value float64, at time.Time)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, read := range readings {
		t := l.byTag[read.Tag.TagKey]
		if number, ok := read.Value.Number(); ok && l.armed(t) {
			record(t, number, read.At)
		}
	}
}

// SetRunning sets whether the Unit is Running. When it no longer is, the next Update ends the alarms that apply only then.
func (l *List) SetRunning(running bool) { l.running.Store(running) }

// Resume continues the alarms of the previous runtime. Only the first call has an effect.
func (l *List) Resume(previous []runtimeapi.Alarm) {
	l.updateMu.Lock()
	defer l.updateMu.Unlock()
	if !l.resumedAt.IsZero() {
		return
	}
	l.resumedAt = l.options.Clock.Now()
	l.wasRunning = l.running.Load()
	l.mu.Lock()
	for _, f := range previous {
		f.Since = wholeSeconds(f.Since)
		// The previous runtime has announced the beginning, so this one must announce the end.
		l.known[f.ID()] = f
		if !hasLimits(f) {
			l.inherited[f.ID()] = f
		} else if t := l.byTag[f.TagKey]; l.armed(t) {
			t.resume(f)
		}
	}
	l.mu.Unlock()
	l.update()
}

// hasLimits reports whether an alarm comes from the limits of its tag, and not from an output.
func hasLimits(a runtimeapi.Alarm) bool {
	return a.Reason == v1alpha1.ReasonOutsideLimits || a.Reason == v1alpha1.ReasonBadMeasurement
}

func wholeSeconds(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

// Update updates the list at most once a second, and when the Unit enters or leaves Running. It reports whether the list changed.
func (l *List) Update(outputs Outputs) bool {
	l.updateMu.Lock()
	defer l.updateMu.Unlock()
	if len(l.inherited) > 0 {
		// Ask before the alarms are read: the outputs may raise one in between.
		undecided := undecidedBy(outputs.ReportedState(), l.options.Clock.Since(l.resumedAt))
		maps.DeleteFunc(l.inherited, func(id runtimeapi.AlarmID, _ runtimeapi.Alarm) bool { return !undecided(id) })
	}
	l.ofOutputs = outputs.Alarms()
	running := l.running.Load()
	switched := running != l.wasRunning
	l.wasRunning = running
	return (switched || l.options.Clock.Since(l.updatedAt) >= pace) && l.update()
}

// All returns all alarms.
func (l *List) All() runtimeapi.AlarmList {
	s := l.current.Load()
	return runtimeapi.AlarmList{Revision: s.revision, Alarms: s.alarms, Count: len(s.alarms)}
}

// AddTo adds the most urgent alarms to a reported state.
func (l *List) AddTo(reported *runtimeapi.ReportedState) {
	s := l.current.Load()
	reported.Alarms = s.alarms[:min(len(s.alarms), runtimeapi.MaxAlarms)]
	reported.AlarmCount = len(s.alarms)
	reported.AlarmsRevision = s.revision
	reported.AlarmsKnown = s.resumed && !reported.SteppedDown
}

// update replaces the list, and reports whether it changed. The caller holds updateMu.
func (l *List) update() bool {
	l.updatedAt = l.options.Clock.Now()
	active := append(l.listOfOutputs(), l.listOfLimits()...)
	for i := range active {
		active[i].Since = wholeSeconds(active[i].Since)
	}
	slices.SortFunc(active, compareUrgency)
	previous := l.current.Load()
	resumed := !l.resumedAt.IsZero()
	if slices.Equal(active, previous.alarms) && resumed == previous.resumed {
		return false
	}
	l.current.Store(&snapshot{alarms: active, revision: previous.revision + 1, resumed: resumed})
	l.announce(active)
	return true
}

// listOfOutputs returns the alarms of outputs. One that is in the last list keeps its time.
func (l *List) listOfOutputs() []runtimeapi.Alarm {
	list := slices.Clone(l.ofOutputs)
	for i, a := range list {
		if previous, lasts := l.known[a.ID()]; lasts {
			list[i].Since = previous.Since
		}
		delete(l.inherited, a.ID())
	}
	return slices.AppendSeq(list, maps.Values(l.inherited))
}

// listOfLimits finds bad measurements, and returns the alarms of the tags with limits.
func (l *List) listOfLimits() []runtimeapi.Alarm {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []runtimeapi.Alarm
	for key, t := range l.byTag {
		current := l.options.Store.Current(key)
		switch {
		case !l.armed(t):
			t.end()
		case current.Status.Bad() && !current.Waiting:
			t.recordBad(l.updatedAt)
		}
		list = t.appendListed(list, key, current)
	}
	return list
}

// announce logs and passes on the differences between the known alarms and a new list: first the ends, then the rest.
func (l *List) announce(active []runtimeapi.Alarm) {
	next := make(map[runtimeapi.AlarmID]runtimeapi.Alarm, len(active))
	for _, a := range active {
		next[a.ID()] = a
	}
	var changes []Change
	for id, a := range l.known {
		if now, lasts := next[id]; !lasts || !now.Since.Equal(a.Since) {
			changes = append(changes, Change{Alarm: a})
			l.log("Alarm ended", a)
		}
	}
	slices.SortFunc(changes, func(a, b Change) int { return compareUrgency(a.Alarm, b.Alarm) })
	for _, a := range active {
		previous := l.known[a.ID()]
		if a != previous {
			changes = append(changes, Change{Alarm: a, Active: true})
		}
		if !a.Since.Equal(previous.Since) {
			l.log("Alarm began", a)
		}
	}
	l.known = next
	l.options.Changed(active, changes)
}

func (l *List) log(event string, a runtimeapi.Alarm) {
	l.options.Log.Info(event, "tag", a.Path(), "message", a.Summary, "priority", a.Priority)
}

// compareUrgency sorts alarms by priority, then the oldest first.
func compareUrgency(a, b runtimeapi.Alarm) int {
	return cmp.Or(
		v1alpha1.AlarmPriority(a.Priority).Rank()-v1alpha1.AlarmPriority(b.Priority).Rank(),
		a.Since.Compare(b.Since), a.Compare(b.TagKey), strings.Compare(a.Reason, b.Reason), cmp.Compare(a.Limit, b.Limit))
}
