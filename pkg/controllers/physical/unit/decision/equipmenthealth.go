package decision

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file sets the condition EquipmentHealthy, which shows whether the devices of a Unit work.

// setEquipmentHealthy sets the condition EquipmentHealthy, and adds an Event if it changes during a run.
// The condition shows the states of the devices, whether they hold the Unit or not.
func (b *statusBuilder) setEquipmentHealthy() {
	if b.moduleNotCached {
		return // the next decision reads the store
	}
	status, reason, message := b.equipmentHealth()
	if reason == v1alpha1.ReasonRuntimeUnreachable && b.keepsUntilReported(v1alpha1.ConditionEquipmentHealthy) {
		return
	}
	previous, changed := b.setCondition(v1alpha1.ConditionEquipmentHealthy, status, reason, message)
	// If the runtime is unreachable, the condition RuntimeReady has the Event.
	if !changed || reason == v1alpha1.ReasonRuntimeUnreachable {
		return
	}
	if !b.wantsHealthEvents() {
		return
	}
	switch {
	case status == metav1.ConditionTrue:
		if showsDeviceProblem(previous) {
			b.event(corev1.EventTypeNormal, v1alpha1.ReasonEquipmentRecovered, "%s; the Unit stays %s", message, b.state())
		}
	case status == metav1.ConditionFalse && isa88.HoldOf(b.state()) == isa88.Held:
		// A device that fails during a hold gets its Event as a further cause of that hold.
	default:
		b.event(corev1.EventTypeWarning, reason, "%s; the Unit is %s", message, b.state())
	}
}

// wantsHealthEvents reports whether a change of EquipmentHealthy deserves an Event in the current state.
func (b *statusBuilder) wantsHealthEvents() bool {
	switch b.state() {
	case isa88.Starting, isa88.Restarting, isa88.Running, isa88.Completing:
		return true
	case isa88.Holding, isa88.Held:
		// Send no Event for a hold that begins in this decision, because the hold's own Event names the devices.
		return !b.stateChanged
	default:
		return false
	}
}

// showsDeviceProblem reports whether a condition EquipmentHealthy, which may be nil, blames a device and not the runtime.
func showsDeviceProblem(condition *metav1.Condition) bool {
	if condition == nil || condition.Status == metav1.ConditionTrue {
		return false
	}
	return condition.Reason != v1alpha1.ReasonRuntimeUnreachable
}

// equipmentHealth returns the status, reason and message of the condition EquipmentHealthy.
func (b *statusBuilder) equipmentHealth() (metav1.ConditionStatus, string, string) {
	reason, problems := b.deviceProblems()
	unreliable := b.unreliableSubscriptions()
	switch {
	case reason == v1alpha1.ReasonModuleUnknown:
		return metav1.ConditionUnknown, reason, joinSome(problems)
	case reason != "":
		return metav1.ConditionFalse, reason, joinSome(problems)
	case len(b.Modules) == 0:
		return metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "the Unit requires no device"
	case !b.runtimeReports():
		return metav1.ConditionUnknown, v1alpha1.ReasonRuntimeUnreachable, "the runtime does not respond, so no tag has a current value"
	case len(unreliable) > 0:
		message := "all required devices are Online" + b.unreadableTags() + "; " + joinSome(unreliable)
		return metav1.ConditionTrue, v1alpha1.ReasonSubscriptionUnreliable, message
	case slices.ContainsFunc(b.Modules, Module.measuredByRuntime):
		return metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "a probe is missing, and the runtime reads its devices" + b.unreadableTags()
	case len(b.Modules) == 1:
		return metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "the required device is Online" + b.unreadableTags()
	default:
		return metav1.ConditionTrue, v1alpha1.ReasonAsExpected, fmt.Sprintf("all %d required devices are Online%s",
			len(b.Modules), b.unreadableTags())
	}
}

// deviceProblems describes each unhealthy device, and returns the reason of the most severe problem, or "".
func (b *statusBuilder) deviceProblems() (worstReason string, problems []string) {
	// strings has the descriptions of the devices by the reason of their problem. Healthy devices land under "", which is never read.
	texts := map[string][]string{}
	for _, m := range b.Modules {
		reason, text := b.healthOf(m)
		if b.overridden(m) {
			text += ", overridden"
		}
		texts[reason] = append(texts[reason], text)
	}
	texts[v1alpha1.ReasonValuesTooOld] = append(texts[v1alpha1.ReasonValuesTooOld], b.slowMonitoredDevices()...)
	return mostSevere(texts, v1alpha1.ReasonModuleMissing, v1alpha1.ReasonModuleFault,
		v1alpha1.ReasonDeviceReplaced, v1alpha1.ReasonDeviceHalted, v1alpha1.ReasonDeviceLost, v1alpha1.ReasonDeviceUnreadable,
		v1alpha1.ReasonModuleUnknown, v1alpha1.ReasonValuesTooOld, v1alpha1.ReasonModuleOutOfService)
}

// unreliableSubscriptions describes each device whose subscription the runtime no longer trusts.
func (b *statusBuilder) unreliableSubscriptions() []string {
	var unreliable []string
	for _, m := range b.Modules {
		if m.connection.subscription != "" {
			unreliable = append(unreliable, m.Name+": "+m.connection.subscription)
		}
	}
	return unreliable
}

// healthOf returns the reason why a device is not healthy and a text, or "".
func (b *statusBuilder) healthOf(m Module) (reason, text string) {
	switch {
	case !m.found:
		return v1alpha1.ReasonModuleMissing, m.describe()
	case b.outOfService(m):
		return v1alpha1.ReasonModuleOutOfService, m.describe() + ", out of service until " +
			time.Unix(m.outOfServiceUntil, 0).UTC().Format(time.RFC3339)
	case m.state == v1alpha1.ModuleFault, m.state == v1alpha1.ModuleOffline:
		return v1alpha1.ReasonModuleFault, m.describe()
	case m.connection.problem == runtimeapi.DeviceReplaced:
		return v1alpha1.ReasonDeviceReplaced, m.connection.describe(m.Name)
	case m.connection.halted():
		return v1alpha1.ReasonDeviceHalted, m.connection.describe(m.Name)
	case m.connection.state == connectionLost:
		return v1alpha1.ReasonDeviceLost, m.describeLossWithAdvice()
	case m.connection.problem.Holds():
		return v1alpha1.ReasonDeviceUnreadable, m.connection.describe(m.Name)
	case m.Unknown():
		return v1alpha1.ReasonModuleUnknown, m.describe()
	case m.connection.oldTags != "":
		return v1alpha1.ReasonValuesTooOld, m.connection.describeOldTags(m.Name)
	default:
		return "", ""
	}
}

// slowMonitoredDevices describes the devices with old values that the Unit does not require. Their IOModules do not show that problem.
func (b *statusBuilder) slowMonitoredDevices() []string {
	if !b.runtimeReports() {
		return nil
	}
	var texts []string
	for _, reported := range b.Runtime.Reported.Modules {
		if reported.MonitorOnly && reported.OldTags != "" {
			texts = append(texts, connectionOf(reported).describeOldTags(notice.Printable(reported.Name, maxReportedName)))
		}
	}
	return texts
}

func (c connection) describeOldTags(module string) string {
	return module + " is too slow for the period of " + c.oldTags + c.advice()
}

// unreadableTags returns the end of a message that names the tags whose reads keep failing, or "".
func (b *statusBuilder) unreadableTags() string {
	var names []string
	for _, m := range b.Modules {
		if m.connection.unreadableTags != "" {
			names = append(names, m.connection.unreadableTags)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ", but these tags cannot be read: " + joinSome(names)
}

// mostSevere returns the first of reasons that has strings, or "", and the strings of all reasons in their order.
func mostSevere(texts map[string][]string, reasons ...string) (first string, all []string) {
	for _, reason := range reasons {
		if first == "" && len(texts[reason]) > 0 {
			first = reason
		}
		all = append(all, texts[reason]...)
	}
	return first, all
}
