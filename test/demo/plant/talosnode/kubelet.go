package talosnode

import (
	"context"
	"maps"
	"reflect"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	corev1 "k8s.io/api/core/v1"
)

// Kubelet connects a node with a real Kubernetes cluster. Only calls of Drain overlap with other calls.
type Kubelet interface {
	// Start registers the Node, runs its pods, and returns when it is ready. If the kubelet runs, it restarts, and the pods keep running.
	Start(ctx context.Context, spec KubeletSpec) error
	// Crash ends only the kubelet. Its pods keep running.
	Crash()
	// Mirror replaces the mirror pods of the Node.
	Mirror(ctx context.Context, pods []corev1.Pod) error
	// Stop ends the kubelet and the processes of its pods. Their objects stay.
	Stop(abrupt bool)
	// Drain cordons the Node and evicts pods until ctx ends. Pods that stay are no error.
	Drain(ctx context.Context) error
}

// KubeletSpec is what a kubelet reports about its node.
type KubeletSpec struct {
	NodeName, UUID, BootID string
	// Version is that of the kubelet.
	Version, TalosVersion string
	Labels                map[string]string
	// Tainted is true for a control plane that runs no other pods.
	Tainted bool

	// crashed is true if the kubelet has run in this boot, but cannot start with its present settings.
	crashed bool
}

// kubeletRetry is the delay before another start of a kubelet.
const kubeletRetry = 200 * time.Millisecond

// kubeletLink is the state of a node's Kubelet. The node's lock protects it.
type kubeletLink struct {
	Kubelet

	changed chan struct{}
	// readyBoot is the id of the last boot in which the Node became ready.
	readyBoot string
	// abrupt is that of the last shutdown.
	abrupt bool
}

func (k *kubeletLink) wake() {
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

// starting reports whether the node has a Kubelet whose Node is not ready yet.
func (k *kubeletLink) starting(bootID string) bool { return k.Kubelet != nil && k.readyBoot != bootID }

// Attach makes the node run a kubelet whenever Talos would, until Close. The node is then ready only if its Node is. Call it once.
func (n *Node) Attach(kubelet Kubelet) {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.kubelet = kubeletLink{Kubelet: kubelet, changed: make(chan struct{}, 1)}
	n.goLocked(func() { n.runKubelet(kubelet) })
}

func (n *Node) runKubelet(kubelet Kubelet) {
	defer kubelet.Stop(true)

	var (
		started  KubeletSpec
		mirrored []corev1.Pod
	)

	for n.ctx.Err() == nil {
		n.mu.Lock()
		wanted := n.kubeletSpecLocked()
		pods := n.mirrorPodsLocked()
		life := n.life
		link := n.kubelet
		n.mu.Unlock()

		switch {
		case started.BootID != "" && started.BootID != wanted.BootID:
			kubelet.Stop(link.abrupt)

			started = KubeletSpec{}
		case !reflect.DeepEqual(started, wanted):
			started = wanted
			mirrored = nil

			if err := n.startKubelet(life, kubelet, wanted); err != nil {
				n.logf("kubelet: %v", err)
				sleep(life, kubeletRetry)

				started = KubeletSpec{BootID: wanted.BootID}
			}
		case started.BootID != "" && !started.crashed && !reflect.DeepEqual(mirrored, pods):
			if err := kubelet.Mirror(life, pods); err == nil {
				mirrored = pods
			} else {
				n.logf("mirror pods: %v", err)
				sleep(life, kubeletRetry)
			}
		default:
			select {
			case <-link.changed:
			case <-n.ctx.Done():
			}
		}
	}
}

// mirrorPodsLocked never returns nil, so that a kubelet also removes the mirror pods of an earlier boot.
func (n *Node) mirrorPodsLocked() []corev1.Pod {
	pods := []corev1.Pod{}
	if n.fault == FaultNoMirrorPods {
		return pods
	}

	for _, pod := range n.system.plane.kubeletPods() {
		pods = append(pods, pod.mirrorAt(n.system.now))
	}

	return pods
}

func (n *Node) startKubelet(life context.Context, kubelet Kubelet, spec KubeletSpec) error {
	if spec.crashed {
		kubelet.Crash()

		return nil
	}

	if err := kubelet.Start(life, spec); err != nil {
		return err
	}

	n.mu.Lock()
	defer n.mu.Unlock()

	n.kubelet.readyBoot = spec.BootID
	n.kubelet.abrupt = n.kubelet.abrupt && life.Err() != nil

	return n.updateStateLocked()
}

// kubeletSpecLocked returns the zero value if no kubelet runs, or if its cluster has no API yet.
func (n *Node) kubeletSpecLocked() KubeletSpec {
	if n.stage != StageRunning || !n.system.kubelet.hasRun() || !n.system.clusterUp || n.upgrade == servicesStopped {
		return KubeletSpec{}
	}

	node := n.active.K8sNodeConfig()
	image := n.system.kubelet.image
	version, _, _ := strings.Cut(strings.TrimPrefix(image, repositoryOf(image)+":"), "@")

	spec := KubeletSpec{
		NodeName: n.system.kubelet.nodeName, UUID: n.options.Hardware.UUID, BootID: n.bootID, Version: version,
		TalosVersion: n.running.version, Labels: map[string]string{}, crashed: n.kubeletFailsLocked(),
	}

	maps.Copy(spec.Labels, node.Labels())
	_, spec.Tainted = node.Taints()[constants.LabelNodeRoleControlPlane]

	return spec
}

// drainPods is Talos's own drain. After Options.Drain it continues, even if a budget protects a pod (talos#9882).
func (n *Node) drainPods(life context.Context) error {
	n.mu.Lock()
	link := n.kubelet
	n.mu.Unlock()

	if link.readyBoot == "" {
		return nil // the node has never joined
	}

	ctx, cancel := context.WithTimeout(life, n.options.Drain)
	defer cancel()

	return link.Drain(ctx)
}
