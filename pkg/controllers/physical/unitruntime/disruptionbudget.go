package unitruntime

import (
	"context"
	"fmt"

	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// isActive reports whether a Unit, which may be nil, is not at rest.
func isActive(unit *v1alpha1.Unit) bool {
	if unit == nil {
		return false
	}
	return unit.Status.State != "" && isa88.Active(isa88.State(unit.Status.State))
}

// ensureBudget keeps a PodDisruptionBudget while the Unit is active. With it, `kubectl drain` evicts the runtime only after a standby
// runtime on another node is ready. A Unit at rest does not delay a drain. The Unit is nil if it is deleted.
func (c *Controller) ensureBudget(ctx context.Context, key types.NamespacedName, unit *v1alpha1.Unit) error {
	name := podspec.RuntimeName(key.Name)
	have := ifOwned(c.Budgets.Get(key.Namespace, name))
	exists := have != nil
	needed := isActive(unit)
	if exists == needed {
		return nil
	}
	installation, err := c.objects.Installation(ctx)
	if err != nil {
		return err
	}
	client := c.Host.PolicyV1().PodDisruptionBudgets(key.Namespace)
	if have != nil {
		err = client.Delete(ctx, name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &have.UID}})
	} else {
		budget := &policyv1.PodDisruptionBudget{
			ObjectMeta: metav1.ObjectMeta{
				Name: name, Labels: podspec.Labels(podspec.Unit), OwnerReferences: []metav1.OwnerReference{*hostpods.Owner("Unit", unit)},
			},
			Spec: policyv1.PodDisruptionBudgetSpec{
				MinAvailable: new(intstr.FromInt32(1)),
				Selector:     &metav1.LabelSelector{MatchLabels: map[string]string{podspec.UnitUIDLabel: string(unit.UID)}},
				// Allow the eviction of a runtime that is not ready, because it protects no equipment.
				UnhealthyPodEvictionPolicy: new(policyv1.AlwaysAllow),
			},
		}
		budget.Labels[podspec.InstallationLabel] = installation
		metav1.SetMetaDataAnnotation(&budget.ObjectMeta, podspec.UnitAnnotation, unit.Name)
		_, err = client.Create(ctx, budget, metav1.CreateOptions{})
	}
	alreadyDone := apierrors.IsNotFound(err) || apierrors.IsAlreadyExists(err)
	if err != nil && !alreadyDone {
		return fmt.Errorf("PodDisruptionBudget %s: %w", klog.KRef(key.Namespace, name), err)
	}
	return nil
}
