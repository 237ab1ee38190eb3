package unit

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "unit"

const (
	// workers is the number of Units that are reconciled concurrently.
	// One device can hold all Units, and each write waits for a disk. But on a busy server, each step of an operator's HOLD waits
	// behind all writes that are under way.
	workers = 8
	// reconcileTimeout bounds the reads and the write for one Unit.
	reconcileTimeout = 10 * time.Second

	// The delay after a failed reconcile grows from firstRetry to lastRetry.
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
	Index          *sharedindex.Index
	Runtimes       Runtimes
	Evidence       Evidence
	// ContactChanges has the Units for which Runtimes.Contacts has changed.
	ContactChanges *work.Topic[types.NamespacedName]
	// UnstoredChanges has the IOModules for which Evidence.Unstored has changed.
	UnstoredChanges *work.Topic[types.NamespacedName]
	// Outages has the operations of machines that refuse a START, and OutageChanges the TalosClusters for which that has changed.
	Outages       Outages
	OutageChanges *work.Topic[types.NamespacedName]
	// Recorder writes Events into the host cluster.
	Recorder record.EventRecorder
	// Clock measures durations. Wall returns the time of day for timestamps. It can jump, because users can set the system clock.
	Clock clock.WithTicker
	Wall  func() time.Time
	// NewEpisode returns a unique name for a new hold.
	NewEpisode func() string
	Metrics    *Metrics
	// Tracker has the objects that controllers cannot reconcile.
	Tracker *failure.Tracker
}

// Evidence has facts about IOModules that are not stored. *iomodule.Controller implements it.
type Evidence interface {
	// Confirmed reports whether the device was measured Online since this leader started.
	Confirmed(module types.NamespacedName, uid types.UID) bool
	// Unstored reports whether the IOModule is not Online and the store does not have that state yet.
	Unstored(module types.NamespacedName) bool
	// Detected returns when the server learned of the stored failure of the IOModule, or zero.
	Detected(module types.NamespacedName) time.Time
}

// Outages finds the operations of machines, such as an upgrade, during which a Unit must not start. nodeusage.Outages implements it.
type Outages interface {
	// Blockers reads caches.
	Blockers(unit types.NamespacedName) []v1alpha1.UnitBlocker
	// LiveBlockers reads the store.
	LiveBlockers(ctx context.Context, unit types.NamespacedName) ([]v1alpha1.UnitBlocker, error)
}

// Controller reconciles Units.
type Controller struct {
	Options
	// Failover chooses the active runtime of each Unit. The controller unitruntime asks it about pods.
	Failover *failover.Owner

	cache  *objectCache
	timers timers
	// skipped has the outputs that each Unit leaves out when it is stopped from Idle. See skipped.go.
	skipped *skippedTags
	// unreadable has the namespaces that the last store poll could not read.
	unreadable atomic.Pointer[unreadable]

	sources       []work.Source
	queue         work.Queue
	delayedEvents *delayedEvents
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options: o,
		cache:   newObjectCache(),
		timers:  newTimers(o.Clock, o.Wall),
		skipped: &skippedTags{units: map[types.NamespacedName]sets.Set[runtimeapi.TagKey]{}},
		queue:   work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
	}
	c.Failover = failover.NewOwner(o.Runtimes.Contacts, c.timers.uptime)
	c.unreadable.Store(&unreadable{})
	c.delayedEvents = &delayedEvents{recorder: o.Recorder, urgent: c.queue.UrgentWaits}
	c.sources = []work.Source{
		work.OnChange(o.Units, c.unitChanged),
		work.OnChange(o.ControlModules, c.controlModuleChanged),
		// Watch IOModules directly too. Through the index, a fault would wait until all earlier edits are processed.
		work.OnChange(o.Modules, c.moduleChanged),
		work.OnIndex(o.Index, c.indexChanged),
	}
	o.ContactChanges.Subscribe(c.contactChanged)
	o.UnstoredChanges.Subscribe(func(module types.NamespacedName) { c.addUrgent(c.Index.UnitsOf(module)) })
	o.OutageChanges.Subscribe(c.outageChanged)
	o.Tracker.OnChange(c.failureChanged)
	return c
}

// Run reconciles until the context ends, and returns after all of its goroutines have ended. Call it once.
func (c *Controller) Run(ctx context.Context) error {
	defer c.delayedEvents.sendAll()
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.Unit.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.supervise},
		c.timers.start, c.runStorePolls)
}

// UrgentWaits reports whether a Unit waits for a hold or a command. Callers postpone less important work while it is true.
func (c *Controller) UrgentWaits() bool { return c.queue.UrgentWaits() }

func (c *Controller) unitChanged(before, after metav1.Object) {
	unit, _ := after.(*v1alpha1.Unit)
	if unit == nil {
		if before != nil {
			c.queue.Add(work.Key(before))
		}
		return
	}
	if previous, _ := before.(*v1alpha1.Unit); wasStarted(unit) && !wasStarted(previous) {
		// A started Unit owns its outputs, so Units that were stopped from Idle may now have to skip them. See skipped.go.
		c.recheckSkipped(unit.Namespace)
	}
	switch {
	case decision.PendingCommand(&unit.Status) == nil:
		c.queue.Add(work.Key(unit))
	case isa88.Holdable(decision.StateOf(unit)):
		// An operator is stopping equipment. That must not wait for all Units that an outage has queued.
		c.queue.AddFirst(work.Key(unit))
	default:
		c.queue.AddUrgent(work.Key(unit))
	}
}

// contactChanged queues a Unit whose runtime has reported a change. That is urgent if the Unit can be held, because a runtime is often the
// first to notice a fault.
func (c *Controller) contactChanged(key types.NamespacedName) {
	if unit := c.Units.ByKey(key); unit != nil && isa88.Holdable(decision.StateOf(unit)) {
		c.queue.AddUrgent(key)
		return
	}
	c.queue.Add(key)
}

// outageChanged queues all Units that wait for START, RESTART or RESET, because an outage may block these commands.
func (c *Controller) outageChanged(types.NamespacedName) {
	for _, unit := range c.Units.All() {
		if decision.NextCommand(decision.StateOf(unit)) != "" {
			c.queue.Add(work.Key(unit))
		}
	}
}

// indexChanged queues the Units whose IOModules, hold plan or conflicts may have changed.
func (c *Controller) indexChanged(change *plantconfig.Change) {
	for _, unit := range change.Units {
		c.configChanged(unit)
	}
	if change.ModulesChanged {
		// This is urgent, because a new tag may name an IOModule that has already failed.
		c.addUrgent(change.Units)
	}
	for _, key := range change.ControlModules {
		c.controlModuleChanged(nil, c.ControlModules.ByKey(key))
	}
	if len(change.ControlModules) > 0 {
		c.recheckSkipped(change.Object.GetNamespace())
	}
}

// controlModuleChanged queues the Unit of a ControlModule. The Unit's blockers depend on the ControlModule's status, and the index reports
// no changes of a status. The first parameter is the previous version, which is not needed.
func (c *Controller) controlModuleChanged(_, after *v1alpha1.ControlModule) {
	if after != nil {
		c.configChanged(types.NamespacedName{Namespace: after.Namespace, Name: after.Spec.UnitRef.Name})
	}
}

// configChanged drops the cached configuration errors of a Unit, and queues the Unit.
func (c *Controller) configChanged(unit types.NamespacedName) {
	c.cache.invalid.forget(unit)
	c.queue.Add(unit)
}

// CanHold returns a function that reports whether a Unit requires a device and can be held.
func CanHold(index *sharedindex.Index, units caches.Units) func(module types.NamespacedName) bool {
	return func(module types.NamespacedName) bool {
		return slices.ContainsFunc(index.UnitsOf(module), func(key types.NamespacedName) bool {
			return canHold(index, units.ByKey(key), module.Name)
		})
	}
}

// canHold reports whether a failure of a device would hold a Unit, which may be nil.
func canHold(index *sharedindex.Index, unit *v1alpha1.Unit, module string) bool {
	startsOrRuns := unit != nil && isa88.Holdable(decision.StateOf(unit))
	return startsOrRuns && index.Requires(unit, module)
}

// addUrgent queues Units before all others.
func (c *Controller) addUrgent(units []types.NamespacedName) {
	for _, unit := range units {
		c.queue.AddUrgent(unit)
	}
}

// moduleChanged queues the Units that use an IOModule. That is urgent if the IOModule is deleted or not Online, because it may hold them.
func (c *Controller) moduleChanged(before, after metav1.Object) {
	previous, _ := before.(*v1alpha1.IOModule)
	current, _ := after.(*v1alpha1.IOModule)
	notAnIOModule := previous == nil && current == nil
	unchanged := work.SameSpec(previous, current) && decision.ModuleOf(previous).Equal(decision.ModuleOf(current))
	if notAnIOModule || unchanged {
		return
	}
	module := current
	if current == nil {
		module = previous
		c.cache.newestModules.forget(work.Key(previous))
	}
	if current != nil {
		c.noteFailure(previous, current)
	}
	add := c.queue.Add
	if current == nil || current.Status.State != v1alpha1.ModuleOnline {
		add = c.queue.AddUrgent
	}
	for _, unit := range c.Index.UnitsOf(work.Key(module)) {
		add(unit)
	}
}
