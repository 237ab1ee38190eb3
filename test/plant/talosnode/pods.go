package talosnode

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// staticPod is a pod of the control plane.
type staticPod struct {
	id, container, image string
	// running is false if the image does not exist.
	running bool
}

// kubeletRunsLocked reports whether the node has a configuration whose kubelet can start.
func (n *Node) kubeletRunsLocked() bool {
	return n.active.Provider != nil && n.imageExists(n.active.Machine().Kubelet().Image())
}

// staticPodsLocked returns the pods that the kubelet reports. Talos creates them only after etcd has started.
func (n *Node) staticPodsLocked() []staticPod {
	if !n.booted || !n.kubeletRunsLocked() || !n.options.Trustd.isMember(n) {
		return nil
	}

	cluster := n.active.Cluster()
	pods := []staticPod{
		{container: "kube-apiserver", image: cluster.APIServer().Image()},
		{container: "kube-controller-manager", image: cluster.ControllerManager().Image()},
		{container: "kube-scheduler", image: cluster.Scheduler().Image()},
	}

	for i, pod := range pods {
		pods[i].id = "kube-system/" + pod.container + "-" + n.hostnameLocked()
		pods[i].running = n.imageExists(pod.image)
	}

	return pods
}

// status returns the pod's status in the form of the Kubernetes API.
func (p staticPod) status() resource.Resource {
	phase := "Pending"
	ready := "False"

	if p.running {
		phase = "Running"
		ready = "True"
	}

	out := k8s.NewStaticPodStatus(k8s.NamespaceName, p.id)
	out.TypedSpec().PodStatus = map[string]any{
		"phase":             phase,
		"conditions":        []any{map[string]any{"type": "Ready", "status": ready}},
		"containerStatuses": []any{map[string]any{"name": p.container, "image": p.image, "ready": p.running}},
	}

	return out
}
