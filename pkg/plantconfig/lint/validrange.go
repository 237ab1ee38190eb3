package lint

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file warns about a bound of validRange on the side where an interlock trips. With "above: 80" and "validRange: {high: 100}", a jump
// to 105 is Bad. It then holds the Unit only after the fault time, although 95 would hold it at once. The advice is to remove that bound,
// and to leave the side to the range of the tag: an implausible reading trips at once, and other conditions still do not trust it.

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
	// ownBounds is false if the tag inherits its validRange.
	ownBounds bool
}

// boundsOfConditions checks the interlocks and safeWhen. In completeWhen, in steps, and on the safe side of safeWhen, a bound is welcome: a
// failed sensor proves nothing.
func (c *check) boundsOfConditions(
	unit *v1alpha1.Unit, tags map[runtimeapi.TagKey]*plantconfig.Tag, channelsOf func(string) plantconfig.Channels,
) {
	const mattersIfTrue, mattersIfFalse = true, false
	for _, l := range boundedChecks(plantconfig.Logic{Interlocks: unit.Spec.Interlocks}, mattersIfTrue, tags, channelsOf) {
		c.adviseRemoval(l, "trips only after faultTime")
	}
	for _, l := range boundedChecks(plantconfig.Logic{SafeWhen: unit.Spec.SafeWhen}, mattersIfFalse, tags, channelsOf) {
		c.adviseRemoval(l, "cannot show a failed stop")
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
		l := limitCheck{side{tag.IOModule, r.Address, comparison.IsAbove() == mattersIf}, reference, r, tag.ValidRange != nil}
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

// needsBound reports whether only the bound shows a broken wire, because the raw value 0 would be plausible without it.
func (l limitCheck) needsBound() bool {
	own, _ := l.bounds()
	zero := l.tag.AtRawZero()
	if excluded := l.upper && zero > own || !l.upper && zero < own; !excluded {
		return false
	}
	unbounded := l.tag
	unbounded.ValidRange = nil
	if plausible := unbounded.Plausibility(); plausible != nil {
		return !plausible.Excludes(zero)
	}
	// The range that the advice asks for shows the break only if the tag has an offset.
	return !l.tag.HasOffset()
}

// adviseRemoval never advises an edit that leaves "validRange: {}", because that would make every reading plausible.
func (c *check) adviseRemoval(l limitCheck, effect string) {
	if l.needsBound() {
		return
	}
	own, other := l.bounds()
	beyond, kept := "below", "high"
	if l.upper {
		beyond, kept = "above", "low"
	}
	_, hasRange := l.tag.MeasuringRange()
	owner, removal := "the tag", "remove its validRange"
	switch channel := l.tag.Declared; {
	case driver.Finite(other):
		removal = fmt.Sprintf(`remove that bound with "validRange: {%s: %s}"`, kept, v1alpha1.FormatNumber(other))
	case !l.ownBounds:
		// The channel needs the range itself, because other tags may inherit the bound.
		owner = "channel " + channel.Name
		hasRange = channel.Range != nil && channel.Range.Low != nil && channel.Range.High != nil
	case channel != nil && ptr.Equal(channel.ValidRange, &v1alpha1.ValueRange{}):
		removal += ", and that of channel " + channel.Name
	}
	fix := "on " + owner + ", " + removal
	if !hasRange {
		fix = "give " + owner + " the range of its sensor, and " + removal
	}
	c.warn(l.reference.Parent, l.tag.Name, "is Bad %s %s, and then %s: %s", beyond, v1alpha1.FormatNumber(own), effect, fix)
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
