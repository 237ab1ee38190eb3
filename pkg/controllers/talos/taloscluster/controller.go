// Package taloscluster is the one reconciler of each TalosCluster. It reports the state of the configured machines, changes their
// configuration, reboots, upgrades, resets and replaces them, bootstraps etcd, and keeps the taints of workers (requirements L-01 to L-14).
//
// A reconcile observes all machines once (observe.go), computes a plan with a pure function (plan.go), stores it (reconcile.go), and only
// then starts the calls of the plan (calls.go). Calls and reconciles run concurrently, so a slow machine never stops the observation.
//
// Everything that can disturb a machine is an operation. One operation has the lock of the cluster (queue.go), and all pass the same
// health gate (gate.go). A step is stored before it begins, and ends when an observation shows its result. So a new leader needs only the
// stored status to continue.
package taloscluster

import (
	"cmp"
	"context"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/bootstrap"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/kubernetesupgrade"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "taloscluster"

const (
	// workers is the number of clusters that are reconciled concurrently.
	workers = 8
	// reconcileTimeout bounds one reconcile. Its calls may last longer.
	reconcileTimeout = 5 * time.Minute
	// activeInterval is the time until the next reconcile while a machine changes.
	activeInterval = 2 * time.Second
	// waitingInterval is the longest such time while an operation waits, or a machine is not ready.
	waitingInterval = 15 * time.Second
	// restInterval applies otherwise. The server must poll, because it has no permission to watch its Secrets.
	restInterval = 30 * time.Second
	// firstRetry is the first delay after an error. The delay grows to waitingInterval.
	firstRetry = 500 * time.Millisecond
	// batchWindow collects events of machines without an approval: a sweep may register hundreds of machines.
	batchWindow = time.Second

	fieldManager = "fieldplane-taloscluster"
)

// Connect returns an administrator's client of a managed cluster. Its error has no secrets.
type Connect func(
	ctx context.Context, cluster *v1alpha1.TalosCluster, members []*v1alpha1.TalosMachine, bundle *secrets.Bundle, now time.Time,
) (kubernetes.Interface, error)

// Options configure the controller. Every field is required, except those for tests.
type Options struct {
	fleet.Dependencies
	// Bundles reads the clusters' secrets bundles.
	Bundles *bundle.Store
	// Dial opens sessions with configured machines.
	Dial machine.Factory
	// Host is the client of the host cluster, HostNodes are its Nodes, and Namespace is the server's namespace in it.
	Host      kubernetes.Interface
	HostNodes caches.Nodes
	Namespace string
	// Plant shows which Units need a Node, and holds them.
	Plant evacuation.Plant
	// OutageChanged is called when the outage of a cluster changes in the cache. An outage keeps Units from starting during an operation.
	OutageChanged func(cluster types.NamespacedName)
	// NewID returns a unique ID for an operation.
	NewID func() string

	// Render replaces render.Render in tests.
	Render func(render.Input) ([]byte, error)
	// KubernetesAPI replaces machines.KubernetesAPI in tests, and Connect the client that uses it.
	KubernetesAPI machines.KubernetesDialer
	Connect       Connect
}

func (o Options) withDefaults() Options {
	if o.Render == nil {
		o.Render = render.Render
	}
	if o.KubernetesAPI == nil {
		o.KubernetesAPI = machines.KubernetesAPI
	}
	if o.Connect == nil {
		o.Connect = connectTo(o.KubernetesAPI)
	}
	return o
}

func connectTo(api machines.KubernetesDialer) Connect {
	return func(
		ctx context.Context, cluster *v1alpha1.TalosCluster, members []*v1alpha1.TalosMachine, bundle *secrets.Bundle, now time.Time,
	) (kubernetes.Interface, error) {
		config, err := api(ctx, cluster, members, bundle, now)
		if err != nil {
			return nil, err
		}
		return kubernetes.NewForConfig(config)
	}
}

func (o Options) forKubernetesUpgrade() kubernetesupgrade.Options {
	return kubernetesupgrade.Options{
		Dependencies: o.Dependencies, Bundles: o.Bundles, Dial: o.Dial, Render: o.Render, KubernetesAPI: o.KubernetesAPI,
	}
}

// Controller reconciles TalosClusters with their configured machines.
type Controller struct {
	Options

	// started is the start of the controller. Time limits do not count the time in which no server could observe a machine.
	started   time.Time
	bootstrap *bootstrap.Bootstrapper
	memories  memories
	sources   []work.Source
	queue     work.Queue
	// countQueue has the clusters whose counts of machines may have changed.
	countQueue work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options:    o.withDefaults(),
		started:    o.Clock.Now(),
		bootstrap:  bootstrap.New(bootstrap.Options{Dependencies: o.Dependencies, Bundles: o.Bundles, Dial: o.Dial}),
		queue:      work.NewQueue(Name, firstRetry, waitingInterval, o.Clock),
		countQueue: work.NewQueue(Name+"-counts", firstRetry, waitingInterval, o.Clock),
	}
	c.sources = []work.Source{
		work.OnChange(o.Clusters, c.clusterChanged),
		work.OnChange(o.Machines, c.machineChanged),
		work.OnChange(o.HostNodes, c.nodeChanged),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	defer c.memories.close()
	defer c.countQueue.ShutDown()
	counters := work.Workers{Object: failure.TalosCluster.Named, Count: 1, Timeout: readTimeout, Reconcile: c.storeCounts}
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.TalosCluster.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.reconcile},
		func(ctx context.Context) { counters.Run(ctx, c.countQueue) })
}

func (c *Controller) clusterChanged(before, after *v1alpha1.TalosCluster) {
	key := work.Key(cmp.Or(after, before))
	if !equality.Semantic.DeepEqual(before.Outage(), after.Outage()) {
		c.OutageChanged(key)
	}
	if after == nil {
		c.bootstrap.Forget(before.UID)
	} else {
		c.countQueue.Add(key)
	}
	if !work.SameSpec(before, after) || !equality.Semantic.DeepEqual(clusterInputs(before), clusterInputs(after)) {
		c.queue.Add(key)
	}
}

// clusterInputs returns the fields of a cluster whose change causes a reconcile. It leaves out messages. Otherwise each new message would
// cause a reconcile at once, and cut the backoff short.
func clusterInputs(cluster *v1alpha1.TalosCluster) []any {
	inputs := []any{cluster.DeletionTimestamp, cluster.Status.Lock, machines.Bootstrapped(cluster)}
	for _, kind := range []string{v1alpha1.ConditionDiscoveryReady, v1alpha1.ConditionBootstrapped} {
		if condition := meta.FindStatusCondition(cluster.Status.Conditions, kind); condition != nil {
			inputs = append(inputs, condition.Status, condition.Reason)
		}
	}
	if upgrade := cluster.Status.Upgrade; upgrade != nil && upgrade.Kubernetes != nil {
		progress := upgrade.Kubernetes
		inputs = append(inputs, progress.Version, progress.Step, progress.Phase, progress.MachineName)
	}
	return inputs
}

func (c *Controller) machineChanged(before, after *v1alpha1.TalosMachine) {
	m := cmp.Or(after, before)
	unchanged := work.SameSpec(before, after) && equality.Semantic.DeepEqual(machineInputs(before), machineInputs(after))
	switch {
	case unchanged:
	case machines.Approved(m) || v1alpha1.IsConfigured(m):
		c.queue.Add(clusterOf(m))
		c.countQueue.Add(clusterOf(m))
	default:
		c.queue.AddAfter(clusterOf(m), batchWindow)
		c.countQueue.AddAfter(clusterOf(m), batchWindow)
	}
}

// machineInputs returns the fields of a machine whose change causes a reconcile.
func machineInputs(m *v1alpha1.TalosMachine) []any {
	inputs := []any{m.DeletionTimestamp, m.Status.Phase, m.Status.Approval, m.Status.Configuration}
	inputs = append(inputs, machines.Approved(m), v1alpha1.IsWiped(m))
	if configured := meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionConfigured); configured != nil {
		inputs = append(inputs, configured.Reason, configured.ObservedGeneration)
	}
	if op := m.Status.Operation; op != nil {
		inputs = append(inputs, op.ID, op.Step, op.Consent)
	}
	return inputs
}

// nodeChanged queues the clusters of the machines that may get or lose a Node of the host cluster.
func (c *Controller) nodeChanged(before, after *corev1.Node) {
	isUpdate := before != nil && after != nil
	if isUpdate && before.Status.NodeInfo.SystemUUID == after.Status.NodeInfo.SystemUUID {
		return
	}
	for _, node := range []*corev1.Node{before, after} {
		if node == nil {
			continue
		}
		for key := range machines.HostNodeNames(c.Machines.All(), []*corev1.Node{node}) {
			if m := c.Machines.ByKey(key); m != nil {
				c.queue.Add(clusterOf(m))
			}
		}
	}
}

func clusterOf(m *v1alpha1.TalosMachine) types.NamespacedName {
	return types.NamespacedName{Namespace: m.Namespace, Name: m.Spec.ClusterRef.Name}
}
