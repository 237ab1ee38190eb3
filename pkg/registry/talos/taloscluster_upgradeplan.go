package talos

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

// Planner reports what an upgrade would do now. It changes nothing.
type Planner interface {
	PlanUpgrade(ctx context.Context, cluster *v1alpha1.TalosCluster, spec v1alpha1.UpgradePlanSpec) (v1alpha1.UpgradePlanStatus, error)
}

// UpgradePlan serves talosclusters/upgradeplan. POST returns the plan of an upgrade.
type UpgradePlan struct {
	object.NoDestroy
	clusters rest.Getter
	planner  Planner
}

var _ rest.NamedCreater = &UpgradePlan{}

// New returns an empty request.
func (*UpgradePlan) New() runtime.Object { return &v1alpha1.UpgradePlan{} }

// Create checks the request and returns it with the plan.
func (u *UpgradePlan) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, _ *metav1.CreateOptions,
) (runtime.Object, error) {
	request, err := object.Request[*v1alpha1.UpgradePlan]("UpgradePlan", name, obj)
	if err != nil {
		return nil, err
	}
	if errs := talosrules.ValidateUpgradePlan(request); len(errs) > 0 {
		return nil, apierrors.NewInvalid(v1alpha1.Kind("UpgradePlan"), name, errs)
	}
	if err := validate(ctx, request.DeepCopy()); err != nil {
		return nil, err
	}
	cluster, err := u.clusters.Get(ctx, name, &metav1.GetOptions{})
	if err != nil {
		return nil, err
	}

	namespace := genericapirequest.NamespaceValue(ctx)
	plan, err := object.Inspect(ctx, "plan the upgrade", func(ctx context.Context) (v1alpha1.UpgradePlanStatus, error) {
		return u.planner.PlanUpgrade(ctx, cluster.(*v1alpha1.TalosCluster), request.Spec)
	})
	if err != nil {
		return nil, err
	}
	return &v1alpha1.UpgradePlan{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: request.Spec, Status: plan}, nil
}
