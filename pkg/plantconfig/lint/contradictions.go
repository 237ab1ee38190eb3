package lint

import (
	"slices"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file finds conditions of a Unit that are valid one by one, but cannot work together. For example, if a run completes at a
// level above 80, and an interlock trips above 70, then the interlock interrupts every run.

// contradictions compares the conditions of a run with each other. safeWhen shows that the equipment has stopped, completeWhen ends a run,
// and an interlock trips and holds the Unit when it is true. Each condition is a list of comparisons that must all be true.
func (c *check) contradictions(logic plantconfig.Logic) {
	spec := field.NewPath("spec")
	safe := safeComparisons(logic)
	c.warnIfNeverTrue(spec.Child("safeWhen"), safe)
	var complete []v1alpha1.TagComparison
	if logic.CompleteWhen != nil {
		complete = logic.CompleteWhen.Comparisons()
		c.warnIfNeverTrue(spec.Child("completeWhen"), complete)
	}
	// afterStart is what the last step of the start sequence waits for, so it is true when the run begins.
	var afterStart []v1alpha1.TagComparison
	if steps := logic.Sequences.Declared(v1alpha1.SequenceStart); len(steps) > 0 && steps[len(steps)-1].Until != nil {
		afterStart = steps[len(steps)-1].Until.Comparisons()
	}
	if len(safe) > 0 && implies(afterStart, safe) {
		c.warn(spec.Child("safeWhen"), field.OmitValueType{}, "is true at the end of start, so it shows no stop: correct one of them")
	}
	for i, interlock := range logic.Interlocks {
		path := spec.Child("interlocks").Index(i)
		trip := interlock.Comparisons()
		c.warnIfNeverTrue(path, trip)
		switch {
		case interlock.Armed != v1alpha1.ArmedRunning && implies(safe, trip):
			c.warn(path, interlock.Name, `is tripped whenever safeWhen is true, so it refuses START: correct it, or limit it with "and". `+
				`Set "armed: Running" only if the start sequence is safe without it`)
		case implies(complete, trip):
			c.warn(path, interlock.Name, "is tripped whenever completeWhen is true, so it holds each run: correct one of the limits")
		case implies(afterStart, trip):
			c.warn(path, interlock.Name, "is tripped at the end of start, so it holds each run: correct one of the limits")
		}
	}
	c.contradictionsInSteps(logic, safe)
}

// contradictionsInSteps warns about steps that wait for an impossible condition, and about a stop sequence whose last wait contradicts
// safe, the comparisons of safeWhen.
func (c *check) contradictionsInSteps(logic plantconfig.Logic, safe []v1alpha1.TagComparison) {
	spec := field.NewPath("spec")
	for _, name := range v1alpha1.SequenceNames() {
		var last []v1alpha1.TagComparison
		for i, step := range logic.Sequences.Declared(name) {
			if step.Until != nil {
				last = step.Until.Comparisons()
				c.warnIfNeverTrue(spec.Child("sequences", string(name)).Index(i).Child("until"), last)
			}
		}
		// Compare only limits. A step may wait for a listed value, such as Stopping, that only precedes the safe state.
		if name == v1alpha1.SequenceStop && excludes(last, safe, limitsExclude) {
			c.warn(spec.Child("safeWhen"), field.OmitValueType{}, "is false when the last until of stop is true: correct above or below")
		}
	}
}

// safeComparisons returns the comparisons of safeWhen, which must all be true.
func safeComparisons(logic plantconfig.Logic) []v1alpha1.TagComparison {
	return xslices.FlatMap(logic.SafeWhen, func(c v1alpha1.TagCondition) []v1alpha1.TagComparison { return c.Comparisons() })
}

const neverTrueRule = "is never true: two comparisons of one tag exclude each other. Correct a limit or a tag"

// neverTrue returns an error for each interlock that cannot trip, and for a completeWhen that cannot end a run, whatever the parameters
// are. Other impossible conditions only get a warning, because they show as a failed step or stop.
func neverTrue(logic plantconfig.Logic) (errs field.ErrorList) {
	for i, interlock := range logic.Interlocks {
		if impossible(interlock.Comparisons()) {
			errs = append(errs, field.Invalid(field.NewPath("spec", "interlocks").Index(i), interlock.Name,
				neverTrueRule+`. For "or", use two interlocks`))
		}
	}
	if logic.CompleteWhen != nil && impossible(logic.CompleteWhen.Comparisons()) {
		errs = append(errs, field.Invalid(field.NewPath("spec", "completeWhen"), field.OmitValueType{}, neverTrueRule))
	}
	return errs
}

func (c *check) warnIfNeverTrue(path *field.Path, all []v1alpha1.TagComparison) {
	if impossible(all) {
		c.warn(path, field.OmitValueType{}, neverTrueRule)
	}
}

// impossible reports whether two of the comparisons cannot be true together.
func impossible(all []v1alpha1.TagComparison) bool {
	disjoint := func(a, b v1alpha1.TagComparison) bool {
		bothListValues := len(a.In) > 0 && len(b.In) > 0
		return bothListValues && !slices.ContainsFunc(a.In, func(text string) bool { return lists(b, text) })
	}
	return excludes(all, all, limitsExclude) || excludes(all, all, disjoint)
}

// excludes reports whether two lists have comparisons of one tag that are in conflict.
func excludes(some, others []v1alpha1.TagComparison, conflict func(a, b v1alpha1.TagComparison) bool) bool {
	for _, a := range some {
		for _, b := range others {
			if a.Tag != b.Tag {
				continue
			}
			if conflict(a, b) || conflict(b, a) {
				return true
			}
		}
	}
	return false
}

// limitsExclude reports whether no value is both above the limit of a and below the limit of b, as for "above 80" and "below 20".
func limitsExclude(a, b v1alpha1.TagComparison) bool {
	return atLeast(a.Above, b.Below)
}

// atLeast reports whether both limits are set, and a is at least b.
func atLeast(a, b *float64) bool {
	bothSet := a != nil && b != nil
	return bothSet && *a >= *b
}

// implies reports whether the facts guarantee all consequences.
func implies(facts, consequences []v1alpha1.TagComparison) bool {
	for _, consequence := range consequences {
		if !slices.ContainsFunc(facts, func(fact v1alpha1.TagComparison) bool { return guarantees(fact, consequence) }) {
			return false
		}
	}
	return true
}

// guarantees reports whether consequence is true whenever fact is.
func guarantees(fact, consequence v1alpha1.TagComparison) bool {
	if fact.Tag != consequence.Tag {
		return false
	}
	// "above 80" guarantees "above 50", and "below 10" guarantees "below 20".
	if atLeast(fact.Above, consequence.Above) || atLeast(consequence.Below, fact.Below) {
		return true
	}
	// "in [1]" guarantees "in [1, 2]".
	for _, value := range fact.In {
		if !lists(consequence, value) {
			return false
		}
	}
	return len(fact.In) > 0
}

// lists reports whether a value is in the list "in" of a comparison.
func lists(comparison v1alpha1.TagComparison, value string) bool {
	return slices.ContainsFunc(comparison.In, func(text string) bool { return plantconfig.SameValue(text, value) })
}
