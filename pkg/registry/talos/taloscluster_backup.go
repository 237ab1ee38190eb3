package talos

import (
	"cmp"
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Backup serves talosclusters/backup. POST requests a backup of the cluster's etcd now.
type Backup struct {
	object.NoDestroy
	status *object.Subresource
	clock  clock.PassiveClock
}

var _ rest.NamedCreater = &Backup{}

// New returns an empty request.
func (*Backup) New() runtime.Object { return &talos.BackupRequest{} }

// Create records the request in the cluster's status, where the controller reads it.
func (b *Backup) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	request, err := object.Request[*talos.BackupRequest]("BackupRequest", name, obj)
	if err != nil {
		return nil, err
	}
	if err := validate(ctx, request.DeepCopy()); err != nil {
		return nil, err
	}
	changed, err := b.status.ChangeStatus(ctx, name, options.DryRun, func(obj runtime.Object) error {
		return requestBackup(obj.(*talos.TalosCluster), b.clock.Now())
	})
	if err != nil {
		return nil, err
	}
	cluster := changed.(*talos.TalosCluster)
	return &talos.BackupRequest{
		ObjectMeta: metav1.ObjectMeta{Namespace: cluster.Namespace, Name: cluster.Name},
		Status:     talos.BackupRequestStatus{RequestedAt: cluster.Status.Backup.RequestedAt.DeepCopy()},
	}, nil
}

// requestBackup records a request for a backup in the cluster's status. It refuses the request if the controller would take none.
func requestBackup(cluster *talos.TalosCluster, now time.Time) error {
	refuse := func(why string) error {
		return apierrors.NewConflict(talos.Resource("talosclusters"), cluster.Name, errors.New(why))
	}
	switch {
	case cluster.Spec.Backup == nil:
		return refuse("the cluster has no backup target: set spec.backup first")
	case !meta.IsStatusConditionTrue(cluster.Status.Conditions, talos.ConditionBootstrapped):
		return refuse("the cluster has no etcd yet: wait for the condition Bootstrapped")
	}
	cluster.Status.Backup = cmp.Or(cluster.Status.Backup, &talos.BackupStatus{})
	// Round up to the next second, because times are stored in whole seconds. Otherwise a backup that began just before the request would
	// seem to fulfil it.
	cluster.Status.Backup.RequestedAt = &metav1.Time{Time: now.Truncate(time.Second).Add(time.Second)}
	return nil
}
