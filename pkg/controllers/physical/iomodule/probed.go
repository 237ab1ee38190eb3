package iomodule

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// A result reaches the server through a chain: a ConfigMap lists the IOModule, the probe's pod runs, the pod responds on its stream, and
// the probe has loaded the IOModule and measured its device. This file finds the first broken link. Only an intact chain can make an
// IOModule Online or Fault, so that a failed probe is not mistaken for a failed device.
//
// IOModules without a Controller use a shared probe.

// facts are the inputs of evaluate for a device with a probe.
type facts struct {
	uid types.UID
	// connectionSince is the first generation with the current connection settings.
	connectionSince int64

	// listed is true if a probe's ConfigMap lists the IOModule. tooLarge is true if the IOModule exceeds the size limit of a ConfigMap.
	listed, tooLarge bool
	pod              podFacts
	// nodeLost explains why the pod's node is lost.
	nodeLost string
	// liveness is the state of the probe's stream.
	liveness streamState
	// entry is the result of the probe, or nil.
	entry *probeapi.ModuleState
	// carried is true if the pod is older than this controller, and the stored status has a result of this probe. That result stays valid
	// until the probe responds or counts as unresponsive, so that a server restart does not make all devices Unknown.
	carried bool
}

// podFacts describes a probe's pod. The zero value means that there is none.
type podFacts struct {
	uid     types.UID
	address string
	// node is the name of its node, if it is scheduled.
	node          string
	running       bool
	unschedulable bool
	// ended is true if the containers have ended permanently, evicted if the node ended them.
	ended, evicted bool
	created        time.Time
}

// streamState is the state of a probe's stream.
type streamState int

const (
	// awaiting: the probe has not responded yet.
	awaiting streamState = iota
	// responding: the probe responded within three heartbeats.
	responding
	// unresponsive: the probe has not responded for three heartbeats.
	unresponsive
	// untrusted: the probe is unresponsive, and the last attempt to connect failed because of a certificate.
	untrusted
)

// evaluate returns the evidence for facts. It checks the chain from the configuration to the device and returns the first problem.
//
// A change of the spec takes a moment to reach the probe. Until then its result is for the previous generation. It counts if the connection
// settings are the same, because the device is the same.
func evaluate(f facts) evidence {
	awaitsFirstResponse := f.pod.running && f.liveness == awaiting
	responds := f.pod.running && f.liveness == responding
	switch {
	case f.tooLarge:
		return tooLarge
	case !f.listed:
		return notListed
	case f.pod.uid == "":
		return probeAbsent
	case f.pod.unschedulable:
		return probeUnschedulable
	case f.pod.evicted:
		return probeEvicted
	case f.pod.ended:
		return probeEnded
	case awaitsFirstResponse && f.carried:
		return carriedOver
	// A lost node matters only if the probe does not respond, because a probe can keep working while its kubelet is down.
	case f.nodeLost != "" && !responds:
		return probeNodeLost
	case !f.pod.running || f.liveness == awaiting:
		return probeStarting
	case f.liveness == unresponsive:
		return probeUnresponsive
	case f.liveness == untrusted:
		return probeUntrusted
	case !f.hasResultForDevice():
		return notLoaded
	// Found means that the probe has finished enough checks to decide whether the device is connected.
	case !f.entry.Found:
		return notMeasured
	case f.entry.Stale:
		return stale
	case f.entry.Connected:
		return connected
	default:
		return disconnected
	}
}

// hasResultForDevice reports whether the probe has a result for this IOModule with its current connection settings.
func (f facts) hasResultForDevice() bool {
	if f.entry == nil {
		return false
	}
	return f.entry.UID == string(f.uid) && f.entry.Generation >= f.connectionSince
}

// hasStoredResult reports whether the status has a result of this probe for the current device.
func hasStoredResult(module *v1alpha1.IOModule, probe string, connectionSince int64) bool {
	s := module.Status
	sameProbeAndDevice := s.ProbePodName == probe && s.ObservedGeneration >= connectionSince
	measured := s.State == v1alpha1.ModuleOnline || s.State == v1alpha1.ModuleFault
	return sameProbeAndDevice && measured
}

// assessProbed returns the assessment of a network IOModule from the probe of its Controller, or from the shared probe if controller is
// nil. keep is true if the status stays unchanged: after a server restart each probe has three heartbeats to report again.
func (c *Controller) assessProbed(module *v1alpha1.IOModule, controller *v1alpha1.Controller) (result assessment, keep bool) {
	f, probe := c.collectFacts(module, controller)
	e := evaluate(f)
	if e == carriedOver {
		return assessment{}, true
	}
	nodeNotReady := controller != nil && controller.Status.Phase == v1alpha1.ControllerNotReady
	// Name the Controller's node as the cause, because that explains more than an unresponsive or missing probe.
	if nodeNotReady && f.liveness != responding {
		e = controllerNotReady
	}
	result = conclude(e, f.entry)
	result.observedGeneration = module.Generation
	// If the probe has an entry that does not count, it is for previous connection settings or for a deleted IOModule.
	result.otherDevice = e == notLoaded && f.entry != nil
	result.confirmed = e == connected
	if f.pod.uid != "" {
		result.probePod = probe.Name
	}
	// The probe may not have loaded the latest edit yet. Report the generation that it has really measured.
	if consequences[e].fromProbe && f.entry.Generation < module.Generation {
		result.observedGeneration = f.entry.Generation
	}
	if result.message == "" {
		result.message = c.explain(e, f, module, controller, probe)
	}
	return result, false
}

// collectFacts returns the facts of an IOModule, and the probe that lists it, if any. controller is nil for a shared probe.
func (c *Controller) collectFacts(module *v1alpha1.IOModule, controller *v1alpha1.Controller) (facts, types.NamespacedName) {
	owner := ""
	if controller != nil {
		owner = controller.Name
	}
	f := facts{uid: module.UID, connectionSince: c.connections.since(module)}
	var probe types.NamespacedName
	probe, f.listed = c.assignments.probeOf(work.Key(module), owner)
	if !f.listed {
		_, fits := networkprobe.Fits(module)
		f.tooLarge = !fits
		return f, probe
	}
	f.pod = c.podOf(probe)
	scheduledForController := controller != nil && f.pod.node != ""
	if scheduledForController && f.pod.node != networkprobe.NodeOf(controller) {
		// Ignore this pod: the Controller has another node now, and its probe is not there yet.
		f.pod = podFacts{}
	}
	f.nodeLost = c.lostNode(f.pod.node)
	f.liveness, f.entry = c.streams.lastResult(probe, f.pod.uid, module.Name)
	f.carried = f.pod.created.Before(c.started()) && hasStoredResult(module, probe.Name, f.connectionSince)
	return f, probe
}

// lostNode returns why a node is lost, or "". A node that is not in the cache does not count as lost, because it may be new.
func (c *Controller) lostNode(name string) string {
	node := c.Nodes.Get("", name)
	if node == nil {
		return ""
	}
	return hostpods.HealthOf(node).Reason
}

func (c *Controller) podOf(probe types.NamespacedName) podFacts {
	return factsOfPod(c.Pods.ByKey(probe))
}

// reasonEvicted is the reason of a pod that the kubelet evicted.
const reasonEvicted = "Evicted"

// factsOfPod returns the facts of a probe's pod. Other pods count as none.
func factsOfPod(pod *corev1.Pod) podFacts {
	if pod == nil || !podspec.IsProbe(pod) {
		return podFacts{}
	}
	f := podFacts{
		uid:     pod.UID,
		address: pod.Status.PodIP,
		node:    pod.Spec.NodeName,
		running: pod.Status.Phase == corev1.PodRunning && pod.Status.PodIP != "",
		created: pod.CreationTimestamp.Time,
	}
	f.ended = pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded
	f.evicted = f.ended && pod.Status.Reason == reasonEvicted
	f.unschedulable = hostpods.Unschedulable(pod)
	return f
}

// assignmentOf returns the content of a probe's ConfigMap. Other ConfigMaps count as empty.
func assignmentOf(configMap *corev1.ConfigMap) assignment {
	content := assignment{
		controller: networkprobe.ControllerOf(configMap),
		modules:    networkprobe.ListedModules(configMap),
	}
	if podspec.IsOurs(configMap, podspec.Network) || content.controller != "" {
		return content
	}
	return assignment{}
}
