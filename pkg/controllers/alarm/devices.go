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

// These rules find the alarms of devices. An alarm is identified by its source: an object and a reason.

// deviceOf returns the one source for all that the probe and the runtimes report about a device. So their order does not matter.
func deviceOf(module string) v1alpha1.AlarmSpec {
	return sourceOf(isa18.KindIOModule, module, isa18.ReasonNotOnline)
}

// probeOf returns the source that stands for the unmeasured devices of a Controller, or for those without one.
func probeOf(module *v1alpha1.IOModule) v1alpha1.AlarmSpec {
	if ref := module.Spec.ControllerRef; ref != nil {
		return sourceOf(isa18.KindController, ref.Name, isa18.ReasonNotMeasured)
	}
	return sourceOf(isa18.KindNamespace, module.Namespace, isa18.ReasonProbeLost)
}

// nodeOf returns the source for the node of a device's Controller, if it has one.
func nodeOf(module *v1alpha1.IOModule) []v1alpha1.AlarmSpec {
	if ref := module.Spec.ControllerRef; ref != nil {
		return []v1alpha1.AlarmSpec{sourceOf(isa18.KindController, ref.Name, v1alpha1.ReasonNodeNotReady)}
	}
	return nil
}

// addModule adds what the probe reports.
func (s *survey) addModule(module *v1alpha1.IOModule) {
	status := &module.Status
	if status.State == v1alpha1.ModuleOnline || s.outOfService(module) {
		return
	}
	explanation := explain.Module(module)
	// Passes means that the state normally ends by itself. Until the probe has a result, leave the Alarms as they are.
	starting := explanation.Passes && s.probeMayStillStart(module)
	if starting || status.Reason == "" {
		s.keep(deviceOf(module.Name))
		s.keep(probeOf(module))
		return
	}
	if explanation.Passes {
		explanation.Todo = cmp.Or(explanation.Todo, "Check the pod of the probe.")
	}
	// The details begin with the reason, so that users can look it up in the documentation.
	f := s.deviceFinding(module, explanation, strings.TrimSuffix(status.Reason+": "+status.Message, ": "))
	f.since = timeOf(status.LastTransitionTime)
	switch {
	case status.State == v1alpha1.ModuleFault:
		f.group = gatewayGroupOf(module, status.Reason)
	case status.Reason == string(driver.ReasonConfigurationError):
		f.wait = settleTime
	default:
		// No probe measures the device, so the alarm of the probe is the cause. Unless the IOModule is Offline, give the probe time to
		// start.
		if status.State != v1alpha1.ModuleOffline {
			f.wait = settleTime
			f.mayBeStarting = true
		}
		f.causes = []v1alpha1.AlarmSpec{probeOf(module)}
		s.addProbe(module, f)
	}
	s.raise(deviceOf(module.Name), f)
}

// probeMayStillStart reports whether the probe of an IOModule still has time to start. After that time it needs an alarm: a probe that
// never starts may hold no Unit, and so would go unnoticed.
func (s *survey) probeMayStillStart(module *v1alpha1.IOModule) bool {
	since := module.Status.LastTransitionTime
	if since == nil {
		return true
	}
	remaining := since.Add(startTime).Sub(s.now)
	if remaining > 0 {
		s.recheckIn(remaining)
	}
	return remaining > 0
}

// addProbe adds the cause of a device that is not measured.
func (s *survey) addProbe(module *v1alpha1.IOModule, device finding) {
	f := finding{
		priority: v1alpha1.AlarmLow, summary: "Devices are not measured", instruction: device.instruction, details: module.Status.Reason,
		since: device.since, wait: device.wait, mayBeStarting: device.mayBeStarting, causes: nodeOf(module),
	}
	if ref := module.Spec.ControllerRef; ref != nil {
		f.summary = summarize(ref.Name, "The devices of NAME are not measured")
	}
	s.raise(probeOf(module), f)
}

// addConnection adds what the runtime of a Unit reports about a device. blind is true if alarms or conditions lack values because of it.
func (s *survey) addConnection(unit *v1alpha1.Unit, c *runtimeapi.ModuleConnection, blind bool) {
	module := s.Modules.Get(s.namespace, c.Name)
	if module == nil || string(module.UID) != c.UID {
		return
	}
	reached := c.Connected || c.Answers
	lost := c.Known && !reached
	undecided := !c.Known && !blind
	if undecided && !s.outOfService(module) {
		s.keep(deviceOf(c.Name))
	}
	lacksValues := lost || blind
	failed := lacksValues || c.Problem.Holds()
	if !failed || s.outOfService(module) {
		return
	}
	explanation := explain.Connection(module, c.Reason)
	switch {
	case c.Problem == runtimeapi.DeviceExchanged:
		explanation.What = "has been exchanged for another device"
		explanation.Todo = "Connect the right device, or accept the new one: kubectl fieldplane device accept " + c.Name
	case c.Problem == runtimeapi.DeviceHalted:
		explanation.What = "has stopped working"
		explanation.Todo = "Clear the fault of the device, or start its program."
	case !lost:
		explanation.What = "delivers no values"
		explanation.Todo = "Check the device and the addresses of its tags."
	}
	f := s.deviceFinding(module, explanation,
		fmt.Sprintf("The runtime of %s reports: %s", unit.Name, cmp.Or(c.ProblemMessage, c.Reason, "no values")))
	f.wait = verdictTime
	f.causes = nodeOf(module)
	f.group = gatewayGroupOf(module, c.Reason)
	if probeMayBeCause(c) {
		f.causes = append(f.causes, probeOf(module))
		if module.Status.State == v1alpha1.ModuleUnknown {
			// Wait longer: the probe has no result, so the device itself may work.
			f.wait = settleTime
			f.mayBeStarting = true
		}
	}
	s.raise(deviceOf(c.Name), f)
}

// probeMayBeCause reports whether a probe that keeps the only connection would explain what a runtime reports.
func probeMayBeCause(c *runtimeapi.ModuleConnection) bool {
	return c.Via != "" && driver.Reason(c.Reason).MayBeConnectionLimit()
}

// deviceFinding returns the alarm of a device. It needs action soon only while a run requires the device.
func (s *survey) deviceFinding(module *v1alpha1.IOModule, explanation explain.Explanation, details string) finding {
	f := finding{
		priority: v1alpha1.AlarmLow, summary: summarize(module.Name, "NAME "+explanation.What, "NAME cannot be used"),
		instruction: cmp.Or(explanation.Todo, "Check the device."), details: details,
	}
	if description := module.Spec.Description; description != "" {
		f.details = strings.TrimSuffix(description, ".") + ". " + details
	}
	// Check again later: the priority depends on the states of the Units, which change without an event of the IOModule.
	s.recheckIn(settleTime)
	units := s.Index.UnitsOf(types.NamespacedName{Namespace: s.namespace, Name: module.Name})
	requiredInRun := func(key types.NamespacedName) bool {
		unit := s.Units.ByKey(key)
		return inRun(unit) && s.Index.Requires(unit, module.Name)
	}
	if slices.ContainsFunc(units, requiredInRun) {
		f.priority = v1alpha1.AlarmMedium
	}
	return f
}

// gatewayGroupOf returns the group of the devices behind one gateway, unless the reason shows that the gateway answers.
func gatewayGroupOf(module *v1alpha1.IOModule, reason string) string {
	if reason == string(driver.ReasonUnitNotResponding) {
		return ""
	}
	hostPort, _ := protocol.Connection(&module.Spec)
	return hostPort
}

func (s *survey) outOfService(module *v1alpha1.IOModule) bool {
	out := module.OutOfServiceAt(s.now)
	if out != nil {
		s.recheckIn(out.Until.Sub(s.now))
	}
	return out != nil
}
