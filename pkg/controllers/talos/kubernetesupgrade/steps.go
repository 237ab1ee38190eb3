package kubernetesupgrade

import (
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// The steps that release no component.
const (
	stepChecks    = "Checks"
	stepImages    = "Images"
	stepManifests = "Manifests"
)

// step is a part of an upgrade.
type step struct {
	name string
	// component is the one that the step releases, if any.
	component render.Component
	// action describes the step. It has a placeholder for the version.
	action string
}

// steps returns all steps in their order.
func steps() []step {
	return []step{
		{stepChecks, "", "check for flags, feature gates and APIs that Kubernetes %s no longer has"},
		{stepImages, "", "pull the images of %s on all machines"},
		{"APIServers", render.APIServer, "change kube-apiserver to %s, on one control plane at a time"},
		{"ControllerManagers", render.ControllerManager, "change kube-controller-manager to %s, on one control plane at a time"},
		{"Schedulers", render.Scheduler, "change kube-scheduler to %s, on one control plane at a time"},
		{"Proxy", render.Proxy, "set kube-proxy %s in the configuration of the control planes"},
		{"Kubelets", render.Kubelet, "change the kubelet to %s, on one machine at a time"},
		{stepManifests, "", "apply the manifests of Talos with kube-proxy %s, and wait for their pods"},
	}
}

// stepIndex returns the position of a step, or -1.
func stepIndex(name string) int {
	return slices.IndexFunc(steps(), func(s step) bool { return s.name == name })
}

// IsNew reports whether the upgrade to the version of the spec must begin, because the status has no usable progress for it.
func IsNew(cluster *v1alpha1.TalosCluster) bool {
	p := cluster.Status.Upgrade.Kubernetes
	if p == nil || p.Version != cluster.Spec.KubernetesVersion {
		return true
	}
	unknownStep := stepIndex(p.Step) < 0
	if p.Phase == v1alpha1.UpgradeComplete || unknownStep {
		return true
	}
	// Begin again if the status no longer has the new version for the component of the current step. That happens if a user has changed
	// the spec back and forth since the last reconcile.
	released := steps()[stepIndex(p.Step)].component
	// In returns a pointer to the field that has the version of the component.
	return released != "" && *released.In(cluster.Status.Upgrade.Components) != p.Version
}

// begin returns the status at the start of an upgrade.
func begin(cluster *v1alpha1.TalosCluster, now time.Time) *v1alpha1.ClusterUpgradeStatus {
	status := cluster.Status.Upgrade.DeepCopy()
	status.Kubernetes = &v1alpha1.UpgradeProgress{
		Version:   cluster.Spec.KubernetesVersion,
		Total:     int32(len(steps())),
		StartedAt: new(metav1.NewTime(now)),
	}
	enter(status, 0, now)
	return status
}

// enter begins a step, and releases its component.
func enter(status *v1alpha1.ClusterUpgradeStatus, index int, now time.Time) {
	next := steps()[index]
	p := status.Kubernetes
	p.Phase = v1alpha1.UpgradeRunning
	p.Step = next.name
	p.Done = int32(index)
	p.MachineName = ""
	p.Blocker = nil
	p.Message = fmt.Sprintf(next.action, p.Version)
	p.StepStartedAt = new(metav1.NewTime(now))
	if next.component != "" {
		*next.component.In(status.Components) = p.Version
	}
}

// advance returns the status after an outcome. It is pure.
func advance(cluster *v1alpha1.TalosCluster, result Outcome, now time.Time) *v1alpha1.ClusterUpgradeStatus {
	status := cluster.Status.Upgrade.DeepCopy()
	p := status.Kubernetes
	// Begin the next step only if nothing blocks upgrades of the cluster now.
	if result.passed() {
		result = blockedBy(cluster.UpgradeBlocker(now))
	}
	switch {
	case result.passed():
		// There is always a next step, because the last one ends with the phase Complete, and never with an empty outcome.
		enter(status, stepIndex(p.Step)+1, now)
		return status
	case result.phase == v1alpha1.UpgradeComplete:
		status.Components = nil
		p.Step = ""
		p.Done = p.Total
		p.StepStartedAt = nil
		p.CompletedAt = new(metav1.NewTime(now))
	case result.phase == v1alpha1.UpgradeRunning && p.Phase != v1alpha1.UpgradeRunning:
		// Restart the step's clock, so that a pause does not count against its time limit.
		p.StepStartedAt = new(metav1.NewTime(now))
	}
	p.Phase = result.phase
	p.MachineName = result.machine
	p.Message = notice.Bounded(result.message)
	p.Blocker = result.blocker(cluster)
	return status
}
