package talosnode

import (
	"encoding/base32"
	"fmt"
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
// is ready if its services and static pods are, and its cluster has an etcd.
func (n *Node) SetReadiness(readiness *Readiness) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.readiness = readiness

	return n.updateStateLocked()
}

// MachineStage returns the stage in the machine's status. Before Talos 1.15, a control plane is "booting" until it is a member of an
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
	out := runtime.MachineStatusSpec{Stage: n.machineStageLocked()}

	// In all other stages Talos checks nothing, and so it is ready.
	readiness := Readiness{Ready: true}

	switch {
	case out.Stage == runtime.MachineStageRunning && n.readiness != nil:
		readiness = *n.readiness
	case out.Stage == runtime.MachineStageRunning || out.Stage == runtime.MachineStageBooting:
		readiness.Unmet = n.unmetLocked()
		readiness.Ready = len(readiness.Unmet) == 0
	}

	out.Status.Ready = readiness.Ready
	for _, u := range readiness.Unmet {
		out.Status.UnmetConditions = append(out.Status.UnmetConditions, runtime.UnmetCondition{Name: u.Name, Reason: u.Reason})
	}

	return out
}

func (n *Node) machineStageLocked() runtime.MachineStage {
	switch {
	case n.stage == StageMaintenance || n.fault == FaultTakeover || n.active.Provider == nil:
		return runtime.MachineStageMaintenance
	case n.system.unattended:
		return runtime.MachineStageBooting
	case n.stage == StageInstalling:
		return runtime.MachineStageInstalling
	case n.upgrade != notUpgrading:
		return runtime.MachineStageUpgrading
	}

	// A Bootstrap ends the wait for etcd, even if etcd does not start.
	etcd := n.system.etcd
	waitsForEtcd := n.active.Machine().Type().IsControlPlane() && !etcd.wasHealthy && !etcd.bootstrapped && !n.running.since(15)

	if waitsForEtcd || !n.system.kubelet.hasRun() {
		return runtime.MachineStageBooting
	}

	return runtime.MachineStageRunning
}

// unmetLocked returns the problems that Talos sees. It does not miss a static pod that does not exist or that is outdated.
func (n *Node) unmetLocked() []Unmet {
	var unmet []Unmet

	add := func(name string, problems ...string) {
		if len(problems) > 0 {
			unmet = append(unmet, Unmet{Name: name, Reason: strings.Join(problems, ", ")})
		}
	}

	if !n.system.clock.synced() {
		add("time", "time is not synced")
	}

	add("services", n.serviceProblemsLocked()...)
	add("staticPods", n.podProblemsLocked()...)

	if !n.hasNodeLocked() {
		add("nodeReady", fmt.Sprintf("node %q status is not available yet", n.nodeNameLocked()))
	}

	return unmet
}

func (n *Node) serviceProblemsLocked() []string {
	var problems []string

	for _, s := range n.servicesLocked() {
		if !s.runs() {
			problems = append(problems, s.id+" not running")
		} else if !s.healthy() {
			problems = append(problems, s.id+" not healthy")
		}
	}

	return problems
}

func (n *Node) podProblemsLocked() []string {
	var problems []string

	for _, pod := range n.reportedPodsLocked() {
		if !pod.hasContainerAt(n.system.now) {
			problems = append(problems, pod.id()+" pending")
		} else if pod.crash.happens() {
			problems = append(problems, pod.id()+" not ready")
		}
	}

	return problems
}

// hasNodeLocked reports whether the kubelet has registered its Node in this boot.
func (n *Node) hasNodeLocked() bool {
	return n.system.clusterUp && n.system.kubelet.hasRun() && !n.kubelet.starting(n.bootID)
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
	if n.active.K8sNodeConfig().RegisterWithFQDN() {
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
