package machines

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

// Approved reports whether the controllers may act on a machine.
func Approved(machine *v1alpha1.TalosMachine) bool {
	excluded := machine.Spec.Rejected != nil || !machine.DeletionTimestamp.IsZero()
	return v1alpha1.IsApproved(machine) && !excluded
}

// Bootstrapped reports whether a cluster has an etcd.
func Bootstrapped(cluster *v1alpha1.TalosCluster) bool {
	return cluster.Status.Bootstrap != nil && cluster.Status.Bootstrap.CompletedAt != nil
}

// Of returns the machines of a cluster from the cache.
func Of(cluster types.NamespacedName, cached caches.TalosMachines) []*v1alpha1.TalosMachine {
	return slices.DeleteFunc(cached.In(cluster.Namespace), func(machine *v1alpha1.TalosMachine) bool {
		return machine.Spec.ClusterRef.Name != cluster.Name
	})
}

// Reference returns the subject of an Event. It works with any scheme of a recorder.
func Reference(kind string, object metav1.Object) *corev1.ObjectReference {
	return notice.Reference(v1alpha1.SchemeGroupVersion.String(), kind, object)
}

// object is a pointer to a TalosMachine or a TalosCluster.
type object[T any] interface {
	comparable
	metav1.Object
	DeepCopy() T
}

type statusClient[T any] interface {
	Get(ctx context.Context, name string, options metav1.GetOptions) (T, error)
	UpdateStatus(ctx context.Context, object T, options metav1.UpdateOptions) (T, error)
}

// UpdateStatus changes the status of an object and stores it. After a conflict it reads the object again and calls change again.
// It returns the version that it replaced, or nil if it stored nothing: change altered nothing or returned false, or the object is
// gone.
func UpdateStatus[T object[T]](
	ctx context.Context, client statusClient[T], manager string, current T, change func(T) (bool, error),
) (replaced T, err error) {
	var none T
	for {
		desired := current.DeepCopy()
		if ok, err := change(desired); err != nil || !ok {
			return none, err
		}
		if equality.Semantic.DeepEqual(current, desired) {
			return none, nil
		}
		_, err := client.UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: manager})
		if err == nil {
			return current, nil
		}
		if apierrors.IsConflict(err) {
			current, err = client.Get(ctx, desired.GetName(), metav1.GetOptions{})
		}
		switch {
		case apierrors.IsNotFound(err):
			return none, nil
		case err != nil:
			return none, fmt.Errorf("status of %s/%s: %w", desired.GetNamespace(), desired.GetName(), err)
		}
	}
}
