package lint

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file warns about a bound of validRange on the side where an interlock trips. With "above: 80" and "validRange: {high: 100}", a jump
// to 105 is Bad. It then holds the Unit only after the fault time, although 95 would hold it at once. The advice is a second tag without
// that bound. It is never to remove the bound: other conditions and the alarm of the tag need it to detect a failed sensor.

// side is the upper or the lower end of the readings of one input.
type side struct {
	ioModule, address string
	upper             bool
}

// limitCheck is a comparison with a limit. Its side is the one on which a reading must not go unnoticed.
type limitCheck struct {
	side
	reference plantconfig.Reference
	tag       plantconfig.Resolved
}

// boundsOfConditions checks the interlocks and safeWhen. In completeWhen, in steps, and on the safe side of safeWhen, a bound is welcome: a
// failed sensor proves nothing.
func (c *check) boundsOfConditions(
	unit *v1alpha1.Unit, tags map[runtimeapi.TagKey]*plantconfig.Tag, channelsOf func(string) plantconfig.Channels,
) {
	const mattersIfTrue, mattersIfFalse = true, false
	for _, l := range boundedChecks(plantconfig.Logic{Interlocks: unit.Spec.Interlocks}, mattersIfTrue, tags, channelsOf) {
		fix := "use a second tag here"
		device := cmp.Or(c.specOf(l.ioModule), &v1alpha1.IOModuleSpec{})
		if !tripsLikeBadValue(unit, l, plantconfig.FaultTime(device)) {
			fix = "keep this interlock, and repeat it with a second tag"
		}
		c.adviseSecondTag(l, "trips only after faultTime", fix)
	}
	for _, l := range boundedChecks(plantconfig.Logic{SafeWhen: unit.Spec.SafeWhen}, mattersIfFalse, tags, channelsOf) {
		c.adviseSecondTag(l, "cannot show a failed stop", "use a second tag here")
	}
}

// boundedChecks returns the comparisons whose result mattersIf can be hidden by a bound. It omits those for which another comparison
// watches the same side of the same input without a bound.
func boundedChecks(
	logic plantconfig.Logic, mattersIf bool, tags map[runtimeapi.TagKey]*plantconfig.Tag, channelsOf func(string) plantconfig.Channels,
) []limitCheck {
	var all []limitCheck
	unbounded := map[side]bool{}
	for _, reference := range logic.References() {
		tag := tags[reference.Tag]
		if reference.Condition == nil || tag == nil {
			continue
		}
		comparison := reference.Condition.Comparisons()[0]
		hasLimit := cmp.Or(comparison.Above, comparison.Below) != nil || cmp.Or(comparison.Parameter(), comparison.LimitTag()) != ""
		r, problem := channelsOf(tag.IOModule).Resolve(tag)
		if !hasLimit || problem != nil {
			continue
		}
		l := limitCheck{side{tag.IOModule, r.Address, comparison.IsAbove() == mattersIf}, reference, r}
		if bound, _ := l.bounds(); driver.Finite(bound) {
			all = append(all, l)
		} else {
			unbounded[l.side] = true
		}
	}
	return slices.DeleteFunc(all, func(l limitCheck) bool { return unbounded[l.side] })
}

// bounds returns the bound of validRange on the side of the check, and the other bound. An absent bound is infinite.
func (l limitCheck) bounds() (own, other float64) {
	valid := l.tag.ValidReadings()
	if l.upper {
		return valid.High, valid.Low
	}
	return valid.Low, valid.High
}

// tripsLikeBadValue reports whether an interlock needs no bound on the side where it trips. A failed sensor then reads as a real
// excursion, so the comparison must hold the Unit as soon as a Bad value would, and refuse each start.
func tripsLikeBadValue(unit *v1alpha1.Unit, l limitCheck, faultTime time.Duration) bool {
	for n := range unit.Spec.Interlocks {
		if i := &unit.Spec.Interlocks[n]; &i.TagCondition == l.reference.Condition {
			return len(i.And) == 0 && len(i.Allows) == 0 && i.Armed != v1alpha1.ArmedRunning && i.Delay() < faultTime
		}
	}
	// The comparison is an entry of "and".
	return false
}

// adviseSecondTag names the whole validRange of the second tag, because it replaces both bounds of a channel.
func (c *check) adviseSecondTag(l limitCheck, effect, fix string) {
	own, other := l.bounds()
	beyond, kept := "below", "high"
	if l.upper {
		beyond, kept = "above", "low"
	}
	validRange := ""
	if driver.Finite(other) {
		validRange = kept + ": " + v1alpha1.FormatNumber(other)
	}
	c.warn(l.reference.Parent, l.tag.Name, `is Bad %s %s, and then %s: %s, a copy with "validRange: {%s}"`,
		beyond, v1alpha1.FormatNumber(own), effect, fix, validRange)
}

// unreachableBounds warns about a bound that excludes no value of the tag's data type and scaling.
func (c *check) unreachableBounds(path *field.Path, channels plantconfig.Channels, r *plantconfig.Resolved) {
	if r.ValidRange == nil {
		return
	}
	const text = "detects no failed sensor, because the tag cannot read %s %v: correct this bound, or the dataType or scaling"
	low, high, known := channels.ReadableRange(r)
	if bound := r.ValidRange.Low; known && bound != nil && *bound <= low {
		c.warn(path.Child("low"), *bound, text, "below", low)
	}
	if bound := r.ValidRange.High; known && bound != nil && *bound >= high {
		c.warn(path.Child("high"), *bound, text, "above", high)
	}
}
