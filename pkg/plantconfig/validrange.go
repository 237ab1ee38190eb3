package plantconfig

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// A reading outside validRange is Bad, so no condition or alarm ever compares it. This file resolves the validRange of a tag, and refuses
// the limits that it would hide.

// HasValidRange reports whether validRange has a bound.
func (r *Resolved) HasValidRange() bool {
	return r.ValidRange != nil && *r.ValidRange != v1alpha1.ValueRange{}
}

// ValidReadings returns validRange in the units of the tag. An absent bound is infinite.
func (r *Resolved) ValidReadings() driver.Range { return physicalrules.RangeOf(r.ValidRange) }

// inheritValidRange gives a read-only tag the validRange of its channel, converted to the tag's scaling.
func (r *Resolved) inheritValidRange(part string) *field.Error {
	from := r.Declared
	numeric := r.DataType != v1alpha1.DataTypeBool && r.DataType != v1alpha1.DataTypeString
	sameQuantity := numeric && !strings.Contains(part, ".")
	if r.ValidRange != nil || from.ValidRange == nil || !sameQuantity {
		return nil
	}
	if r.ScaleFrom != from.ScaleFrom {
		return field.Required(field.NewPath("validRange"),
			fmt.Sprintf("cannot be inherited from channel %s, because scaleFrom differs: set it on the tag, or {} for none", from.Name))
	}
	valid := physicalrules.RangeOf(from.ValidRange).Convert(ScalingOf(from.Scaling), ScalingOf(r.Scaling))
	r.ValidRange = &v1alpha1.ValueRange{}
	if driver.Finite(valid.Low) {
		r.ValidRange.Low = &valid.Low
	}
	if driver.Finite(valid.High) {
		r.ValidRange.High = &valid.High
	}
	return nil
}

// checkValidRange checks that the tag of a condition is no counter with validRange, and that a valid reading can pass the limit.
func (l Logic) checkValidRange(r Reference, tag *Resolved) field.ErrorList {
	if end := l.CompleteWhen; end != nil && end.Counter != "" && end.Tag == r.Tag.Path() && tag.HasValidRange() {
		return field.ErrorList{field.Invalid(r.Path, r.Tag.Path(),
			`is a counter, which cannot have validRange: remove it, or give the tag "validRange: {}" if its channel has one`)}
	}
	comparison := r.Condition.Comparisons()[0]
	fieldName, limits := l.LimitsOf(comparison)
	for _, limit := range limits {
		if errs := tag.checkValidLimit(&limit, comparison.IsAbove(), r.Parent.Child(fieldName)); len(errs) > 0 {
			return errs
		}
	}
	return nil
}

// checkValidAlarmLimits checks that a valid reading can pass each limit of an alarm.
func (r *Resolved) checkValidAlarmLimits(alarm *v1alpha1.TagAlarm, path *field.Path) field.ErrorList {
	const lower, upper = false, true
	return slices.Concat(
		r.checkValidLimit(alarm.LowLow, lower, path.Child("lowLow")),
		r.checkValidLimit(alarm.Low, lower, path.Child("low")),
		r.checkValidLimit(alarm.High, upper, path.Child("high")),
		r.checkValidLimit(alarm.HighHigh, upper, path.Child("highHigh")),
	)
}

// checkValidLimit refuses a limit outside validRange, or at the bound that a reading would have to pass. limit may be nil.
func (r *Resolved) checkValidLimit(limit *float64, upper bool, path *field.Path) field.ErrorList {
	if limit == nil || !r.HasValidRange() {
		return nil
	}
	valid := r.ValidReadings()
	inside := valid.Low < *limit && *limit <= valid.High
	if upper {
		inside = valid.Low <= *limit && *limit < valid.High
	}
	if inside {
		return nil
	}
	return field.ErrorList{r.outsideValidRange(*limit, path)}
}

func (r *Resolved) outsideValidRange(value any, path *field.Path) *field.Error {
	return field.Invalid(path, value,
		fmt.Sprintf("must be inside the tag's validRange, %s, because other readings are Bad: correct one of them", r.ValidReadings()))
}
