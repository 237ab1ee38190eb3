// Package operation takes running machines out of service: it upgrades Talos, drains a Node for a requested reboot, and resets and
// replaces machines (L-02, L-03, L-06, L-10). It writes status.operation of TalosMachines and status.upgrade.talos of TalosClusters.
//
// A reconcile observes one cluster, and moves its operations by at most one step. Each step is stored before it begins, and ends when the
// observation shows its result. So a new leader needs only the stored status to continue.
package operation

import (
	"cmp"
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/watch"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "operation"

const (
	// workers is the number of clusters that are reconciled at the same time.
	workers = 8
	// reconcileTimeout bounds one reconcile, which may pull and run an installer.
	reconcileTimeout = 20 * time.Minute
	// activeInterval and waitingInterval are the times until the next reconcile, during an operation and before it.
	activeInterval  = 2 * time.Second
	waitingInterval = 15 * time.Second
	// firstRetry is the first delay after an error.
	firstRetry = 200 * time.Millisecond

	fieldManager = "fieldplane-operation"
)

// Options configure the controller. Every field is required.
type Options struct {
	fleet.Dependencies
	// Bundles reads the clusters' secrets bundles.
	Bundles *bundle.Store
	// Dial opens sessions with configured machines.
	Dial machine.Factory
	// Connect returns a client of a managed cluster.
	Connect Connect
	// Host is the client of the host cluster, HostNodes are its Nodes, and Namespace is the server's namespace in it.
	Host      kubernetes.Interface
	HostNodes caches.Nodes
	Namespace string
	Plant     evacuation.Plant
	// NewID returns a unique ID for an operation.
	NewID func() string
}

// Controller runs the operations of machines.
type Controller struct {
	Options

	// started is the start of the controller. Time limits do not count the time in which no server could observe a machine.
	started time.Time
	sources []watch.Source
	queue   work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{Options: o, started: o.Clock.Now(), queue: work.NewQueue(Name, firstRetry, waitingInterval, o.Clock)}
	c.sources = []watch.Source{
		watch.OnChange(o.Clusters, c.clusterChanged),
		watch.OnChange(o.Machines, c.machineChanged),
		watch.Synced(o.HostNodes),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.TalosCluster.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.reconcile})
}

func (c *Controller) clusterChanged(before, after *v1alpha1.TalosCluster) {
	if after != nil && !watch.SameSpec(before, after) {
		c.queue.Add(work.Key(after))
	}
}

func (c *Controller) machineChanged(before, after *v1alpha1.TalosMachine) {
	if watch.SameSpec(before, after) && before.Status.TalosVersion == after.Status.TalosVersion &&
		machines.HoldsLock(before) == machines.HoldsLock(after) && awaitsRestart(before) == awaitsRestart(after) &&
		equality.Semantic.DeepEqual(before.Status.Reboot, after.Status.Reboot) &&
		equality.Semantic.DeepEqual(withoutReport(before.Status.Operation), withoutReport(after.Status.Operation)) {
		return
	}
	m := cmp.Or(after, before)
	c.queue.Add(types.NamespacedName{Namespace: m.Namespace, Name: m.Spec.ClusterRef.Name})
}

// withoutReport returns an operation without the fields that only inform users. Their changes need no reconcile.
func withoutReport(op *v1alpha1.MachineOperation) *v1alpha1.MachineOperation {
	if op = op.DeepCopy(); op != nil {
		op.Message = ""
		op.Assessment = v1alpha1.Assessment{}
	}
	return op
}
