package plantconfig

import (
	"cmp"
	"fmt"
	"math"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file compares the limits of conditions and alarms, such as the 80 in "above: 80", with the values that their tag can have. An
// interlock whose limit the tag can never pass protects nothing. A tag has two kinds of range:
//
//	readable   what its data type and scaling can represent (ReadableRange)
//	declared   the ranges of the tag and of its channel (Resolved.Limits)

// Arguments of the methods of driver.Scaling.
const (
	// noExponent leaves out the power of ten that a device can supply through scaleFrom.
	noExponent  = 0
	float32Bits = 32
	float64Bits = 64
)

// checkLimit refuses a comparison that is never true, such as "above: 300" for a uint8. For a parameter, it tries the lowest, the highest
// and the default value. In safeWhen it also refuses a comparison that is always true.
func (c Channels) checkLimit(r Reference, resolved *Resolved, logic Logic) field.ErrorList {
	low, high, known := c.ReadableRange(resolved)
	if !known || logic.CountsThroughWrap(r, resolved) && c.fieldMax(resolved) == 0 {
		return nil
	}
	// The first comparison is that of this tag. The others come from the field "and", and have their own Reference.
	comparison := r.Condition.Comparisons()[0]
	fieldName, limits := logic.LimitsOf(comparison)
	values := fmt.Sprintf("tag %s has values from %.15g to %.15g", r.Tag.Path(), low, high)
	const fix = "or the tag's dataType or scaling"
	for _, limit := range limits {
		outcome := ConstantOutcome(comparison, limit, driver.Range{Low: low, High: high})
		switch path := r.Parent.Child(fieldName); {
		case outcome == "never" && comparison.Parameter() != "":
			return field.ErrorList{field.Invalid(path, comparison.Parameter(),
				fmt.Sprintf("is never true for %.15g: %s. Correct the range of the parameter, %s", limit, values, fix))}
		case outcome == "never":
			return field.ErrorList{field.Invalid(path, limit, fmt.Sprintf("is never true: %s. Correct the limit, %s", values, fix))}
		case outcome == "always" && r.inSafeWhen:
			return field.ErrorList{field.Invalid(path, limit, fmt.Sprintf("is always true: %s. Correct the limit, %s", values, fix))}
		}
	}
	return nil
}

// CheckRanges returns an error for each condition whose limit is outside the declared range of its tag, or is passed by no value in it.
// These errors block a start. They do not block an edit, because the limit and the range are in different objects, which users may apply
// in either order.
func (c Config) CheckRanges(specOf SpecLookup) field.ErrorList {
	references := c.Logic.References()
	channelsOf := specOf.Channels()
	tags := c.FindTags(references, channelsOf)
	var errs field.ErrorList
	for _, r := range references {
		tag := tags[r.Tag]
		if tag == nil || r.Condition == nil {
			continue
		}
		resolved, problem := channelsOf(tag.IOModule).Resolve(tag)
		if problem != nil {
			continue
		}
		if err := c.Logic.CheckRange(r, &resolved); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// OriginRangeEnd marks the error for a limit at the end of the range. A run that has begun with such a limit can continue.
const OriginRangeEnd = "rangeEnd"

// CheckRange returns the error of CheckRanges for one condition, or nil.
func (l Logic) CheckRange(r Reference, tag *Resolved) *field.Error {
	if l.CountsThroughWrap(r, tag) {
		return nil
	}
	comparison := r.Condition.Comparisons()[0]
	fieldName, limits := l.LimitsOf(comparison)
	// A counter ends its run when it reaches the limit. All other values must pass it.
	counts := l.CompleteWhen != nil && l.CompleteWhen.Counter != "" && r.Parent.String() == "spec.completeWhen"
	var atEnd *field.Error
	for _, declared := range tag.Limits {
		values := declared.In(ScalingOf(tag.Scaling))
		for _, limit := range limits {
			if limit < values.Low || limit > values.High {
				return field.Invalid(r.Parent.Child(fieldName), limit, fmt.Sprintf(
					"is outside the range of tag %s, %s, so the Unit cannot start: correct the limit or the range", r.Tag.Path(), values))
			}
			if !counts && ConstantOutcome(comparison, limit, values) == "never" {
				atEnd = field.Invalid(r.Parent.Child(fieldName), limit, fmt.Sprintf(
					"is never passed in the range of tag %s, %s, so the Unit cannot start: move the limit inside the range",
					r.Tag.Path(), values)).WithOrigin(OriginRangeEnd)
			}
		}
	}
	return atEnd
}

// LimitsOf returns the name of the field that sets the limit of a comparison, and the values to check. For "above: 80", these are "above"
// and 80. For aboveParameter, the values are the lowest, the highest and the default value of the parameter.
func (l Logic) LimitsOf(comparison v1alpha1.TagComparison) (fieldName string, limits []float64) {
	if fixed := cmp.Or(comparison.Above, comparison.Below); fixed != nil {
		return SideOf(comparison), []float64{*fixed}
	}
	return SideOf(comparison) + "Parameter", l.samplesOf(comparison.Parameter())
}

// ConstantOutcome returns "never" or "always" if a comparison with a limit has one result for all values. Otherwise it returns "".
func ConstantOutcome(comparison v1alpha1.TagComparison, limit float64, values driver.Range) string {
	// Mirror a "below" comparison, so that the switch handles only "above": x < limit is the same as -x > -limit.
	if !comparison.IsAbove() {
		limit = -limit
		values = driver.Range{Low: -values.High, High: -values.Low}
	}
	switch {
	case values.High <= limit:
		return "never"
	case values.Low > limit:
		return "always"
	}
	return ""
}

// bounded reports whether the ranges of a tag and its channel have both a low and a high end.
func (r *Resolved) bounded() bool {
	var hasLow, hasHigh bool
	for _, declared := range r.Limits {
		ends := declared.In(ScalingOf(r.Scaling))
		hasLow = hasLow || driver.Finite(ends.Low)
		hasHigh = hasHigh || driver.Finite(ends.High)
	}
	return hasLow && hasHigh
}

// checkOuterLimits refuses an alarm whose limit lowLow or highHigh the tag can never pass. It skips the inner limits alarm.low and
// alarm.high, because these also describe the normal values, which may reach the ends of the range. alarm may be nil.
func (c Channels) checkOuterLimits(alarm *v1alpha1.TagAlarm, resolved *Resolved, path *field.Path) field.ErrorList {
	if alarm == nil {
		return nil
	}
	low, high, known := c.ReadableRange(resolved)
	if !known {
		return nil
	}
	rule := fmt.Sprintf("is never passed: the tag has values from %.15g to %.15g. Correct the limit, or the dataType or scaling", low, high)
	var errs field.ErrorList
	if alarm.LowLow != nil && *alarm.LowLow <= low {
		errs = append(errs, field.Invalid(path.Child("lowLow"), *alarm.LowLow, rule))
	}
	if alarm.HighHigh != nil && *alarm.HighHigh >= high {
		errs = append(errs, field.Invalid(path.Child("highHigh"), *alarm.HighHigh, rule))
	}
	return errs
}

// ReadableRange returns the lowest and the highest value a tag can read, in engineering units. It ignores declared ranges, because devices
// report values outside them. Without the IOModule nothing is known: its channel may add a scaling.
func (c Channels) ReadableRange(r *Resolved) (low, high float64, known bool) {
	scaling := ScalingOf(r.Scaling)
	dataType := driver.DataType(r.DataType)
	switch {
	case c.module == nil:
		return 0, 0, false
	case dataType == driver.Float32 && r.ScaleFrom == "":
		low = scaling.ScaleFloat(-math.MaxFloat32, float32Bits, noExponent)
		high = scaling.ScaleFloat(math.MaxFloat32, float32Bits, noExponent)
	case dataType.Integer() && r.ScaleFrom == "":
		rawLow, rawHigh := c.rawRange(r)
		low, _ = scaling.ScaleInt(rawLow, noExponent)
		high, _ = scaling.ScaleUint(rawHigh, noExponent)
	case dataType.Integer():
		return c.rangeWithScaleFrom(r, scaling)
	default:
		return 0, 0, false
	}
	// A negative factor swaps the ends.
	return min(low, high), max(low, high), true
}

// rangeWithScaleFrom is ReadableRange for an integer whose power of ten the device chooses, so that any magnitude is possible. Only an
// unsigned integer then has a known end: the raw value 0.
func (c Channels) rangeWithScaleFrom(r *Resolved, scaling driver.Scaling) (low, high float64, known bool) {
	rawLow, _ := c.rawRange(r)
	unsigned := rawLow >= 0
	atZero, _ := scaling.ScaleInt(0, noExponent)
	atInfinity := scaling.ScaleFloat(math.Inf(1), float64Bits, noExponent)
	return min(atZero, atInfinity), max(atZero, atInfinity), unsigned
}

// fieldMax returns the highest unscaled value of a bit field, or 0 for another tag.
func (c Channels) fieldMax(r *Resolved) uint64 {
	if c.registers == nil {
		return 0
	}
	return uint64(c.registers.FieldMax(protocol.DriverChannel(&r.Channel)))
}

// rawRange returns the lowest and the highest unscaled value of an integer or bit field, without the markers in r.NoValue.
func (c Channels) rawRange(r *Resolved) (low int64, high uint64) {
	dataType := driver.DataType(r.DataType)
	low, high = dataType.Limits()
	if fieldMax := c.fieldMax(r); fieldMax > 0 {
		low = 0
		high = fieldMax
	}
	isNoValue := func(bits uint64) bool {
		raw, _ := driver.FromBits(dataType, bits)
		return driver.IsNoValue(raw, r.NoValue)
	}
	// Move each end inwards while it is a marker for "no value", such as 65535. Each marker moves an end by at most one.
	for range r.NoValue {
		if isNoValue(uint64(low)) {
			low++
		}
		if high > 0 && isNoValue(high) {
			high--
		}
	}
	return low, high
}
