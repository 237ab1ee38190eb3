// Package kubelet makes simulated Talos machines nodes of the local cluster. A machine then has a Node with its UUID and the version of its
// kubelet, and its reboot ends the Node's pods. A control plane also has mirror pods.
package kubelet

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

const (
	// stopLimit is the time that Talos gives pods before a reboot.
	stopLimit = 30 * time.Second
	// evictionPause is the delay between two attempts to evict the pods.
	evictionPause = 500 * time.Millisecond
)

// Bundle returns a secrets bundle with the CA of the cluster in place of its own Kubernetes CA. Its certificates are valid at the
// cluster's API.
func Bundle(cluster *localcluster.Cluster, data []byte) ([]byte, error) {
	bundle, err := render.ParseBundle(data)
	if err != nil {
		return nil, err
	}
	own, err := x509.NewCertificateAndKeyFromFiles(cluster.CAFiles())
	if err != nil {
		return nil, err
	}
	encode := base64.StdEncoding.EncodeToString
	replacer := strings.NewReplacer(encode(bundle.Certs.K8s.Crt), encode(own.Crt), encode(bundle.Certs.K8s.Key), encode(own.Key))
	return []byte(replacer.Replace(string(data))), nil
}

// Attach makes a machine join the cluster when it has a configuration. Close the machine before you stop the cluster.
func Attach(machine *talosnode.Node, cluster *localcluster.Cluster) {
	machine.Attach(&kubelet{cluster: cluster})
}

type kubelet struct {
	cluster *localcluster.Cluster

	mu   sync.Mutex
	name string
}

func (k *kubelet) nodeName() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.name
}

func (k *kubelet) Start(ctx context.Context, spec talosnode.KubeletSpec) error {
	if k.nodeName() != spec.NodeName {
		k.Stop(false)
	}
	k.mu.Lock()
	k.name = spec.NodeName
	k.mu.Unlock()

	node := localcluster.Node{
		Name: spec.NodeName, Labels: spec.Labels, SystemUUID: spec.UUID, BootID: spec.BootID,
		KubeletVersion: spec.Version, OSImage: "Talos (" + spec.TalosVersion + ")",
	}
	if spec.Tainted {
		node.Taints = []corev1.Taint{{Key: constants.LabelNodeRoleControlPlane, Effect: corev1.TaintEffectNoSchedule}}
	}
	if err := k.cluster.StartKubelet(ctx, node); err != nil {
		return err
	}
	return k.setCordon(ctx, false)
}

func (k *kubelet) Crash() {
	// That fails only if the node has not joined.
	_ = k.cluster.LoseNode(k.nodeName())
}

func (k *kubelet) Stop(abrupt bool) {
	limit := stopLimit
	if abrupt {
		limit = 0
	}
	k.cluster.ShutDownNode(k.nodeName(), limit)
}

// setCordon cordons the Node, or removes a cordon of Talos. Like Talos, it leaves the cordon of another client.
func (k *kubelet) setCordon(ctx context.Context, cordon bool) error {
	nodes := k.cluster.Client().CoreV1().Nodes()
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		node, err := nodes.Get(ctx, k.nodeName(), metav1.GetOptions{})
		if err != nil {
			return err
		}
		switch {
		case cordon && !node.Spec.Unschedulable:
			metav1.SetMetaDataAnnotation(&node.ObjectMeta, constants.AnnotationCordonedKey, constants.AnnotationCordonedValue)
		case !cordon && metav1.HasAnnotation(node.ObjectMeta, constants.AnnotationCordonedKey):
			delete(node.Annotations, constants.AnnotationCordonedKey)
		default:
			return nil
		}
		node.Spec.Unschedulable = cordon
		_, err = nodes.Update(ctx, node, metav1.UpdateOptions{})
		return err
	})
}

func (k *kubelet) Drain(ctx context.Context) error {
	// The limit of the drain does not apply to the cordon.
	if err := k.setCordon(context.WithoutCancel(ctx), true); err != nil {
		return fmt.Errorf("cordon: %w", err)
	}
	core := k.cluster.Client().CoreV1()
	// Talos only logs the pods that it could not evict in time.
	_ = wait.PollUntilContextCancel(ctx, evictionPause, true, func(ctx context.Context) (bool, error) {
		list, err := core.Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + k.nodeName()})
		if err != nil {
			return false, nil
		}
		pods := slices.DeleteFunc(list.Items, isExempt)
		for _, pod := range pods {
			eviction := &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name}}
			_ = core.Pods(pod.Namespace).EvictV1(ctx, eviction)
		}
		return len(pods) == 0, nil
	})
	return nil
}

// isExempt reports whether Talos's drain skips a pod.
func isExempt(pod corev1.Pod) bool {
	owner := metav1.GetControllerOf(&pod)
	return owner == nil || owner.Kind == "DaemonSet" || owner.Kind == "Node"
}
