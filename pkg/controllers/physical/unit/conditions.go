package unit

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file sets the conditions that show whether a Unit can run: EquipmentHealthy for its devices, RuntimeReady and WatchdogFailed for its
// runtime, Ready as the summary, and TransientStateTimeout. Two programs observe each device: module.state is what the probe measures, and
// module.connection is what the Unit's runtime reports.

// setCondition sets a condition. It returns the previous one, nil if there was none, and whether status or reason changed.
func (d *draft) setCondition(
	condition string, status metav1.ConditionStatus, reason, message string,
) (previous *metav1.Condition, changed bool) {
	if before := meta.FindStatusCondition(d.status.Conditions, condition); before != nil {
		previous = new(*before)
	}
	meta.SetStatusCondition(&d.status.Conditions, metav1.Condition{
		Type: condition, Status: status, Reason: reason, Message: notice.Bounded(message),
		ObservedGeneration: d.unit.Generation, LastTransitionTime: d.now,
	})
	if previous == nil {
		return nil, true
	}
	return previous, previous.Status != status || previous.Reason != reason
}

// setEquipmentHealthy sets the condition EquipmentHealthy, and adds an Event if it changes during a run.
// The condition shows the states of the devices, whether they hold the Unit or not.
func (d *draft) setEquipmentHealthy() {
	if d.moduleNotCached {
		return // the next decision reads the store
	}
	status, reason, message := d.equipmentHealth()
	if reason == v1alpha1.ReasonRuntimeUnreachable && d.keepsUntilReported(v1alpha1.ConditionEquipmentHealthy) {
		return
	}
	previous, changed := d.setCondition(v1alpha1.ConditionEquipmentHealthy, status, reason, message)
	state := d.state()
	held := state == isa88.Holding || state == isa88.Held
	operating := isa88.Holdable(state) || state == isa88.Completing
	// Send no Event for a hold that begins in this decision, because the hold's own Event names the devices.
	heldEarlier := held && !d.stateChanged
	needsEvent := operating || heldEarlier
	if !changed || !needsEvent {
		return
	}
	wasUnhealthy := previous != nil && previous.Status != metav1.ConditionTrue
	hadDeviceProblem := wasUnhealthy && previous.Reason != v1alpha1.ReasonRuntimeUnreachable
	switch {
	case reason == v1alpha1.ReasonRuntimeUnreachable:
		// RuntimeReady has the Event.
	case status == metav1.ConditionUnknown, status == metav1.ConditionFalse && !held:
		// Warn of a problem that has not held the Unit. A device that fails during a hold gets its Event as a further cause of that hold.
		d.event(corev1.EventTypeWarning, reason, "%s; the Unit is %s", message, state)
	case status == metav1.ConditionTrue && hadDeviceProblem:
		d.event(corev1.EventTypeNormal, v1alpha1.ReasonEquipmentRecovered, "%s; the Unit stays %s", message, state)
	}
}

// keepsUntilReported reports whether to leave a True condition as it is, and then asks for a later decision. Just after a start of the
// server, no runtime has reported yet. Without this grace period, each restart would make all Units look unhealthy for a moment.
func (d *draft) keepsUntilReported(condition string) bool {
	if !d.runtime.awaited || !meta.IsStatusConditionTrue(d.status.Conditions, condition) {
		return false
	}
	d.recheckIn(awaitLimit)
	return true
}

// equipmentHealth returns the status, reason and message of the condition EquipmentHealthy.
func (d *draft) equipmentHealth() (metav1.ConditionStatus, string, string) {
	// texts has the descriptions of the devices by the reason of their problem. Healthy devices land under "", which is never read.
	texts := map[string][]string{}
	var unreliable []string
	for _, m := range d.modules {
		if m.connection.subscription != "" {
			unreliable = append(unreliable, m.name+": "+m.connection.subscription)
		}
		reason, text := d.healthOf(m)
		if d.overridden(m) {
			text += ", overridden"
		}
		texts[reason] = append(texts[reason], text)
	}
	texts[v1alpha1.ReasonValuesTooOld] = append(texts[v1alpha1.ReasonValuesTooOld], d.slowMonitoredDevices()...)
	reason, all := mostSevere(texts, v1alpha1.ReasonModuleMissing, v1alpha1.ReasonModuleFault,
		v1alpha1.ReasonDeviceExchanged, v1alpha1.ReasonDeviceHalted, v1alpha1.ReasonDeviceLost, v1alpha1.ReasonDeviceUnreadable,
		v1alpha1.ReasonModuleUnknown, v1alpha1.ReasonValuesTooOld, v1alpha1.ReasonModuleOutOfService)
	switch {
	case reason == v1alpha1.ReasonModuleUnknown:
		return metav1.ConditionUnknown, reason, joinSome(all)
	case reason != "":
		return metav1.ConditionFalse, reason, joinSome(all)
	case len(d.modules) == 0:
		return metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "the Unit requires no device"
	case !d.runtimeReports():
		return metav1.ConditionUnknown, v1alpha1.ReasonRuntimeUnreachable, "the runtime does not answer, so no tag has a current value"
	case len(unreliable) > 0:
		message := "all required devices are Online" + d.unreadableTags() + "; " + joinSome(unreliable)
		return metav1.ConditionTrue, v1alpha1.ReasonSubscriptionUnreliable, message
	case slices.ContainsFunc(d.modules, module.measuredByRuntime):
		return metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "a probe is missing, and the runtime reads its devices" + d.unreadableTags()
	case len(d.modules) == 1:
		return metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "the required device is Online" + d.unreadableTags()
	default:
		return metav1.ConditionTrue, v1alpha1.ReasonAsExpected, fmt.Sprintf("all %d required devices are Online%s",
			len(d.modules), d.unreadableTags())
	}
}

// slowMonitoredDevices describes the devices with old values that the Unit does not require. Their IOModules do not show that problem.
func (d *draft) slowMonitoredDevices() []string {
	if !d.runtimeReports() {
		return nil
	}
	var texts []string
	for _, reported := range d.runtime.reported.Modules {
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
func (d *draft) unreadableTags() string {
	var names []string
	for _, m := range d.modules {
		if m.connection.unreadableTags != "" {
			names = append(names, m.connection.unreadableTags)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ", but these tags cannot be read: " + joinSome(names)
}

// healthOf returns the reason why a device is not healthy and a text, or "".
func (d *draft) healthOf(m module) (reason, text string) {
	switch {
	case !m.found:
		return v1alpha1.ReasonModuleMissing, m.describe()
	case d.outOfService(m):
		return v1alpha1.ReasonModuleOutOfService, m.describe() + ", out of service until " +
			time.Unix(m.outOfServiceUntil, 0).UTC().Format(time.RFC3339)
	case m.state == v1alpha1.ModuleFault, m.state == v1alpha1.ModuleOffline:
		return v1alpha1.ReasonModuleFault, m.describe()
	case m.connection.problem == runtimeapi.DeviceExchanged:
		return v1alpha1.ReasonDeviceExchanged, m.connection.describe(m.name)
	case m.connection.halted():
		return v1alpha1.ReasonDeviceHalted, m.connection.describe(m.name)
	case m.connection.lost:
		return v1alpha1.ReasonDeviceLost, m.describeLoss()
	case m.connection.problem.Holds():
		return v1alpha1.ReasonDeviceUnreadable, m.connection.describe(m.name)
	case m.unknown():
		return v1alpha1.ReasonModuleUnknown, m.describe()
	case m.connection.oldTags != "":
		return v1alpha1.ReasonValuesTooOld, m.connection.describeOldTags(m.name)
	default:
		return "", ""
	}
}

// mostSevere returns the first of reasons that has texts, or "", and the texts of all reasons in their order.
func mostSevere(texts map[string][]string, reasons ...string) (first string, all []string) {
	for _, reason := range reasons {
		if first == "" && len(texts[reason]) > 0 {
			first = reason
		}
		all = append(all, texts[reason]...)
	}
	return first, all
}

// problem returns the reason why the runtime is not ready, or "".
func (r runtime) problem(unit *v1alpha1.Unit) (reason, message string) {
	switch {
	case !r.inContact && r.pod == "":
		return v1alpha1.ReasonRuntimeUnreachable, "no runtime of the Unit answers"
	case !r.inContact:
		return v1alpha1.ReasonRuntimeUnreachable, fmt.Sprintf("the runtime %s does not answer", r.pod)
	case !r.reportsOn(unit):
		return v1alpha1.ReasonRuntimeConfigPending, fmt.Sprintf("the runtime %s has not loaded the Unit's configuration yet", r.pod)
	case r.reported.Runtime.ConfigError != "":
		return v1alpha1.ReasonRuntimeConfigRefused, fmt.Sprintf("the runtime %s refuses its configuration: %s",
			r.pod, r.reported.Runtime.ConfigError)
	default:
		return "", ""
	}
}

// setRuntimeConditions sets RuntimeReady and WatchdogFailed.
func (d *draft) setRuntimeConditions() {
	if d.keepsUntilReported(v1alpha1.ConditionRuntimeReady) {
		return
	}
	d.setRuntimeReady()
	d.setWatchdogFailed()
}

func (d *draft) setRuntimeReady() {
	reason, message := d.runtime.problem(d.unit)
	if reason == "" {
		d.setCondition(v1alpha1.ConditionRuntimeReady, metav1.ConditionTrue, v1alpha1.ReasonAsExpected,
			fmt.Sprintf("the runtime %s answers", d.runtime.pod))
		return
	}
	previous, changed := d.setCondition(v1alpha1.ConditionRuntimeReady, metav1.ConditionFalse, reason, message)
	if !changed {
		return
	}
	// Reset the time even if only the reason has changed, because spec.unknownHoldAfter must count from the loss of the runtime.
	meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionRuntimeReady).LastTransitionTime = d.now
	if previous != nil && isa88.Active(d.state()) {
		d.event(corev1.EventTypeWarning, reason, "%s; the Unit is %s", notice.Bounded(message), d.state())
	}
}

// setWatchdogFailed sets or removes the condition WatchdogFailed. A watchdog is a tag that the runtime writes periodically, so that the
// device notices when the runtime is gone. While the runtime is silent, the condition stays as it is.
func (d *draft) setWatchdogFailed() {
	if !d.runtimeReports() {
		return
	}
	var failed []string
	for _, w := range d.runtime.reported.Watchdogs {
		failed = append(failed, fmt.Sprintf("%s/%s of %s (%s)", w.ControlModule, w.Name, w.IOModule, w.Reason))
	}
	if len(failed) == 0 {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionWatchdogFailed)
		return
	}
	message := "devices refuse their watchdog values and may go to their safe state: " + joinSome(failed)
	_, changed := d.setCondition(v1alpha1.ConditionWatchdogFailed, metav1.ConditionTrue, v1alpha1.ReasonWatchdogRefused, message)
	if changed {
		d.event(corev1.EventTypeWarning, v1alpha1.ReasonWatchdogRefused, "%s; the Unit is %s", message, d.state())
	}
}

// setReady sets the condition Ready. It copies the first other condition that keeps the Unit from running. A Unit can run although values
// arrive too slowly or a device is out of service, so these two reasons do not count.
func (d *draft) setReady() {
	if d.unsupervised != "" {
		d.setCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ConditionReconcileFailed, d.unsupervised)
		return
	}
	// The controller unitruntime sets the first two.
	for _, kind := range []string{
		v1alpha1.ConditionReferencesResolved, v1alpha1.ConditionRuntimeDeployed, v1alpha1.ConditionRuntimeReady,
		v1alpha1.ConditionEquipmentHealthy,
	} {
		c := meta.FindStatusCondition(d.status.Conditions, kind)
		if c == nil {
			continue
		}
		unitCanRun := c.Reason == v1alpha1.ReasonModuleOutOfService || c.Reason == v1alpha1.ReasonValuesTooOld
		if c.Status != metav1.ConditionTrue && !unitCanRun {
			d.setCondition(v1alpha1.ConditionReady, c.Status, c.Reason, c.Message)
			return
		}
	}
	// A device can be healthy, and still refuse a START until it is measured.
	for _, blocker := range d.moduleBlockers() {
		if blocker.Reason == v1alpha1.ReasonModuleNotMeasured {
			d.setCondition(v1alpha1.ConditionReady, metav1.ConditionUnknown, blocker.Reason, blocker.Message)
			return
		}
	}
	d.setCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, v1alpha1.ReasonAsExpected,
		"the runtime answers, and every required device is Online or out of service")
}

// checkTimeout sets the condition TransientStateTimeout if a state such as Starting or Holding takes too long. The condition raises an
// alarm, and does not end the state. The limit is transientTimeout, plus the waits that the sequences declare, plus the time to stop if the
// state stops the equipment.
func (d *draft) checkTimeout() {
	state := d.state()
	if d.stateChanged || !isa88.Transient(state) {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionTransientStateTimeout)
	}
	if !isa88.Transient(state) {
		return
	}
	limit := transientTimeout + d.declaredWaits()
	if isa88.Holds(state) {
		limit += plantconfig.LogicOf(&d.unit.Spec).TimeToStop()
	}
	mayStillBegin := d.status.Sequence == nil && !d.runtime.stepsExpired
	if hasStartingSteps(d.unit, state) && mayStillBegin {
		// Poll, so that the desired state forbids the sequence as soon as it is too late to begin it.
		d.recheckIn(confirmationPause)
	}
	if d.stateChanged {
		d.recheckIn(limit)
		return
	}
	alreadySet := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionTransientStateTimeout) != nil
	if alreadySet || !d.elapsed(limit, d.inState, d.status.LastTransitionTime) {
		return
	}
	message := fmt.Sprintf("the Unit has been %s for longer than %s", state, limit)
	if reason, trouble := d.runtime.problem(d.unit); reason != "" {
		message += ": " + trouble
	}
	d.setCondition(v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue, v1alpha1.ReasonStateTooLong, message)
	d.event(corev1.EventTypeWarning, v1alpha1.ReasonStateTooLong, "%s", message)
}
