package lint

import (
	"cmp"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file warns about a bound of validRange on the side where something trips. With "above: 80" and "validRange: {high: 100}", a jump to
// 105 is Bad. It then holds the Unit only after the fault time, although 95 would hold it at once.

// boundsOfConditions checks the interlocks and completeWhen. In safeWhen and in steps a bound is welcome: a failed sensor proves nothing.
func (c *check) boundsOfConditions(
	unit *v1alpha1.Unit, tags map[runtimeapi.TagKey]*plantconfig.Tag, channelsOf func(string) plantconfig.Channels,
) {
	warn := func(path *field.Path, name string, upper bool) {
		tag := tags[runtimeapi.ParseTagKey(name)]
		if tag == nil {
			return
		}
		if r, problem := channelsOf(tag.IOModule).Resolve(tag); problem == nil {
			c.warnIfBounded(path, &r, upper, "acts only after faultTime")
		}
	}
	trips := plantconfig.Logic{Interlocks: unit.Spec.Interlocks, CompleteWhen: unit.Spec.CompleteWhen}
	for _, reference := range trips.References() {
		if reference.Condition == nil {
			continue
		}
		comparison := reference.Condition.Comparisons()[0]
		hasLimit := cmp.Or(comparison.Above, comparison.Below) != nil || cmp.Or(comparison.Parameter(), comparison.LimitTag()) != ""
		if hasLimit {
			warn(reference.Parent, comparison.Tag, comparison.IsAbove())
			// A tag that supplies the limit trips the condition by moving the other way.
			warn(reference.Parent, comparison.LimitTag(), !comparison.IsAbove())
		}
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
