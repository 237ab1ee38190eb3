// Package kubernetesupgrade upgrades Kubernetes in the order of talosctl upgrade-k8s (L-01). It writes status.upgrade.kubernetes and
// status.upgrade.components of TalosClusters.
//
// It sends no configuration. It releases a component by writing its new version into status.upgrade.components. Package machinestate
// then changes one machine at a time, and reports which versions run. The status has all progress, so another process can continue.
package kubernetesupgrade

import (
	"cmp"
	"context"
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
const Name = "kubernetesupgrade"

const (
	// workers is the number of clusters that are reconciled at the same time.
	workers = 4
	// batchWindow collects the changes of machines.
	batchWindow = time.Second
	// runningInterval and waitingInterval are the times until the next reconcile in these phases.
	runningInterval = 5 * time.Second
	waitingInterval = 30 * time.Second
	// firstRetry is the first delay after an error. The delay grows to waitingInterval.
	firstRetry = time.Second
	// reconcileTimeout bounds one reconcile, and pullTimeout the pulls on one machine.
	reconcileTimeout = pullTimeout + time.Minute
	pullTimeout      = 10 * time.Minute

	fieldManager = "fieldplane-kubernetesupgrade"
)

// Options configure the controller and Plan. Every field except Render and KubernetesAPI is required.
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

func (o Options) withDefaults() Options {
	if o.Render == nil {
		o.Render = render.Render
	}
	if o.KubernetesAPI == nil {
		o.KubernetesAPI = machines.KubernetesAPI
	}
	return o
}

// Controller upgrades Kubernetes.
type Controller struct {
	Options

	// startedAt is the beginning of Run.
	startedAt time.Time

	sources []watch.Source
	queue   work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{Options: o.withDefaults(), queue: work.NewQueue(Name, firstRetry, waitingInterval, o.Clock)}
	c.sources = []watch.Source{
		watch.OnChange(o.Clusters, c.clusterChanged),
		watch.OnChange(o.Machines, c.machineChanged),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	c.startedAt = c.Clock.Now()
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.TalosCluster.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.reconcile})
}

func (c *Controller) clusterChanged(before, after *v1alpha1.TalosCluster) {
	if after == nil || !render.Upgrading(after) {
		return
	}
	if !watch.SameSpec(before, after) || positionOf(before) != positionOf(after) {
		c.queue.Add(work.Key(after))
	}
}

// positionOf returns the parts of the progress after whose change there is new work. A new message must not end a delay.
func positionOf(cluster *v1alpha1.TalosCluster) v1alpha1.UpgradeProgress {
	if !render.Upgrading(cluster) || cluster.Status.Upgrade.Kubernetes == nil {
		return v1alpha1.UpgradeProgress{}
	}
	p := cluster.Status.Upgrade.Kubernetes
	return v1alpha1.UpgradeProgress{Version: p.Version, Step: p.Step, MachineName: p.MachineName, Attempt: p.Attempt}
}

func (c *Controller) machineChanged(before, after *v1alpha1.TalosMachine) {
	if watch.SameSpec(before, after) && equality.Semantic.DeepEqual(before.Status, after.Status) {
		return
	}
	m := cmp.Or(after, before)
	key := types.NamespacedName{Namespace: m.Namespace, Name: m.Spec.ClusterRef.Name}
	if cluster := c.Clusters.ByKey(key); cluster != nil && render.Upgrading(cluster) {
		c.queue.AddAfter(key, batchWindow)
	}
}
