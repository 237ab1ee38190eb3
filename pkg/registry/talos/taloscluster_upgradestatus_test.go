package talos

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Req: L-01
func TestNewKubernetesVersionHoldsComponents(t *testing.T) {
	held := func(apiServer, others string) *talos.ClusterUpgradeStatus {
		return &talos.ClusterUpgradeStatus{Components: &talos.KubernetesComponents{
			APIServer: apiServer, ControllerManager: others, Scheduler: others, Proxy: others, Kubelet: others,
		}}
	}
	done := &talos.ClusterBootstrap{CompletedAt: new(metav1.Now())}
	for _, tc := range []struct {
		name, from, to string
		bootstrap      *talos.ClusterBootstrap
		before, want   *talos.ClusterUpgradeStatus
	}{
		{"start", "v1.35.1", "v1.36.0", done, nil, held("v1.35.1", "v1.35.1")},
		{"same version", "v1.35.1", "v1.35.1", done, nil, nil},
		{"before the bootstrap", "v1.35.1", "v1.36.0", &talos.ClusterBootstrap{}, nil, nil},
		{"another target", "v1.36.0", "v1.36.1", done, held("v1.36.0", "v1.35.1"), held("v1.36.0", "v1.35.1")},
		{"back", "v1.35.2", "v1.35.1", done, held("v1.35.2", "v1.35.1"), held("v1.35.1", "v1.35.1")},
		{"back to another patch version", "v1.36.0", "v1.35.4", done, held("v1.36.0", "v1.35.1"), held("v1.35.1", "v1.35.1")},
	} {
		stored := &talos.TalosCluster{
			Spec:   talos.TalosClusterSpec{KubernetesVersion: tc.from},
			Status: talos.TalosClusterStatus{Bootstrap: tc.bootstrap, Upgrade: tc.before.DeepCopy()},
		}
		written := &talos.TalosCluster{Spec: talos.TalosClusterSpec{KubernetesVersion: tc.to}}
		strategy := object.Main[*talos.TalosCluster, talos.TalosClusterSpec, talos.TalosClusterStatus]{Parts: clusterParts()}
		strategy.PrepareForUpdate(t.Context(), written, stored)
		assert.Equal(t, tc.want, written.Status.Upgrade, tc.name)
		assert.Equal(t, tc.before, stored.Status.Upgrade, tc.name)
	}
}

// Req: L-01, L-02
func TestOnlyTheEndOfAPauseResumes(t *testing.T) {
	for _, pauses := range [][2]bool{{false, false}, {false, true}, {true, true}, {true, false}} {
		stored := &talos.TalosCluster{Status: talos.TalosClusterStatus{Upgrade: &talos.ClusterUpgradeStatus{
			Talos:      &talos.UpgradeProgress{Phase: talos.UpgradeFailed, Step: "Failed", Message: "timeout"},
			Kubernetes: &talos.UpgradeProgress{Phase: talos.UpgradeComplete},
		}}}
		stored.Status.UnverifiedChange = &talos.UnverifiedChange{}
		cluster := stored.DeepCopy()
		stored.Spec.Upgrade.PauseBeforeNextMachine = pauses[0]
		cluster.Spec.Upgrade.PauseBeforeNextMachine = pauses[1]
		recordUpgrade(t.Context(), cluster, stored)
		status := cluster.Status.Upgrade
		assert.Equal(t, pauses[0] && !pauses[1], status.Talos.Phase == talos.UpgradeWaiting, pauses)
		assert.Equal(t, pauses[0] && !pauses[1], cluster.Status.UnverifiedChange == nil, pauses)
		assert.Equal(t, pauses[0] && !pauses[1], cluster.Status.ResumeCount == 1, pauses)
		assert.Equal(t, pauses[0] && !pauses[1], status.Talos.Message != "timeout", pauses)
		assert.Equal(t, "Failed", status.Talos.Step)
		assert.Equal(t, talos.UpgradeComplete, status.Kubernetes.Phase)
	}
}
