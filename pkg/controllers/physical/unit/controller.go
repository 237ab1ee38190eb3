package unit

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/watch"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "unit"

const (
	// workers is the number of Units that are reconciled at the same time.
	// One module can hold a thousand Units, and each write waits for a disk.
	workers = 64
	// reconcileTimeout bounds the reads and the write for one Unit.
	reconcileTimeout = 10 * time.Second
	// awaitLimit is the time after a start in which a runtime that has not reported is not lost.
	awaitLimit = runtimeapi.Contact

	firstRetry = 5 * time.Millisecond
	lastRetry  = time.Second
)

// Options has the dependencies of the controller. All fields are required.
type Options struct {
	// Client reads from the store and writes the status of Units.
	Client physicalclient.PhysicalV1alpha1Interface
	// Units, ControlModules, Modules and Profiles are informers for all namespaces. The caller starts them.
	Units          caches.Units
	ControlModules caches.ControlModules
	Modules        caches.IOModules
	Profiles       caches.DeviceProfiles
	Runtimes       Runtimes
	Evidence       Evidence
	// ReportChanges has the Units for which Runtimes.Report has changed.
	ReportChanges *watch.Topic[types.NamespacedName]
	// UnstoredChanges has the modules for which Evidence.Unstored has changed.
	UnstoredChanges *watch.Topic[types.NamespacedName]
	// Requirements is an empty index. The controller keeps it up to date.
	Requirements *Requirements
	// Recorder writes Events into the host cluster.
	Recorder record.EventRecorder
	// Clock measures durations. Wall returns the time that is stored; users can set it.
	Clock clock.WithTicker
	Wall  func() time.Time
	// NewEpisode returns a unique name for a new hold.
	NewEpisode func() string
	Metrics    *Metrics
	// Tracker has the objects that controllers cannot reconcile.
	Tracker *failure.Tracker
}

// Evidence has facts about modules that are not stored. *iomodule.Controller implements it.
type Evidence interface {
	// Confirmed reports whether the device was measured Online since this leader started.
	Confirmed(module types.NamespacedName, uid types.UID) bool
	// Unstored reports whether the module is not Online and the store does not have that state yet.
	Unstored(module types.NamespacedName) bool
	// Detected returns when the server learned of the stored failure of the module, or zero.
	Detected(module types.NamespacedName) time.Time
}

// Controller reconciles Units.
type Controller struct {
	Options

	cache   *objectCache
	timers  timers
	skipped *skippedTags
	// unreadable is the result of the last patrol.
	unreadable atomic.Pointer[unreadable]

	sources       []watch.Source
	queue         work.Queue
	delayedEvents *delayedEvents
	alarms        *alarmWriter
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options: o,
		cache:   newObjectCache(),
		timers:  newTimers(o.Clock, o.Wall),
		skipped: newSkippedTags(),
		queue:   work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
	}
	c.alarms = newAlarmWriter(o, c.cache, c.queue.UrgentWaits)
	c.unreadable.Store(&unreadable{})
	c.delayedEvents = &delayedEvents{recorder: o.Recorder, urgent: c.queue.UrgentWaits}
	c.sources = []watch.Source{
		watch.OnChange(o.Units, c.unitChanged),
		watch.OnChange(o.ControlModules, c.controlModuleChanged),
		watch.OnChange(o.Modules, c.moduleChanged),
		watch.OnChange(o.Profiles, c.profileChanged),
	}
	o.ReportChanges.Subscribe(func(unit types.NamespacedName) {
		c.queue.Add(unit)
		c.alarms.queue.AddAfter(unit, alarmPause)
	})
	o.UnstoredChanges.Subscribe(func(module types.NamespacedName) { c.addUrgent(c.Requirements.unitsOf(module)) })
	o.Tracker.OnChange(c.failureChanged)
	return c
}

// Run reconciles until the context ends, and returns after all of its goroutines have ended. Call it once.
func (c *Controller) Run(ctx context.Context) error {
	defer c.alarms.queue.ShutDown()
	defer c.delayedEvents.sendAll()
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.Unit.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.supervise},
		c.timers.start, c.runPatrols, c.alarms.run)
}

func (c *Controller) unitChanged(before, after metav1.Object) {
	unit, _ := after.(*v1alpha1.Unit)
	if unit == nil {
		if before != nil {
			c.queue.Add(work.Key(before))
		}
		return
	}
	if former, _ := before.(*v1alpha1.Unit); wasStarted(unit) && !wasStarted(former) {
		c.recheckSkipped(unit.Namespace)
	}
	c.alarms.queue.AddAfter(work.Key(unit), alarmPause)
	if command := unit.Status.LastCommand; command != nil && command.Outcome == v1alpha1.CommandAccepted {
		c.queue.AddUrgent(work.Key(unit))
		return
	}
	c.queue.Add(work.Key(unit))
}

func (c *Controller) controlModuleChanged(before, after metav1.Object) {
	c.updateIndex(before, after)
	var affected []types.NamespacedName
	if controlModule, _ := after.(*v1alpha1.ControlModule); controlModule != nil {
		affected = c.Requirements.set(controlModule)
	} else if before != nil {
		affected = c.Requirements.remove(work.Key(before))
	}
	for _, version := range []metav1.Object{before, after} {
		if controlModule, _ := version.(*v1alpha1.ControlModule); controlModule != nil {
			c.configChanged(controlModule)
		}
	}
	c.addUrgent(affected)
}

// configChanged queues the Unit of a ControlModule, because its hold plan and its blockers may have changed.
func (c *Controller) configChanged(controlModule *v1alpha1.ControlModule) {
	unit := types.NamespacedName{Namespace: controlModule.Namespace, Name: controlModule.Spec.UnitRef.Name}
	c.cache.invalid.forget(unit)
	c.queue.Add(unit)
}

func (c *Controller) updateIndex(before, after metav1.Object) {
	affected := c.cache.index.Changed(before, after)
	if len(affected) > 0 {
		c.recheckSkipped(affected[0].Namespace)
	}
	for _, key := range affected {
		if controlModule := c.ControlModules.ByKey(key); controlModule != nil {
			c.configChanged(controlModule)
		}
	}
}

// profileChanged queues the Units whose hold plan may depend on a profile.
func (c *Controller) profileChanged(before, after metav1.Object) {
	c.updateIndex(before, after)
	for _, unit := range c.Units.In(cmp.Or(after, before).GetNamespace()) {
		c.queue.Add(work.Key(unit))
	}
}

// addUrgent queues Units before all others.
func (c *Controller) addUrgent(units []types.NamespacedName) {
	for _, unit := range units {
		c.queue.AddUrgent(unit)
	}
}

func (c *Controller) moduleChanged(before, after metav1.Object) {
	c.updateIndex(before, after)
	former, _ := before.(*v1alpha1.IOModule)
	current, _ := after.(*v1alpha1.IOModule)
	if former == nil && current == nil || watch.SameSpec(former, current) && moduleOf(former).equal(moduleOf(current)) {
		return
	}
	module := current
	if current == nil {
		module = former
		c.cache.newestModules.forget(work.Key(former))
		c.timers.moduleAges.forget(work.Key(former))
	}
	if current != nil {
		c.noteFailure(former, current)
	}
	add := c.queue.Add
	if current == nil || current.Status.State != v1alpha1.ModuleOnline {
		add = c.queue.AddUrgent
	}
	for _, unit := range c.Requirements.unitsOf(work.Key(module)) {
		add(unit)
	}
}
