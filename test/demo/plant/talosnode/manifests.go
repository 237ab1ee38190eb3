package talosnode

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// object is a part of a Kubernetes object.
type object = map[string]any

// kubernetesResourcesLocked returns the resources that show how Talos runs Kubernetes. The kubelet's command line has only the extra
// arguments of the configuration.
func (n *Node) kubernetesResourcesLocked() []resource.Resource {
	if n.active.Provider == nil {
		return nil
	}

	kubelet := k8s.NewKubeletSpec(k8s.NamespaceName, k8s.KubeletID)
	kubelet.TypedSpec().Image = n.active.K8sKubeletConfig().Image()
	kubelet.TypedSpec().Args = flags(n.active.K8sKubeletConfig().ExtraArgs())
	out := []resource.Resource{kubelet}

	if !n.active.Machine().Type().IsControlPlane() {
		return out
	}

	out = append(out, manifest("11-kube-config-in-cluster", object{
		"apiVersion": "v1", "kind": "ConfigMap", "metadata": inKubeSystem("kubeconfig-in-cluster"),
		"data": object{"server": n.active.endpoint().String()},
	}))

	if proxy := n.active.K8sProxyConfig(); proxy.Enabled() {
		account := object{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": inKubeSystem("kube-proxy")}
		out = append(out, manifest("10-kube-proxy", proxyDaemonSet(proxy.Image()), account))
	}

	return out
}

func manifest(id string, objects ...object) resource.Resource {
	out := k8s.NewManifest(k8s.ControlPlaneNamespaceName, id)
	for _, item := range objects {
		out.TypedSpec().Items = append(out.TypedSpec().Items, k8s.SingleManifest{Object: item})
	}

	return out
}

// proxyDaemonSet selects no node, because the nodes of the local cluster cannot run kube-proxy.
func proxyDaemonSet(image string) object {
	labels := object{"tier": "node", "k8s-app": "kube-proxy"}

	return object{
		"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": inKubeSystem("kube-proxy"),
		"spec": object{
			"selector":       object{"matchLabels": labels},
			"updateStrategy": object{"type": "RollingUpdate", "rollingUpdate": object{"maxUnavailable": 1}},
			"template": object{
				"metadata": object{"labels": labels},
				"spec": object{
					"nodeSelector":       object{"fieldplane.dev/runs-kube-proxy": "true"},
					"serviceAccountName": "kube-proxy",
					"containers":         []any{object{"name": "kube-proxy", "image": image}},
				},
			},
		},
	}
}

func inKubeSystem(name string) object { return object{"namespace": "kube-system", "name": name} }
