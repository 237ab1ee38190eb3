// Package heartbeat sends the heartbeats of simulation Controllers whose spec.heartbeat is Managed (requirement P-05).
//
// It writes only status.lastAlive. With External the simulator writes it, with Suspended no one does.
package heartbeat

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "heartbeat"

const (
	// interval is the minimum time between two heartbeats of a Controller. lastAlive has whole seconds, so 11 s keep two writes at least 10
	// s apart.
	interval = 11 * time.Second
	// jitter is the maximum random delay. It spreads the heartbeats. A Controller counts as dead after 30 s, so it may miss two.
	jitter = 3 * time.Second

	// workers is the number of writes at the same time.
	workers = 4
	// writeTimeout bounds one write.
	writeTimeout = 5 * time.Second
	// firstRetry and lastRetry bound the delay after a failed write.
	firstRetry = 250 * time.Millisecond
	lastRetry  = 5 * time.Second

	fieldManager = "fieldplane-heartbeat"
)

// Options configure the controller. Every field is required.
type Options struct {
	// Client writes the status of Controllers.
	Client physicalclient.ControllersGetter
	// Controllers is the informer for all namespaces. The caller starts it.
	Controllers caches.Controllers
	Clock       clock.WithTicker
	// Random returns a number in [0, 1). Several goroutines call it.
	Random func() float64
}

// Controller sends the heartbeats.
type Controller struct {
	Options
	sources []work.Source
	queue   work.Queue

	mu  sync.Mutex
	due map[types.NamespacedName]beat
}

// beat is the time of the next heartbeat of a Controller.
type beat struct {
	uid types.UID
	at  time.Time
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options: o,
		due:     map[types.NamespacedName]beat{},
		queue:   work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
	}
	c.sources = []work.Source{work.OnChange(o.Controllers, c.controllerChanged)}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.Controller.Named, Count: workers, Timeout: writeTimeout, Reconcile: c.reconcile})
}

// controllerChanged ignores heartbeats.
func (c *Controller) controllerChanged(before, after *v1alpha1.Controller) {
	if after == nil {
		c.queue.Add(work.Key(before))
		return
	}
	created := before == nil || before.UID != after.UID
	if created || managed(before) != managed(after) {
		c.queue.Add(work.Key(after))
	}
}
