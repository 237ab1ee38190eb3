// Package networkprobe keeps the probes of each namespace (requirements P-04, P-06, P-08, P-09, P-11). Network IOModules without a
// Controller share a probe for each node selector. Each Controller with network IOModules has its own probe. A probe is a pod and a
// ConfigMap. All probes of a namespace are planned together, because IOModules may move between them.
//
// RBAC in the host cluster: pods and configmaps get, list, watch, create, update, patch, delete; nodes get, list, watch;
// namespaces get, list, watch; events create, patch; and what the namespace's certificate needs.
package networkprobe

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "networkprobe"

const (
	// workers is the number of namespaces that are reconciled concurrently.
	workers = 4
	// batchWindow collects events, such as those of a plant's manifests, for one new configuration.
	batchWindow = 100 * time.Millisecond

	// reconcileTimeout bounds one reconcile of a namespace with many probes.
	reconcileTimeout = 5 * time.Minute

	firstRetry = 100 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// Options configure the controller. Every field is required.
type Options struct {
	hostpods.Dependencies
	// Controllers have their own probes.
	Controllers caches.Controllers
	// UnresponsiveFor returns the time since a probe last responded.
	UnresponsiveFor hostpods.UnresponsiveFor
	// CertificateErrors has the namespaces in which a peer refused a certificate. Each triggers a check of the Secrets, which no informer
	// watches.
	CertificateErrors *work.Topic[string]
	// Problems takes the reasons why probes have no pod.
	Problems *Problems
	// Rollout has the slots in which probes and runtimes are replaced.
	Rollout *hostpods.Rollout
	// PlanMove returns what the Units need of the next node of a shared probe. It returns false while they cannot do without the probe.
	PlanMove func(probe *corev1.Pod) (Move, bool)
	Recorder record.EventRecorder
}

// Controller keeps the probes of each namespace.
type Controller struct {
	Options
	events  *hostpods.Events
	objects hostpods.Objects
	sizer   *hostpods.Sizer

	sources []work.Source
	// queue has the names of namespaces.
	queue work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options: o,
		events:  hostpods.NewEvents(o.Recorder, o.Clock),
		objects: hostpods.Objects{
			Host: o.Host, Installation: o.Installation, Ours: podspec.IsProbe, Program: "probe", PriorityClass: o.PriorityClass,
		},
		queue: work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
	}
	c.sizer = hostpods.NewSizer(c.objects, o.Template, o.Clock)
	c.sources = []work.Source{
		work.OnChange(o.Modules, c.moduleChanged),
		work.OnChange(o.Pods, c.deployedChanged),
		work.OnChange(o.ConfigMaps, c.deployedChanged),
		work.OnChange(o.Nodes, c.nodeChanged),
		work.OnChange(o.Controllers, c.controllerChanged),
		work.Synced(o.Namespaces),
		work.OnChange(o.Profiles, c.profileChanged),
	}
	o.CertificateErrors.Subscribe(c.enqueue)
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.IOModule.InNamespace, Count: workers, Timeout: reconcileTimeout, Reconcile: c.reconcile})
}

func (c *Controller) enqueue(namespace string) {
	c.queue.AddAfter(types.NamespacedName{Name: namespace}, batchWindow)
}

// moduleChanged enqueues a namespace if the configuration of an IOModule changes, or if its device begins to reject the probe. The
// configuration includes the OPC UA namespaces to which the IOModule is bound. Other changes of the status are ignored.
func (c *Controller) moduleChanged(before, after *v1alpha1.IOModule) {
	configChanged := !work.SameSpec(before, after) || !slices.Equal(boundNamespaces(before), boundNamespaces(after))
	if configChanged {
		c.enqueue(cmp.Or(after, before).Namespace)
		return
	}
	if isRejected(after) && !isRejected(before) {
		c.enqueue(after.Namespace)
	}
}

func (c *Controller) profileChanged(before, after *v1alpha1.DeviceProfile) {
	if !work.SameSpec(before, after) {
		c.enqueue(cmp.Or(after, before).Namespace)
	}
}

// controllerChanged ignores heartbeats: only the UID and the node matter.
func (c *Controller) controllerChanged(before, after *v1alpha1.Controller) {
	if work.SameObject(before, after) && NodeOf(before) == NodeOf(after) {
		return
	}
	if NodeOf(before) != "" || NodeOf(after) != "" {
		c.enqueue(cmp.Or(after, before).Namespace)
	}
}

// deployedChanged handles the pods and ConfigMaps of probes. It also looks at the previous version, because a user may have removed the
// labels. An unowned object with the name of a probe counts too, because its deletion frees the name.
func (c *Controller) deployedChanged(before, after metav1.Object) {
	if _, isConfigMap := before.(*corev1.ConfigMap); isConfigMap && after == nil {
		// The ConfigMap is deleted, so forget why its probe had no pod.
		c.Problems.Set(work.Key(before), "")
	}
	for _, object := range []metav1.Object{before, after} {
		if object == nil {
			continue
		}
		if _, _, hasProbeName := parseName(object.GetName()); hasProbeName || podspec.IsProbe(object) {
			c.enqueue(object.GetNamespace())
			return
		}
	}
}

// nodeChanged enqueues the namespaces whose probes run on a node that changed, or wait for a node.
func (c *Controller) nodeChanged(before, after *corev1.Node) {
	if !hostpods.NodeChanged(before, after) {
		return
	}
	for _, pod := range hostpods.AffectedPods(c.Pods, cmp.Or(after, before)) {
		if podspec.IsProbe(pod) {
			c.enqueue(pod.Namespace)
		}
	}
}
