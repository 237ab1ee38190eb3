// Package alarms decides which tags have an alarm: their value is outside a limit or abnormal, or their measurement is bad.
// It records each begin and end, and keeps the last occurrence of each alarm until the server has stored its end
// (requirements U-02, S-15, R-05, R-07).
//
//	readings ─▶ tagAlarms ─▶ entries ─▶ events, reported state
//	                            └─▶ with the Alarms of the server ─▶ MQTT
package alarms

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// updateInterval is the minimum time between two changes of the list. The server stores each change.
const updateInterval = time.Second

// Options are the dependencies of a List.
type Options struct {
	Store  *values.Store
	Clock  clock.PassiveClock
	BootID string
	// Restored are the alarms that this pod has saved before its process restarted.
	Restored []runtimeapi.Alarm
	// IsActive reports whether this is the Unit's active runtime, and not a standby that waits to take over.
	IsActive func() bool
	// UnitStatus returns the state of the Unit, and Connections that of its devices.
	UnitStatus  func() outputs.UnitStatus
	Connections func() []runtimeapi.ModuleConnection
	// Failed returns the names of the failed devices.
	Failed func() []string
	// Holding returns the devices whose failure has caused the present hold. It is empty if the hold has any other cause too.
	Holding func() []string
	// Moved reports whether stopped equipment has moved again within the off-delay of the alarm NotSafe.
	Moved func() bool
	// SinceContact returns the time since the server last sent a desired state.
	SinceContact func() time.Duration
	// LostValues returns an alarm for each output whose device no longer has the written value. The List adds the ID and the summary.
	LostValues func() []runtimeapi.Alarm
	// StopSensors returns the tags that are needed now to prove that the equipment has stopped. They raise BadMeasurement even if no alarm
	// of their own applies.
	StopSensors func() []runtimeapi.TagKey
	// Record adds an event for the journal, and reports whether it was accepted.
	Record func(runtimeapi.Event) bool
	// Publish gets the alarms that operators see, after each change of them.
	Publish func(all, changes []runtimeapi.StoredAlarm)
	Log     logr.Logger
}

// List has the alarms of a Unit. An occurrence is one period in which an alarm is active. It moves through three stages:
//   - Each reading updates the alarms of its tag in byTag.
//   - Once a second, Update collects their occurrences in entries.
//   - announce copies the entries into current, which the runtime reports to the server. The server responds through Receive.
//
// Alarms must never delay a hold. So the code of a hold calls only SetRunning and AddTo, which take no lock.
type List struct {
	options Options
	running atomic.Bool
	// current is shared with reported states, so it is replaced but never changed.
	current atomic.Pointer[snapshot]
	config  atomic.Pointer[config.Config]

	// mu guards byTag, which has the tags with an alarm. The readers of devices wait for it.
	mu    sync.Mutex
	byTag map[runtimeapi.TagKey]*tagAlarms

	// updateMu keeps the updates in order, and guards the fields below. Lock it before mu.
	updateMu sync.Mutex
	// wasRunning and wasActive are the values of running and Options.IsActive at the last Update.
	wasRunning, wasActive bool
	// updatedAt is when the entries were last collected. standbyAt is the last time at which this runtime was not the active runtime.
	// resumedAt is when the server first sent its Alarms. Each is zero until it has happened.
	updatedAt, standbyAt, resumedAt time.Time
	// entries has the last occurrence of each alarm.
	entries map[runtimeapi.AlarmID]*entry
	// straddling are the occurrences that began in standby, and have ended in this runtime before resumedAt.
	straddling []*entry
	// series is the last series number in the IDs of occurrences. See nextOccurrence.
	series int
	// stored are the Alarm objects that the server has last sent.
	stored []runtimeapi.StoredAlarm
	// published are the alarms that Options.Publish has last got, by name.
	published map[string]runtimeapi.StoredAlarm
	// provisional has the problems of the Unit and its devices, which the runtime publishes itself if the server is unreachable.
	provisional map[string]provisional
}

// snapshot is the result of an update.
type snapshot struct {
	// alarms is sorted by compareUrgency.
	alarms   []runtimeapi.Alarm
	revision int64
	// resumed is true once the list includes the alarms of the previous runtime.
	resumed bool
}

// New returns a List that observes the store.
func New(o Options) *List {
	l := &List{options: o, entries: map[runtimeapi.AlarmID]*entry{}}
	l.current.Store(&snapshot{})
	l.config.Store(&config.Config{})
	o.Store.AddObserver(func(readings []values.Reading) { l.eachArmed(readings, (*tagAlarms).record) })
	o.Store.AddChangeObserver(func(changes []values.Reading) { l.eachArmed(changes, (*tagAlarms).recordChange) })
	return l
}

// Apply sets the limits of a new config.
func (l *List) Apply(c *config.Config) {
	l.mu.Lock()
	defer l.mu.Unlock()
	byTag := map[runtimeapi.TagKey]*tagAlarms{}
	add := func(t *config.Tag, declared bool) {
		alarms := cmp.Or(l.byTag[t.TagKey], &tagAlarms{})
		alarms.apply(t, l.options.Store.Current(t.TagKey).Value, l.options.Clock.Now())
		alarms.declared = declared
		byTag[t.TagKey] = alarms
	}
	for _, t := range c.Tags {
		if t.Alarm != nil {
			add(t, true /* declared */)
		}
	}
	// A sensor that proves a stop raises BadMeasurement, even if it declares no alarm.
	for _, condition := range c.Logic.SafeWhen {
		if t := c.Tag(runtimeapi.ParseTagKey(condition.Tag)); t != nil && t.Alarm == nil {
			add(t.WithAlarm(&v1alpha1.TagAlarm{Priority: v1alpha1.AlarmMedium}), false /* declared */)
		}
	}
	l.byTag = byTag
	l.config.Store(c)
}

// armed reports whether the limits of a tag apply now. t may be nil.
func (l *List) armed(t *tagAlarms) bool {
	if t == nil || !t.declared {
		return false
	}
	return l.running.Load() || t.tag.Alarm.When != v1alpha1.AlarmWhileRunning
}

// eachArmed calls record for each reading that has a value and armed limits.
func (l *List) eachArmed(readings []values.Reading, record func(*tagAlarms, values.Reading)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, read := range readings {
		if t := l.byTag[read.Tag.TagKey]; read.Value.Exists() && l.armed(t) {
			record(t, read)
		}
	}
}

// SetRunning sets whether the Unit is Running. When it no longer is, the next Update ends the alarms that apply only then.
func (l *List) SetRunning(running bool) { l.running.Store(running) }

// Update updates the list at most once a second, when the Unit enters or leaves Running, and when the runtime steps down. It reports
// whether the list changed.
func (l *List) Update() bool {
	l.updateMu.Lock()
	defer l.updateMu.Unlock()
	running := l.running.Load()
	active := l.options.IsActive()
	switched := running != l.wasRunning || active != l.wasActive
	l.wasRunning = running
	l.wasActive = active
	if !active {
		l.standbyAt = l.options.Clock.Now()
	}
	// Accept 90 % of updateInterval. Otherwise this update would wait a whole tick if the previous one was a little late.
	if !switched && l.options.Clock.Since(l.updatedAt) < updateInterval*9/10 {
		return false
	}
	l.collect()
	return l.announce()
}

// Receive applies what the server knows. The first call also continues the alarms of the previous runtime.
func (l *List) Receive(stored runtimeapi.StoredAlarms) {
	l.updateMu.Lock()
	defer l.updateMu.Unlock()
	l.stored = stored.Alarms
	if l.resumedAt.IsZero() {
		// Add the alarms that this pod had saved before its restart, if they are newer than those of the server.
		l.resume(slices.Concat(stored.Previous, l.missedByServer(stored.Previous)))
	}
	l.dismiss(stored.Dismissed)
	l.announce()
}

// All returns all alarms.
func (l *List) All() runtimeapi.AlarmList {
	s := l.current.Load()
	return runtimeapi.AlarmList{BootID: l.options.BootID, Revision: s.revision, Alarms: s.alarms, Count: len(s.alarms)}
}

// AddTo adds the most urgent alarms to a reported state.
func (l *List) AddTo(reported *runtimeapi.ReportedState) {
	s := l.current.Load()
	reported.Alarms = s.alarms[:min(len(s.alarms), runtimeapi.MaxAlarms)]
	reported.AlarmCount = len(s.alarms)
	reported.AlarmsRevision = s.revision
	reported.AlarmsKnown = s.resumed && !reported.SteppedDown
}

// announce publishes the alarms, and replaces the snapshot. It reports whether the snapshot has changed. The caller holds updateMu.
func (l *List) announce() bool {
	l.publish()
	var list []runtimeapi.Alarm
	for _, e := range l.entries {
		list = append(list, e.Alarm)
	}
	slices.SortFunc(list, compareUrgency)
	previous := l.current.Load()
	resumed := !l.resumedAt.IsZero()
	if slices.Equal(list, previous.alarms) && resumed == previous.resumed {
		return false
	}
	l.current.Store(&snapshot{alarms: list, revision: previous.revision + 1, resumed: resumed})
	return true
}

// compareUrgency sorts active alarms first, then active alarms that are only the consequence of another alarm, and then ended alarms.
// Within each group, the highest priority comes first, and then the oldest alarm.
func compareUrgency(a, b runtimeapi.Alarm) int {
	group := func(a runtimeapi.Alarm) int {
		switch {
		case !a.Active():
			return 2
		case a.IsConsequence():
			return 1
		default:
			return 0
		}
	}
	return cmp.Or(group(a)-group(b), v1alpha1.AlarmPriority(a.Priority).Rank()-v1alpha1.AlarmPriority(b.Priority).Rank(),
		a.Since.Compare(b.Since), a.Compare(b.TagKey), strings.Compare(a.Reason, b.Reason), cmp.Compare(a.Limit, b.Limit))
}
