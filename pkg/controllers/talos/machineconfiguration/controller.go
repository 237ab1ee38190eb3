// Package machineconfiguration sends each approved TalosMachine its first configuration, exactly once and only to the approved machine
// (requirements T-11, T-12, T-15, T-16, T-18).
package machineconfiguration

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	talosmachine "github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "machineconfiguration"

const (
	// workers is the number of machines that are configured at the same time.
	workers = 8
	// firstRetry and lastRetry bound the delay after a failed attempt.
	firstRetry = time.Second
	lastRetry  = 30 * time.Second
	// pollInterval is the time until the next check of objects without an informer, such as the bundle.
	pollInterval = 30 * time.Second
	// reconcileTimeout bounds one attempt, dialTimeout and applyTimeout its parts.
	reconcileTimeout = 120 * time.Second
	dialTimeout      = 30 * time.Second
	applyTimeout     = 30 * time.Second
	adoptTimeout     = 10 * time.Second
	// recordTimeout bounds the write of the result after the controller was stopped.
	recordTimeout = 5 * time.Second
	// resendDelay is the time after an attempt with an unknown result in which the machine may still leave maintenance mode.
	resendDelay = 30 * time.Second

	fieldManager = "fieldplane-machineconfiguration"
)

// Options configure the controller. Every field is required.
type Options struct {
	fleet.Dependencies
	// Bundles reads the clusters' secrets bundles.
	Bundles *bundle.Store
	// Dial opens sessions with machines in maintenance mode.
	Dial maintenance.Factory
	// DialConfigured opens sessions with machines that have their configuration.
	DialConfigured talosmachine.Factory
}

// Controller configures approved machines.
type Controller struct {
	Options

	sources []work.Source
	queue   work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{Options: o, queue: work.NewQueue(Name, firstRetry, lastRetry, o.Clock)}
	c.sources = []work.Source{
		work.OnChange(o.Machines, c.machineChanged),
		work.OnChange(o.Clusters, c.clusterChanged),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.TalosMachine.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.reconcile})
}

func (c *Controller) enqueue(machine *v1alpha1.TalosMachine) {
	if configurable(machine) {
		c.queue.Add(work.Key(machine))
	}
}

// machineChanged ignores the controller's own writes. Otherwise a failed attempt would cause the next one at once.
func (c *Controller) machineChanged(before, after *v1alpha1.TalosMachine) {
	if after == nil {
		return
	}
	sameObject := before != nil && before.UID == after.UID
	unchanged := sameObject &&
		equality.Semantic.DeepEqual(before.Spec, after.Spec) &&
		equality.Semantic.DeepEqual(before.Status.Approval, after.Status.Approval) &&
		before.Status.ObservedEndpoint == after.Status.ObservedEndpoint
	if unchanged {
		return
	}
	c.enqueue(after)
}

func (c *Controller) clusterChanged(before, after *v1alpha1.TalosCluster) {
	if after == nil {
		return
	}
	sameObject := before != nil && before.UID == after.UID
	unchanged := sameObject &&
		equality.Semantic.DeepEqual(before.Spec, after.Spec) &&
		equality.Semantic.DeepEqual(before.Status.UnverifiedChange, after.Status.UnverifiedChange)
	if unchanged {
		return
	}
	for _, machine := range machines.Of(work.Key(after), c.Machines) {
		c.enqueue(machine)
	}
}
