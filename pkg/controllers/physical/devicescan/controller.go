// Package devicescan runs DeviceScans (requirement F-08). Each scan has a pod and a ConfigMap of its own, which are deleted when it has
// ended. At most one scan of a namespace runs at a time, so the pod always has the same name.
//
// RBAC in the host cluster: that of package networkprobe.
package devicescan

import (
	"cmp"
	"context"
	"reflect"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "devicescan"

const (
	// workers is the number of namespaces that are reconciled concurrently. A pod that does not respond keeps one of them for seconds.
	workers = 16
	// timeout bounds one reconcile.
	timeout = time.Minute
	// batchWindow collects events, such as those of many new IOModules.
	batchWindow = 200 * time.Millisecond
	// pollPeriod is the time between two requests to the pod.
	pollPeriod = time.Second
	// startGrace is how long a new pod may not respond before the status shows the error.
	startGrace = 10 * time.Second

	firstRetry = 100 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// Query returns the progress of the scan whose pod is at address (host:port).
type Query func(ctx context.Context, namespace, address string) (*probeapi.Scan, error)

// QueryPods asks pods over mutual TLS with the controllers' certificate. It verifies that a pod belongs to its namespace.
func QueryPods(controllers *authority.ControllerClient, dial wire.Dial, c clock.Clock) Query {
	return func(ctx context.Context, namespace, address string) (*probeapi.Scan, error) {
		return probeclient.New(address, namespace, wire.CredentialsOf(controllers, namespace), dial, c).Scan(ctx)
	}
}

// Options configure the controller. Every field is required.
type Options struct {
	hostpods.Dependencies
	// Client writes the status of scans.
	Client physicalclient.DeviceScansGetter
	Scans  caches.DeviceScans
	Query  Query
}

// Controller runs the scans of each namespace.
type Controller struct {
	Options
	objects hostpods.Objects

	sources []work.Source
	// queue has the names of namespaces.
	queue work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options: o,
		objects: hostpods.Objects{Host: o.Host, Installation: o.Installation, Ours: isOurs, Program: "scan"},
		queue:   work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
	}
	c.sources = []work.Source{
		work.OnChange(o.Scans, func(before, after *v1alpha1.DeviceScan) { c.enqueue(cmp.Or(after, before)) }),
		work.OnChange(o.Profiles, func(before, after *v1alpha1.DeviceProfile) { c.enqueue(cmp.Or(after, before)) }),
		work.OnChange(o.Modules, func(before, after *v1alpha1.IOModule) {
			if !work.SameSpec(before, after) || !reflect.DeepEqual(before.Status.TimedOverrides, after.Status.TimedOverrides) {
				c.enqueue(cmp.Or(after, before))
			}
		}),
		work.OnChange(o.Pods, func(before, after *corev1.Pod) { c.deployedChanged(cmp.Or(after, before)) }),
		work.OnChange(o.ConfigMaps, func(before, after *corev1.ConfigMap) { c.deployedChanged(cmp.Or(after, before)) }),
		work.Synced(o.Nodes),
		work.Synced(o.Namespaces),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.DeviceScan.InNamespace, Count: workers, Timeout: timeout, Reconcile: c.reconcile})
}

func (c *Controller) enqueue(object metav1.Object) {
	c.queue.AddAfter(types.NamespacedName{Name: object.GetNamespace()}, batchWindow)
}

func (c *Controller) deployedChanged(object metav1.Object) {
	if isOurs(object) {
		c.enqueue(object)
	}
}

func isOurs(object metav1.Object) bool { return podspec.IsOurs(object, podspec.Scan) }
