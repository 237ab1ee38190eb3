package alarm

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Some conditions in the status of a Unit need an operator, such as RuntimeReady=False. This file turns them into findings.

// conditionRule makes a condition of a Unit an alarm.
type conditionRule struct {
	condition string
	status    metav1.ConditionStatus
	// reason and summary are those of the alarm.
	reason, summary string
}

// conditionRules returns the rules. Two of them raise RuntimeNotReady. RuntimeDeployed comes first so that its message wins: a pod that
// cannot be deployed explains why no runtime responds.
func conditionRules() []conditionRule {
	const is, isNot = metav1.ConditionTrue, metav1.ConditionFalse
	return []conditionRule{
		{v1alpha1.ConditionReconcileFailed, is, isa18.ReasonReconcileFailed, "The server cannot supervise NAME"},
		{v1alpha1.ConditionTransientStateTimeout, is, v1alpha1.ReasonStateTooLong, "NAME takes too long to change its state"},
		{v1alpha1.ConditionRestored, is, v1alpha1.ReasonRestored, "NAME was restored from a backup"},
		{v1alpha1.ConditionWatchdogFailed, is, isa18.ReasonWatchdogFailed, "A device of NAME refuses its watchdog"},
		{v1alpha1.ConditionReferencesResolved, isNot, isa18.ReasonReferencesUnresolved, "NAME uses tags that are missing or invalid"},
		{v1alpha1.ConditionRuntimeDeployed, isNot, isa18.ReasonRuntimeNotReady, "The runtime of NAME is not ready"},
		{v1alpha1.ConditionRuntimeReady, isNot, isa18.ReasonRuntimeNotReady, "The runtime of NAME is not ready"},
		{v1alpha1.ConditionEquipmentHealthy, isNot, v1alpha1.ReasonValuesTooOld, "NAME gets its values too late"},
		{v1alpha1.ConditionPublishing, isNot, isa18.ReasonPublishingFailed, "NAME cannot publish its values"},
	}
}

// appliesTo reports whether the rule raises an alarm in the current state of a Unit. At rest, most faults need no operator at once, and
// status.blockers shows them before the next start.
func (r conditionRule) appliesTo(unit *v1alpha1.Unit) bool {
	switch {
	case inUse(unit):
		return true
	case unit.DeletionTimestamp != nil:
		return false
	case r.reason == isa18.ReasonPublishingFailed:
		return true
	case r.reason == v1alpha1.ReasonRestored:
		c := meta.FindStatusCondition(unit.Status.Conditions, r.condition)
		return c != nil && c.Reason == v1alpha1.ReasonEquipmentRuns
	case unit.Status.MonitorOnly:
		// Such a Unit does its work without being started, so missing or late values matter at rest too.
		return r.reason == isa18.ReasonRuntimeNotReady || r.reason == v1alpha1.ReasonValuesTooOld
	default:
		// Report a missing runtime even at rest, because without it no tag can raise an alarm.
		// Two rules have this reason. At rest, even the rule for RuntimeDeployed applies only while RuntimeReady is False.
		notReady := meta.IsStatusConditionFalse(unit.Status.Conditions, v1alpha1.ConditionRuntimeReady)
		return r.reason == isa18.ReasonRuntimeNotReady && notReady
	}
}

// matches reports whether a condition shows the fault that the rule looks for.
func (r conditionRule) matches(c *metav1.Condition) bool {
	if c.Status != r.status {
		return false
	}
	if r.condition == v1alpha1.ConditionEquipmentHealthy {
		// Only ValuesTooOld counts, which is the reason of both the condition and the alarm. For the other reasons of this condition, the
		// device has its own alarm.
		return c.Reason == r.reason
	}
	// A planned move of the runtime to another pod is not a fault.
	return c.Reason != v1alpha1.ReasonRuntimeMoving
}

func (e *evaluation) addConditions(unit *v1alpha1.Unit) {
	for _, rule := range conditionRules() {
		if !rule.appliesTo(unit) {
			continue
		}
		source := ofUnit(unit, rule.reason)
		c := meta.FindStatusCondition(unit.Status.Conditions, rule.condition)
		if c == nil {
			continue
		}
		if c.Status == metav1.ConditionUnknown {
			e.leaveAsIs(source)
		}
		if rule.matches(c) {
			e.raise(source, e.conditionFinding(unit, rule, c))
		}
	}
}

// conditionFinding returns the finding for a condition that matches its rule. By default, the alarm has the priority Medium, and is raised
// when the fault has lasted for settleDelay.
func (e *evaluation) conditionFinding(unit *v1alpha1.Unit, rule conditionRule, c *metav1.Condition) finding {
	devices, probesAndNodes, undeclared := e.sourcesOfDevices(unit)
	f := finding{
		priority: v1alpha1.AlarmMedium, summary: summarize(title(unit), rule.summary), instruction: instructionFor(c.Reason),
		details: notice.Sentence(c.Message), since: c.LastTransitionTime.Time, wait: settleDelay,
	}
	// Adjust the priority and the delay, and name the alarms that would explain this one, and so suppress it.
	switch rule.reason {
	case isa18.ReasonReconcileFailed:
		f.priority = v1alpha1.AlarmHigh
		f.wait = 0
	case v1alpha1.ReasonRestored:
		f.wait = 0
		// If the restore has held the Unit, the Held alarm already reports it.
		f.causes = []v1alpha1.AlarmSpec{ofUnit(unit, isa18.ReasonHeld)}
		if c.Reason == v1alpha1.ReasonEquipmentRuns {
			f.priority = v1alpha1.AlarmHigh
			f.summary = summarize(title(unit), "Equipment of NAME runs after a restore")
			f.instruction = "No interlock stops it in Idle. Send STOP, or stop it by hand."
		}
	case v1alpha1.ReasonStateTooLong:
		// The delay is dangerous if the equipment is on its way to the safe state.
		if isa88.Holds(stateOf(unit)) {
			f.priority = v1alpha1.AlarmHigh
		}
		f.wait = 0
		f.causes = slices.Concat(devices, undeclared, []v1alpha1.AlarmSpec{
			ofUnit(unit, isa18.ReasonRuntimeNotReady), ofUnit(unit, v1alpha1.ReasonNotSafe), ofUnit(unit, isa18.ReasonReconcileFailed),
		})
	case isa18.ReasonRuntimeNotReady:
		if rule.condition == v1alpha1.ConditionRuntimeReady && awaitsNewPod(unit) {
			f.wait = startGrace
		}
		// An unresponsive runtime is normal while the plant powers up.
		f.mayBeStarting = true
		// If a probe of the Unit's devices is unresponsive too, a node that runs both has probably failed.
		f.causes = slices.Concat(probesAndNodes, undeclared, []v1alpha1.AlarmSpec{ofUnit(unit, isa18.ReasonReferencesUnresolved)})
	case isa18.ReasonReferencesUnresolved:
		f.causes = undeclared
	case v1alpha1.ReasonValuesTooOld:
		f.priority = v1alpha1.AlarmLow
		f.causes = devices
	case isa18.ReasonPublishingFailed:
		f.priority = v1alpha1.AlarmLow
		f.wait = brokerGrace
		f.instruction = "Check the MQTT broker and spec.publish. Queued values are lost if the runtime ends. An upgrade waits for an hour."
		f.causes = []v1alpha1.AlarmSpec{ofUnit(unit, isa18.ReasonRuntimeNotReady)}
	default:
		f.causes = devices
	}
	return f
}

// awaitsNewPod reports whether a Unit at rest has no runtime pod yet, because it is new or its pod has ended.
func awaitsNewPod(unit *v1alpha1.Unit) bool { return !inUse(unit) && unit.Status.RuntimePodUID == "" }

// sourcesOfDevices returns the sources of the devices that a Unit uses, of their probes and nodes, and of the devices without IOModule.
func (e *evaluation) sourcesOfDevices(unit *v1alpha1.Unit) (devices, probesAndNodes, undeclared []v1alpha1.AlarmSpec) {
	for _, name := range e.Index.ModulesOf(work.Key(unit)) {
		if module := e.Modules.Get(e.namespace, name); module != nil {
			devices = append(devices, deviceSource(name))
			probesAndNodes = append(probesAndNodes, probeSource(module))
			probesAndNodes = append(probesAndNodes, nodeSources(module)...)
		} else {
			undeclared = append(undeclared, deviceSource(name))
		}
	}
	return devices, probesAndNodes, undeclared
}

// instructionFor returns what to do for the reason of a Unit's condition.
func instructionFor(reason string) string {
	switch reason {
	case v1alpha1.ReasonSafeValuesSkipped:
		return "Give each output only one tag. Then send a manual RESET, and STOP."
	case v1alpha1.ReasonHoldPlanOutdated:
		return "Check the runtime's version and the last edit of the tags."
	case v1alpha1.ReasonWatchdogRefused:
		return "Correct the watchdog tag."
	case v1alpha1.ReasonStateTooLong:
		return "Check what the equipment waits for."
	case v1alpha1.ReasonRuntimeUnschedulable:
		return "Check the nodes, and the node selector of the Unit."
	case v1alpha1.ReasonRuntimeUnreachable, v1alpha1.ReasonRuntimeReplaced:
		return "Check the node of the runtime."
	case v1alpha1.ReasonRuntimeConfigRefused:
		return "Correct the tags of the Unit."
	case v1alpha1.ReasonReferenceNotFound, v1alpha1.ReasonTagInvalid:
		return "Correct the Unit or its ControlModule."
	case v1alpha1.ReasonConfigTooLarge:
		return "Spread the tags over several Units."
	case v1alpha1.ReasonNameConflict:
		return "Rename or remove the other object."
	case v1alpha1.ReasonValuesTooOld:
		return "Raise the period of tags that no condition or step reads, and spec.probe.period of each IOModule on the line."
	case v1alpha1.ReasonRestored, v1alpha1.ReasonRuntimeUnchecked, v1alpha1.ReasonEquipmentUnchecked:
		return "Check the equipment before you start the Unit."
	default:
		return "Watch the equipment, and call an engineer."
	}
}
