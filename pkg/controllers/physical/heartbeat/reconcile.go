package heartbeat

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// managed reports whether the server sends the heartbeats of a Controller.
func managed(controller *v1alpha1.Controller) bool {
	wanted := controller.Spec.Simulation && controller.Spec.Heartbeat == v1alpha1.HeartbeatManaged
	return wanted && controller.DeletionTimestamp == nil
}

// reconcile sends the heartbeat if it is due.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	controller := c.Controllers.ByKey(key)
	if controller == nil || !managed(controller) {
		c.forget(key)
		return work.Again{}, nil
	}
	if remaining := c.ensureScheduled(key, controller); remaining > 0 {
		return work.After(remaining), nil
	}
	now := c.Clock.Now()
	if err := c.write(ctx, controller, now); err != nil {
		// The write may have succeeded. The next reconcile reads the stored time.
		c.forget(key)
		return work.Again{}, err
	}
	return work.After(c.schedule(key, controller.UID, now.Add(interval+c.jitter()))), nil
}

// ensureScheduled plans the next heartbeat if none is planned, and returns the time until then. The result is 0 or negative if the
// heartbeat is due.
func (c *Controller) ensureScheduled(key types.NamespacedName, controller *v1alpha1.Controller) time.Duration {
	now := c.Clock.Now()
	c.mu.Lock()
	due, known := c.due[key]
	c.mu.Unlock()
	if known && due.uid == controller.UID {
		// Also keep the interval after the stored heartbeat: a write that timed out may have succeeded, and reach the cache only now.
		if last := controller.Status.LastAlive; last != nil && !last.After(now) {
			return max(due.at.Sub(now), last.Add(interval).Sub(now))
		}
		return due.at.Sub(now)
	}
	return c.scheduleFirst(key, controller, now)
}

// scheduleFirst plans the next heartbeat of a Controller that has no schedule in memory, and returns the time until then.
// It continues from the stored heartbeat. If there is none, the first one is due at once.
func (c *Controller) scheduleFirst(key types.NamespacedName, controller *v1alpha1.Controller, now time.Time) time.Duration {
	if controller.Status.LastAlive == nil {
		return 0
	}
	// Treat a time in the future as now, because it comes from another clock.
	last := controller.Status.LastAlive.Time
	if last.After(now) {
		last = now
	}
	at := last.Add(interval + c.jitter())
	if at.Before(now) {
		// After a server restart all heartbeats are overdue. Spread them.
		at = now.Add(c.jitter())
	}
	return c.schedule(key, controller.UID, at)
}

func (c *Controller) schedule(key types.NamespacedName, uid types.UID, at time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.due[key] = beat{uid, at}
	return at.Sub(c.Clock.Now())
}

func (c *Controller) forget(key types.NamespacedName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.due, key)
}

func (c *Controller) jitter() time.Duration { return time.Duration(c.Random() * float64(jitter)) }

// write stores a heartbeat. It fails if the Controller changed, because its heartbeat may be suspended now.
func (c *Controller) write(ctx context.Context, controller *v1alpha1.Controller, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	desired := controller.DeepCopy()
	desired.Status.LastAlive = &metav1.Time{Time: now}
	_, err := c.Client.Controllers(controller.Namespace).UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: fieldManager})
	if work.IgnoreNotFound(err) != nil {
		return fmt.Errorf("status of Controller %s/%s: %w", controller.Namespace, controller.Name, err)
	}
	return nil
}
