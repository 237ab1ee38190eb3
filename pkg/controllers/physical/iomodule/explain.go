package iomodule

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
)

// This file writes status.message of an IOModule if its probe has sent no message.

// explain returns the message for evidence that does not come from the probe.
func (c *Controller) explain(
	e evidence, f facts, module *v1alpha1.IOModule, controller *v1alpha1.Controller, probe types.NamespacedName,
) string {
	// The controller networkprobe may know why the pod does not run.
	podMayBeMissing := slices.Contains([]evidence{probeAbsent, probeUnresponsive, probeEnded}, e)
	if problem := c.Problems.Of(probe); problem != "" && podMayBeMissing {
		return problem
	}
	switch e {
	case controllerNotReady:
		return explainController(e, controller.Name)
	case notListed:
		return "the IOModule is in no probe's configuration yet"
	case tooLarge:
		size, _ := networkprobe.Fits(module)
		return fmt.Sprintf("the spec takes %d bytes in the configuration of a probe. The limit is %d: shorten it",
			size, networkprobe.MaxConfigBytes)
	case probeAbsent:
		if controller != nil {
			return fmt.Sprintf("probe %s has no pod on node %s yet", probe.Name, networkprobe.NodeOf(controller))
		}
		return fmt.Sprintf("probe %s has no pod yet", probe.Name)
	case probeUnschedulable:
		return explainUnschedulable(module, controller, probe.Name)
	case probeStarting:
		return fmt.Sprintf("probe %s is starting", probe.Name)
	case probeUnresponsive:
		return fmt.Sprintf("probe %s does not respond", probe.Name)
	case probeEvicted:
		return fmt.Sprintf("node %s evicted probe %s. A new one starts", f.pod.node, probe.Name)
	case probeEnded:
		return fmt.Sprintf("probe %s ended. A new one starts", probe.Name)
	case probeUntrusted:
		return fmt.Sprintf("probe %s or this server refuses the other's certificate", probe.Name)
	case probeNodeLost:
		return fmt.Sprintf("%s, so probe %s is lost", f.nodeLost, probe.Name)
	case notLoaded:
		if refusal := c.streams.configError(probe); refusal != "" {
			return fmt.Sprintf("probe %s refuses its configuration: %#.200q. Use the image of the server's version", probe.Name, refusal)
		}
		return fmt.Sprintf("probe %s has not loaded the IOModule's configuration yet", probe.Name)
	case notMeasured:
		return "not enough checks yet"
	case stale:
		return fmt.Sprintf("probe %s has not measured the device for more than three periods", probe.Name)
	case connected:
		return "the device responds"
	case disconnected:
		return "the device does not respond"
	default:
		return ""
	}
}

// explainUnschedulable names the nodes on which the probe of an IOModule must run. The Controller may be nil.
func explainUnschedulable(module *v1alpha1.IOModule, controller *v1alpha1.Controller, probe string) string {
	if controller != nil {
		return fmt.Sprintf("node %s does not take probe %s", networkprobe.NodeOf(controller), probe)
	}
	if placement := module.Spec.ProbePlacement; placement != nil && len(placement.NodeSelector) > 0 {
		return fmt.Sprintf("no node with %s takes probe %s", labels.Set(placement.NodeSelector), probe)
	}
	return fmt.Sprintf("no node takes probe %s", probe)
}
