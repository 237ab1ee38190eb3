// Package nodetaints keeps spec.nodeTaints of each worker on its Node, in the cluster that the worker belongs to. Kubernetes lets a kubelet
// set taints only when it creates its Node. Control planes apply their taints themselves.
//
// It writes status.managedTaints and the condition TaintsApplied of TalosMachines.
package nodetaints

import (
	"cmp"
	"context"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/watch"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "nodetaints"

const (
	// batchWindow collects events: one manifest may change many machines.
	batchWindow = 200 * time.Millisecond
	// workers is the number of clusters that are reconciled at the same time.
	workers = 4
	// reconcileTimeout bounds one reconcile of a cluster.
	reconcileTimeout = time.Minute
	// recordTimeout bounds the write of a result.
	recordTimeout = 10 * time.Second
	// checkPeriod is the time between two checks of a cluster's Nodes.
	checkPeriod = time.Minute
	// firstRetry is the first delay while a Node is missing or out of reach. The delay grows to checkPeriod.
	firstRetry = time.Second

	fieldManager = "fieldplane-nodetaints"
)

// Nodes are the Nodes of a managed cluster.
type Nodes interface {
	List(ctx context.Context, options metav1.ListOptions) (*corev1.NodeList, error)
	Patch(
		ctx context.Context, name string, kind types.PatchType, data []byte, options metav1.PatchOptions, subresources ...string,
	) (*corev1.Node, error)
}

// Connect returns the Nodes of the cluster at an endpoint.
func Connect(loaded *secrets.Bundle, endpoint string, now time.Time) (Nodes, error) {
	config, err := access.RESTConfig(loaded, endpoint, now)
	if err != nil {
		return nil, err
	}
	// The controller sends one request at a time.
	config.QPS = -1
	client, err := corev1client.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return client.Nodes(), nil
}

// Options configure the controller. Every field is required.
type Options struct {
	fleet.Dependencies
	// Bundles reads the clusters' secrets bundles.
	Bundles *bundle.Store
	Connect func(loaded *secrets.Bundle, endpoint string, now time.Time) (Nodes, error)
}

// Controller keeps the taints of workers.
type Controller struct {
	Options

	sources []watch.Source
	queue   work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{Options: o, queue: work.NewQueue(Name, firstRetry, checkPeriod, o.Clock)}
	c.sources = []watch.Source{
		watch.OnChange(o.Clusters, c.clusterChanged),
		watch.OnChange(o.Machines, c.machineChanged),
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
		c.queue.AddAfter(work.Key(after), batchWindow)
	}
}

func (c *Controller) machineChanged(before, after *v1alpha1.TalosMachine) {
	if watch.SameSpec(before, after) && needsWork(before) == needsWork(after) {
		return
	}
	machine := cmp.Or(after, before)
	c.queue.AddAfter(types.NamespacedName{Namespace: machine.Namespace, Name: machine.Spec.ClusterRef.Name}, batchWindow)
}
