// Package alarm keeps an Alarm for each source that needs an operator. docs/reference/alarms.md lists the sources.
//
//	objects, reports of runtimes ─▶ rules ─▶ observations of a subject ─▶ decide ─▶ Alarms
//
// The handlers of events apply the rules at once and keep the results in order. So an alarm is stored even if it has ended before the
// worker gets to it. The worker is slow on purpose: a flood of alarms must not delay a hold.
//
// RBAC: alarms get, list, watch, create, update, delete; units/status patch; list and watch of all sources; in the host cluster events
// create, patch.
package alarm

import (
	"cmp"
	"context"
	"strings"
	"sync"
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
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/hosted"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "alarm"

const (
	// pause is the time from a change until its alarms are stored. The hold that the change causes is stored first.
	pause = 250 * time.Millisecond
	// writesPerSecond limits the writes of all namespaces together.
	writesPerSecond = 100
	// writesPerBatch is the number of Alarms that a subject may write before fair queueing serves the next namespace.
	writesPerBatch = 16

	reconcileTimeout = 10 * time.Second
	firstRetry       = 20 * time.Millisecond
	lastRetry        = 2 * time.Second
)

// Options has the dependencies of the controller. All fields are required, except JournalProblem and MemoryFull.
type Options struct {
	Client physicalclient.PhysicalV1alpha1Interface
	// The caches are informers for all namespaces. The caller starts them.
	Alarms         caches.Alarms
	Units          caches.Units
	ControlModules caches.ControlModules
	Modules        caches.IOModules
	Profiles       caches.DeviceProfiles
	Controllers    caches.Controllers
	Clusters       caches.TalosClusters
	Machines       caches.TalosMachines
	// UnitsOf returns the Units that require a device.
	UnitsOf func(module types.NamespacedName) []types.NamespacedName
	// Contacts returns the runtimes of a Unit, and ContactChanges has the Units for which they have changed.
	Contacts       func(unit types.NamespacedName) []runtimelink.Contact
	ContactChanges *work.Topic[types.NamespacedName]
	// UrgentWaits reports whether a Unit waits for a hold or a command.
	UrgentWaits func() bool
	// Problems return the alarms that belong to no object. Namespace is the namespace of the server.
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

	queue    work.Queue
	alarmsOf func(key types.NamespacedName) []*v1alpha1.Alarm
	limiter  flowcontrol.RateLimiter
	events   *hosted.Events
	// yieldingSince belongs to the worker.
	yieldingSince time.Time

	mu       sync.Mutex
	subjects map[types.NamespacedName]*subject
}

// New returns a controller.
func New(o Options) *Controller {
	c := &Controller{
		Options:  o,
		queue:    work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
		alarmsOf: indexBySubject(o.Alarms),
		limiter:  flowcontrol.NewTokenBucketRateLimiter(writesPerSecond, writesPerBatch),
		events:   hosted.NewEvents(o.Recorder, o.Clock),
		subjects: map[types.NamespacedName]*subject{},
	}
	o.ContactChanges.Subscribe(func(unit types.NamespacedName) {
		// A runtime can report before the cache has its Unit. The event of the Unit then reads the report.
		if c.Units.ByKey(unit) != nil {
			c.followTags(unit)
		}
	})
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	startedAt := c.Clock.Now()
	if c.Namespace != "" {
		c.follow(keyOf(c.Namespace, isa18.KindServer, isa18.ServerName), func(now time.Time) *observation {
			return ofServer(c.Problems, startedAt, now)
		})
	}
	sources := []work.Source{
		work.OnChange(c.Alarms, c.alarmChanged),
		work.OnChange(c.Units, func(before, after *v1alpha1.Unit) { c.followTags(work.Key(cmp.Or(after, before))) }),
		source(c, c.Units, isa18.KindUnit, func(unit *v1alpha1.Unit, now time.Time) *observation {
			return ofUnit(unit, c.Contacts(work.Key(unit)), now)
		}),
		source(c, c.Modules, isa18.KindIOModule, func(module *v1alpha1.IOModule, now time.Time) *observation {
			return ofModule(module, len(c.UnitsOf(work.Key(module))) > 0, now)
		}),
		source(c, c.Controllers, isa18.KindController, ofController),
		source(c, c.Machines, isa18.KindTalosMachine, ofMachine),
		source(c, c.Clusters, isa18.KindTalosCluster, ofCluster),
		work.Synced(c.ControlModules),
		work.Synced(c.Profiles),
	}
	return work.Run(ctx, c.queue, sources, work.Workers{Object: objectOf, Count: 1, Timeout: reconcileTimeout, Reconcile: c.reconcile})
}

// source applies the rules of a kind to each version of its objects.
func source[T interface {
	comparable
	metav1.Object
}](c *Controller, objects caches.Cache[T], kind string, rules func(T, time.Time) *observation) work.Source {
	return work.OnChange(objects, func(before, after T) {
		object := cmp.Or(after, before)
		key := keyOf(object.GetNamespace(), kind, object.GetName())
		c.follow(key, func(now time.Time) *observation {
			if object != after {
				return ofDeleted(now)
			}
			return rules(object, now)
		})
	})
}

func (c *Controller) followTags(unit types.NamespacedName) {
	c.follow(tagsKey(unit), func(now time.Time) *observation {
		cached := c.Units.ByKey(unit)
		if cached == nil {
			return ofDeleted(now)
		}
		return ofTags(cached, c.Contacts(unit), now)
	})
}

// follow observes a subject now, and keeps the function for later.
func (c *Controller) follow(key types.NamespacedName, observe func(now time.Time) *observation) {
	for !c.subjectOf(key).follow(observe, c.Clock) {
		// The worker has just removed the subject of a deleted object with this name.
	}
	c.queue.AddAfter(key, pause)
}

// subjectOf returns the subject of a key. A new one has no object.
func (c *Controller) subjectOf(key types.NamespacedName) *subject {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subjects[key] == nil {
		c.subjects[key] = &subject{observe: ofDeleted}
	}
	return c.subjects[key]
}

// forget removes the subject of a deleted object, unless a new object has its name.
func (c *Controller) forget(key types.NamespacedName, s *subject) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.close() {
		delete(c.subjects, key)
	}
}

func (c *Controller) alarmChanged(before, after *v1alpha1.Alarm) {
	c.queue.Add(subjectKey(cmp.Or(after, before)))
	if after == nil || after.Spec.Tag != "" {
		return
	}
	if before == nil || before.Status.OccurrenceID != after.Status.OccurrenceID {
		// It may explain alarms that began before it.
		c.queue.AddAfter(types.NamespacedName{Namespace: after.Namespace}, pause)
	}
}

// The name of a key is KIND/NAME, or Unit/NAME/tags for the tags of a Unit. A key without a name is for the causes in its namespace.
const tagsSuffix = "/tags"

func keyOf(namespace, kind, name string) types.NamespacedName {
	return types.NamespacedName{Namespace: namespace, Name: kind + "/" + name}
}

func tagsKey(unit types.NamespacedName) types.NamespacedName {
	return keyOf(unit.Namespace, isa18.KindUnit, unit.Name+tagsSuffix)
}

func subjectKey(alarm *v1alpha1.Alarm) types.NamespacedName {
	key := keyOf(alarm.Namespace, alarm.Spec.Kind, alarm.Spec.Name)
	if alarm.Spec.Tag != "" {
		key.Name += tagsSuffix
	}
	return key
}

func indexBySubject(alarms caches.Alarms) func(types.NamespacedName) []*v1alpha1.Alarm {
	return alarms.Index("subject", subjectKey)
}

func objectOf(key types.NamespacedName) failure.Object {
	kind, name, _ := strings.Cut(key.Name, "/")
	return failure.Object{Kind: failure.Kind(kind), Namespace: key.Namespace, Name: strings.TrimSuffix(name, tagsSuffix)}
}
