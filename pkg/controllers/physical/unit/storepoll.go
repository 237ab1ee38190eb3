package unit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/pager"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// The controller polls the store periodically, bypassing the informers. This is the safety net for a watch that has silently stopped.

// storePollPeriod is the time between two checks of the store. It bounds the time until a fault holds a Unit if a watch does not deliver
// it.
const storePollPeriod = 15 * time.Second

// pageSize is the number of objects that a store poll reads at a time.
const pageSize = 50

// parallelStorePolls is the number of namespaces that a store poll reads at the same time.
const parallelStorePolls = 8

var errNotRead = errors.New("not read in time")

// unreadable are the namespaces whose faults the last store poll could not read, with the cause. The key "" is for all namespaces.
type unreadable map[string]error

func (u unreadable) has(namespace string) bool { return u[""] != nil || u[namespace] != nil }

// runStorePolls polls the store every storePollPeriod. If a store poll cannot read a namespace, the server may miss faults there. So it
// stops sending desired states to the runtimes of that namespace (Forget), and a runtime that loses a device then holds its Unit by itself.
// When the namespace can be read again, a reconcile of each Unit resumes the sending.
func (c *Controller) runStorePolls(ctx context.Context) {
	work.Every(ctx, c.timers.clock, storePollPeriod, func() {
		current := c.pollStore(ctx)
		if ctx.Err() != nil {
			return
		}
		before := *c.unreadable.Swap(&current)
		for namespace, err := range current {
			klog.FromContext(ctx).Error(err, "The store does not respond. Runtimes get no desired state until it does",
				"namespace", namespace)
		}
		if len(before)+len(current) == 0 {
			return
		}
		for _, unit := range c.Units.All() {
			switch {
			case current.has(unit.Namespace):
				c.Runtimes.Forget(work.Key(unit))
			case before.has(unit.Namespace):
				c.queue.Add(work.Key(unit))
			}
		}
	})
}

// pollStore queues every Unit that can be held and requires an IOModule that is not Online. It reads Units and IOModules from the store,
// and tags from the cache. It reads each namespace separately, so that the IOModules of one namespace delay no other.
func (c *Controller) pollStore(ctx context.Context) unreadable {
	ctx, cancel := context.WithTimeout(ctx, reconcileTimeout)
	defer cancel()
	active := map[string]map[types.NamespacedName]*v1alpha1.Unit{}
	selector := fields.AndSelectors(
		fields.OneTermNotEqualSelector(v1alpha1.UnitStateField, string(v1alpha1.UnitIdle)),
		fields.OneTermNotEqualSelector(v1alpha1.UnitStateField, string(v1alpha1.UnitHeld)),
	)
	err := inPages(ctx, c.Client.Units(metav1.NamespaceAll).List, selector, func(unit *v1alpha1.Unit) {
		if !isa88.Holdable(decision.StateOf(unit)) {
			return
		}
		if active[unit.Namespace] == nil {
			active[unit.Namespace] = map[types.NamespacedName]*v1alpha1.Unit{}
		}
		active[unit.Namespace][work.Key(unit)] = unit
	})
	if err != nil {
		return unreadable{"": fmt.Errorf("units: %w", err)}
	}
	namespaces := slices.Collect(maps.Keys(active))
	// Each namespace counts as failed until it is read, because ParallelizeUntil skips the remaining ones after the timeout.
	errs := slices.Repeat([]error{errNotRead}, len(namespaces))
	workqueue.ParallelizeUntil(ctx, parallelStorePolls, len(namespaces), func(i int) {
		errs[i] = c.pollModules(ctx, namespaces[i], active[namespaces[i]])
	})
	failed := unreadable{}
	for i, err := range errs {
		if err != nil {
			failed[namespaces[i]] = fmt.Errorf("IOModules: %w", err)
		}
	}
	return failed
}

// pollModules queues those of a namespace's Units that require an IOModule that is not Online.
func (c *Controller) pollModules(ctx context.Context, namespace string, units map[types.NamespacedName]*v1alpha1.Unit) error {
	selector := fields.OneTermNotEqualSelector(v1alpha1.IOModuleState, string(v1alpha1.ModuleOnline))
	return inPages(ctx, c.Client.IOModules(namespace).List, selector, func(m *v1alpha1.IOModule) {
		if m.Status.State == v1alpha1.ModuleOnline {
			return
		}
		for _, key := range c.Index.UnitsOf(work.Key(m)) {
			if unit := units[key]; unit != nil {
				// Pass both objects on to the reconcile, because the informers may have outdated versions.
				c.cache.newestModules.remember(m)
				c.cache.newestUnits.remember(unit)
				c.queue.AddUrgent(key)
			}
		}
	})
}

// inPages calls each for every object that list returns. It reads pageSize objects at a time: objects may be large, and one list of all of
// them would take several times their size.
func inPages[L kruntime.Object, T any](
	ctx context.Context, list func(context.Context, metav1.ListOptions) (L, error), selector fields.Selector, each func(*T),
) error {
	pages := pager.New(func(ctx context.Context, options metav1.ListOptions) (kruntime.Object, error) {
		return list(ctx, options)
	})
	pages.PageSize = pageSize
	pages.PageBufferSize = 0
	return pages.EachListItem(ctx, metav1.ListOptions{FieldSelector: selector.String()}, func(object kruntime.Object) error {
		return panics.Try(func() { each(any(object).(*T)) })
	})
}
