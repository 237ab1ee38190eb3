package alarm

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// These rules find the alarms in the status of a Unit.

const checkSteps = "The equipment may have missed steps. Check it."

// addUnit adds the alarms that the status of a Unit shows.
func (e *evaluation) addUnit(unit *v1alpha1.Unit) {
	e.addHeld(unit)
	e.addNotSafe(unit)
	e.addSequence(unit)
	e.addAmount(unit)
	e.addBypasses(unit)
	e.addConditions(unit)
}

func ofUnit(unit *v1alpha1.Unit, reason string) v1alpha1.AlarmSpec {
	return sourceOf(isa18.KindUnit, unit.Name, reason)
}

// title returns the name of a Unit in a summary.
func title(unit *v1alpha1.Unit) string { return notice.Sentence(unit.Name) }

func stateOf(unit *v1alpha1.Unit) isa88.State {
	return isa88.State(cmp.Or(unit.Status.State, v1alpha1.UnitIdle))
}

// inUse reports whether a Unit is not at rest.
func inUse(unit *v1alpha1.Unit) bool { return isa88.Active(stateOf(unit)) }

// inRun reports whether a Unit, which may be nil, is in a run. Some alarms have a higher priority then. Resetting does not count, because
// otherwise each RESET would raise their priority, and the operator would have to acknowledge them again.
func inRun(unit *v1alpha1.Unit) bool {
	if unit == nil {
		return false
	}
	return inUse(unit) && stateOf(unit) != isa88.Resetting
}

// addNotSafe adds the one alarm for equipment that should be safe, and is not known to be. Nothing suppresses it.
func (e *evaluation) addNotSafe(unit *v1alpha1.Unit) {
	safe := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionSafeState)
	source := ofUnit(unit, v1alpha1.ReasonNotSafe)
	if safe != nil && slices.ContainsFunc(e.Contacts(work.Key(unit)), recentlyMoved) {
		// Without this off-delay, a value that swings around a limit of safeWhen would begin the alarm many times.
		e.leaveAsIs(source)
	}
	if safe == nil || plantconfig.NotSupervised(safe) {
		// The Unit need not be stopped now, or the condition cannot evaluate some equipment, such as a device that is out of service.
		// Neither is an alarm by itself.
		e.addPendingStops(unit)
		return
	}
	if safe.Status == metav1.ConditionTrue {
		return
	}
	if safe.Reason == v1alpha1.ReasonPending {
		// A stop is under way. If it repeats a stop that has failed, the Alarm must stay until the result is known.
		e.leaveAsIs(source)
		return
	}
	e.raise(source, notSafeFinding(unit, safe))
}

func recentlyMoved(c runtimelink.Contact) bool { return c.InContact && c.Reported.Stop.RecentlyMoved }

// notSafeFinding returns the finding for a condition SafeState that is False or Unknown.
func notSafeFinding(unit *v1alpha1.Unit, safe *metav1.Condition) finding {
	f := finding{
		priority: v1alpha1.AlarmHigh, instruction: instructionIfNotSafe(unit, safe),
		details: notice.Sentence(safe.Message), since: safe.LastTransitionTime.Time,
	}
	summary := "NAME lacks its safe values"
	switch {
	case safe.Status == metav1.ConditionUnknown:
		summary = "NAME is not observed"
		f.wait = settleDelay
		f.mayBeStarting = true
		// If the Alarm already reports a danger such as "has not stopped", keep that text. Losing the runtime has not ended the danger.
		f.keepsSummary = true
	case safe.Reason == v1alpha1.ReasonHoldPlanOutdated:
		// After each edit, the runtime needs a moment to load the new plan.
		summary = "NAME has outdated stop settings"
		f.wait = settleDelay
	case safe.Reason == v1alpha1.ReasonStopFailed:
		summary = "NAME has not stopped"
	case safe.Reason == v1alpha1.ReasonNotReached:
		summary = "NAME may not have stopped"
	}
	f.summary = summarize(title(unit), "NOT SAFE: "+summary)
	return f
}

// instructionIfNotSafe returns the advice of the Unit, unless an engineer must correct the runtime or the tags.
func instructionIfNotSafe(unit *v1alpha1.Unit, safe *metav1.Condition) string {
	switch safe.Reason {
	case v1alpha1.ReasonRuntimeUnreachable, v1alpha1.ReasonSafeValuesSkipped, v1alpha1.ReasonHoldPlanOutdated:
		return plantconfig.MakeSafeLocally + " " + instructionFor(safe.Reason)
	default:
		return cmp.Or(plantconfig.AdvisedSteps(unit), plantconfig.MakeSafeLocally)
	}
}

func (e *evaluation) addSequence(unit *v1alpha1.Unit) {
	if sequence := plantconfig.FailedSequence(unit); sequence != nil {
		e.raise(ofUnit(unit, v1alpha1.ReasonSequenceFailed), finding{
			priority: v1alpha1.AlarmMedium, summary: summarize(title(unit), "The "+string(sequence.Name)+" sequence of NAME has failed"),
			instruction: checkSteps, details: notice.Sentence(sequence.Describe()), since: timeOf(sequence.ChangedAt),
			causes: []v1alpha1.AlarmSpec{ofUnit(unit, isa18.ReasonHeld)},
		})
	}
}

func (e *evaluation) addBypasses(unit *v1alpha1.Unit) {
	priority := v1alpha1.AlarmLow
	if inRun(unit) {
		priority = v1alpha1.AlarmMedium
	}
	for _, i := range unit.Spec.Interlocks {
		if bypass := unit.BypassAt(i.Name, e.now); bypass != nil {
			e.recheckIn(bypass.Until.Sub(e.now))
			source := ofUnit(unit, isa18.ReasonInterlockBypassed)
			source.Interlock = i.Name
			e.raise(source, finding{
				priority: priority, instruction: "Watch the equipment, and end the bypass when the work is done.",
				summary: summarize(title(unit), "The "+i.Name+" interlock of NAME is bypassed", "An interlock of NAME is bypassed"),
				details: fmt.Sprintf("%s is bypassed: %s", i.Name, bypass.Reason),
			})
		}
	}
	var sensors []string
	for _, tag := range plantconfig.BypassedSensors(unit, e.now) {
		e.recheckIn(unit.BypassAt(tag, e.now).Until.Sub(e.now))
		sensors = append(sensors, tag+" is bypassed")
	}
	if len(sensors) > 0 {
		e.raise(ofUnit(unit, isa18.ReasonSafeWhenBypassed), finding{
			priority: priority, instruction: "Check each stop locally, and end the bypass when the sensor works.",
			summary: summarize(title(unit), "A sensor of NAME is bypassed"), details: shortlist.Join(sensors, 3),
		})
	}
}

// addMissingDevices adds the devices without an IOModule, if the Unit is in use or only monitors.
func (e *evaluation) addMissingDevices(unit *v1alpha1.Unit) {
	if !inUse(unit) && !unit.Status.MonitorOnly {
		return
	}
	for _, name := range e.Index.ModulesOf(work.Key(unit)) {
		if e.Modules.Get(e.namespace, name) == nil {
			e.raise(deviceSource(name), finding{
				priority: v1alpha1.AlarmMedium, summary: summarize(name, "The device NAME is not declared"), wait: detectionDelay,
				instruction: "Create the IOModule, or correct the tags.", details: "The Unit " + unit.Name + " uses it.",
			})
		}
	}
}
