package lint

import (
	"cmp"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file warns about a bound of validRange on the side where something trips. With "above: 80" and "validRange: {high: 100}", a jump to
// 105 is Bad. It then holds the Unit only after the fault time, although 95 would hold it at once. It also warns about a bound that
// no reading can pass.

// boundsOfConditions checks the interlocks, completeWhen and safeWhen. In steps, and on the safe side of safeWhen, a bound is welcome: a
// failed sensor proves nothing.
func (c *check) boundsOfConditions(
	unit *v1alpha1.Unit, tags map[runtimeapi.TagKey]*plantconfig.Tag, channelsOf func(string) plantconfig.Channels,
) {
	warn := func(path *field.Path, name string, upper bool, effect string) {
		tag := tags[runtimeapi.ParseTagKey(name)]
		if tag == nil {
			return
		}
		if r, problem := channelsOf(tag.IOModule).Resolve(tag); problem == nil {
			c.warnIfBounded(path, &r, upper, effect)
		}
	}
	// mattersIf is the result of a condition that a Bad reading must not hide.
	checkLogic := func(logic plantconfig.Logic, mattersIf bool, effect string) {
		for _, reference := range logic.References() {
			if reference.Condition == nil {
				continue
			}
			comparison := reference.Condition.Comparisons()[0]
			hasLimit := cmp.Or(comparison.Above, comparison.Below) != nil || cmp.Or(comparison.Parameter(), comparison.LimitTag()) != ""
			if hasLimit {
				upper := comparison.IsAbove() == mattersIf
				warn(reference.Parent, comparison.Tag, upper, effect)
				// A tag that supplies the limit has the same effect by moving the other way.
				warn(reference.Parent, comparison.LimitTag(), !upper, effect)
			}
		}
	}
	checkLogic(plantconfig.Logic{Interlocks: unit.Spec.Interlocks, CompleteWhen: unit.Spec.CompleteWhen}, true, "acts only after faultTime")
	checkLogic(plantconfig.Logic{SafeWhen: unit.Spec.SafeWhen}, false, "cannot show that a stop has failed")
}

// unreachableBounds warns about a bound that excludes no value of the tag's data type and scaling.
func (c *check) unreachableBounds(path *field.Path, channels plantconfig.Channels, r *plantconfig.Resolved) {
	if r.ValidRange == nil {
		return
	}
	const text = "detects no failed sensor, because the tag cannot read %s %v: correct or remove it, or correct the dataType or scaling"
	low, high, known := channels.ReadableRange(r)
	if bound := r.ValidRange.Low; known && bound != nil && *bound <= low {
		c.warn(path.Child("low"), *bound, text, "below", low)
	}
	if bound := r.ValidRange.High; known && bound != nil && *bound >= high {
		c.warn(path.Child("high"), *bound, text, "above", high)
	}
}

// boundsOfAlarm checks low and high. The limits lowLow and highHigh exist only together with these.
func (c *check) boundsOfAlarm(path *field.Path, alarm *v1alpha1.TagAlarm, r *plantconfig.Resolved) {
	const lower, upper = false, true
	const effect = "does not raise this alarm"
	if alarm.Low != nil {
		c.warnIfBounded(path.Child("low"), r, lower, effect)
	}
	if alarm.High != nil {
		c.warnIfBounded(path.Child("high"), r, upper, effect)
	}
}

func (c *check) warnIfBounded(path *field.Path, r *plantconfig.Resolved, upper bool, effect string) {
	const text = "is Bad %s %v, and then %s: remove validRange.%s from the tag or its channel"
	switch valid := r.ValidRange; {
	case valid == nil:
	case upper && valid.High != nil:
		c.warn(path, r.Name, text, "above", *valid.High, effect, "high")
	case !upper && valid.Low != nil:
		c.warn(path, r.Name, text, "below", *valid.Low, effect, "low")
	}
}
