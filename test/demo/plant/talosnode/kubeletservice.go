package talosnode

import (
	"fmt"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// kubeletService is the service kubelet in one boot.
type kubeletService struct {
	settings revision
	// startsAt and reportsAt are zero until a restart. After it, Talos shows no static pods until reportsAt, and so no problem of them.
	startsAt, reportsAt time.Time
	// image and nodeName are those of the last kubelet that ran.
	image, nodeName string
}

func (k *kubeletService) hasRun() bool { return k.image != "" }

// advanceKubeletLocked restarts the kubelet if its settings have changed. Its pods keep running.
func (n *Node) advanceKubeletLocked() {
	if !n.containersMayStartLocked() {
		return
	}

	k := &n.system.kubelet
	cluster := n.active.Cluster()
	network := n.active.K8sNetworkConfig()
	node := n.active.K8sNodeConfig()
	_, tainted := node.Taints()[constants.LabelNodeRoleControlPlane]

	changed := k.settings.update(
		n.active.K8sKubeletConfig(), node.NodeIP().ValidSubnets(), node.SkipNodeRegistration(), n.nodeNameLocked(), n.localEndpointLocked(),
		network.DNSDomain(), network.ServiceCIDRs(), cluster.ExternalCloudProvider().Enabled(), tainted,
		n.active.K8sAPIServerCAConfig().AcceptedCAs(), cluster.Token().ID(), cluster.Token().Secret(),
	)
	if changed {
		n.restartKubeletLocked()
	}

	if n.kubeletStateLocked().runs() {
		k.image = n.active.K8sKubeletConfig().Image()
		k.nodeName = n.nodeNameLocked()
	}
}

func (n *Node) restartKubeletLocked() {
	n.restarts[ProgramKubelet]++
	n.system.kubelet.startsAt = n.wakeAfterLocked(n.options.PodStart)
	n.system.kubelet.reportsAt = n.wakeAfterLocked(n.options.PodStart + n.options.PodDelay)
}

// localEndpointLocked returns the address at which the node's own programs reach Kubernetes.
func (n *Node) localEndpointLocked() string {
	switch prism := n.active.K8sKubePrismConfig(); {
	case prism != nil:
		return fmt.Sprint("127.0.0.1:", prism.Port())
	case n.active.Machine().Type().IsControlPlane():
		return fmt.Sprint("localhost:", n.active.K8sAPIServerConfig().APIPort())
	default:
		return n.active.endpoint().Host
	}
}

func (n *Node) kubeletStateLocked() serviceState {
	if !n.system.booted {
		return serviceState{}
	}

	kubelet := n.active.K8sKubeletConfig()
	badFlag := ProgramKubelet.crashWith(kubelet.ExtraArgs())

	switch {
	case n.system.kubelet.settings.number == 0:
		return n.waitingServiceLocked()
	case n.upgrade == servicesStopped:
		return finishedService()
	case !n.reachedLocked(n.system.kubelet.startsAt):
		return preparingService()
	case !n.imageExists(kubelet.Image()):
		return serviceWithoutImage(kubelet.Image())
	case badFlag.happens():
		return crashedService(ProgramKubelet, badFlag)
	case n.fault == FaultUnready:
		return unhealthyService("context deadline exceeded")
	default:
		return runningService()
	}
}

// kubeletFailsLocked reports whether the kubelet cannot start with its settings.
func (n *Node) kubeletFailsLocked() bool {
	state := n.kubeletStateLocked()

	return !state.runs() && state != preparingService()
}
