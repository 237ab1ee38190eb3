// Package alarm keeps an Alarm for each fault that needs an operator (requirements ). docs/reference/alarms.md lists the sources.
//
//	objects, runtime reports ─▶ rules ─▶ evaluation ─▶ alarm conditions ─▶ root causes ─▶ budget ─▶ decide ─▶ Alarms
//
// A source is what an Alarm is about: an object, perhaps a tag, and a reason. A subject is an object with all its sources. Each evaluation
// applies the rules to the subjects of a namespace, and returns findings. An alarm condition follows one finding across evaluations. A root
// cause is an alarm condition that gets an Alarm. It suppresses other conditions, its consequences, which that Alarm only lists. An
// occurrence is one period in which a condition is active, and needs its own acknowledgement. The budget limits the number of Alarms in a
// namespace.
//
// One reconcile handles a whole namespace, because a cause and its consequences belong to different objects. The worker is slow on purpose:
// an alarm flood must not delay a hold.
//
// RBAC: alarms get, list, watch, create, update, delete; units/status patch; list and watch of all sources; in the host cluster events
// create, patch.
package alarm

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "alarm"

const (
	// batchDelay is the time from a change until its alarms are stored. If the change also holds a Unit, this lets the hold go first.
	batchDelay = 250 * time.Millisecond
	// writesPerSecond limits the writes of all namespaces together.
	writesPerSecond = 100
	// writesPerBatch is the number of Alarms that a namespace may write before the next one is served.
	writesPerBatch = 16
	// pollPeriod is the time between two calls of Options.Problems.
	pollPeriod = 5 * time.Second

	reconcileTimeout = 10 * time.Second
	minRetryDelay    = 20 * time.Millisecond
	maxRetryDelay    = 2 * time.Second
)

// Index relates Units to the devices that they use.
type Index interface {
	UnitsOf(module types.NamespacedName) []types.NamespacedName
	// ModulesOf returns sorted names.
	ModulesOf(unit types.NamespacedName) []string
	// ModuleOfTag returns "" for an unknown tag.
	ModuleOfTag(unit types.NamespacedName, tag string) string
	// Requires is false for a device that the Unit only monitors.
	Requires(unit *v1alpha1.Unit, module string) bool
}

// Options has the dependencies of the controller. All fields are required, except Problems.
type Options struct {
	Client physicalclient.PhysicalV1alpha1Interface
	// The caches are informers for all namespaces. The caller starts them.
	Alarms      caches.Alarms
	Units       caches.Units
	Modules     caches.IOModules
	Controllers caches.Controllers
	Clusters    caches.TalosClusters
	Machines    caches.TalosMachines
	Index       Index
	// Contacts returns the runtimes of a Unit, and ContactChanges has the Units for which they have changed.
	Contacts       func(unit types.NamespacedName) []runtimelink.Contact
	ContactChanges *work.Topic[types.NamespacedName]
	// Dismiss reports to a Unit's runtime which occurrences of its alarms are handled, so that it can drop them from its list.
	Dismiss func(unit types.NamespacedName, occurrences []string)
	// UrgentWaits reports whether a Unit waits for a hold or a command.
	UrgentWaits func() bool
	// Problems are polled for the faults that belong to no object, such as a failed backup of the store. Each becomes a finding. Those
	// without a namespace get their Alarm in Namespace, which is the namespace of the server.
	Problems  []func() []isa18.Problem
	Namespace string

	Recorder record.EventRecorder
	Clock    clock.WithTicker
	// NewID returns a unique id.
	NewID func() string
}

// Controller reconciles Alarms.
type Controller struct {
	Options

	queue     work.Queue
	limiter   flowcontrol.RateLimiter
	events    *hostpods.Events
	startedAt time.Time
	// yieldsToUnits reports whether the worker must pause, so that its writes do not delay a Unit that waits for a hold or a command.
	yieldsToUnits func() bool
	// polled has the last results of Options.Problems, by namespace.
	polled atomic.Pointer[map[string][]isa18.Problem]

	mu         sync.Mutex
	namespaces map[string]*namespace
}

// rules add the alarms of one subject to an evaluation.
type rules func(*evaluation)

// namespace is what the controller remembers about one namespace. It exists only while the namespace has something to watch.
//
// Most objects are healthy, so an evaluation does not visit them all. An event handler applies the rules to each changed object, and adds
// the object to watched if they have a result: they find a fault, cannot decide yet, or ask for a later check. The worker removes the
// object again after the first evaluation without a result.
type namespace struct {
	name string
	// watched has the rules that the next evaluation applies, by subject. The values are pointers, so that the worker can detect that an
	// event handler has replaced them. Controller.mu guards watched and seen.
	watched map[v1alpha1.AlarmSpec]*rules
	// seen has the findings of the event handlers since the last evaluation, so that a hold which begins and ends between two evaluations
	// gets its Alarm too.
	seen map[v1alpha1.AlarmSpec]finding

	// Only the worker uses the other fields.
	conditions alarmConditions
	// written is the last write of an Alarm.
	written writeRecord
	// throttledUntil is the earliest time of the next evaluation. See throttleFactor.
	throttledUntil time.Time
}

// New returns a controller.
func New(o Options) *Controller {
	c := &Controller{
		Options:    o,
		queue:      work.NewQueue(Name, minRetryDelay, maxRetryDelay, o.Clock),
		limiter:    flowcontrol.NewTokenBucketRateLimiter(writesPerSecond, writesPerBatch),
		events:     hostpods.NewEvents(o.Recorder, o.Clock),
		namespaces: map[string]*namespace{},

		yieldsToUnits: work.Yield(o.UrgentWaits, longestYield, o.Clock),
	}
	o.ContactChanges.Subscribe(c.watchRuntime)
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	c.startedAt = c.Clock.Now()
	sources := []work.Source{
		work.OnChange(c.Alarms, func(before, after *v1alpha1.Alarm) { c.enqueue(cmp.Or(after, before).Namespace) }),
		work.OnChange(c.Units, func(before, after *v1alpha1.Unit) { c.watchRuntime(work.Key(cmp.Or(after, before))) }),
		watchKind(c, c.Units, isa18.KindUnit, (*evaluation).addUnit),
		watchKind(c, c.Modules, isa18.KindIOModule, (*evaluation).addModule),
		watchKind(c, c.Controllers, isa18.KindController, (*evaluation).addController),
		watchKind(c, c.Machines, isa18.KindTalosMachine, (*evaluation).addMachine),
		watchKind(c, c.Clusters, isa18.KindTalosCluster, (*evaluation).addCluster),
	}
	objectOf := func(key types.NamespacedName) failure.Object {
		return failure.Object{Kind: "Alarm", Namespace: key.Namespace}
	}
	workers := work.Workers{Object: objectOf, Count: 1, Timeout: reconcileTimeout, Reconcile: c.reconcile}
	return work.Run(ctx, c.queue, sources, workers, func(ctx context.Context) { work.Every(ctx, c.Clock, pollPeriod, c.pollProblems) })
}

// watchKind applies the rules in add to each changed object of a kind. An object with a result becomes a watched subject.
func watchKind[T interface {
	comparable
	metav1.Object
}](c *Controller, objects caches.Cache[T], kind string, add func(*evaluation, T)) work.Source {
	return work.OnChange(objects, func(before, after T) {
		object := cmp.Or(after, before)
		apply := func(e *evaluation) {
			// After a deletion, after is nil and object is the last known version. A deleted object has no findings.
			if exists := object == after; exists {
				add(e, object)
			}
		}
		// Try the rules on this object only. Skip a healthy object, unless it is watched: its old rules must then be replaced.
		e := newEvaluation(&c.Options, object.GetNamespace(), c.Clock.Now())
		apply(e)
		subject := sourceOf(kind, object.GetName(), allReasons)
		c.mu.Lock()
		defer c.mu.Unlock()
		known := c.namespaces[e.namespace]
		watched := known != nil && known.watched[subject] != nil
		if e.results == 0 && !watched {
			return
		}
		n := c.watchLocked(e.namespace, subject, apply)
		// Remember the findings that are alarms at once, because the object may change again before the next evaluation.
		for source, f := range e.findings {
			if f.wait == 0 {
				n.seen[source] = f
			}
		}
	})
}

// watchRuntime makes the next evaluation read what the runtime of a Unit reports.
func (c *Controller) watchRuntime(unit types.NamespacedName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watchLocked(unit.Namespace, tagsOf(unit.Name), func(e *evaluation) { e.addRuntime(unit.Name) })
}

// pollProblems collects the faults that belong to no object, such as a failed backup of the store. No informer reports them.
func (c *Controller) pollProblems() {
	found := map[string][]isa18.Problem{}
	for _, find := range c.Problems {
		for _, p := range find() {
			namespace := cmp.Or(p.Namespace, c.Namespace)
			found[namespace] = append(found[namespace], p)
		}
	}
	// An Alarm needs a namespace. Drop the server's own faults if Options.Namespace is empty.
	delete(found, "")
	c.polled.Store(&found)
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range found {
		c.watchLocked(name, sourceOf(isa18.KindNamespace, name, allReasons), func(e *evaluation) {
			e.addProblems((*c.polled.Load())[name])
		})
	}
}

// watchLocked replaces the rules of a subject, and queues its namespace. The caller holds mu.
func (c *Controller) watchLocked(name string, subject v1alpha1.AlarmSpec, apply rules) *namespace {
	n := c.namespaceLocked(name)
	n.watched[subject] = &apply
	c.enqueue(name)
	return n
}

func (c *Controller) enqueue(namespace string) {
	c.queue.AddAfter(types.NamespacedName{Namespace: namespace}, batchDelay)
}

func (c *Controller) namespace(name string) *namespace {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.namespaceLocked(name)
}

func (c *Controller) namespaceLocked(name string) *namespace {
	if c.namespaces[name] == nil {
		c.namespaces[name] = &namespace{
			name: name, watched: map[v1alpha1.AlarmSpec]*rules{}, seen: map[v1alpha1.AlarmSpec]finding{}, conditions: alarmConditions{},
		}
	}
	return c.namespaces[name]
}

// forgetIfQuiet frees the memory of a namespace without alarms.
func (c *Controller) forgetIfQuiet(n *namespace) {
	c.mu.Lock()
	defer c.mu.Unlock()
	quiet := len(n.watched) == 0 && len(n.conditions) == 0
	if quiet && !c.awaitsCache(n) {
		delete(c.namespaces, n.name)
	}
}
