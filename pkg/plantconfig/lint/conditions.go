package lint

import (
	"math"
	"strconv"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file warns about conditions and steps that are valid, but probably wrong, because they do not fit the range or texts of their tag.

// fixOfTag ends the messages that say "correct it, or ...".
const fixOfTag = "the tag's range or scaling"

// valuesOf returns the values that the data type and the ranges of a tag allow. A device can report others, so they only justify warnings.
func valuesOf(channels plantconfig.Channels, r *plantconfig.Resolved) driver.Range {
	values := declaredValues(r)
	if low, high, known := channels.ReadableRange(r); known {
		values = driver.Range{Low: max(values.Low, low), High: min(values.High, high)}
	}
	return values
}

// declaredValues returns the values that the ranges of a tag and its channel allow.
func declaredValues(r *plantconfig.Resolved) driver.Range {
	values := driver.Range{Low: math.Inf(-1), High: math.Inf(1)}
	for _, limit := range r.Limits {
		declared := limit.In(plantconfig.ScalingOf(r.Scaling))
		values = driver.Range{Low: max(values.Low, declared.Low), High: min(values.High, declared.High)}
	}
	return values
}

// reference warns if a condition or step disagrees with its tag: it has a value that the tag does not list, or a limit outside the
// tag's range.
func (c *check) reference(
	reference plantconfig.Reference, config plantconfig.Config, tags map[runtimeapi.TagKey]*plantconfig.Tag,
	channelsOf func(string) plantconfig.Channels,
) {
	tag := tags[reference.Tag]
	r, problem := channelsOf(tag.IOModule).Resolve(tag)
	if problem != nil {
		return
	}
	if reference.Write != nil && tag.Role == v1alpha1.TagRoleCommand {
		c.warnIfNoText(reference.Parent.Child("value"), reference.Write.Value, &r)
	}
	if reference.Condition == nil || config.Logic.CountsThroughWrap(reference, &r) {
		return
	}
	// The first comparison is that of this tag. The others come from the field "and", and have their own Reference.
	comparison := reference.Condition.Comparisons()[0]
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
