package talosnode

import (
	"encoding/base32"
	"hash/fnv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// Readiness is the readiness that a running machine reports.
type Readiness struct {
	Ready bool
	// Unmet lists the conditions that prevent readiness.
	Unmet []Unmet
}

// Unmet is an unmet condition with its reason.
type Unmet struct {
	Name   string
	Reason string
}

// SetReadiness sets the readiness that the machine reports while it runs. nil restores the simulated one: the machine
// is ready as soon as its cluster has an etcd, and with it Kubernetes.
func (n *Node) SetReadiness(readiness *Readiness) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.readiness = readiness

	return n.rebuildStateLocked()
}

// MachineStage returns the stage in the machine's status. A control plane is "booting" until it is a member of an
// etcd, because its boot ends with the start of its services.
func (n *Node) MachineStage() string {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.stage != StageMaintenance && n.stage != StageRunning {
		return string(n.stage)
	}

	return n.machineStatusLocked().Stage.String()
}

func (n *Node) machineStatusLocked() runtime.MachineStatusSpec {
	out := runtime.MachineStatusSpec{Stage: runtime.MachineStageMaintenance}

	unmet := func(name, reason string) {
		out.Status.UnmetConditions = append(out.Status.UnmetConditions, runtime.UnmetCondition{Name: name, Reason: reason})
	}

	if n.stage == StageMaintenance || n.fault == FaultTakeover || n.active.Provider == nil {
		out.Status.Ready = true // like real machines in maintenance mode

		return out
	}

	out.Stage = runtime.MachineStageRunning

	waitsForEtcd := n.active.Machine().Type().IsControlPlane() && (!n.options.Trustd.isMember(n) || n.options.Trustd.isLearner(n))
	if !n.booted || waitsForEtcd || !n.kubeletStarted {
		out.Stage = runtime.MachineStageBooting
	}

	if n.upgrade != notUpgrading {
		out.Stage = runtime.MachineStageUpgrading
	}

	if n.readiness != nil && out.Stage == runtime.MachineStageRunning {
		out.Status.Ready = n.readiness.Ready
		for _, u := range n.readiness.Unmet {
			unmet(u.Name, u.Reason)
		}

		return out
	}

	if n.fault == FaultNoTime {
		unmet("time", "time is not synced")
	}

	if waitsForEtcd || n.etcdBrokenLocked() {
		unmet("services", "etcd not healthy")
	}

	if !n.booted || n.fault == FaultUnready {
		unmet("services", "kubelet not healthy")
	}

	if !n.kubeletRunsLocked() {
		unmet("services", "kubelet not running")
	}

	for _, pod := range n.staticPodsLocked() {
		if !pod.running {
			unmet("staticPods", pod.id+" pending")
		}
	}

	if !n.clusterUp || n.kubelet.starting(n.bootID) {
		unmet("nodeReady", "node status is not available yet")
	}

	out.Status.Ready = len(out.Status.UnmetConditions) == 0

	return out
}

// Hostname returns the configured host name without its domain, or one that is derived from the hardware and never changes.
func (n *Node) Hostname() string {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.hostnameLocked()
}

func (n *Node) hostnameLocked() string {
	hostname, _, _ := strings.Cut(n.fullHostnameLocked(), ".")

	return hostname
}

func (n *Node) fullHostnameLocked() string {
	if n.active.Provider != nil {
		if cfg := n.active.NetworkHostnameConfig(); cfg != nil && cfg.Hostname() != "" {
			return cfg.Hostname()
		}
	}

	id := n.nodeID()

	return "talos-" + id[:3] + "-" + id[3:6]
}

// nodeNameLocked returns the name of the Kubernetes Node of a configured node.
func (n *Node) nodeNameLocked() string {
	if n.active.Machine().Kubelet().RegisterWithFQDN() {
		return strings.ToLower(n.fullHostnameLocked())
	}

	return strings.ToLower(n.hostnameLocked())
}

// nodeID returns an id that is derived from the hardware.
func (n *Node) nodeID() string {
	sum := fnv.New64a()
	sum.Write([]byte(n.options.Hardware.UUID + n.options.Hardware.Serial + n.options.Name))

	return strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum.Sum(nil)))
}
