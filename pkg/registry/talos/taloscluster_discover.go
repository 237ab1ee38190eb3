package talos

import (
	"cmp"
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Discover serves talosclusters/discover. POST requests an immediate sweep of the declared address ranges.
type Discover struct {
	object.NoDestroy
	status *object.Subresource
	clock  clock.PassiveClock
}

var _ rest.NamedCreater = &Discover{}

// New returns an empty request.
func (*Discover) New() runtime.Object { return &talos.DiscoveryRequest{} }

// Create records the request in the cluster's status, where the controller reads it. It refuses the request if the
// controller would not sweep.
func (d *Discover) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	request, err := object.Request[*talos.DiscoveryRequest]("DiscoveryRequest", name, obj)
	if err != nil {
		return nil, err
	}
	if err := validate(ctx, request.DeepCopy()); err != nil {
		return nil, err
	}
	changed, err := d.status.ChangeStatus(ctx, name, options.DryRun, func(obj runtime.Object) error {
		return requestSweep(obj.(*talos.TalosCluster), d.clock.Now())
	})
	if err != nil {
		return nil, err
	}
	cluster := changed.(*talos.TalosCluster)
	return &talos.DiscoveryRequest{
		ObjectMeta: metav1.ObjectMeta{Namespace: cluster.Namespace, Name: cluster.Name},
		Status:     talos.DiscoveryRequestStatus{RequestedAt: cluster.Status.Discovery.RequestedAt.DeepCopy()},
	}, nil
}

// requestSweep records a request for a sweep in the cluster's status.
func requestSweep(cluster *talos.TalosCluster, now time.Time) error {
	refuse := func(why string) error {
		return apierrors.NewConflict(talos.Resource("talosclusters"), cluster.Name, errors.New(why))
	}
	switch {
	case cluster.DeletionTimestamp != nil:
		return refuse("the cluster is being deleted")
	case len(cluster.Spec.Discovery.Addresses) == 0 && len(cluster.Spec.Discovery.Cidrs) == 0:
		return refuse("discovery is off: add addresses or CIDRs to spec.discovery")
	case cluster.Spec.Paused:
		return refuse("the cluster is paused: set spec.paused to false first")
	}
	cluster.Status.Discovery = cmp.Or(cluster.Status.Discovery, &talos.DiscoveryStatus{})

	at, err := sweepRequestTime(cluster.Status.Discovery.RequestedAt, now)
	if err != nil {
		return err
	}
	cluster.Status.Discovery.RequestedAt = &metav1.Time{Time: at}
	return nil
}

// sweepRequestTime returns the time to store for a new request. last is that of the previous request, or nil. The two must differ,
// because the time is all that identifies a request. But times are stored in whole seconds. For example:
//
//	a request at 12:00:00.2 gets 12:00:01
//	a request at 12:00:00.5 gets 12:00:02
//	a request at 12:00:00.8 is refused, because each further one would move the time further into the future
func sweepRequestTime(last *metav1.Time, now time.Time) (time.Time, error) {
	// Round up. Otherwise a sweep that began just before the request would seem to fulfil it.
	at := now.Truncate(time.Second)
	if at.Before(now) {
		at = at.Add(time.Second)
	}
	switch {
	case last == nil || at.After(last.Time):
		return at, nil
	case at.Equal(last.Time):
		return last.Add(time.Second), nil
	case last.Sub(at) >= time.Minute:
		// The previous request is so far in the future that the clock must have been set back. Ignore that request.
		return at, nil
	default:
		return time.Time{}, apierrors.NewTooManyRequests("two sweeps were requested within this second; try again in a second", 1)
	}
}
