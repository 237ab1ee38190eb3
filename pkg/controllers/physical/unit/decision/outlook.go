package decision

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The status must show blockers before any command, so this file predicts the permissive from the outlook.
// Names in the results come from the spec, because the runtime may be compromised.

func (b *statusBuilder) outlook() runtimeapi.Outlook {
	if !b.runtimeReports() {
		return runtimeapi.Outlook{}
	}
	return b.Runtime.Reported.Outlook
}

// badQualityTag returns the first tag of a condition that has no good value, or "".
func (b *statusBuilder) badQualityTag(condition *v1alpha1.TagCondition) string {
	return firstTagIn(condition, b.outlook().BadQualityTags)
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

// badTagOfInterlock returns a tag of an interlock that has no good value, or "". It prefers the tag that the interlock's trip names,
// because a value that is merely too old can trip an interlock without having bad quality in the outlook.
func (b *statusBuilder) badTagOfInterlock(interlock *v1alpha1.Interlock) string {
	trips := b.tripped()
	if i := indexOfTrip(trips, interlock.Name); i >= 0 && trips[i].BadQualityTag != "" {
		return trips[i].BadQualityTag
	}
	return b.badQualityTag(&interlock.TagCondition)
}

// badTagOfCompletion returns the first tag of completeWhen that has no good value, or "".
func (b *statusBuilder) badTagOfCompletion() string {
	if when := b.Unit.Spec.CompleteWhen; when != nil {
		return b.badQualityTag(&when.TagCondition)
	}
	return ""
}

// badTagOfSteps returns the first tag of an until step that has no good value, or "".
func (b *statusBuilder) badTagOfSteps(name v1alpha1.SequenceName) string {
	for _, step := range b.Unit.Spec.Sequences.Steps(name) {
		if step.Until == nil {
			continue
		}
		if tag := b.badQualityTag(&step.Until.TagCondition); tag != "" {
			return tag
		}
	}
	return ""
}

// supervisedTag returns the first tag of spec.safeWhen (the sensors that confirm a stop) that is in a list, or "". It skips the tags that
// are bypassed or whose device is out of service, because the Unit does not rely on them.
func (b *statusBuilder) supervisedTag(list []string) string {
	for _, tag := range b.Unit.SafeWhenTags() {
		if !slices.Contains(list, tag) || b.Unit.BypassAt(tag, b.Now.Time) != nil {
			continue
		}
		if !b.tagOutOfService(tag) {
			return tag
		}
	}
	return ""
}

func (b *statusBuilder) tagOutOfService(tag string) bool {
	return b.outOfService(b.moduleNamed(b.TagOf(tag).IOModuleRef.Name))
}

// moduleNamed returns a required IOModule, or the zero value.
func (b *statusBuilder) moduleNamed(name string) Module {
	if i := slices.IndexFunc(b.Modules, func(m Module) bool { return m.Name == name }); i >= 0 {
		return b.Modules[i]
	}
	return Module{}
}

// isTrue reports whether the condition of an interlock is true now, and the interlock is not bypassed. The interlock need not have tripped:
// its delay may still run, or it may not apply in the current state.
func (b *statusBuilder) isTrue(interlock string) bool {
	return slices.Contains(b.outlook().TrueInterlocks, interlock) && b.inEffect(interlock)
}

// expectedPermissive returns the blockers that the permissive of START or RESTART would add to the tripped interlocks.
func (b *statusBuilder) expectedPermissive(manual bool) []v1alpha1.UnitBlocker {
	var all []v1alpha1.UnitBlocker
	add := func(object, message string) {
		all = append(all, v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonPermissiveNotMet, Object: object, Message: message})
	}
	const noValue = " has no good value"
	trips := b.tripped()
	for _, interlock := range b.Unit.Spec.Interlocks {
		name := interlock.Name
		badQuality := b.badQualityTag(&interlock.TagCondition)
		reading := plantconfig.InterlockReading{BadQuality: badQuality != "", True: b.isTrue(name)}
		switch {
		case !b.inEffect(name), indexOfTrip(trips, name) >= 0:
		// The interlock is bypassed, or its trip is already a blocker.
		case !plantconfig.RefusesStart(&interlock, reading, manual):
			// The interlock allows the command.
		case reading.BadQuality:
			add(name, "interlock "+name+": "+badQuality+noValue)
		default:
			add(name, "interlock "+name+": its condition is true")
		}
	}
	if badQuality := b.badTagOfCompletion(); badQuality != "" && !manual {
		add(v1alpha1.ObjectCompleteWhen, "completeWhen: "+badQuality+noValue)
	}
	if badQuality := b.supervisedTag(b.outlook().BadQualityTags); badQuality != "" {
		add("safeWhen", "safeWhen: "+badQuality+noValue)
	}
	return all
}
