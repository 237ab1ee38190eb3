package decision

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The condition SafeState shows whether the equipment of a held or stopped Unit has really stopped: the outputs have their safe values,
// and the sensors of spec.safeWhen confirm the stop.

// setSafeState sets the condition to what the runtime observes now, while the Unit is in a stopping or stopped state (isa88.Holds) or has a
// latched failed stop. Otherwise it removes the condition.
func (b *statusBuilder) setSafeState() {
	if !isa88.Holds(b.state()) && !b.status.FailedStop.Latched() {
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionSafeState)
		b.status.UnsafeTags = nil
		return
	}
	if b.Runtime.awaited && b.storedSafeStateApplies() {
		// The controllers have just started, so keep the condition until the runtime has had time to report.
		b.recheckIn(failover.StartGrace)
		return
	}
	status, reason, message := b.safeState()
	b.status.UnsafeTags = nil
	if status == metav1.ConditionFalse {
		b.status.UnsafeTags = b.reportedTags(b.Runtime.Reported.UnsafeTags)
	}
	_, changed := b.setCondition(v1alpha1.ConditionSafeState, status, reason, message)
	if changed && status == metav1.ConditionFalse {
		b.event(corev1.EventTypeWarning, reason, "%s; the Unit is %s", message, b.state())
	}
}

// reportedTags returns a list of tags from the runtime in a form that a status can store. It returns nil if the report is outdated.
func (b *statusBuilder) reportedTags(reported []string) (tags []string) {
	const maxTags = 64
	for _, tag := range reported {
		if b.runtimeReports() && len(tags) < maxTags && !slices.Contains(tags, tag) {
			tags = append(tags, notice.Printable(tag, maxReportedName))
		}
	}
	return tags
}

// storedSafeStateApplies reports whether the status has a condition SafeState that is about the present hold.
// b.Unit.Status is the stored status, and b.status includes the command that this decision has executed.
func (b *statusBuilder) storedSafeStateApplies() bool {
	if b.stateChanged || b.status.FailedStop.Latched() {
		return false
	}
	sameCommand := lastStopCommand(&b.status).ID == lastStopCommand(&b.Unit.Status).ID
	return sameCommand && meta.FindStatusCondition(b.status.Conditions, v1alpha1.ConditionSafeState) != nil
}

// safeState returns the content of the condition. The first case that applies decides.
func (b *statusBuilder) safeState() (status metav1.ConditionStatus, reason, message string) {
	switch {
	case b.status.FailedStop.Latched():
		effect := "The Unit stays not safe"
		if b.Runtime.Reported.Stop.Paused {
			effect = "The watchdogs stay stopped"
		}
		return metav1.ConditionFalse, v1alpha1.ReasonStopFailed, b.describeLatch() + ". " + effect + " until CLEAR"
	case !b.Runtime.InContact:
		return metav1.ConditionUnknown, v1alpha1.ReasonRuntimeUnreachable, "the runtime does not respond, so the equipment is not observed"
	case !b.reportsOnStop() || b.awaitsClear():
		// The report is from before the current stop or the last CLEAR, so it proves nothing.
		return metav1.ConditionUnknown, v1alpha1.ReasonPending, "the runtime has not reported yet"
	default:
		return b.safeStateFromReport()
	}
}

// safeStateFromReport returns the content of the condition for a report about the current stop. The first case that applies decides.
func (b *statusBuilder) safeStateFromReport() (status metav1.ConditionStatus, reason, message string) {
	reported := &b.Runtime.Reported
	outstanding := outstandingByReason(reported)
	equipment := ptr.Deref(reported.Equipment, runtimeapi.Equipment{})
	equipment.Message = notice.Printable(equipment.Message, notice.Max)
	bypassed := plantconfig.BypassedSensors(b.Unit, b.Now.Time)
	switch observed := reported.SafeState(); {
	case b.sequenceKeepsSafeStatePending(observed):
		return metav1.ConditionUnknown, v1alpha1.ReasonPending, "the runtime executes the sequence"
	case observed == metav1.ConditionFalse && b.failureIsConclusive(outstanding, equipment):
		reason, message = describeNotSafe(outstanding, equipment)
		return metav1.ConditionFalse, reason, message
	case !reported.Applied || reported.BeforeSafeValues:
		// The runtime has not finished the stop, or has not even begun to write the safe values.
		return metav1.ConditionUnknown, v1alpha1.ReasonPending, cmp.Or(equipment.Message, "the runtime is stopping the equipment")
	case reported.HoldPlan != b.HoldPlan:
		// The runtime has finished, but after an edit it may have written the wrong values or missed an output.
		_, problem := b.planProblem()
		return metav1.ConditionFalse, v1alpha1.ReasonHoldPlanOutdated,
			"the runtime holds with a previous configuration: " + cmp.Or(problem, "it is loading the new one")
	case len(bypassed) > 0 && reported.AtGoal():
		return metav1.ConditionUnknown, v1alpha1.ReasonBypassed, "the safe state cannot be confirmed: " +
			cmp.Or(equipment.Message, joinSome(bypassed)+" is bypassed")
	case observed != metav1.ConditionTrue:
		// The runtime has finished, but cannot confirm the stop of some equipment.
		return metav1.ConditionUnknown, v1alpha1.ReasonNotSupervised, describeNotSupervised(outstanding, equipment, reported.AtGoal())
	}
	reason, message = describeSafe(reported, len(b.Unit.Spec.SafeWhen) > 0)
	for _, m := range b.Modules {
		if b.outOfService(m) {
			message += fmt.Sprintf("; %s is out of service and not supervised", m.Name)
		}
	}
	return metav1.ConditionTrue, reason, message
}

// failureIsConclusive reports whether the runtime's result "not safe" is complete enough for the status. outstanding describes the
// outstanding outputs by reason.
func (b *statusBuilder) failureIsConclusive(outstanding map[string][]string, equipment runtimeapi.Equipment) bool {
	if equipment.State == runtimeapi.EquipmentNotSafe {
		return true // A sensor shows unsafe equipment.
	}
	// Wait until the runtime has tried each output once, so that the first result names all failures.
	stillTrying := len(outstanding[v1alpha1.ReasonPending]) > 0 && isa88.Transient(b.state())
	return !stillTrying
}

// reportsOnStop reports whether the runtime's report is about the current stop, and not about an earlier stop. Each report echoes the
// desired state that the runtime works on. That state must lead to the same final state (Holding and Held count as equal), and have the
// same episode and the same last command.
func (b *statusBuilder) reportsOnStop() bool {
	desired := b.Runtime.Reported.Desired
	if desired == nil || desired.UID != string(b.Unit.UID) {
		return false
	}
	wanted := isa88.HoldOf(b.state())
	if isa88.HoldOf(desired.State) != wanted {
		return false
	}
	hasEpisode := wanted == isa88.Held && b.status.Hold != nil
	if hasEpisode && desired.Episode != b.status.Hold.Episode {
		return false
	}
	// A stop that no user has commanded, such as a hold after a fault, has no command to compare.
	command := lastStopCommand(&b.status).ID
	return command == "" || desired.Command == command
}

// lastStopCommand returns the last executed command if it is HOLD, STOP, ABORT or CLEAR, and otherwise an empty one.
func lastStopCommand(status *v1alpha1.UnitStatus) v1alpha1.UnitCommandRecord {
	var none v1alpha1.UnitCommandRecord
	if status.LastCommand == nil {
		return none
	}
	newestFirst := append([]v1alpha1.UnitCommandRecord{*status.LastCommand}, status.RecentCommands...)
	for _, c := range newestFirst {
		switch {
		case c.Outcome != v1alpha1.CommandDone:
			continue
		case c.Command.Stops(), c.Command == v1alpha1.CommandClear:
			return c
		default:
			return none
		}
	}
	return none
}
