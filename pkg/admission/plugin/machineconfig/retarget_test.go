package machineconfig

import (
	"testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: L-01
func TestNewTargetMustFitUnfinishedUpgrade(t *testing.T) {
	const previous, target = "v1.35.2", "v1.36.1"
	starting := func(p *configPlant) {
		p.control.Status.Operation = &v1alpha1.MachineOperation{Step: v1alpha1.StepApplying, Change: &v1alpha1.MachineChange{}}
	}
	allRunTarget := func(p *configPlant) {
		p.control.Status.KubernetesVersion = target
		p.worker.Status.KubernetesVersion = target
	}
	for _, tc := range []struct {
		name, to string
		prepare  func(*configPlant)
		refused  string
	}{
		{"another patch version", "v1.36.2", starting, ""},
		{"back before any API server", previous, func(*configPlant) {}, ""},
		{"back while an API server starts", previous, starting, "while TalosMachine twin.a.example starts"},
		{"back after that has failed", previous, func(p *configPlant) {
			starting(p)
			p.cluster.Status.Upgrade.Kubernetes = &v1alpha1.UpgradeProgress{Phase: v1alpha1.UpgradeFailed}
		}, ""},
		{"back after an API server", previous, func(p *configPlant) { p.control.Status.KubernetesVersion = target },
			"cannot be downgraded"},
		{"back after all API servers", previous, func(p *configPlant) {
			p.cluster.Status.Upgrade.Components.ControllerManager = target
		}, "cannot be downgraded"},
		{"next minor version too early", "v1.37.0", allRunTarget, "wait until the upgrade is complete"},
		{"next minor version with a pinned scheduler", "v1.37.0", func(p *configPlant) {
			allRunTarget(p)
			p.cluster.Status.Upgrade = nil
			p.control.Status.Components = &v1alpha1.KubernetesComponents{Scheduler: previous}
		}, "above kube-scheduler " + previous},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newConfigPlant(t)
			p.control.Status.TalosVersion = "v1.14.0"
			p.worker.Status.TalosVersion = "v1.14.0"
			p.cluster.Spec.KubernetesVersion = target
			p.cluster.Status.Upgrade = &v1alpha1.ClusterUpgradeStatus{Components: &v1alpha1.KubernetesComponents{
				APIServer: target, ControllerManager: previous, Scheduler: previous, Proxy: previous, Kubelet: previous,
			}}
			tc.prepare(p)
			expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.KubernetesVersion = tc.to }), tc.refused)
		})
	}
}
