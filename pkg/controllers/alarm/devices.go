package alarm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/explain"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// These rules find the alarms of devices. Two pods observe a device. The probe measures its health, and the result is the status of the
// IOModule. The runtime of each Unit reports on its own connection to the device.
//
// The chain of causes is: node (nodeSources) → probe (probeSource) → device (deviceSource).

// deviceSource returns the source for a device that does not work. The probe and all runtimes share this source, so that one failure raises
// one Alarm, whichever of them notices it first.
func deviceSource(module string) v1alpha1.AlarmSpec {
	return sourceOf(isa18.KindIOModule, module, isa18.ReasonNotOnline)
}

// probeSource returns the source for a probe that does not measure. Each Controller has such a source. The devices without a Controller
// share a source of their namespace.
func probeSource(module *v1alpha1.IOModule) v1alpha1.AlarmSpec {
	if ref := module.Spec.ControllerRef; ref != nil {
		return sourceOf(isa18.KindController, ref.Name, isa18.ReasonNotMeasured)
	}
	return sourceOf(isa18.KindNamespace, module.Namespace, isa18.ReasonProbeLost)
}

// nodeSources returns a list with the source for the node of a device's Controller, or nil for a device without a Controller.
func nodeSources(module *v1alpha1.IOModule) []v1alpha1.AlarmSpec {
	if ref := module.Spec.ControllerRef; ref != nil {
		return []v1alpha1.AlarmSpec{sourceOf(isa18.KindController, ref.Name, v1alpha1.ReasonNodeNotReady)}
	}
	return nil
}

// addModule adds what the probe reports.
func (e *evaluation) addModule(module *v1alpha1.IOModule) {
	status := &module.Status
	if status.State == v1alpha1.ModuleOnline || e.outOfService(module) {
		return
	}
	explanation := explain.Module(module)
	// Leave the Alarms as they are until the probe has a result: the status is still empty, or it shows a temporary state (Passes) while
	// the probe has time to start.
	starting := explanation.Passes && e.probeMayStillStart(module)
	if starting || status.Reason == "" {
		e.leaveAsIs(deviceSource(module.Name))
		e.leaveAsIs(probeSource(module))
		return
	}
	if explanation.Passes {
		// The state should have ended by itself by now, so suspect the probe.
		explanation.Todo = cmp.Or(explanation.Todo, "Check the pod of the probe.")
	}
	// The details begin with the reason, so that users can look it up in the documentation.
	f := e.deviceFinding(module, explanation, strings.TrimSuffix(status.Reason+": "+status.Message, ": "))
	f.since = timeOf(status.LastTransitionTime)
	switch {
	case status.State == v1alpha1.ModuleFault:
		// The probe works, and has found that the device fails. That is an alarm at once.
		f.group = gatewayGroupOf(module, status.Reason)
	case status.Reason == string(driver.ReasonConfigurationError):
		f.wait = settleDelay
	default:
		// Nothing measures the device, so the alarm of the probe is the cause. Give the probe time to start, except if the IOModule is
		// Offline: the heartbeat of its Controller has then already timed out.
		if status.State != v1alpha1.ModuleOffline {
			f.wait = settleDelay
			f.mayBeStarting = true
		}
		f.causes = []v1alpha1.AlarmSpec{probeSource(module)}
		e.addProbe(module, f)
	}
	e.raise(deviceSource(module.Name), f)
}

// probeMayStillStart reports whether the probe of an IOModule still has time to start, and asks for another evaluation when that time ends.
// The time is limited because an alarm may be the only sign of a probe that never starts.
func (e *evaluation) probeMayStillStart(module *v1alpha1.IOModule) bool {
	since := module.Status.LastTransitionTime
	if since == nil {
		return true
	}
	remaining := since.Add(startGrace).Sub(e.now)
	if remaining <= 0 {
		return false
	}
	e.recheckIn(remaining)
	return true
}

// addProbe adds the alarm of the probe that should measure a device. It copies the times of the device's finding, so that both are due
// together.
func (e *evaluation) addProbe(module *v1alpha1.IOModule, device finding) {
	f := finding{
		priority: v1alpha1.AlarmLow, summary: "Devices are not measured", instruction: device.instruction,
		details: module.Status.Reason + ": a device " + explain.Module(module).What,
		since:   device.since, wait: device.wait, mayBeStarting: device.mayBeStarting, causes: nodeSources(module),
	}
	if ref := module.Spec.ControllerRef; ref != nil {
		f.summary = summarize(ref.Name, "The devices of NAME are not measured")
	}
	e.raise(probeSource(module), f)
}

// addConnection raises the alarm of a device if the runtime of a Unit reports one of three failures:
//   - The runtime has lost the connection.
//   - An alarm or a condition of the Unit lacks a value of the device (lacksValue), even if the device responds.
//   - The device has a fault that holds a running Unit, for example because it was replaced.
func (e *evaluation) addConnection(unit *v1alpha1.Unit, c *runtimeapi.ModuleConnection, lacksValue bool) {
	module := e.Modules.Get(e.namespace, c.Name)
	if module == nil || string(module.UID) != c.UID {
		return
	}
	// Responds means that the last request has succeeded. Connected follows only after some seconds without a failure.
	reached := c.Connected || c.Responds
	// Known is false until the runtime has made enough requests to evaluate the connection, for example just after its start.
	lost := c.Known && !reached
	undecided := !c.Known && !lacksValue
	if undecided && !e.outOfService(module) {
		e.leaveAsIs(deviceSource(c.Name))
	}
	unusable := lost || lacksValue
	failed := unusable || c.Problem.Holds()
	if !failed || e.outOfService(module) {
		return
	}
	explanation := explainConnection(module, c, lost)
	problem := strings.TrimPrefix(c.Reason+": the device "+explanation.What, ": ")
	f := e.deviceFinding(module, explanation, fmt.Sprintf("The runtime of %s reports: %s", unit.Name, cmp.Or(c.ProblemMessage, problem)))
	// Give the probe time to report the same failure. Its finding then replaces this one.
	f.wait = detectionDelay
	f.causes = nodeSources(module)
	f.group = gatewayGroupOf(module, c.Reason)
	if probeMayBeCause(c) {
		f.causes = append(f.causes, probeSource(module))
		if module.Status.State == v1alpha1.ModuleUnknown {
			// Wait longer: the probe has no result, so the device itself may work.
			f.wait = settleDelay
			f.mayBeStarting = true
		}
	}
	e.raise(deviceSource(c.Name), f)
}

// explainConnection describes the fault that a runtime sees with a device. lost is true if the runtime does not reach the device.
func explainConnection(module *v1alpha1.IOModule, c *runtimeapi.ModuleConnection, lost bool) explain.Explanation {
	explanation := explain.Connection(module, c.Reason)
	switch {
	case c.Problem == runtimeapi.DeviceReplaced:
		explanation.What = "has been replaced by another device"
		explanation.Todo = "Connect the right device, or accept the new one: kubectl fieldplane device accept " + c.Name
	case c.Problem == runtimeapi.DeviceHalted:
		explanation.What = "has stopped working"
		explanation.Todo = "Clear the fault of the device, or start its program."
	case !lost:
		explanation.What = "delivers no values"
		explanation.Todo = "Check the device and the addresses of its tags."
	}
	return explanation
}

// probeMayBeCause reports whether the runtime's failure may come from a failed probe. If a device accepts only a few connections, the
// runtime sends its requests through the probe (Via). A failed probe may still occupy its connection, so that the device refuses a direct
// connection from the runtime.
func probeMayBeCause(c *runtimeapi.ModuleConnection) bool {
	return c.Via != "" && driver.Reason(c.Reason).MayBeConnectionLimit()
}

// deviceFinding returns the finding for a failed device. Its priority is Medium while a Unit in a run requires the device, and otherwise
// Low.
func (e *evaluation) deviceFinding(module *v1alpha1.IOModule, explanation explain.Explanation, details string) finding {
	f := finding{
		priority: v1alpha1.AlarmLow, summary: summarize(module.Name, "NAME "+explanation.What, "NAME cannot be used"),
		instruction: cmp.Or(explanation.Todo, "Check the device."), details: details,
	}
	if description := module.Spec.Description; description != "" {
		f.details = strings.TrimSuffix(description, ".") + ". " + details
	}
	// Check again later: the priority depends on the states of the Units, which change without an event of the IOModule.
	e.recheckIn(settleDelay)
	units := e.Index.UnitsOf(types.NamespacedName{Namespace: e.namespace, Name: module.Name})
	requiredInRun := func(key types.NamespacedName) bool {
		unit := e.Units.ByKey(key)
		return inRun(unit) && e.Index.Requires(unit, module.Name)
	}
	if slices.ContainsFunc(units, requiredInRun) {
		f.priority = v1alpha1.AlarmMedium
	}
	return f
}

// gatewayGroupOf returns the host:port of a device as the name of its group. Devices of a group that fail together get one Alarm, because
// their gateway has probably failed. The result is "" (no group) if the gateway responds and only the device behind it is unresponsive.
func gatewayGroupOf(module *v1alpha1.IOModule, reason string) string {
	if reason == string(driver.ReasonUnitNotResponding) {
		return ""
	}
	hostPort, _ := protocol.Connection(&module.Spec)
	return hostPort
}

// outOfService reports whether a user has taken a device out of service, and asks for another evaluation when that ends.
func (e *evaluation) outOfService(module *v1alpha1.IOModule) bool {
	out := module.OutOfServiceAt(e.now)
	if out != nil {
		e.recheckIn(out.Until.Sub(e.now))
	}
	return out != nil
}
