package unit

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// attempts is how often a reconcile tries again after conflicts with other writers.
const attempts = 5

// holdAttempts is how often patchHold tries again.
const holdAttempts = 50

// runTimeout bounds the write of the states that move equipment.
const runTimeout = 2 * time.Second

// reconcile decides, stores the status, and only then sends the desired state and the Events.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	defer c.delayedEvents.sendUnlessUrgent()
	cached := c.Units.ByKey(key)
	if cached == nil {
		c.forget(key)
		return work.Again{}, nil
	}
	f := c.cachedFacts(c.cache.newestUnits.latest(cached))
	if f.unsupervised != "" && isa88.Holdable(stateOf(f.unit)) {
		// Stop sending the desired state even if the status cannot be stored.
		c.Runtimes.Forget(key)
	}
	var conflict error
	for attempt := 0; attempt < attempts; attempt++ {
		d := decide(f)
		var unread error
		if d.readLive {
			live, err := c.liveFacts(ctx, key)
			if apierrors.IsNotFound(err) {
				return work.Again{}, nil // the cache will report the deletion
			}
			if unread = err; err == nil {
				f = live
				d = decide(live)
			}
		}
		stored, err := c.store(ctx, f.unit, d)
		if apierrors.IsConflict(err) && d.holds(f.unit) {
			// A client that writes to the Unit all the time must not delay a hold.
			if f, d, stored, err = c.patchHold(ctx, f, d, err); err == nil && stored == nil {
				conflict = nil
				continue // nothing holds the Unit any more
			}
		}
		switch {
		case apierrors.IsConflict(err):
			// Decide again on the changed Unit.
			conflict = err
			if f, err = c.liveFacts(ctx, key); err == nil {
				continue
			}
			return work.Again{}, work.IgnoreNotFound(err)
		case err != nil:
			if d.holds(f.unit) && !apierrors.IsNotFound(err) {
				// The hold is not stored. Without a desired state, the runtime holds the Unit by itself if it loses the device too.
				c.Runtimes.Forget(key)
			}
			return work.Again{}, work.IgnoreNotFound(err)
		}
		if desired := desiredStateOf(stored, f.runtime); isa88.Holdable(desired.State) && (f.unsupervised != "" || c.storeMayMissFault(f)) {
			// The same: the server may not know of a fault.
			c.Runtimes.Forget(key)
		} else {
			c.Runtimes.Tell(key, desired)
		}
		return work.After(d.recheck), unread
	}
	if conflict == nil {
		return work.Backoff(), nil
	}
	return work.Again{}, conflict
}

// storeMayMissFault reports whether a fault of a required IOModule may not be stored, because the store does not answer or refuses it.
func (c *Controller) storeMayMissFault(f facts) bool {
	return c.unreadable.Load().has(f.unit.Namespace) || slices.ContainsFunc(f.modules, func(m module) bool {
		return c.Evidence.Unstored(types.NamespacedName{Namespace: f.unit.Namespace, Name: m.name})
	})
}

// holds reports whether a decision holds, stops, aborts or completes the Unit.
func (d decision) holds(unit *v1alpha1.Unit) bool {
	next := isa88.State(d.status.State)
	return isa88.State(unit.Status.State) != next && isa88.Holds(next) && isa88.Transient(next)
}

// patchHold stores a hold after a conflict. It uses a patch, which has no conflicts with writers of labels or tags. If it returns neither
// a stored Unit nor an error, nothing holds the Unit any more, and the facts are new.
func (c *Controller) patchHold(ctx context.Context, f facts, d decision, err error) (facts, decision, *v1alpha1.Unit, error) {
	for range holdAttempts {
		patch, failed := patchOf(f.unit, d.status)
		if failed != nil {
			return f, d, nil, failed
		}
		var stored *v1alpha1.Unit
		stored, err = c.Client.Units(f.unit.Namespace).Patch(ctx, f.unit.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
		if err == nil {
			c.announce(f.unit, stored, d)
			return f, d, stored, nil
		}
		if !apierrors.IsConflict(err) && !apierrors.IsInvalid(err) {
			return f, d, nil, err
		}
		// The state has changed, or there is a new command.
		unit, failed := c.Client.Units(f.unit.Namespace).Get(ctx, f.unit.Name, metav1.GetOptions{})
		if failed != nil {
			return f, d, nil, failed
		}
		c.cache.newestUnits.remember(unit)
		live := f.live
		f = c.factsOf(unit, f.modules)
		// The facts of the IOModules are older than this Unit. They may hold the Unit, but not run it.
		f.live = live
		if d = decide(f); !d.holds(unit) {
			f.live = false
			return f, d, nil, nil
		}
	}
	return f, d, nil, err
}

// patchOperation is a part of a JSON patch.
type patchOperation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value"`
}

// expect refuses the patch if the object has another value.
func expect(path string, value any) patchOperation { return patchOperation{"test", path, value} }

func set(path string, value any) patchOperation { return patchOperation{"add", path, value} }

// patchOf returns a patch that writes the decided status. It applies only if the Unit has the same UID, state and last command.
// It keeps the fields that other controllers write.
func patchOf(unit *v1alpha1.Unit, status v1alpha1.UnitStatus) ([]byte, error) {
	patch := []patchOperation{
		expect("/metadata/uid", unit.UID),
		expect("/status/state", unit.Status.State),
		set("/status/state", status.State),
		set("/status/lastTransitionTime", status.LastTransitionTime),
		set("/status/hold", status.Hold),
		set("/status/failedStop", status.FailedStop),
		set("/status/sequence", status.Sequence),
		set("/status/interlocks", status.Interlocks),
		set("/status/overridden", status.Overridden),
		set("/status/blockers", status.Blockers),
		set("/status/blockerCount", status.BlockerCount),
		set("/status/conditions", status.Conditions),
		set("/status/runtimePodName", status.RuntimePodName),
		set("/status/runtimePodUID", status.RuntimePodUID),
		set("/status/observedGeneration", status.ObservedGeneration),
	}
	if last := unit.Status.LastCommand; last != nil && !equality.Semantic.DeepEqual(last, status.LastCommand) {
		patch = append(patch, expect("/status/lastCommand/id", last.ID), expect("/status/lastCommand/outcome", last.Outcome),
			set("/status/lastCommand", status.LastCommand))
	}
	return json.Marshal(patch)
}

// store writes the status if it has changed. It returns a conflict if the Unit has changed since the decision.
func (c *Controller) store(ctx context.Context, unit *v1alpha1.Unit, d decision) (*v1alpha1.Unit, error) {
	if d.status.State == unit.Status.State && equality.Semantic.DeepEqual(d.status, unit.Status) {
		return unit, nil
	}
	if next := d.status.State; next != unit.Status.State && (isa88.Holdable(isa88.State(next)) || next == v1alpha1.UnitResetting) {
		// A write that hangs must not run the Unit later, on old facts.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, runTimeout)
		defer cancel()
	}
	// The client does not change the maps and slices that this copy shares with the cache.
	updated := *unit
	updated.Status = d.status
	stored, err := c.Client.Units(unit.Namespace).UpdateStatus(ctx, &updated, metav1.UpdateOptions{})
	if err != nil {
		return nil, err
	}
	c.announce(unit, stored, d)
	return stored, nil
}

// announce counts a stored decision and queues the Events.
func (c *Controller) announce(unit, stored *v1alpha1.Unit, d decision) {
	c.cache.newestUnits.remember(stored)
	if stored.Status.State == v1alpha1.UnitHolding && unit.Status.State != v1alpha1.UnitHolding {
		c.countHold(stored)
	}
	c.delayedEvents.add(stored, d.events)
}

// forget removes all data of a deleted Unit.
func (c *Controller) forget(key types.NamespacedName) {
	c.Runtimes.Forget(key)
	c.cache.newestUnits.forget(key)
	c.cache.invalid.forget(key)
	c.skipped.forget(key)
	c.Failover.Forget(key)
	c.timers.forgetUnit(key)
}
