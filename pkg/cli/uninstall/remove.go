package uninstall

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/util/workqueue"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// stepLimit is the longest time that one step may take.
	stepLimit = 10 * time.Minute
	// forceAfter is how long a pod may outlast its grace period before it is deleted by force. Such a pod is on a lost node, and would
	// keep its namespace from being deleted.
	forceAfter = 30 * time.Second
	// parallel is the number of requests at the same time.
	parallel = 32
)

// remove deletes the objects of a step, and returns when they are gone.
func (u uninstallCommand) remove(ctx context.Context, s step) error {
	options := metav1.ListOptions{LabelSelector: s.labels, FieldSelector: s.fields}
	if s.name != "" {
		options.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, s.name).String()
	}
	objects := u.Objects.Resource(s.resource)
	progress := u.NewProgress()
	defer progress.End()
	for begin := u.Clock.Now(); ; {
		list, err := objects.Namespace(s.namespace).List(ctx, options)
		if apierrors.IsNotFound(err) {
			return nil // The cluster does not have this kind.
		}
		if err != nil {
			return fmt.Errorf("list %s: %w", s.resource.Resource, err)
		}
		if len(list.Items) == 0 {
			return nil
		}
		if u.Clock.Since(begin) > stepLimit {
			remaining := list.Items[0]
			return fmt.Errorf("%s %s is not deleted after %s. Its finalizers are %q",
				s.resource.Resource, strings.TrimPrefix(remaining.Namespace+"/"+remaining.Name, "/"), stepLimit, remaining.Finalizers)
		}
		progress.Show(fmt.Sprintf("deleting %s: %d left", s.resource.Resource, len(list.Items)))
		failed := make([]error, len(list.Items))
		workqueue.ParallelizeUntil(ctx, parallel, len(list.Items), func(i int) {
			failed[i] = u.deleteObject(ctx, s.resource, &list.Items[i])
		})
		if err := errors.Join(failed...); err != nil {
			return err
		}
		if err := u.Pause(ctx, frontend.PollInterval); err != nil {
			return err
		}
	}
}

// deleteObject requests the deletion of one object, and does not wait for it.
func (u uninstallCommand) deleteObject(
	ctx context.Context, resource schema.GroupVersionResource, object *metav1.PartialObjectMetadata,
) error {
	options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &object.UID}}
	if object.DeletionTimestamp != nil {
		// The object is already being deleted, so just wait. The exception is an overdue pod, which is deleted again with a
		// grace period of 0.
		if resource != pods || u.Clock.Since(object.DeletionTimestamp.Time) < forceAfter {
			return nil
		}
		options.GracePeriodSeconds = new(int64(0))
	}
	err := u.Objects.Resource(resource).Namespace(object.Namespace).Delete(ctx, object.Name, options)
	// A conflict means that the UID differs: the object is gone, and a new one has its name. The next iteration of remove deletes that.
	gone := apierrors.IsNotFound(err) || apierrors.IsConflict(err)
	if err != nil && !gone {
		return fmt.Errorf("delete %s %s: %w",
			resource.Resource, strings.TrimPrefix(object.Namespace+"/"+object.Name, "/"), err)
	}
	return nil
}
