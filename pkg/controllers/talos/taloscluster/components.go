package taloscluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// The Kubernetes components are the API server, the controller manager, the scheduler, kube-proxy and the kubelet. A machine has a new
// configuration some time before they restart. So this file finds the versions that really run, and an upgrade waits for those.

// lastComponents returns the versions that the machine was last seen to run.
func (m *member) lastComponents() v1alpha1.KubernetesComponents {
	return ptr.Deref(m.Status.Components, v1alpha1.KubernetesComponents{})
}

// runsKubelet reports whether the machine runs the given version of the kubelet. Talos does not report the version, and stays ready while
// the kubelet is replaced. So the proof comes from the status of the Node. The first kubelet of a machine needs no such proof, because no
// previous kubelet could have made the machine ready.
func (s *observedState) runsKubelet(m *member, version string) bool {
	if !m.reportsReady() {
		return false
	}
	if !s.bootstrapped() {
		return true // There is no Node yet that could report the version.
	}
	if isFirst := m.lastComponents().Kubelet == "" && !render.Upgrading(s.cluster); isFirst {
		return true
	}
	// Compare up to a hyphen, because the tag of the image may have a suffix: v1.34.1-fat matches v1.34.1, but v1.34.10 does not.
	return m.nodeReady() && strings.HasPrefix(version+"-", m.node.Status.NodeInfo.KubeletVersion+"-")
}

// runningImage returns the image of a static pod that is ready, or "". Normally, Talos reports these images. But if Talos cannot ask its
// kubelet, for example because the kubelet's certificate is not approved, it reports itself as ready without any pod. The image then comes
// from the mirror pod in the Kubernetes API.
func (m *member) runningImage(component render.Component) string {
	program := string(component)
	talosShowsNoPods := m.reportsReady() && len(m.reported.ControlPlaneImages) == 0
	if !talosShowsNoPods {
		return m.reported.ControlPlaneImages[program]
	}
	pod := m.mirrorPods[program]
	if pod == nil || len(pod.Spec.Containers) == 0 {
		return ""
	}
	if !m.nodeReady() || !isReady(pod) {
		return ""
	}
	return pod.Spec.Containers[0].Image
}

// runningVersion returns the version of a component that the machine is seen to run now, or "".
func (s *observedState) runningVersion(m *member, component render.Component) string {
	configured := m.running.summary.Version(component)
	image := m.runningImage(component)
	switch {
	// Talos does not run kube-proxy, but only renders its manifest. So the configured version counts.
	case component == render.Proxy:
		return configured
	case component == render.Kubelet && s.runsKubelet(m, configured):
		return configured
	// If the configuration pins the image by digest, the name of the running image has no version. Use the configured one then.
	case image != "" && strings.Contains(m.running.summary.Components[component], "@"):
		return cmp.Or(render.ImageVersion(image), configured)
	}
	return render.ImageVersion(image)
}

// recordComponents stores the versions that the machine runs. A component that does not run now keeps its last version.
func (d *decision) recordComponents(m *member) {
	seen := m.lastComponents()
	for _, component := range render.Components() {
		// field points to the component's version in seen.
		field := component.In(&seen)
		*field = cmp.Or(d.runningVersion(m, component), *field)
		// Forget the version of a component for which the running configuration names none.
		if configured := m.running.summary; configured.Components != nil && configured.Version(component) == "" {
			*field = ""
		}
	}
	m.Status.Components = nil
	if seen != (v1alpha1.KubernetesComponents{}) {
		m.Status.Components = &seen
	}
	// The version of the whole machine is that of its API server, or that of the kubelet for a worker.
	machineVersion := seen.Kubelet
	if m.controlPlane() {
		machineVersion = seen.APIServer
	}
	m.Status.KubernetesVersion = cmp.Or(machineVersion, m.Status.KubernetesVersion)
}

// awaitedComponent explains which component of the running configuration has not replaced its previous version yet, or returns "".
func (s *observedState) awaitedComponent(m *member) string {
	seen := m.lastComponents()
	for _, component := range render.Components() {
		configured := m.running.summary.Version(component)
		last := *component.In(&seen)
		if configured == "" || last == configured {
			continue
		}
		// A component that was never seen has no previous version to replace, so wait for it only during an upgrade.
		if last == "" && !render.Upgrading(s.cluster) {
			continue
		}
		message := fmt.Sprintf("the machine has the configuration, but %s %s does not run yet", component, configured)
		if component == render.Kubelet {
			return withDetail(message, m.nodeProblem)
		}
		return message
	}
	return ""
}

// knownToDiffer reports whether two values differ. An empty value is unknown.
func knownToDiffer(a, b string) bool {
	bothKnown := a != "" && b != ""
	return bothKnown && a != b
}

// whyVersionChangeMustWait returns why the machine must not get a configuration that changes the version of a component now. It returns ""
// if that is allowed, or if the configuration changes no version.
func (s *observedState) whyVersionChangeMustWait(m *member) string {
	changes := func(component render.Component) bool {
		return knownToDiffer(m.running.summary.Version(component), m.desired.summary.Version(component))
	}
	lastAPIServer := m.lastComponents().APIServer
	switch {
	case !s.bootstrapped() || !slices.ContainsFunc(render.Components(), changes):
		return ""
	// Refuse a downgrade. Admission checks only the spec, and after talosctl upgrade-k8s or a restore the machine can be newer.
	case changes(render.APIServer) && render.MinorOf(m.desired.summary.Version(render.APIServer)) < render.MinorOf(lastAPIServer):
		return "the machine has run kube-apiserver " + lastAPIServer +
			", and Kubernetes cannot be downgraded. Set spec.kubernetesVersion to it"
	// Do not block a reboot that is already underway, so that a drained machine finishes its change.
	case m.operation().Is(v1alpha1.OperationReboot) && m.operation().Underway():
		return ""
	case render.UpgradeFailed(s.cluster):
		return "the upgrade has failed. See status.upgrade of TalosCluster " + s.cluster.Name
	}
	return ptr.Deref(s.cluster.UpgradeBlocker(s.now), v1alpha1.Blocker{}).Message
}
