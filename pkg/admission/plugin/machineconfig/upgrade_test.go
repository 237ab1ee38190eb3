package machineconfig

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: L-01
func TestTalosTargetMustFitEachMachine(t *testing.T) {
	for _, tc := range []struct {
		target, workerTalos, workerKubernetes string
		refused                               bool
	}{
		{"v1.13.2", "v1.13.9", "v1.35.2", false},
		{"v1.14.0", "v1.13.9", "v1.35.2", false},
		{"v1.12.9", "v1.12.1", "v1.35.2", true},
		{"v1.14.0", "v1.12.1", "v1.35.2", true},
		{"v1.14.0", "v1.13.9", "v1.31.0", true},
	} {
		p := newConfigPlant(t)
		p.worker.Status.TalosVersion = tc.workerTalos
		p.worker.Status.KubernetesVersion = tc.workerKubernetes
		expectMessage(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = tc.target }), tc.refused)
	}

	p := newConfigPlant(t)
	created := p.cluster.DeepCopy()
	created.Name = "new"
	created.Spec.KubernetesVersion = "v1.37.0"
	created.Spec.Upgrade.TalosVersion = "v1.13.9"
	expectMessage(t, p.write(t, nil, created), true)
	created.Spec.Upgrade.TalosVersion = "v1.14.0"
	expectMessage(t, p.write(t, nil, created), false)
}

// Req: L-01, L-02
func TestTalosTargetMustSupportOlderKubelet(t *testing.T) {
	p := newConfigPlant(t)
	p.control.Status.Components = &v1alpha1.KubernetesComponents{Kubelet: "v1.31.0"}
	expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = "v1.14.0" }),
		"must support Kubernetes v1.31.0")
}

// The machines run a newer Talos than the target, so they would support the version.
//
// Req: L-01, L-02
func TestKubernetesVersionMustFitTalosTarget(t *testing.T) {
	p := newConfigPlant(t)
	p.cluster.Spec.Upgrade.TalosVersion = "v1.12.9"
	expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.KubernetesVersion = "v1.36.0" }),
		`spec.kubernetesVersion: Invalid value: "v1.36.0": Talos v1.12.9 does not support it`)
}

// A pause must work even if the configurations cannot be checked.
//
// Req: L-01, L-10
func TestPauseAndBackupNeedNoRendering(t *testing.T) {
	p := newConfigPlant(t)
	p.cluster.Spec.Upgrade.TalosVersion = "v1.11.0"
	p.cluster.Spec.ConfigPatches = fromSecret("own", "good")
	p.host.PrependReactor("get", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, errors.New("down")
	})
	assert.NoError(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) {
		spec.Upgrade.PauseBeforeNextMachine = true
		spec.Upgrade.Windows = []v1alpha1.MaintenanceWindow{{Start: "02:00"}}
		spec.Backup = &v1alpha1.ClusterBackup{Keep: 3}
	}))
}
