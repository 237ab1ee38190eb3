package validation

import (
	"fmt"
	"math"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// maxAlarmDelay is the longest delay of an alarm.
const maxAlarmDelay = time.Hour

// validateAlarm checks the alarm of a tag.
func validateAlarm(tag *physical.Tag, path *field.Path) field.ErrorList {
	alarm := tag.Alarm
	switch {
	case alarm == nil:
		return nil
	case tag.DataType == physical.DataTypeString:
		return field.ErrorList{field.Forbidden(path, "must be absent: a string has no limits")}
	case tag.Access == physical.AccessWrite:
		return field.ErrorList{field.Forbidden(path, "must be absent: the tag is write-only. Set access to ReadWrite")}
	}
	errs := validateDuration(path.Child("delay"), alarm.Delay, 0, maxAlarmDelay)
	if alarm.Low == nil && alarm.High == nil {
		errs = append(errs, field.Required(path.Child("high"), "set high, low or both"))
	}
	if strings.TrimSpace(alarm.Response) == "" {
		errs = append(errs, field.Required(path.Child("response"), "write what the operator does when the alarm begins"))
	}
	errs = append(errs, validateDeadband(tag, path.Child("deadband"))...)
	return append(errs, validateRange(&physical.ValueRange{Low: alarm.Low, High: alarm.High}, "", path)...)
}

// validateDeadband checks that a value can become normal again after it has crossed a limit.
func validateDeadband(tag *physical.Tag, path *field.Path) field.ErrorList {
	alarm := tag.Alarm
	if alarm.Deadband == nil {
		return nil
	}
	switch deadband := *alarm.Deadband; {
	case tag.DataType == physical.DataTypeBool:
		return field.ErrorList{field.Forbidden(path, "must be absent for a bool: use delay")}
	case math.IsNaN(deadband) || math.IsInf(deadband, 0):
		return field.ErrorList{field.Invalid(path, fmt.Sprint(deadband), "must be a finite number")}
	case deadband < 0:
		return field.ErrorList{field.Invalid(path, deadband, "must not be negative")}
	case deadband > 0 && alarm.Low != nil && alarm.High != nil && deadband >= *alarm.High-*alarm.Low:
		return field.ErrorList{field.Invalid(path, deadband, "must be less than high minus low: otherwise the alarm cannot end")}
	}
	return nil
}
