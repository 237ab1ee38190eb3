// Package nodebinding finds the Node of each Controller, and reports whether it exists and is ready (requirements P-03, P-04).
// It never creates a Controller or a Node. It writes the status of Controllers, except lastAlive.
package nodebinding

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "nodebinding"

const (
	// batchWindow collects events: a change of a Node changes a machine, which changes a Controller.
	batchWindow = 200 * time.Millisecond
	// reconcileTimeout bounds one reconcile of all Nodes, machines and Controllers.
	reconcileTimeout = 5 * time.Minute
	// writeTimeout bounds one write.
	writeTimeout = 10 * time.Second
	// firstRetry and lastRetry bound the delay after a failed write.
	firstRetry = 500 * time.Millisecond
	lastRetry  = 30 * time.Second

	fieldManager = "fieldplane-nodebinding"
)

// Options configure the controller. Every field is required.
type Options struct {
	// Client writes the status of Controllers.
	Client versioned.Interface
	// Machines and Controllers are informers for all namespaces, Nodes is that of the host cluster. The caller starts them.
	Machines    caches.TalosMachines
	Controllers caches.Controllers
	Nodes       caches.Nodes
	Clock       clock.WithTicker
}

// Controller binds the objects of the kind Controller, which describe the computers of a plant, to Nodes.
type Controller struct {
	Options

	sources []work.Source
	queue   work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{Options: o, queue: work.NewQueue(Name, firstRetry, lastRetry, o.Clock)}
	c.sources = []work.Source{
		work.OnChange(o.Machines, c.objectChanged),
		work.OnChange(o.Controllers, c.objectChanged),
		work.OnChange(o.Nodes, c.objectChanged),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.Controller.All, Count: 1, Timeout: reconcileTimeout, Reconcile: c.reconcile})
}

// everything is the only key: each binding depends on all Nodes and machines.
var everything types.NamespacedName

func (c *Controller) objectChanged(before, after metav1.Object) {
	isUpdate := before != nil && after != nil
	if !isUpdate || affectsBinding(before, after) {
		c.queue.AddAfter(everything, batchWindow)
	}
}

// affectsBinding reports whether an update can change a binding. Heartbeats cannot.
func affectsBinding(before, after metav1.Object) bool {
	if before.GetUID() != after.GetUID() {
		return true
	}
	switch current := after.(type) {
	case *corev1.Node:
		old := before.(*corev1.Node)
		return old.Status.NodeInfo.SystemUUID != current.Status.NodeInfo.SystemUUID || readyStatus(old) != readyStatus(current)
	case *v1alpha1.TalosMachine:
		old := before.(*v1alpha1.TalosMachine)
		stateChanged := bindable(old) != bindable(current) || machines.Approved(old) != machines.Approved(current)
		return stateChanged || old.Status.NodeName != current.Status.NodeName
	case *physicalv1alpha1.Controller:
		old := before.(*physicalv1alpha1.Controller)
		if old.Generation != current.Generation || !equality.Semantic.DeepEqual(old.Spec, current.Spec) {
			return true
		}
		// Reconcile after a change of the status too, to undo edits by users. Ignore lastAlive, which is a heartbeat.
		oldStatus := old.Status
		newStatus := current.Status
		oldStatus.LastAlive = nil
		newStatus.LastAlive = nil
		return !equality.Semantic.DeepEqual(oldStatus, newStatus)
	}
	return true
}
