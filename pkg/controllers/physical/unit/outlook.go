package unit

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Before START or RESTART, the runtime reads all conditions of the Unit again. The result is called the permissive. The status must show
// blockers before any command, so this file predicts the permissive from the outlook: the runtime's summary of its last readings.
// A tag is blind if it has no good value. Names in the results come from the spec, because the runtime may be compromised.

func (d *draft) outlook() runtimeapi.Outlook {
	if !d.runtimeReports() {
		return runtimeapi.Outlook{}
	}
	return d.runtime.reported.Outlook
}

// blindTag returns the first tag of a condition that has no good value, or "".
func (d *draft) blindTag(condition *v1alpha1.TagCondition) string {
	return firstTagIn(condition, d.outlook().BadQualityTags)
}

// firstTagIn returns the first tag of a condition that is in a list, or "".
func firstTagIn(condition *v1alpha1.TagCondition, list []string) string {
	for _, c := range condition.Comparisons() {
		for _, tag := range []string{c.Tag, c.LimitTag()} {
			if slices.Contains(list, tag) {
				return tag
			}
		}
	}
	return ""
}

// blindTagOfInterlock returns a tag of an interlock that has no good value, or "". It prefers the tag that the interlock's trip names,
// because a value that is merely too old can trip an interlock without being blind in the outlook.
func (d *draft) blindTagOfInterlock(interlock *v1alpha1.Interlock) string {
	trips := d.tripped()
	if i := indexOfTrip(trips, interlock.Name); i >= 0 && trips[i].BlindTag != "" {
		return trips[i].BlindTag
	}
	return d.blindTag(&interlock.TagCondition)
}

// blindTagOfCompletion returns the first tag of completeWhen that has no good value, or "".
func (d *draft) blindTagOfCompletion() string {
	if when := d.unit.Spec.CompleteWhen; when != nil {
		return d.blindTag(&when.TagCondition)
	}
	return ""
}

// blindTagOfSteps returns the first tag of an until step that has no good value, or "".
func (d *draft) blindTagOfSteps(name v1alpha1.SequenceName) string {
	for _, step := range d.unit.Spec.Sequences.Steps(name) {
		if step.Until == nil {
			continue
		}
		if tag := d.blindTag(&step.Until.TagCondition); tag != "" {
			return tag
		}
	}
	return ""
}

// supervisedTag returns the first tag of spec.safeWhen (the sensors that confirm a stop) that is in a list, or "". It skips the tags that
// are bypassed or whose device is out of service, because the Unit does not rely on them.
func (d *draft) supervisedTag(list []string) string {
	for _, tag := range d.unit.SafeWhenTags() {
		if !slices.Contains(list, tag) || d.unit.BypassAt(tag, d.now.Time) != nil {
			continue
		}
		if !d.tagOutOfService(tag) {
			return tag
		}
	}
	return ""
}

func (d *draft) tagOutOfService(tag string) bool {
	return d.outOfService(d.moduleNamed(d.tagOf(tag).IOModuleRef.Name))
}

// moduleNamed returns a required IOModule, or the zero value.
func (d *draft) moduleNamed(name string) module {
	if i := slices.IndexFunc(d.modules, func(m module) bool { return m.name == name }); i >= 0 {
		return d.modules[i]
	}
	return module{}
}

// isTrue reports whether the condition of an interlock is true now, and the interlock is not bypassed. The interlock need not have tripped:
// its delay may still run, or it may not apply in the present state.
func (d *draft) isTrue(interlock string) bool {
	return slices.Contains(d.outlook().TrueInterlocks, interlock) && d.inEffect(interlock)
}

// expectedPermissive returns the blockers that the permissive of START or RESTART would add to the tripped interlocks.
func (d *draft) expectedPermissive(manual bool) []v1alpha1.UnitBlocker {
	var all []v1alpha1.UnitBlocker
	add := func(object, message string) {
		all = append(all, v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonPermissiveNotMet, Object: object, Message: message})
	}
	const noValue = " has no good value"
	trips := d.tripped()
	for _, interlock := range d.unit.Spec.Interlocks {
		name := interlock.Name
		blind := d.blindTag(&interlock.TagCondition)
		reading := plantconfig.InterlockReading{BadQuality: blind != "", True: d.isTrue(name)}
		switch {
		case !d.inEffect(name), indexOfTrip(trips, name) >= 0:
		// The interlock is bypassed, or its trip is already a blocker.
		case !plantconfig.RefusesStart(&interlock, reading, manual):
			// The interlock allows the command.
		case reading.BadQuality:
			add(name, "interlock "+name+": "+blind+noValue)
		default:
			add(name, "interlock "+name+": its condition is true")
		}
	}
	if blind := d.blindTagOfCompletion(); blind != "" && !manual {
		add(v1alpha1.ObjectCompleteWhen, "completeWhen: "+blind+noValue)
	}
	if blind := d.supervisedTag(d.outlook().BadQualityTags); blind != "" {
		add("safeWhen", "safeWhen: "+blind+noValue)
	}
	return all
}
