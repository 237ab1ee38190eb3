package alarm

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const makeSafe = "Make the equipment safe locally. "

func newUnitObservation(unit *v1alpha1.Unit, now time.Time) *observation {
	o := newObservation(isa18.KindUnit, unit.Name, unit.Spec.Description, now)
	if unit.Status.Run != nil {
		o.runID = unit.Status.Run.ID
	}
	return o
}

// ofUnit observes a Unit without its tags.
func ofUnit(unit *v1alpha1.Unit, contacts []runtimelink.Contact, now time.Time) *observation {
	o := newUnitObservation(unit, now)
	o.addHold(unit)
	o.addSafeState(unit)
	o.addSequence(unit)
	o.addBypasses(unit)
	o.addInterlocks(unit, contacts)
	// The problems of a Unit at rest are its blockers.
	if inUse(unit) {
		o.addConditions(unit)
	}
	return o
}

func inUse(unit *v1alpha1.Unit) bool {
	return isa88.Active(isa88.State(cmp.Or(unit.Status.State, v1alpha1.UnitIdle)))
}

func (o *observation) ofInterlock(reason, interlock string) v1alpha1.AlarmSpec {
	source := o.source(reason)
	source.Interlock = interlock
	return source
}

// addHold adds the alarm of a hold that no user has asked for. It lasts until a user restarts, stops or aborts the Unit.
func (o *observation) addHold(unit *v1alpha1.Unit) {
	hold := unit.Status.Hold
	held := unit.Status.State == v1alpha1.UnitHolding || unit.Status.State == v1alpha1.UnitHeld
	if !held || hold.Cause() == "" || hold.Cause() == v1alpha1.HoldCauseOperator {
		return
	}
	first := hold.Causes[0]
	restart := "RESTART"
	if run := unit.Status.Run; run != nil && run.ManualOnly {
		restart = "a manual RESTART"
	}
	f := finding{
		priority: v1alpha1.AlarmHigh, message: "held: " + first.Message, since: timeOf(hold.StartedAt), identifies: true,
		response: "Remove the cause and check the equipment, then send " + restart + ".", causes: holdingDevices(unit),
	}
	switch {
	case hold.PreviousState == v1alpha1.UnitResetting:
		f.response = "Remove the cause and check the equipment, then send STOP and RESET."
	case first.Cause == v1alpha1.HoldCauseManual:
		f.priority = v1alpha1.AlarmLow
		f.response = "Continue with " + restart + ", or end the run with STOP."
	case first.Cause == v1alpha1.HoldCauseOutput:
		f.response = "Find what has changed the output and check the equipment, then send " + restart + "."
	}
	switch {
	case first.Cause == v1alpha1.HoldCauseInterlock:
		f.causes = append(f.causes, o.ofInterlock(v1alpha1.ReasonInterlockTripped, first.Object))
	case first.Cause == v1alpha1.HoldCauseDevice:
		f.causes = append(f.causes, o.source(isa18.ReasonDeviceProblem))
	case first.Object == v1alpha1.ObjectRuntime:
		f.causes = append(f.causes, o.source(isa18.ReasonRuntimeNotReady))
	}
	o.raise(o.source(isa18.ReasonHeld), f)
}

func holdingDevices(unit *v1alpha1.Unit) []v1alpha1.AlarmSpec {
	var devices []v1alpha1.AlarmSpec
	for _, module := range unit.Status.Hold.Modules() {
		devices = append(devices, notOnline(module))
	}
	return devices
}

func (o *observation) addSafeState(unit *v1alpha1.Unit) {
	safe := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionSafeState)
	if safe == nil || safe.Status == metav1.ConditionTrue || safe.Reason == v1alpha1.ReasonNotSupervised {
		return
	}
	notSafe := o.source(v1alpha1.ReasonNotSafe)
	f := finding{
		priority: v1alpha1.AlarmHigh, message: "NOT SAFE: " + safe.Message, response: makeSafe + responseTo(safe.Reason),
		since: safe.LastTransitionTime.Time,
	}
	switch {
	case safe.Reason == v1alpha1.ReasonPending:
		o.unknown[notSafe] = true
	case safe.Status == metav1.ConditionUnknown:
		o.unknown[notSafe] = true
		f.message = "safe state not confirmed: " + safe.Message
		f.causes = []v1alpha1.AlarmSpec{o.source(isa18.ReasonRuntimeNotReady)}
		o.raiseSettled(o.source(v1alpha1.ReasonSafeStateUnknown), f)
	case safe.Reason == v1alpha1.ReasonHoldPlanOutdated:
		// After each edit, the runtime needs a moment to load the new plan.
		o.raiseSettled(notSafe, f)
	case safe.Reason == v1alpha1.ReasonHoldValuesUnreachable:
		f.causes = holdingDevices(unit)
		o.raise(notSafe, f)
	default:
		o.raise(notSafe, f)
	}
}

// addSequence adds the alarm of a sequence that has not brought the Unit to rest. Other sequences hold the Unit when they fail.
func (o *observation) addSequence(unit *v1alpha1.Unit) {
	if s := unit.Status.Sequence; s != nil && s.Phase == v1alpha1.SequenceFailed && s.Name.EndsWithHoldValues() {
		o.raise(o.source(v1alpha1.ReasonSequenceFailed), finding{
			priority: v1alpha1.AlarmHigh, message: s.Describe(), response: "The equipment may have missed steps. Check it.",
			since: timeOf(s.ChangedAt), causes: holdingDevices(unit),
		})
	}
}

func (o *observation) addBypasses(unit *v1alpha1.Unit) {
	priority := v1alpha1.AlarmLow
	if inUse(unit) {
		priority = v1alpha1.AlarmMedium
	}
	for _, i := range unit.Spec.Interlocks {
		if i.BypassedAt(o.at) {
			o.recheckIn(i.Bypass.Until.Sub(o.at))
			o.raise(o.ofInterlock(isa18.ReasonInterlockBypassed, i.Name), finding{
				priority: priority, response: "Watch the equipment, and end the bypass when the work is done.",
				message: fmt.Sprintf("interlock %s is bypassed until %s: %s", i.Name, i.Bypass.Until.UTC().Format(time.RFC3339),
					i.Bypass.Reason),
			})
		}
	}
}

func (o *observation) addInterlocks(unit *v1alpha1.Unit, contacts []runtimelink.Contact) {
	for _, i := range unit.Spec.Interlocks {
		source := o.ofInterlock(v1alpha1.ReasonInterlockTripped, i.Name)
		isTrip := func(trip v1alpha1.TrippedInterlock) bool { return trip.Name == i.Name }
		// The status lacks a trip until a new runtime has decided the interlock.
		mayBeTripped := func(c runtimelink.Contact) bool {
			undecided := slices.Contains(c.Reported.UndecidedInterlocks, i.Name)
			return c.InContact && (undecided || slices.ContainsFunc(c.Reported.Interlocks, isTrip))
		}
		switch stored := slices.IndexFunc(unit.Status.Interlocks, isTrip); {
		case i.BypassedAt(o.at), !inUse(unit) && !concernsRun(unit, i.Name):
		case stored >= 0:
			trip := unit.Status.Interlocks[stored]
			// A new runtime decides the trip of the previous one again, with a later time.
			isNew := func(c runtimelink.Contact) bool {
				return c.InContact && c.UID == unit.Status.RuntimePodUID && timeOf(trip.TrippedAt).After(startOf(&c).Add(comparingFor))
			}
			o.raise(source, finding{
				priority: v1alpha1.AlarmHigh, message: fmt.Sprintf("interlock %s: %s", i.Name, trip.Message), response: "Remove the cause.",
				since: timeOf(trip.TrippedAt), identifies: slices.ContainsFunc(contacts, isNew), tag: i.Tag,
			})
		case slices.ContainsFunc(contacts, mayBeTripped):
			o.unknown[source] = true
			o.recheckIn(time.Second)
		}
	}
}

// concernsRun reports whether an interlock has held the Unit, or was still tripped when its manual run ended. STOP and ABORT do not
// remove the cause, so its alarm stays until RESET.
func concernsRun(unit *v1alpha1.Unit, interlock string) bool {
	if run := unit.Status.Run; run != nil && run.Manual != nil && slices.Contains(run.Manual.Tolerated, interlock) {
		return true
	}
	return unit.Status.Hold != nil && slices.ContainsFunc(unit.Status.Hold.Causes, func(cause v1alpha1.UnitHoldCause) bool {
		return cause.Cause == v1alpha1.HoldCauseInterlock && cause.Object == interlock
	})
}

// conditionRule makes a condition of a Unit an alarm.
type conditionRule struct {
	condition string
	status    metav1.ConditionStatus
	reason    string
	priority  v1alpha1.AlarmPriority
	// settles is true if the problem often passes. except has the reasons of the condition that are no alarm, or have their own.
	settles bool
	except  []string
	// causes are the reasons of the Unit's alarms that may explain this one.
	causes []string
}

func conditionRules() []conditionRule {
	const (
		is, isNot    = metav1.ConditionTrue, metav1.ConditionFalse
		high, medium = v1alpha1.AlarmHigh, v1alpha1.AlarmMedium
	)
	return []conditionRule{
		{condition: v1alpha1.ConditionTransientStateTimeout, status: is, reason: v1alpha1.ReasonStateTooLong, priority: high,
			causes: []string{isa18.ReasonRuntimeNotReady, v1alpha1.ReasonNotSafe}},
		{condition: v1alpha1.ConditionReconcileFailed, status: is, reason: isa18.ReasonReconcileFailed, priority: high},
		{condition: v1alpha1.ConditionRestored, status: is, reason: v1alpha1.ReasonRestored, priority: medium},
		{condition: v1alpha1.ConditionWatchdogFailed, status: is, reason: isa18.ReasonWatchdogFailed, priority: medium},
		{condition: v1alpha1.ConditionReferencesResolved, status: isNot, reason: isa18.ReasonReferencesUnresolved, priority: medium,
			settles: true},
		{condition: v1alpha1.ConditionRuntimeDeployed, status: isNot, reason: isa18.ReasonRuntimeNotDeployed, priority: medium,
			settles: true, except: []string{v1alpha1.ReasonRuntimeMoving}},
		{condition: v1alpha1.ConditionRuntimeReady, status: isNot, reason: isa18.ReasonRuntimeNotReady, priority: medium,
			settles: true, causes: []string{isa18.ReasonRuntimeNotDeployed}},
		{condition: v1alpha1.ConditionEquipmentHealthy, status: isNot, reason: isa18.ReasonDeviceProblem, priority: medium,
			settles: true, except: []string{v1alpha1.ReasonModuleFault, v1alpha1.ReasonModuleOffline, v1alpha1.ReasonModuleOutOfService}},
	}
}

func (o *observation) addConditions(unit *v1alpha1.Unit) {
	for _, rule := range conditionRules() {
		source := o.source(rule.reason)
		found := meta.FindStatusCondition(unit.Status.Conditions, rule.condition)
		if found != nil && found.Status == metav1.ConditionUnknown {
			o.unknown[source] = true
		}
		if found == nil || found.Status != rule.status || slices.Contains(rule.except, found.Reason) {
			continue
		}
		f := finding{
			priority: rule.priority, message: found.Message, response: responseTo(found.Reason), since: found.LastTransitionTime.Time,
		}
		for _, reason := range rule.causes {
			f.causes = append(f.causes, o.source(reason))
		}
		if rule.settles {
			o.raiseSettled(source, f)
		} else {
			o.raise(source, f)
		}
	}
}

// responseTo returns what to do for the reason of a Unit's condition.
func responseTo(reason string) string {
	switch reason {
	case v1alpha1.ReasonStopFailed:
		return "Find out why it did not stop, then send CLEAR."
	case v1alpha1.ReasonNotReached:
		return "Find out why it does not stop, then repeat the command."
	case v1alpha1.ReasonHoldValuesUnreachable:
		return "Repair the connection to the device."
	case v1alpha1.ReasonHoldValuesRefused:
		return "Correct the tag or the device."
	case v1alpha1.ReasonHoldValuesNotKept:
		return "Find what changes the output, then repeat the command."
	case v1alpha1.ReasonHoldValuesSkipped:
		return "Give each output only one tag."
	case v1alpha1.ReasonHoldPlanOutdated:
		return "Check the runtime's version and the last edit of the tags."
	case v1alpha1.ReasonWatchdogRefused:
		return "Correct the watchdog tag."
	case v1alpha1.ReasonStateTooLong:
		return "Check what the equipment waits for."
	case v1alpha1.ReasonRuntimeUnschedulable:
		return "Check the nodes, and the node selector of the Unit."
	case v1alpha1.ReasonRuntimeNodeLost, v1alpha1.ReasonRuntimeUnreachable, v1alpha1.ReasonRuntimeReplaced:
		return "Check the node of the runtime."
	case v1alpha1.ReasonRuntimeConfigRefused:
		return "Correct the tags of the Unit."
	case v1alpha1.ReasonTagNotFound, v1alpha1.ReasonTagInvalid:
		return "Correct the Unit or its ControlModule."
	case v1alpha1.ReasonConfigTooLarge:
		return "Spread the tags over several Units."
	case v1alpha1.ReasonRuntimeNameTaken:
		return "Rename or remove the other object."
	case v1alpha1.ReasonModuleMissing:
		return "Create the IOModule, or correct the tags."
	case v1alpha1.ReasonDeviceLost:
		return "Check the network between the runtime's node and the device."
	case v1alpha1.ReasonDeviceHalted:
		return "Clear the fault of the device, or start its program."
	case v1alpha1.ReasonDeviceUnreadable:
		return "Check the device and the addresses of its tags."
	case v1alpha1.ReasonDeviceExchanged:
		return "Connect the right device, or accept the new one in its IOModule."
	case v1alpha1.ReasonValuesTooOld:
		return "Read fewer tags from the device, or give them a longer period."
	case v1alpha1.ReasonFromSnapshot:
		return "Check the equipment before you start the Unit."
	default:
		return "Watch the equipment, and call an engineer."
	}
}
