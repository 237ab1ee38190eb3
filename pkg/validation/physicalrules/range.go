package physicalrules

import (
	"math"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// validateRange checks a declared range of values.
func validateRange(r *physical.ValueRange, dataType physical.DataType, path *field.Path) field.ErrorList {
	if r == nil {
		return nil
	}
	if dataType == physical.DataTypeBool || dataType == physical.DataTypeString {
		return field.ErrorList{field.Forbidden(path, "must be absent: a "+string(dataType)+" has no range")}
	}
	errs := append(validateFinite(path.Child("low"), r.Low), validateFinite(path.Child("high"), r.High)...)
	if limits := RangeOf(r); len(errs) == 0 && limits.Low > limits.High {
		errs = append(errs, field.Invalid(path.Child("low"), number(limits.Low), "must not be greater than high, "+number(limits.High)))
	}
	return errs
}

// RangeOf converts a declared range. An absent limit is infinite.
func RangeOf(r *physical.ValueRange) driver.Range {
	if r == nil {
		r = &physical.ValueRange{}
	}
	return driver.Range{Low: ptr.Deref(r.Low, math.Inf(-1)), High: ptr.Deref(r.High, math.Inf(1))}
}

func validateFinite(path *field.Path, value *float64) field.ErrorList {
	if value == nil || driver.Finite(*value) {
		return nil
	}
	return field.ErrorList{field.Invalid(path, number(*value), "must be a finite number")}
}
