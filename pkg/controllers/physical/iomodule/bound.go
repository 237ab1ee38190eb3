package iomodule

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// An IOModule is bound if it refers to a Controller. The state of such an IOModule depends first on that Controller, and then on the
// Controller's probe or, in a simulation, on its heartbeat.

// heartbeatTimeout is the time after which a simulation Controller without heartbeat counts as dead.
const heartbeatTimeout = 30 * time.Second

// assessBound assesses an IOModule with a Controller. It also returns whether the stored status stays as it is, and the time until the
// next check, or 0.
func (c *Controller) assessBound(module *v1alpha1.IOModule) (result assessment, keepStatus bool, after time.Duration) {
	name := ""
	if module.Spec.ControllerRef != nil {
		name = module.Spec.ControllerRef.Name
	}
	controller := c.Controllers.Get(module.Namespace, name)
	var e evidence
	if module.Spec.Protocol == v1alpha1.ProtocolSimulation {
		e, after = c.evaluateHeartbeat(controller, module.Status.State)
	} else {
		e = evaluateController(controller)
	}
	if e == probeDecides {
		result, keepStatus = c.assessProbed(module, controller)
	} else {
		result = conclude(e, nil) // nil: there is no result of a probe
		result.observedGeneration = module.Generation
		result.message = explainController(e, name)
		// A heartbeat that was stored before this server started does not confirm that the device is Online now.
		result.confirmed = e == heartbeatRecent && c.heartbeats.witnessed(controller)
	}
	result.controllerFound = controllerFoundCondition(e, name, module.Namespace)
	return result, keepStatus, after
}

// controllerFoundCondition returns the condition ControllerFound.
func controllerFoundCondition(e evidence, name, namespace string) *metav1.Condition {
	if e == controllerNotFound {
		return &metav1.Condition{
			Type: v1alpha1.ConditionControllerFound, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonControllerNotFound,
			Message: fmt.Sprintf("Controller %s does not exist in namespace %s", name, namespace),
		}
	}
	return &metav1.Condition{
		Type: v1alpha1.ConditionControllerFound, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonAsExpected,
		Message: fmt.Sprintf("Controller %s exists", name),
	}
}

// evaluateController returns the evidence from the Controller of a network IOModule. The probe decides even in the phase NotReady, because
// a probe may still respond although its node sends no heartbeat.
func evaluateController(controller *v1alpha1.Controller) evidence {
	// A Controller that is being deleted counts as missing, because it loses its probe.
	if controller == nil || controller.DeletionTimestamp != nil {
		return controllerNotFound
	}
	switch controller.Status.Phase {
	case v1alpha1.ControllerReady, v1alpha1.ControllerNotReady:
		return probeDecides
	case v1alpha1.ControllerSimulated:
		return controllerUnprobed
	default:
		return controllerAwaitingNode
	}
}

// evaluateHeartbeat returns the evidence from the heartbeat of a simulation Controller, and the time after which that evidence expires, or
// 0. After this server starts, a Controller gets a grace of one heartbeatTimeout, because it could store no heartbeat while the server was
// down.
func (c *Controller) evaluateHeartbeat(controller *v1alpha1.Controller, state v1alpha1.ModuleState) (evidence, time.Duration) {
	if controller == nil {
		return controllerNotFound, 0
	}
	if controller.Status.LastAlive == nil {
		return heartbeatNeverSeen, 0
	}
	// A heartbeat of unknown age (its timestamp is in the future) does not count as recent.
	if age, known := c.heartbeats.age(controller); known && age < heartbeatTimeout {
		return heartbeatRecent, heartbeatTimeout - age
	}
	// There is no recent heartbeat. During the grace period, return the evidence that keeps the stored state: Offline stays Offline, and
	// Online stays Online.
	graceLeft := heartbeatTimeout - c.Clock.Now().Sub(c.started())
	switch {
	case graceLeft <= 0, state == v1alpha1.ModuleOffline:
		return heartbeatStopped, 0
	case state == v1alpha1.ModuleOnline:
		return heartbeatRecent, graceLeft
	default:
		return heartbeatAwaited, graceLeft
	}
}

func explainController(e evidence, name string) string {
	switch e {
	case controllerNotFound:
		return fmt.Sprintf("Controller %s does not exist", name)
	case controllerAwaitingNode:
		return fmt.Sprintf("Controller %s waits for its node", name)
	case controllerNotReady:
		return fmt.Sprintf("the node of Controller %s is not ready and its probe does not respond", name)
	case controllerUnprobed:
		return fmt.Sprintf("Controller %s is a simulation without a node, so no probe can run", name)
	case heartbeatNeverSeen:
		return fmt.Sprintf("Controller %s has sent no heartbeat yet", name)
	case heartbeatAwaited:
		return fmt.Sprintf("Controller %s has sent no heartbeat since this server started", name)
	case heartbeatRecent:
		return fmt.Sprintf("Controller %s is alive", name)
	case heartbeatStopped:
		return fmt.Sprintf("Controller %s has sent no heartbeat for %s", name, heartbeatTimeout)
	default:
		return ""
	}
}
