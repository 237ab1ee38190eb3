// Package machinestate follows each configured TalosMachine. It reports whether the machine is ready and runs the configuration that the
// server sent, and updates the machines of a cluster one at a time (T-18a). It does not bootstrap etcd.
//
// A reconcile reads the objects, asks the machine, renders its configuration, decides and acts, until nothing is left to do. Decisions are
// pure. Before each change of a machine, the controller records it.
package machinestate

import (
	"context"
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/watch"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "machinestate"

const (
	// workers is the number of machines that are reconciled at the same time.
	workers = 8
	// maxPulls is the number of workers that may pull images. A pull can take minutes, and must not delay the checks of other machines.
	maxPulls = workers / 2
	// shortInterval and longInterval are the times until the next reconcile, during a change and otherwise.
	shortInterval = 15 * time.Second
	longInterval  = time.Minute
	// firstRetry and lastRetry bound the delay after a failed attempt.
	firstRetry = time.Second
	lastRetry  = time.Minute
	// reconcileTimeout bounds one reconcile, the others its parts.
	reconcileTimeout = pullTimeout + 3*time.Minute
	connectTimeout   = 10 * time.Second
	readTimeout      = 15 * time.Second
	applyTimeout     = time.Minute
	pullTimeout      = 3 * time.Minute
	// recordTimeout bounds the write of the result after the controller was stopped.
	recordTimeout = 5 * time.Second

	fieldManager = "fieldplane-machinestate"
)

// Options configure the controller. Every field except Render and KubernetesAPI is required.
type Options struct {
	fleet.Dependencies
	// Bundles reads the clusters' secrets bundles.
	Bundles *bundle.Store
	// Dial opens sessions with configured machines.
	Dial machine.Factory
	// Render replaces render.Render in tests.
	Render func(render.Input) ([]byte, error)
	// KubernetesAPI replaces machines.KubernetesAPI in tests.
	KubernetesAPI machines.KubernetesDialer
}

// Controller follows configured machines.
type Controller struct {
	Options

	// claiming is a mutex. A machine holds it while it takes the lock of its cluster.
	claiming chan struct{}
	// pulls has an item for each machine that pulls images.
	pulls chan struct{}

	sources []watch.Source
	queue   work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	if o.Render == nil {
		o.Render = render.Render
	}
	if o.KubernetesAPI == nil {
		o.KubernetesAPI = machines.KubernetesAPI
	}
	c := &Controller{
		Options:  o,
		claiming: make(chan struct{}, 1),
		pulls:    make(chan struct{}, maxPulls),
		queue:    work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
	}
	c.sources = []watch.Source{
		watch.OnChange(o.Machines, c.machineChanged),
		watch.OnChange(o.Clusters, c.clusterChanged),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.TalosMachine.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.reconcile})
}

func (c *Controller) enqueue(all ...*v1alpha1.TalosMachine) {
	for _, m := range all {
		if isManaged(m) {
			c.queue.Add(work.Key(m))
		}
	}
}

func (c *Controller) machineChanged(before, after *v1alpha1.TalosMachine) {
	if after != nil && (before == nil || concerns(before, after)) {
		c.enqueue(after)
	}
	if before == nil {
		return
	}
	// Other machines may wait for this one.
	if after == nil || (machines.HoldsLock(before) && !machines.HoldsLock(after)) {
		for _, peer := range machines.Of(clusterOf(before), c.Machines) {
			if peer.Name != before.Name && peer.Status.Update != nil {
				c.enqueue(peer)
			}
		}
	}
}

// concerns reports whether a change of a machine needs a reconcile at once. The controller's own writes do not: they would end every delay.
func concerns(before, after *v1alpha1.TalosMachine) bool {
	reboot := after.Status.Reboot
	rebootWaits := reboot != nil && reboot.IntendedAt == nil && reboot.CompletedAt == nil
	rebootRequested := rebootWaits && !equality.Semantic.DeepEqual(before.Status.Reboot, reboot)
	return before.UID != after.UID ||
		isManaged(before) != isManaged(after) ||
		!equality.Semantic.DeepEqual(before.Spec, after.Spec) || !maps.Equal(before.Labels, after.Labels) ||
		!equality.Semantic.DeepEqual(before.Status.Approval, after.Status.Approval) ||
		!equality.Semantic.DeepEqual(before.Status.Configuration, after.Status.Configuration) ||
		stepOf(before) != stepOf(after) ||
		rebootRequested
}

func stepOf(m *v1alpha1.TalosMachine) v1alpha1.OperationStep {
	if m.Status.Operation == nil {
		return ""
	}
	return m.Status.Operation.Step
}

func (c *Controller) clusterChanged(before, after *v1alpha1.TalosCluster) {
	if after == nil {
		return
	}
	unchanged := before != nil && before.UID == after.UID && equality.Semantic.DeepEqual(before.Spec, after.Spec) &&
		before.Status.BundleHash == after.Status.BundleHash && machines.Bootstrapped(before) == machines.Bootstrapped(after) &&
		sameUpgrade(before, after)
	if unchanged {
		return
	}
	c.enqueue(machines.Of(work.Key(after), c.Machines)...)
}

func clusterOf(m *v1alpha1.TalosMachine) types.NamespacedName {
	return types.NamespacedName{Namespace: m.Namespace, Name: m.Spec.ClusterRef.Name}
}
