// Package work is the framework of all controllers: sources of events, a queue of keys, and workers that reconcile one key at a time.
package work

import (
	"context"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Key returns the key of an object in a queue.
func Key(object metav1.Object) types.NamespacedName {
	return types.NamespacedName{Namespace: object.GetNamespace(), Name: object.GetName()}
}

// Again defines the next reconcile of a key. The zero value waits for an event.
type Again struct {
	after   time.Duration
	backoff bool
}

// After reconciles again after a delay.
func After(pause time.Duration) Again { return Again{after: pause} }

// Backoff reconciles again soon, with backoff.
func Backoff() Again { return Again{backoff: true} }

// Workers reconcile the keys of a queue.
type Workers struct {
	// Object returns the object of a key. That object is marked as failed if Reconcile panics.
	Object func(types.NamespacedName) failure.Object
	// Count is the number of keys that are reconciled concurrently. Timeout bounds one reconcile.
	Count   int
	Timeout time.Duration
	// Reconcile updates the object of a key. After an error or a panic it is repeated like Backoff.
	Reconcile func(context.Context, types.NamespacedName) (Again, error)
}

// Run reconciles until ctx ends. It then shuts the queue down and returns when all reconciles have ended.
func (w Workers) Run(ctx context.Context, q Queue) {
	var running sync.WaitGroup

	for range w.Count {
		running.Go(func() {
			for more := true; more; {
				more = w.next(ctx, q)
			}
		})
	}

	<-ctx.Done()
	q.ShutDown()
	running.Wait()
}

// next reconciles one key. It returns false after the queue has shut down.
func (w Workers) next(ctx context.Context, q Queue) bool {
	key, shutdown := q.Get()
	if shutdown {
		return false
	}

	defer q.Done(key)

	if ctx.Err() != nil {
		return true // Only drain the queue.
	}

	object := w.Object(key)
	logger := klog.FromContext(ctx).WithValues("object", object)

	reconcileCtx, cancel := context.WithTimeout(klog.NewContext(ctx, logger), w.Timeout)
	defer cancel()

	var again Again

	err := failure.Guard(ctx, q.name, object, func() (err error) {
		again, err = w.Reconcile(reconcileCtx, key)
		return err
	})

	switch {
	case apierrors.IsConflict(err):
		logger.V(2).Info("The object changed during the reconcile", "err", err)
		q.AddRateLimited(key)
	case err != nil && ctx.Err() == nil:
		logger.Error(err, "Reconcile failed")
		q.AddRateLimited(key)

		if panics.Is(err) && again.after > 0 {
			// A key can stand for several objects. Keep its schedule, so that the backoff for one does not delay the others.
			q.AddAfter(key, again.after)
		}
	case err != nil: // The controller stops.
	case again.backoff:
		q.AddRateLimited(key)
	default:
		q.Forget(key)

		if again.after > 0 {
			q.AddAfter(key, again.after)
		}
	}

	return true
}

// IgnoreNotFound returns nil if the object no longer exists, and other errors unchanged.
func IgnoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
