package lint

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file warns about conditions and steps that are valid, but probably wrong: they do not fit the unit or range of their tag, or they
// contradict each other.

// fixOfTag ends the messages that say "correct it, or ...".
const fixOfTag = "the tag's range or scaling"

// valuesOf returns the values that the data type and the ranges of a tag allow. A device can report others, so they only justify warnings.
func valuesOf(channels plantconfig.Channels, r *plantconfig.Resolved) driver.Range {
	values := driver.Range{Low: math.Inf(-1), High: math.Inf(1)}
	if low, high, known := channels.ReadableRange(r); known {
		values = driver.Range{Low: low, High: high}
	}
	for _, limit := range r.Limits {
		declared := limit.In(plantconfig.ScalingOf(r.Scaling))
		values = driver.Range{Low: max(values.Low, declared.Low), High: min(values.High, declared.High)}
	}
	return values
}

// reference warns if a condition or step disagrees with its tag: it has another engineering unit, a value that the tag does not list, or a
// limit outside the tag's range.
func (c *check) reference(
	reference plantconfig.Reference, config plantconfig.Config, tags map[runtimeapi.TagKey]*plantconfig.Tag,
	channelsOf func(string) plantconfig.Channels,
) {
	tag := tags[reference.Tag]
	r, problem := channelsOf(tag.IOModule).Resolve(tag)
	if problem != nil {
		return
	}
	warnIfUnitDiffers := func(member, name, unit string) {
		bothHaveUnits := unit != "" && r.EngineeringUnit != ""
		if bothHaveUnits && !strings.EqualFold(unit, r.EngineeringUnit) {
			c.warn(reference.Parent.Child(member), name, "is in %q, but tag %s is in %q, and nothing converts it: use one engineeringUnit",
				unit, tag.Path(), r.EngineeringUnit)
		}
	}
	unitOf := map[string]string{}
	for _, parameter := range config.Logic.Parameters {
		unitOf[parameter.Name] = parameter.EngineeringUnit
	}
	if reference.Write != nil {
		warnIfUnitDiffers("valueParameter", reference.Write.ValueParameter, unitOf[reference.Write.ValueParameter])
		if tag.Role == v1alpha1.TagRoleCommand {
			c.warnIfNoText(reference.Parent.Child("value"), reference.Write.Value, &r)
		}
	}
	if reference.Condition == nil {
		return
	}
	// The first comparison is that of this tag. The others come from the field "and", and have their own Reference.
	comparison := reference.Condition.Comparisons()[0]
	side := plantconfig.SideOf(comparison)
	warnIfUnitDiffers(side+"Parameter", comparison.Parameter(), unitOf[comparison.Parameter()])
	if limit := tags[runtimeapi.ParseTagKey(comparison.LimitTag())]; limit != nil {
		resolved, _ := channelsOf(limit.IOModule).Resolve(limit)
		warnIfUnitDiffers(side+"Tag", limit.Path(), resolved.EngineeringUnit)
	}

	values := valuesOf(channelsOf(tag.IOModule), &r)
	c.warnAboutListedValues(reference.Parent.Child("in"), comparison.In, &r, values)
	member, limits := config.Logic.LimitsOf(comparison)
	if err := config.Logic.CheckRange(reference, &r); err != nil {
		c.warn(reference.Parent.Child(member), err.BadValue, "%s", err.Detail)
		return
	}
	for _, limit := range limits {
		if outcome := plantconfig.ConstantOutcome(comparison, limit, values); outcome != "" {
			c.warn(reference.Parent.Child(member), limit, "is %s true while tag %s is in its range, %s: correct the limit, or %s",
				outcome, tag.Path(), values, fixOfTag)
			break
		}
	}
}

// warnAboutListedValues warns about values in the list "in" of a condition or alarm that are outside the tag's range, or have no text.
func (c *check) warnAboutListedValues(path *field.Path, in []string, r *plantconfig.Resolved, values driver.Range) {
	for i, text := range in {
		if values.Excludes(text) {
			c.warn(path.Index(i), text, "is outside the values of the tag, %s: correct it, or %s", values, fixOfTag)
		} else {
			c.warnIfNoText(path.Index(i), text, r)
		}
	}
}

// warnIfNoText warns about a number that is missing from the texts of a tag, such as 3 for {0: Off, 1: On}. It skips a tag with a single
// text, because that text marks one special value and does not list all values.
func (c *check) warnIfNoText(path *field.Path, value string, r *plantconfig.Resolved) {
	number, err := strconv.ParseInt(value, 10, 64)
	enumerated := err == nil && len(r.Texts) > 1
	if enumerated && r.Texts[strconv.FormatInt(number, 10)] == "" {
		c.warn(path, value, "is not among the texts of the tag: correct it, or add a text for it")
	}
}

// contradictions compares the conditions of a run with each other. safeWhen shows that the equipment has stopped, completeWhen ends a run,
// and an interlock trips and holds the Unit when it is true. Each condition is a list of comparisons that must all be true.
func (c *check) contradictions(logic plantconfig.Logic) {
	spec := field.NewPath("spec")
	var safe []v1alpha1.TagComparison
	for i := range logic.SafeWhen {
		safe = append(safe, logic.SafeWhen[i].Comparisons()...)
	}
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
			c.warn(path, interlock.Name, `is tripped whenever safeWhen is true, so it refuses START: set "armed: Running", or correct it`)
		case implies(complete, trip):
			c.warn(path, interlock.Name, "is tripped whenever completeWhen is true, so it holds each run: correct one of the limits")
		case implies(afterStart, trip):
			c.warn(path, interlock.Name, "is tripped at the end of start, so it holds each run: correct one of the limits")
		}
	}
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

// warnIfNeverTrue warns if two comparisons cannot be true together.
func (c *check) warnIfNeverTrue(path *field.Path, all []v1alpha1.TagComparison) {
	disjoint := func(a, b v1alpha1.TagComparison) bool {
		bothListValues := len(a.In) > 0 && len(b.In) > 0
		return bothListValues && !slices.ContainsFunc(a.In, func(text string) bool { return lists(b, text) })
	}
	if excludes(all, all, limitsExclude) || excludes(all, all, disjoint) {
		c.warn(path, field.OmitValueType{}, "is never true: two comparisons of one tag exclude each other. Correct a limit or a tag")
	}
}

// excludes reports whether two lists have comparisons of one tag that are in conflict.
func excludes(some, others []v1alpha1.TagComparison, conflict func(a, b v1alpha1.TagComparison) bool) bool {
	return slices.ContainsFunc(some, func(a v1alpha1.TagComparison) bool {
		return slices.ContainsFunc(others, func(b v1alpha1.TagComparison) bool {
			if a.Tag != b.Tag {
				return false
			}
			return conflict(a, b) || conflict(b, a)
		})
	})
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

// implies reports whether the facts guarantee all consequences. For one tag, "above 80" implies "above 50", "below 10" implies "below 20",
// and "in [1]" implies "in [1, 2]".
func implies(facts, consequences []v1alpha1.TagComparison) bool {
	for _, b := range consequences {
		follows := func(a v1alpha1.TagComparison) bool {
			stricterLimit := atLeast(a.Above, b.Above) || atLeast(b.Below, a.Below)
			hasOtherValue := slices.ContainsFunc(a.In, func(text string) bool { return !lists(b, text) })
			subset := len(a.In) > 0 && !hasOtherValue
			narrower := stricterLimit || subset
			return a.Tag == b.Tag && narrower
		}
		if !slices.ContainsFunc(facts, follows) {
			return false
		}
	}
	return true
}

// lists reports whether a value is in the list "in" of a comparison.
func lists(comparison v1alpha1.TagComparison, value string) bool {
	return slices.ContainsFunc(comparison.In, func(text string) bool { return plantconfig.SameValue(text, value) })
}
