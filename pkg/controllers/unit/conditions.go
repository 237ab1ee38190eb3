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
	"github.com/fieldplane/fieldplane/pkg/field/runtime/api"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// The reasons in conditions of a Unit; docs/reference/conditions.md explains them.
const (
	ReasonModulesOnline = "ModulesOnline"
	ReasonNoModules     = "NoModules"
	ReasonModuleFault   = "ModuleFault"
	ReasonModuleOffline = "ModuleOffline"
	ReasonModuleMissing = "ModuleMissing"
	ReasonModuleUnknown = "ModuleUnknown"
	// ReasonModuleOutOfService: all other modules are Online.
	ReasonModuleOutOfService = "ModuleOutOfService"

	ReasonRuntimeInContact     = "RuntimeInContact"
	ReasonRuntimeUnreachable   = "RuntimeUnreachable"
	ReasonRuntimeConfigPending = "RuntimeConfigPending"
	ReasonRuntimeConfigRefused = "RuntimeConfigRefused"

	ReasonDevicesConnected = "DevicesConnected"
	ReasonDevicesLost      = "DevicesLost"

	ReasonHoldValuesTaken       = "HoldValuesTaken"
	ReasonHoldValuesPending     = "HoldValuesPending"
	ReasonHoldValuesUnreachable = "HoldValuesUnreachable"
	ReasonHoldValuesRefused     = "HoldValuesRefused"
	ReasonHoldValuesNotKept     = "HoldValuesNotKept"

	ReasonWatchdogRefused = "WatchdogRefused"

	ReasonStateTooLong = "StateTooLong"

	ReasonReadyToRun = "ReadyToRun"
)

// The reasons of Events on a Unit that are not reasons of conditions; docs/reference/conditions.md explains them.
const (
	ReasonHeldByFault         = "HeldByFault"
	ReasonHeldByMissingModule = "HeldByMissingModule"
	ReasonHeldByUnknown       = "HeldByUnknown"
	ReasonHeldByOperator      = "HeldByOperator"
	ReasonHeldByRuntime       = "HeldByRuntime"
	ReasonHeldByLostDevice    = "HeldByLostDevice"
	ReasonRuntimeLost         = "RuntimeLost"
	ReasonOutputOverwritten   = "OutputOverwritten"
	ReasonHoldCauseAdded      = "HoldCauseAdded"
	ReasonEquipmentRecovered  = "EquipmentRecovered"
	ReasonStateChanged        = "StateChanged"
	ReasonCommandRefused      = "CommandRefused"
	ReasonCommandExpired      = "CommandExpired"
	ReasonAlarmBegan          = "AlarmBegan"
)

// holdReasons returns the reason of the Event for each cause of a hold.
func holdReasons() map[v1alpha1.HoldCause]string {
	return map[v1alpha1.HoldCause]string{
		v1alpha1.HoldCauseIOModuleFault:   ReasonHeldByFault,
		v1alpha1.HoldCauseIOModuleMissing: ReasonHeldByMissingModule,
		v1alpha1.HoldCauseIOModuleUnknown: ReasonHeldByUnknown,
		v1alpha1.HoldCauseOperator:        ReasonHeldByOperator,
		v1alpha1.HoldCauseRuntime:         ReasonHeldByRuntime,
		v1alpha1.HoldCauseDeviceLost:      ReasonHeldByLostDevice,

		v1alpha1.HoldCauseRuntimeLost:       ReasonRuntimeLost,
		v1alpha1.HoldCauseOutputOverwritten: ReasonOutputOverwritten,
	}
}

// setCondition sets a condition. It returns the former one, nil if there was none, and whether status or reason changed.
func (d *draft) setCondition(condition string, status metav1.ConditionStatus, reason, message string) (was *metav1.Condition, changed bool) {
	if before := meta.FindStatusCondition(d.status.Conditions, condition); before != nil {
		copied := *before
		was = &copied
	}
	meta.SetStatusCondition(&d.status.Conditions, metav1.Condition{
		Type: condition, Status: status, Reason: reason, Message: notice.Bounded(message),
		ObservedGeneration: d.unit.Generation, LastTransitionTime: d.now,
	})
	return was, was == nil || was.Status != status || was.Reason != reason
}

// setEquipmentHealthy sets the condition and sends its alarms. The condition shows the states of the modules, whether they hold the Unit or not.
func (d *draft) setEquipmentHealthy() {
	if d.missing {
		return // the next decision reads the store
	}
	status, reason, message := d.equipmentHealth()
	was, changed := d.setCondition(v1alpha1.ConditionEquipmentHealthy, status, reason, message)
	state := d.state()
	held := state == isa88.Holding || state == isa88.Held
	if !changed || d.stateChanged || !isa88.Holdable(state) && state != isa88.Completing && !held {
		return
	}
	switch {
	case status == metav1.ConditionUnknown, status == metav1.ConditionFalse && !held:
		d.event(corev1.EventTypeWarning, reason, "%s; the Unit is %s", message, state)
	case status == metav1.ConditionTrue && was != nil && was.Status != metav1.ConditionTrue:
		d.event(corev1.EventTypeNormal, ReasonEquipmentRecovered, "%s; the Unit stays %s", message, state)
	}
}

func (d *draft) equipmentHealth() (metav1.ConditionStatus, string, string) {
	reasons := [...]string{ReasonModuleMissing, ReasonModuleFault, ReasonModuleOffline, ReasonModuleUnknown, ReasonModuleOutOfService}
	var texts [len(reasons)][]string
	for _, m := range d.modules {
		var kind int
		text := m.describe()
		switch {
		case !m.found:
			kind = 0
		case d.outOfService(m):
			kind = 4
			text += ", out of service until " + time.Unix(m.outOfServiceUntil, 0).UTC().Format(time.RFC3339)
		case m.state == v1alpha1.ModuleFault:
			kind = 1
		case m.state == v1alpha1.ModuleOffline:
			kind = 2
		case m.state == v1alpha1.ModuleUnknown:
			kind = 3
		default:
			continue
		}
		if d.overridden(m) {
			text += ", overridden"
		}
		texts[kind] = append(texts[kind], text)
	}
	var all []string
	reason := ""
	for kind, found := range texts {
		if len(found) > 0 && reason == "" {
			reason = reasons[kind]
		}
		all = append(all, found...)
	}
	switch {
	case reason == ReasonModuleUnknown:
		return metav1.ConditionUnknown, reason, joinSome(all)
	case reason != "":
		return metav1.ConditionFalse, reason, joinSome(all)
	case len(d.modules) == 0:
		return metav1.ConditionTrue, ReasonNoModules, "no ControlModule of the Unit has a tag"
	case len(d.modules) == 1:
		return metav1.ConditionTrue, ReasonModulesOnline, "the required module is Online"
	default:
		return metav1.ConditionTrue, ReasonModulesOnline, fmt.Sprintf("all %d required modules are Online", len(d.modules))
	}
}

// problem returns the reason why the runtime is not ready, or "".
func (r runtime) problem(unit *v1alpha1.Unit) (reason, message string) {
	switch {
	case !r.inContact && r.pod == "":
		return ReasonRuntimeUnreachable, "no runtime of the Unit answers"
	case !r.inContact:
		return ReasonRuntimeUnreachable, fmt.Sprintf("the runtime %s does not answer", r.pod)
	case !r.reportsOn(unit):
		return ReasonRuntimeConfigPending, fmt.Sprintf("the runtime %s has not loaded the Unit's configuration yet", r.pod)
	case r.report.Runtime.ConfigError != "":
		return ReasonRuntimeConfigRefused, fmt.Sprintf("the runtime %s refuses its configuration: %s", r.pod, r.report.Runtime.ConfigError)
	default:
		return "", ""
	}
}

// setRuntimeConditions sets RuntimeReady, WatchdogFailed and RuntimeDevicesConnected. They only alarm; lostDevices holds the Unit.
func (d *draft) setRuntimeConditions() {
	if d.runtime.awaited && meta.IsStatusConditionTrue(d.status.Conditions, v1alpha1.ConditionRuntimeReady) {
		// Keep the condition until the runtime has had time to report to the new controllers.
		d.recheckIn(awaitLimit)
		return
	}
	reason, message := d.runtime.problem(d.unit)
	if reason == "" {
		d.setCondition(v1alpha1.ConditionRuntimeReady, metav1.ConditionTrue, ReasonRuntimeInContact, fmt.Sprintf("the runtime %s answers", d.runtime.pod))
	} else if was, changed := d.setCondition(v1alpha1.ConditionRuntimeReady, metav1.ConditionFalse, reason, message); changed && was != nil && isa88.Active(d.state()) {
		d.event(corev1.EventTypeWarning, reason, "%s; the Unit is %s", notice.Bounded(message), d.state())
	}

	d.setWatchdogFailed()
	if !d.runtime.inContact || !d.runtime.reportsOn(d.unit) {
		d.setCondition(v1alpha1.ConditionRuntimeDevicesConnected, metav1.ConditionUnknown, ReasonRuntimeUnreachable, "the runtime does not answer")
		return
	}
	var lost []string
	for _, m := range d.modules {
		if !m.link.lost || m.state != v1alpha1.ModuleOnline || d.outOfService(m) {
			continue
		}
		text := m.name
		if m.link.reason != "" {
			text += " (" + m.link.reason + ")"
		}
		lost = append(lost, text)
	}
	if len(lost) == 0 {
		d.setCondition(v1alpha1.ConditionRuntimeDevicesConnected, metav1.ConditionTrue, ReasonDevicesConnected, "the runtime reaches every device that is Online")
		return
	}
	message = fmt.Sprintf("the runtime does not reach devices that are Online: %s", joinSome(lost))
	if _, changed := d.setCondition(v1alpha1.ConditionRuntimeDevicesConnected, metav1.ConditionFalse, ReasonDevicesLost, message); changed && isa88.Active(d.state()) {
		d.event(corev1.EventTypeWarning, ReasonDevicesLost, "%s; the Unit is %s", message, d.state())
	}
}

// setWatchdogFailed sets or removes the condition. While the runtime is silent, the condition stays.
func (d *draft) setWatchdogFailed() {
	if !d.runtime.inContact || !d.runtime.reportsOn(d.unit) {
		return
	}
	var failed []string
	for _, w := range d.runtime.report.Watchdogs {
		failed = append(failed, fmt.Sprintf("%s/%s of %s (%s)", w.ControlModule, w.Name, w.IOModule, w.Reason))
	}
	if len(failed) == 0 {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionWatchdogFailed)
		return
	}
	message := "devices refuse their watchdog values and may go to their safe state: " + joinSome(failed)
	if _, changed := d.setCondition(v1alpha1.ConditionWatchdogFailed, metav1.ConditionTrue, ReasonWatchdogRefused, message); changed {
		d.event(corev1.EventTypeWarning, ReasonWatchdogRefused, "%s; the Unit is %s", message, d.state())
	}
}

// writesHoldValues reports whether outputs get their hold values in a state.
func writesHoldValues(state isa88.State) bool {
	switch state {
	case isa88.Holding, isa88.Held, isa88.Stopping, isa88.Stopped, isa88.Aborting, isa88.Aborted:
		return true
	default:
		return false
	}
}

// setHoldValuesWritten sets or removes the condition.
func (d *draft) setHoldValuesWritten() {
	state := d.state()
	if !writesHoldValues(state) {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionHoldValuesWritten)
		return
	}
	report, order := d.runtime.report, orderOf(d.unit, d.runtime)
	// A report that ends a state is also valid for the next one.
	next, _ := isa88.Completed(stateOf(d.unit))
	completed := d.stateChanged && next == state && d.runtime.applied(d.unit)
	if report.Order == nil || report.Order.UID != order.UID || report.Order.Episode != order.Episode || !completed && (d.stateChanged || report.Order.State != state) {
		// There is no report for this state yet. Held keeps the condition of Holding.
		if d.stateChanged && isa88.Transient(state) || meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionHoldValuesWritten) == nil {
			d.setCondition(v1alpha1.ConditionHoldValuesWritten, metav1.ConditionUnknown, ReasonHoldValuesPending, "the runtime has not reported yet")
		}
		return
	}
	var unreachable, refused, notKept []string
	for _, write := range report.Outstanding {
		text := fmt.Sprintf("%s/%s of %s", write.ControlModule, write.Name, write.IOModule)
		switch {
		case write.Unreachable:
			unreachable = append(unreachable, text)
		case write.Reason == api.ReasonNotKept:
			notKept = append(notKept, fmt.Sprintf("%s (%s)", text, write.Message))
		case write.Reason != "":
			refused = append(refused, fmt.Sprintf("%s (%s)", text, write.Reason))
		}
	}
	var was *metav1.Condition
	var changed bool
	switch {
	case len(refused) > 0:
		was, changed = d.setCondition(v1alpha1.ConditionHoldValuesWritten, metav1.ConditionFalse, ReasonHoldValuesRefused, "refused: "+joinSome(slices.Concat(refused, notKept, unreachable)))
	case len(notKept) > 0:
		was, changed = d.setCondition(v1alpha1.ConditionHoldValuesWritten, metav1.ConditionFalse, ReasonHoldValuesNotKept, "the device reports another value than the hold value: "+joinSome(notKept))
	case len(unreachable) > 0:
		was, changed = d.setCondition(v1alpha1.ConditionHoldValuesWritten, metav1.ConditionFalse, ReasonHoldValuesUnreachable, "no path reaches the device. It gets its hold values when it is back: "+joinSome(unreachable))
	case !report.Applied:
		d.setCondition(v1alpha1.ConditionHoldValuesWritten, metav1.ConditionUnknown, ReasonHoldValuesPending, "the runtime is writing them")
		return
	default:
		d.setCondition(v1alpha1.ConditionHoldValuesWritten, metav1.ConditionTrue, ReasonHoldValuesTaken, "every device has its hold values")
		return
	}
	if c := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionHoldValuesWritten); changed && (was == nil || was.Reason != c.Reason) {
		d.event(corev1.EventTypeWarning, c.Reason, "%s; the Unit is %s", c.Message, state)
	}
}

// setReady sets Ready from the first condition that keeps the Unit from running. A device that is out of service does not.
func (d *draft) setReady() {
	if d.unsupervised != "" {
		d.setCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ConditionReconcileFailed, d.unsupervised)
		return
	}
	// The controller unitruntime sets the first one.
	for _, kind := range []string{v1alpha1.ConditionRuntimeDeployed, v1alpha1.ConditionRuntimeReady, v1alpha1.ConditionEquipmentHealthy} {
		if c := meta.FindStatusCondition(d.status.Conditions, kind); c != nil && c.Status != metav1.ConditionTrue && c.Reason != ReasonModuleOutOfService {
			d.setCondition(v1alpha1.ConditionReady, c.Status, c.Reason, c.Message)
			return
		}
	}
	d.setCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, ReasonReadyToRun, "the runtime answers, and every required device is Online or out of service")
}

// checkTimeout sets TransientStateTimeout if a transient state takes too long. It only alarms.
func (d *draft) checkTimeout() {
	state := d.state()
	if d.stateChanged || !isa88.Transient(state) {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionTransientStateTimeout)
	}
	if !isa88.Transient(state) {
		return
	}
	limit := defaultHoldTimeout
	if timeout := d.unit.Spec.HoldTimeout; timeout != nil && timeout.Duration > 0 {
		limit = timeout.Duration
	}
	if d.stateChanged {
		d.recheckIn(limit)
		return
	}
	if meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionTransientStateTimeout) != nil || !d.elapsed(limit, d.inState, d.status.LastTransitionTime) {
		return
	}
	message := fmt.Sprintf("the Unit has been %s for longer than %s", state, limit)
	if reason, trouble := d.runtime.problem(d.unit); reason != "" {
		message += ": " + trouble
	}
	d.setCondition(v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue, ReasonStateTooLong, message)
	d.event(corev1.EventTypeWarning, ReasonStateTooLong, "%s", message)
}
