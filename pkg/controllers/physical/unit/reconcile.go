package unit

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// One safety rule appears several times in this file. While a runtime receives desired states, it relies on the server to hold the Unit
// when a device fails. So whenever the server may be unable to do that, it stops sending them (Runtimes.Forget). The runtime then treats
// the server as unavailable, and holds the Unit by itself if it loses a device.

// maxAttempts limits how often a reconcile decides and writes if it has conflicts with other writers.
const maxAttempts = 5

// startWriteTimeout bounds the write of the states that move equipment.
const startWriteTimeout = 2 * time.Second

// reconcile decides, stores the status, and only then sends the desired state and the Events.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	defer c.delayedEvents.sendUnlessUrgent()
	cached := c.Units.ByKey(key)
	if cached == nil {
		c.forget(key)
		return work.Again{}, nil
	}
	f := c.cachedFacts(c.cache.newestUnits.latest(cached))
	if f.Unsupervised != "" && isa88.Holdable(decision.StateOf(f.Unit)) {
		// The Unit runs, and the server may miss its faults. Stop sending now, because a failed write below would skip sendDesired.
		c.Runtimes.Forget(key)
	}
	var conflict error
	for range maxAttempts {
		d := decision.Decide(f)
		// A decision from the caches can ask to be repeated with facts from the store (ReadLive). If that read fails, the first decision is
		// still stored, and readErr causes a retry.
		var readErr error
		if d.ReadLive {
			live, err := c.liveFacts(ctx, key)
			if apierrors.IsNotFound(err) {
				return work.Again{}, nil // the cache will report the deletion
			}
			readErr = err
			if err == nil {
				f = live
				d = decision.Decide(live)
			}
		}
		stored, err := c.store(ctx, f.Unit, d)
		if apierrors.IsConflict(err) {
			// Another writer has changed the Unit. Read it and decide again at once, instead of going through the queue: after a conflict,
			// the store keeps other writers away from the Unit for a moment, so a quick retry succeeds.
			conflict = err
			if stored, err = c.readUnit(ctx, key); err == nil {
				f = c.cachedFacts(stored)
				continue
			}
		}
		if err != nil {
			if beginsStop(f.Unit, d) && !apierrors.IsNotFound(err) {
				// The hold is not stored, so stop sending the desired state. The runtime then treats the server as unavailable, and holds
				// the Unit by itself if it loses the device too.
				c.Runtimes.Forget(key)
			}
			return work.Again{}, work.IgnoreNotFound(err)
		}
		c.sendDesired(key, stored, f)
		return work.After(d.Recheck), readErr
	}
	return work.Again{}, conflict
}

// sendDesired sends the desired state for a stored Unit, unless the Unit runs and the server may miss its faults.
func (c *Controller) sendDesired(key types.NamespacedName, stored *v1alpha1.Unit, f decision.Facts) {
	if decision.RestoreReason(&stored.Status) == v1alpha1.ReasonRuntimeUnchecked {
		return // A desired state would replace what the runtime knows about the time since the backup.
	}
	desired := c.cache.desired.next(key, decision.DesiredStateOf(stored, f.Runtime), f.Runtime.Reported.Desired)
	if isa88.Holdable(desired.State) && c.mayMissFault(f) {
		// Stop sending the desired state, so that the runtime holds the Unit by itself if it loses a device.
		c.Runtimes.Forget(key)
	} else {
		c.Runtimes.SendDesired(key, desired)
	}
}

// mayMissFault reports whether the server may not learn of a fault of a required device: a controller has failed, the store cannot be read,
// or a device's fault could not be written to the store.
func (c *Controller) mayMissFault(f decision.Facts) bool {
	if f.Unsupervised != "" || c.unreadable.Load().has(f.Unit.Namespace) {
		return true
	}
	return slices.ContainsFunc(f.Modules, func(m decision.Module) bool {
		return c.Evidence.Unstored(types.NamespacedName{Namespace: f.Unit.Namespace, Name: m.Name})
	})
}

// beginsStop reports whether a decision begins to stop the equipment: it changes the state to Holding, Stopping, Aborting or Completing.
func beginsStop(unit *v1alpha1.Unit, d decision.Result) bool {
	next := isa88.State(d.Status.State)
	stopping := isa88.Holds(next) && isa88.Transient(next)
	return stopping && next != isa88.State(unit.Status.State)
}

// store writes the status if it has changed. It returns a conflict if the Unit has changed since the decision.
func (c *Controller) store(ctx context.Context, unit *v1alpha1.Unit, d decision.Result) (*v1alpha1.Unit, error) {
	if d.Status.State == unit.Status.State && equality.Semantic.DeepEqual(d.Status, unit.Status) {
		return unit, nil
	}
	next := d.Status.State
	movesEquipment := isa88.Holdable(isa88.State(next)) || next == v1alpha1.UnitResetting
	if movesEquipment && next != unit.Status.State {
		// Give up a hanging write soon. If it succeeded much later, it would start equipment on the basis of outdated facts.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, startWriteTimeout)
		defer cancel()
	}
	// A shallow copy is enough, because the client does not change the maps and slices that it shares with the cache.
	updated := *unit
	updated.Status = d.Status
	stored, err := c.Client.Units(unit.Namespace).UpdateStatus(ctx, &updated, metav1.UpdateOptions{})
	if err != nil {
		return nil, err
	}
	c.announce(unit, stored, d)
	return stored, nil
}

// announce does what must follow a successful write: it remembers the new version of the Unit, counts a new hold, and queues the Events.
func (c *Controller) announce(unit, stored *v1alpha1.Unit, d decision.Result) {
	c.cache.newestUnits.remember(stored)
	if stored.Status.State == v1alpha1.UnitHolding && unit.Status.State != v1alpha1.UnitHolding {
		c.countHold(stored)
	}
	c.delayedEvents.add(stored, d.Events)
}

// forget removes all data of a deleted Unit.
func (c *Controller) forget(key types.NamespacedName) {
	c.Runtimes.Forget(key)
	c.cache.newestUnits.forget(key)
	c.cache.invalid.forget(key)
	c.cache.desired.forget(key)
	c.skipped.forget(key)
	c.Failover.Forget(key)
	c.timers.forgetUnit(key)
}
