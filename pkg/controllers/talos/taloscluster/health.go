package taloscluster

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// This file evaluates the health of one machine. gate.go decides which operations must wait for it.

// unhealthy returns the fault of a machine, or else the part of it that is unseen, or "". Unseen parts are ignored if a user has given the
// consent SkipDrain for the machine's operation, which also accepts an unknown health.
func (s *observedState) unhealthy(m *member) string {
	op := m.operation()
	// After a repair, do not require observations from a Kubernetes API that is down, because it may stay down until other machines are
	// repaired too. Their operations check this machine again.
	awaitsAPI := isRepair(op) && s.nodesProblem != ""
	if awaitsAPI || skipsDrain(op) {
		return s.fault(m)
	}
	return cmp.Or(s.fault(m), s.unseen(m))
}

// isRepair reports whether an operation has sent a configuration to a machine that had a fault.
func isRepair(op *v1alpha1.MachineOperation) bool {
	hasChange := op != nil && op.Change != nil
	return hasChange && op.Change.Repair
}

// fault returns what is visibly wrong with a machine, or "". Before etcd is bootstrapped, no machine can become ready, so it is enough that
// the machine is up. An empty result does not prove health: see unseen.
func (s *observedState) fault(m *member) string {
	subject := "TalosMachine " + m.title()
	switch {
	case !m.responds() || m.statusProblem != nil:
		return subject + " does not respond"
	case !s.bootstrapped() && m.isUp():
		return ""
	case !m.reportsReady():
		return withDetail(subject+" is not ready", m.whyNotReady())
	case m.node != nil && !m.nodeReady():
		return "Node " + m.node.Name + " is not ready"
	}
	if awaited := cmp.Or(m.unrenderedPod(), m.outdatedPod(), s.awaitedComponent(m)); awaited != "" {
		return subject + ": " + awaited
	}
	return ""
}

// unseen returns which observation the server lacks to confirm a machine's health, or "". It needs the machine's configuration, its Node
// and its static pods. Before etcd is bootstrapped, Kubernetes does not run, so nothing is required.
func (s *observedState) unseen(m *member) string {
	var missing string
	switch {
	case !s.bootstrapped():
	case m.running.hash == "":
		missing = withDetail("the server cannot read its configuration", m.configProblem)
	case m.running.summary.SkipsNode:
		// The machine registers no Node, so only Talos shows its pods.
		missing = m.missingPod(func(program string) bool { return m.reported.ControlPlaneImages[program] != "" })
	case m.node == nil:
		missing = cmp.Or(m.unseenPod(), withDetail("the server does not see its Node", m.nodeProblem))
	default:
		missing = m.unseenPod()
	}
	if missing == "" {
		return ""
	}
	return "TalosMachine " + m.title() + ": " + missing
}

func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + ": " + detail
}

// whyNotReady returns the programs that have failed, or else the conditions that Talos misses.
func (m *member) whyNotReady() string {
	return cmp.Or(m.failures(), strings.Join(slices.Sorted(slices.Values(m.reported.Unmet)), "; "))
}

// failures returns the programs that have failed on a machine that is not ready, or "".
func (m *member) failures() string {
	if m.reportsReady() {
		return ""
	}
	return m.programs.DescribeFailures()
}

// unrenderedPod describes the first static pod for which Talos does not use the running configuration, or returns "".
func (m *member) unrenderedPod() string {
	if len(m.programs.Unrendered) == 0 {
		return ""
	}
	return "Talos has not rendered " + m.programs.Unrendered[0] + " with its settings. See why: talosctl logs controller-runtime"
}

// outdatedPod describes the first static pod that is not ready in the version that Talos has rendered, or returns "". Talos itself reports
// the previous pod as ready until the kubelet replaces it.
func (m *member) outdatedPod() string {
	for _, program := range slices.Sorted(maps.Keys(m.mirrorPods)) {
		switch pod := m.mirrorPods[program]; {
		case machine.PodVersion(pod.Annotations) != m.programs.PodVersions[program]:
			return program + " has not restarted with its new configuration yet"
		case !isReady(pod):
			return program + " is not ready"
		}
	}
	return ""
}

// unseenPod describes the first static pod that the Kubernetes API does not show, or returns "".
func (m *member) unseenPod() string {
	return m.missingPod(func(program string) bool { return m.mirrorPods[program] != nil })
}

// missingPod describes the first static pod of the running configuration that is not seen, or returns "".
func (m *member) missingPod(isSeen func(program string) bool) string {
	for _, component := range []render.Component{render.APIServer, render.ControllerManager, render.Scheduler} {
		if m.running.summary.Components[component] != "" && !isSeen(string(component)) {
			return withDetail("the server does not see the pod of "+string(component), cmp.Or(m.nodeProblem, m.mirrorProblem))
		}
	}
	return ""
}
