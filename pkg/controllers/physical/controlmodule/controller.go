// Package controlmodule reports in the status of each ControlModule whether its references resolve (requirement P-14).
package controlmodule

import (
	"cmp"
	"context"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "controlmodule"

const (
	// workers is the number of ControlModules that are reconciled concurrently.
	workers = 4
	// timeout bounds one reconcile.
	timeout = 10 * time.Second
	// batchWindow collects events. The manifests of a plant create Units, IOModules and tags in any order.
	batchWindow = 200 * time.Millisecond
	// deletionWindow does the same for deletions. A ControlModule may refer to thousands of IOModules that are deleted together, and each
	// write of its status delays them.
	deletionWindow = time.Second
	// recountDelay is the time between two checks of a Unit with too many tags. An edit of any of its ControlModules may correct it.
	recountDelay = 2 * time.Second

	firstRetry = 50 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// Options configure the controller. Every field is required.
type Options struct {
	// Client writes the ControlModules' status.
	Client         physicalclient.ControlModulesGetter
	ControlModules caches.ControlModules
	Units          caches.Units
	Index          *sharedindex.Index
	Clock          clock.WithTicker
}

// Controller reconciles the status of ControlModules.
type Controller struct {
	Options

	sources []work.Source
	queue   work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{Options: o, queue: work.NewQueue(Name, firstRetry, lastRetry, o.Clock)}
	c.sources = []work.Source{
		work.OnIndex(o.Index, c.indexChanged),
		work.OnChange(o.ControlModules, c.controlModuleChanged),
		work.OnChange(o.Units, c.unitChanged),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources, work.Workers{
		Object: failure.ControlModule.Named, Count: workers, Timeout: timeout, Reconcile: c.reconcile,
	})
}

func (c *Controller) controlModuleChanged(_, after *v1alpha1.ControlModule) {
	if after != nil {
		c.queue.AddAfter(work.Key(after), batchWindow)
	}
}

func (c *Controller) indexChanged(change *plantconfig.Change) {
	for _, key := range change.ControlModules {
		c.queue.AddAfter(key, windowOf(change.Deleted))
	}
}

// unitChanged enqueues the ControlModules of a Unit that is created or deleted.
func (c *Controller) unitChanged(before, after *v1alpha1.Unit) {
	if before != nil && after != nil {
		return
	}
	for _, controlModule := range c.Index.ControlModulesOf(work.Key(cmp.Or(after, before))) {
		c.queue.AddAfter(work.Key(controlModule), windowOf(after == nil))
	}
}

func windowOf(deletion bool) time.Duration {
	if deletion {
		return deletionWindow
	}
	return batchWindow
}
