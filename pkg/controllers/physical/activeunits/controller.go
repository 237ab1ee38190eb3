// Package activeunits keeps a ConfigMap that lists the namespaces with Units that are active, not safe, or have a pending stop. The
// ValidatingAdmissionPolicy that protects these namespaces from deletion reads it (requirement S-05).
//
// RBAC in the host cluster: configmaps get, create, update.
package activeunits

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "activeunits"

// ConfigMapName is the name of the ConfigMap. The binding of the policy refers to it.
const ConfigMapName = "fieldplane-active-units"

const (
	// checkPeriod is the interval of the checks that undo changes by users.
	checkPeriod = 30 * time.Second
	timeout     = 10 * time.Second
	firstRetry  = 50 * time.Millisecond
	lastRetry   = 10 * time.Second

	// maxBytes limits the size. A ConfigMap may have 1 MiB.
	maxBytes = 900 << 10
	// maxNamed is the number of Units that the text names for each namespace.
	maxNamed = 3
)

// Options configure the controller. Every field is required.
type Options struct {
	// ConfigMaps is the client for the server's namespace.
	ConfigMaps typedcorev1.ConfigMapInterface
	Units      caches.Units
	// Installation returns an error if the store no longer belongs to the installation.
	Installation func(context.Context) (string, error)
	Clock        clock.WithTicker
}

// Controller updates the ConfigMap.
type Controller struct {
	Options
	sources []work.Source
	queue   work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{Options: o, queue: work.NewQueue(Name, firstRetry, lastRetry, o.Clock)}
	c.sources = []work.Source{work.OnChange(o.Units, c.unitChanged)}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	c.enqueue()
	return work.Run(ctx, c.queue, c.sources, work.Workers{
		Object: failure.ConfigMap.Named, Count: 1, Timeout: timeout, Reconcile: c.reconcile,
	})
}

func (c *Controller) enqueue() { c.queue.Add(types.NamespacedName{Name: ConfigMapName}) }

func (c *Controller) unitChanged(before, after metav1.Object) {
	if entryOf(before) != entryOf(after) {
		c.enqueue()
	}
}

// entryOf returns the entry of a Unit in the ConfigMap, or "" if the Unit is at rest and safe, and has no pending stop.
func entryOf(object metav1.Object) string {
	switch unit, _ := object.(*v1alpha1.Unit); {
	case unit == nil || unit.Status.State == "":
		return ""
	case isa88.Active(isa88.State(unit.Status.State)):
		return unit.Name
	case plantconfig.NotSafe(unit):
		return unit.Name + " (not safe)"
	case len(unit.Status.PendingStops()) > 0:
		return unit.Name + " (stop pending)"
	default:
		return ""
	}
}
