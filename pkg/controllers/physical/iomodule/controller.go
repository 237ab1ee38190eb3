// Package iomodule keeps the status of every IOModule. The state of a network IOModule comes from its probe, that of a simulated IOModule
// from the heartbeat of its Controller (requirements P-04 to P-07).
//
// Data flow: assignment (the probe that lists the IOModule) → stream (the results of that probe) → evidence → assessment → status.
//
// RBAC: iomodules get, list, watch and iomodules/status update; controllers get, list, watch; in the host cluster pods
// and configmaps get, list, watch, and events create, patch.
package iomodule

import (
	"cmp"
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "iomodule"

const (
	// workers is the number of IOModules that are reconciled concurrently. One fault may affect 1,000 devices. With fewer workers than the
	// Unit controller, IOModules would stay Online until the status of all Units has settled.
	workers = 8
	// reconcileTimeout bounds the write of one status.
	reconcileTimeout = 10 * time.Second

	// The delay after a failed reconcile grows from firstRetry to lastRetry.
	firstRetry = 5 * time.Millisecond
	lastRetry  = 10 * time.Second
)

// Options configure the controller. Every field is required.
type Options struct {
	// Client writes the IOModules' status.
	Client      physicalclient.IOModulesGetter
	Modules     caches.IOModules
	Controllers caches.Controllers
	// Pods and ConfigMaps are informers for all namespaces. They may select by the label podspec.KindLabel.
	Pods       caches.Pods
	ConfigMaps caches.ConfigMaps
	Nodes      caches.Nodes
	// Follow opens the stream of results from a probe.
	Follow Follow
	// Untrusted is called with a namespace whenever a probe or the server refuses the other's certificate. It must not block.
	Untrusted func(namespace string)
	// UnstoredChanged is called when the failure of a device cannot be stored, and when that problem ends (see Controller.Unstored). It
	// must not block.
	UnstoredChanged func(module types.NamespacedName)
	// CanHold reports whether a Unit can be held because of an IOModule. The status of such an IOModule is stored first.
	CanHold func(module types.NamespacedName) bool
	// Problems explains why probes have no pod.
	Problems *networkprobe.Problems
	Recorder record.EventRecorder
	Clock    clock.WithTicker
}

// Controller reconciles the status of IOModules.
type Controller struct {
	Options
	events *hostpods.Events

	assignments *assignments
	heartbeats  *heartbeats
	writeLimits *writeLimits
	connections *connections
	streams     *streams
	// unstored has the IOModules whose failure could not be stored.
	unstored *unstored
	// detections has the times at which the server learned of failures, to measure how long a hold takes.
	detections *detections

	sources []work.Source
	queue   work.Queue
	// probeQueue has the pods whose stream may be out of date.
	probeQueue work.Queue

	mu        sync.Mutex
	startedAt time.Time
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options:     o,
		events:      hostpods.NewEvents(o.Recorder, o.Clock),
		assignments: newAssignments(),
		heartbeats:  newHeartbeats(o.Clock),
		writeLimits: newWriteLimits(o.Clock),
		connections: newConnections(),
		unstored:    &unstored{modules: map[types.NamespacedName]bool{}, changed: o.UnstoredChanged},
		detections:  newDetections(o.Clock),
		queue:       work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
		probeQueue:  work.NewQueue(Name+"-probes", firstRetry, lastRetry, o.Clock),
	}
	c.streams = newStreams(o.Follow, o.Clock, c.enqueue, c.enqueueModulesOf, o.Untrusted)
	c.sources = []work.Source{
		work.OnChange(o.Modules, c.moduleChanged),
		work.OnChange(o.Controllers, c.controllerChanged),
		work.OnChange(o.Pods, c.podChanged),
		work.OnChange(o.ConfigMaps, c.configMapChanged),
		work.OnChange(o.Nodes, c.nodeChanged),
	}
	o.Problems.Changes.Subscribe(c.enqueueModulesOf)
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	c.recordStart()
	defer c.probeQueue.ShutDown()
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.IOModule.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.reconcile},
		c.followProbes, c.checkTimeouts)
}

// followProbes keeps a stream to each probe until ctx ends.
func (c *Controller) followProbes(ctx context.Context) {
	defer c.streams.stop()
	work.Workers{
		Object: failure.Pod.Named, Count: 1, Timeout: reconcileTimeout,
		Reconcile: func(_ context.Context, probe types.NamespacedName) (work.Again, error) {
			// Use the controller's context, because a stream outlives the reconcile that starts it.
			c.streams.ensure(ctx, probe, c.podOf(probe))
			return work.Again{}, nil
		},
	}.Run(ctx, c.probeQueue)
}

func (c *Controller) checkTimeouts(ctx context.Context) {
	work.Every(ctx, c.Clock, responseCheck, c.streams.checkTimeouts)
}

// enqueue queues an IOModule. If its failure would hold a Unit, it goes first, and the time of the change is recorded.
func (c *Controller) enqueue(module types.NamespacedName) {
	if c.CanHold(module) {
		c.detections.arrived(module)
		c.queue.AddUrgent(module)
	} else {
		c.queue.Add(module)
	}
}

func (c *Controller) recordStart() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.startedAt = c.Clock.Now()
}

func (c *Controller) started() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.startedAt
}

// UnresponsiveFor returns the time since a probe last responded, or since this controller started.
func (c *Controller) UnresponsiveFor(pod *corev1.Pod) time.Duration {
	if unresponsiveFor, followed := c.streams.timeSinceResponse(work.Key(pod), pod.UID); followed {
		return unresponsiveFor
	}
	started := c.started()
	if started.IsZero() {
		return 0
	}
	return c.Clock.Since(started)
}

func (c *Controller) enqueueModulesOf(probe types.NamespacedName) {
	for _, module := range c.assignments.modulesOf(probe) {
		c.enqueue(module)
	}
}

func (c *Controller) moduleChanged(before, after *v1alpha1.IOModule) {
	c.connections.observe(before, after)
	if after == nil || after.Status.State == v1alpha1.ModuleOnline {
		// The IOModule is deleted or has recovered, so the time of its last failure is no longer needed.
		c.detections.forget(work.Key(cmp.Or(after, before)))
	}
	if after == nil {
		c.writeLimits.forget(work.Key(before))
		return
	}
	c.enqueue(work.Key(after))
}

func (c *Controller) controllerChanged(before, after *v1alpha1.Controller) {
	c.heartbeats.observe(before, after)
	controller := cmp.Or(after, before)
	for _, module := range c.Modules.In(controller.Namespace) {
		if ref := module.Spec.ControllerRef; ref != nil && ref.Name == controller.Name {
			c.enqueue(work.Key(module))
		}
	}
}

func (c *Controller) podChanged(before, after *corev1.Pod) {
	updated := before != nil && after != nil
	if updated && factsOfPod(before) == factsOfPod(after) {
		return
	}
	probe := work.Key(cmp.Or(after, before))
	c.probeQueue.Add(probe)
	c.enqueueModulesOf(probe)
}

// nodeChanged enqueues the IOModules whose probes are on a node that became healthy or unhealthy.
func (c *Controller) nodeChanged(before, after *corev1.Node) {
	updated := before != nil && after != nil
	if !updated || hostpods.HealthOf(before).Reason == hostpods.HealthOf(after).Reason {
		return
	}
	for _, pod := range c.Pods.All() {
		if pod.Spec.NodeName == after.Name {
			c.enqueueModulesOf(work.Key(pod))
		}
	}
}

func (c *Controller) configMapChanged(before, after *corev1.ConfigMap) {
	var listed assignment
	if after != nil {
		listed = assignmentOf(after)
	}
	for _, module := range c.assignments.set(work.Key(cmp.Or(after, before)), listed) {
		c.enqueue(module)
	}
}
