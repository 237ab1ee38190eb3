package machinestate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// nodeState is the state of a machine's Node.
type nodeState struct {
	// kubeletVersion is empty unless the Node is ready. problem explains why.
	kubeletVersion string
	problem        string
}

// needsNode reports whether only the Node can show which kubelet runs. Talos does not report that, and stays ready while the kubelet
// changes. The first kubelet of a machine needs no proof: the machine is ready only if that kubelet runs.
func (in input) needsNode() bool {
	configured := in.observed.summary.Version(render.Kubelet)
	seen := ptr.Deref(in.machine.Status.Components, v1alpha1.KubernetesComponents{}).Kubelet
	expected := seen != "" || render.Upgrading(in.cluster)
	return machines.Bootstrapped(in.cluster) && configured != "" && seen != configured && expected
}

// readNode reads the machine's Node from the Kubernetes API of its cluster.
func (c *Controller) readNode(ctx context.Context, in input, bundle *secrets.Bundle) nodeState {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	members := machines.Of(work.Key(in.cluster), c.Machines)
	config, err := c.KubernetesAPI(ctx, in.cluster, slices.DeleteFunc(slices.Clone(members), notManaged), bundle, c.Clock.Now())
	if err != nil {
		return nodeState{problem: err.Error()}
	}
	var list *corev1.NodeList
	client, err := corev1client.NewForConfig(config)
	if err == nil {
		list, err = client.Nodes().List(ctx, metav1.ListOptions{})
	}
	if err != nil {
		return nodeState{problem: "the Kubernetes API does not list the Nodes"}
	}

	nodes := make([]*corev1.Node, len(list.Items))
	for i := range list.Items {
		nodes[i] = &list.Items[i]
	}
	names := machines.NodeNames(members, nodes)[work.Key(in.machine)]
	for _, node := range nodes {
		if slices.Contains(names, node.Name) && machines.NodeReady(node) {
			return nodeState{kubeletVersion: node.Status.NodeInfo.KubeletVersion}
		}
	}
	return nodeState{problem: "the machine has no Node that is ready"}
}

func notManaged(m *v1alpha1.TalosMachine) bool { return !isManaged(m) }

// runningVersion returns the version of a component that the machine is seen to run now, or "".
func (in input) runningVersion(component render.Component) string {
	configured := in.observed.summary.Version(component)
	switch component {
	case render.Proxy:
		// The configuration only decides the manifest of kube-proxy.
		return configured
	case render.Kubelet:
		// The tag of the image may have a suffix, such as -fat.
		reported := in.node.kubeletVersion != "" && strings.HasPrefix(configured+"-", in.node.kubeletVersion+"-")
		if in.observed.healthy() && (reported || !in.needsNode()) {
			return configured
		}
		return ""
	}
	image := in.observed.status.ControlPlaneImages[string(component)]
	// The name of a running image has no version if the configuration also has its digest.
	if image != "" && strings.Contains(in.observed.summary.Components[component], "@") {
		return cmp.Or(render.ImageVersion(image), configured)
	}
	return render.ImageVersion(image)
}

// recordComponents stores the versions that the machine runs. A component that does not run now keeps its last version.
func (d *decision) recordComponents() {
	seen := ptr.Deref(d.status.Components, v1alpha1.KubernetesComponents{})
	for _, component := range render.Components() {
		field := component.In(&seen)
		*field = cmp.Or(d.runningVersion(component), *field)
		if configured := d.observed.summary; configured.Components != nil && configured.Version(component) == "" {
			*field = ""
		}
	}
	d.status.Components = nil
	if seen != (v1alpha1.KubernetesComponents{}) {
		d.status.Components = &seen
	}
	main := seen.Kubelet
	if d.machine.Spec.Role == v1alpha1.RoleControlPlane {
		main = seen.APIServer
	}
	d.status.KubernetesVersion = cmp.Or(main, d.status.KubernetesVersion)
}

// awaitedComponent explains which component of the running configuration has not replaced its former version yet, or returns "".
func (d *decision) awaitedComponent() string {
	seen := ptr.Deref(d.status.Components, v1alpha1.KubernetesComponents{})
	for _, component := range render.Components() {
		configured := d.observed.summary.Version(component)
		last := *component.In(&seen)
		notNeeded := last == "" && !render.Upgrading(d.cluster)
		if configured == "" || last == configured || notNeeded {
			continue
		}
		message := fmt.Sprintf("the machine has the configuration, but %s %s does not run yet", component, configured)
		if component == render.Kubelet && d.node.problem != "" {
			message += ": " + d.node.problem
		}
		return message
	}
	return ""
}

// upgradeBlocker returns why the machine may not get other versions of Kubernetes now. It is "" if the change has none.
func (d *decision) upgradeBlocker() string {
	changes := func(component render.Component) bool {
		from := d.observed.summary.Version(component)
		to := d.desired.summary.Version(component)
		return from != "" && to != "" && from != to
	}
	if !machines.Bootstrapped(d.cluster) || !slices.ContainsFunc(render.Components(), changes) {
		return ""
	}
	// After talosctl upgrade-k8s or a restore of the store, the machine is newer than the spec that admission has checked.
	ran := ptr.Deref(d.status.Components, v1alpha1.KubernetesComponents{}).APIServer
	if changes(render.APIServer) && render.MinorOf(d.desired.summary.Version(render.APIServer)) < render.MinorOf(ran) {
		return "the machine has run kube-apiserver " + ran + ", and Kubernetes cannot be downgraded. Set spec.kubernetesVersion to it"
	}
	// A machine that was drained for this change finishes it.
	if d.machine.Status.Operation.Underway() {
		return ""
	}
	if render.UpgradeFailed(d.cluster) {
		return "the upgrade has failed. See status.upgrade of TalosCluster " + d.cluster.Name
	}
	if blocker := d.cluster.UpgradeBlocker(d.now); blocker != nil {
		return blocker.Message
	}
	return ""
}

// versionsAllowed reports whether the versions of Kubernetes in the configuration may be sent now.
func (d *decision) versionsAllowed() bool {
	blocker := d.upgradeBlocker()
	if blocker == "" {
		return true
	}
	// Otherwise a user could request the reboot into it. And a refused configuration needs another dry run.
	d.status.Update = nil
	d.set(v1alpha1.ReasonWaitingForUpgrade, "the change of the Kubernetes version waits: "+blocker)
	return false
}

// sameUpgrade reports whether two versions of a cluster give its machines the same components, in the same phase.
func sameUpgrade(before, after *v1alpha1.TalosCluster) bool {
	return render.VersionsOf(before) == render.VersionsOf(after) && render.UpgradeFailed(before) == render.UpgradeFailed(after)
}
