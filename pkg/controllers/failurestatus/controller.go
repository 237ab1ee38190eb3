// Package failurestatus writes the condition ReconcileFailed of all kinds (requirement I-09). It reads only the metadata and the
// conditions of an object, so it works for objects that other controllers cannot handle.
package failurestatus

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "failurestatus"

const (
	timeout    = 10 * time.Second
	firstRetry = 50 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// Options configure the controller. Every field is required.
type Options struct {
	Client    versioned.Interface
	Informers informers.SharedInformerFactory
	Tracker   *failure.Tracker
	Clock     clock.WithTicker
}

// Controller has a writer for each kind.
type Controller struct{ writers []func(context.Context) error }

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	plant := o.Informers.Physical().V1alpha1()
	plantClient := o.Client.PhysicalV1alpha1()
	fleet := o.Informers.Talos().V1alpha1()
	fleetClient := o.Client.TalosV1alpha1()
	return &Controller{writers: []func(context.Context) error{
		newWriter(o, failure.Controller, plant.Controllers().Informer(), plantClient.Controllers,
			func(c *physical.Controller) *[]metav1.Condition { return &c.Status.Conditions }).run,
		newWriter(o, failure.ControlModule, plant.ControlModules().Informer(), plantClient.ControlModules,
			func(c *physical.ControlModule) *[]metav1.Condition { return &c.Status.Conditions }).run,
		newWriter(o, failure.DeviceScan, plant.DeviceScans().Informer(), plantClient.DeviceScans,
			func(s *physical.DeviceScan) *[]metav1.Condition { return &s.Status.Conditions }).run,
		newWriter(o, failure.IOModule, plant.IOModules().Informer(), plantClient.IOModules,
			func(m *physical.IOModule) *[]metav1.Condition { return &m.Status.Conditions }).run,
		newWriter(o, failure.Unit, plant.Units().Informer(), plantClient.Units,
			func(u *physical.Unit) *[]metav1.Condition { return &u.Status.Conditions }).run,
		newWriter(o, failure.TalosCluster, fleet.TalosClusters().Informer(), fleetClient.TalosClusters,
			func(c *talos.TalosCluster) *[]metav1.Condition { return &c.Status.Conditions }).run,
		newWriter(o, failure.TalosMachine, fleet.TalosMachines().Informer(), fleetClient.TalosMachines,
			func(m *talos.TalosMachine) *[]metav1.Condition { return &m.Status.Conditions }).run,
	}}
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	running, ctx := errgroup.WithContext(ctx)
	for _, run := range c.writers {
		running.Go(func() error { return run(ctx) })
	}
	return running.Wait()
}

type object[T any] interface {
	comparable
	metav1.Object
	DeepCopy() T
}

type statusClient[T any] interface {
	UpdateStatus(context.Context, T, metav1.UpdateOptions) (T, error)
}

// writer writes the condition of one kind.
type writer[T object[T], C statusClient[T]] struct {
	kind       failure.Kind
	informer   cache.SharedIndexInformer
	client     func(namespace string) C
	conditions func(T) *[]metav1.Condition
	tracker    *failure.Tracker
	clock      clock.PassiveClock
	queue      work.Queue
}

func newWriter[T object[T], C statusClient[T]](o Options, kind failure.Kind, informer cache.SharedIndexInformer,
	client func(string) C, conditions func(T) *[]metav1.Condition,
) *writer[T, C] {
	w := &writer[T, C]{
		kind: kind, informer: informer, client: client, conditions: conditions, tracker: o.Tracker, clock: o.Clock,
		queue: work.NewQueue(Name+"-"+strings.ToLower(string(kind)), firstRetry, lastRetry, o.Clock),
	}
	o.Tracker.OnChange(w.failureChanged)
	return w
}

func (w *writer[T, C]) run(ctx context.Context) error {
	source := work.OnChange(w.informer, func(before, after T) { w.queue.Add(work.Key(cmp.Or(after, before))) })
	return work.Run(ctx, w.queue, []work.Source{source},
		work.Workers{Object: w.kind.Named, Count: 1, Timeout: timeout, Reconcile: w.reconcile})
}

func (w *writer[T, C]) failureChanged(failed failure.Object, _ failure.Source) {
	switch {
	case failed.Kind != w.kind:
		// The writer of that kind handles it.
	case failed.Name != "":
		w.queue.Add(types.NamespacedName{Namespace: failed.Namespace, Name: failed.Name})
	default:
		for _, cached := range w.informer.GetStore().List() {
			w.queue.Add(work.Key(cached.(T)))
		}
	}
}

// reconcile sets or removes the condition. It also removes a condition that a previous server wrote.
func (w *writer[T, C]) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cached, exists, err := w.informer.GetStore().GetByKey(key.String())
	if err != nil {
		return work.Again{}, err
	}
	if !exists {
		w.tracker.Forget(w.kind.Named(key))
		return work.Again{}, nil
	}
	stored := cached.(T)
	conditions := slices.Clone(*w.conditions(stored))
	if !w.setCondition(&conditions, key) {
		return work.Again{}, nil
	}
	updated := stored.DeepCopy()
	*w.conditions(updated) = conditions
	_, err = w.client(key.Namespace).UpdateStatus(ctx, updated, metav1.UpdateOptions{})
	return work.Again{}, err
}

// setCondition reports whether it changed the conditions.
func (w *writer[T, C]) setCondition(conditions *[]metav1.Condition, key types.NamespacedName) bool {
	f, failed := w.tracker.Find(w.kind.Named(key), func(failure.Source) bool { return true })
	if !failed {
		return meta.RemoveStatusCondition(conditions, physical.ConditionReconcileFailed)
	}
	return meta.SetStatusCondition(conditions, metav1.Condition{
		Type: physical.ConditionReconcileFailed, Status: metav1.ConditionTrue, Reason: f.Reason, Message: f.Message,
		LastTransitionTime: metav1.NewTime(w.clock.Now()),
	})
}
