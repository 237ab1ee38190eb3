package talos

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// plannedClusters has all clusters except "gone". The machines of "unresponsive" do not respond.
type plannedClusters struct{}

func (plannedClusters) Get(_ context.Context, name string, _ *metav1.GetOptions) (runtime.Object, error) {
	if name == "gone" {
		return nil, apierrors.NewNotFound(talos.Resource("talosclusters"), name)
	}
	return &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "plant", Name: name}}, nil
}

func (plannedClusters) PlanUpgrade(
	ctx context.Context, cluster *talos.TalosCluster, spec talos.UpgradePlanSpec,
) (talos.UpgradePlanStatus, error) {
	if cluster.Name == "unresponsive" {
		<-ctx.Done()
	}
	machine := talos.PlannedMachine{Name: cluster.Namespace + "/" + cluster.Name, Image: spec.TalosVersion}
	return talos.UpgradePlanStatus{Machines: []talos.PlannedMachine{machine}}, ctx.Err()
}

// Req: L-01, A-04
func TestUpgradePlanIsCheckedAndEndsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var admission error
		post := func(cluster string, spec talos.UpgradePlanSpec) (runtime.Object, error) {
			storage := &UpgradePlan{clusters: plannedClusters{}, planner: plannedClusters{}}
			admit := func(context.Context, runtime.Object) error { return admission }
			ctx := genericapirequest.WithNamespace(t.Context(), "plant")
			return storage.Create(ctx, cluster, &talos.UpgradePlan{Spec: spec}, admit, nil)
		}
		valid := talos.UpgradePlanSpec{TalosVersion: "v1.13.9"}
		plan, err := post("line2", valid)
		require.NoError(t, err)
		assert.Equal(t, []talos.PlannedMachine{{Name: "plant/line2", Image: "v1.13.9"}}, plan.(*talos.UpgradePlan).Status.Machines)

		for text, spec := range map[string]talos.UpgradePlanSpec{
			"spec: Required": {}, "spec.talosVersion": {TalosVersion: "v1.13"}, "spec.kubernetesVersion": {KubernetesVersion: "1.36.2"},
		} {
			_, err = post("line2", spec)
			assert.True(t, apierrors.IsInvalid(err), err)
			assert.ErrorContains(t, err, text)
		}
		_, err = post("gone", valid)
		assert.True(t, apierrors.IsNotFound(err), err)
		_, err = post("unresponsive", valid)
		assert.True(t, apierrors.IsServiceUnavailable(err), err)
		admission = errors.New("refused")
		_, err = post("line2", valid)
		assert.ErrorIs(t, err, admission)
	})
}
