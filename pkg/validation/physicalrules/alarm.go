package physicalrules

import (
	"cmp"
	"fmt"
	"math"
	"slices"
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
	case tag.Access == physical.AccessWrite:
		return field.ErrorList{field.Forbidden(path, "must be absent: the tag is write-only. Set access to ReadWrite")}
	}
	if errs := ValidateAlarmType(alarm, tag.DataType, path); len(errs) > 0 {
		return errs
	}
	errs := validateDuration(path.Child("delay"), alarm.Delay, 0, maxAlarmDelay)
	switch {
	case len(alarm.In) > 0:
		errs = append(errs, forbid(path, "must be absent with in: use either limits or in", limitFields(alarm)...)...)
	case !hasLimit(alarm):
		errs = append(errs, field.Required(path.Child("high"), `set high, low or both. For a fault bit, set in: ["true"]`))
	}
	for i, value := range alarm.In {
		errs = append(errs, ValidateText(path.Child("in").Index(i), value, maxTagValue)...)
	}
	if strings.TrimSpace(alarm.Instruction) == "" {
		errs = append(errs, field.Required(path.Child("instruction"), "write what the operator does when the alarm begins"))
	}
	errs = append(errs, refuseBlank(path.Child("summary"), alarm.Summary, "what is wrong")...)
	errs = append(errs, validateDeadband(tag, path.Child("deadband"))...)
	errs = append(errs, validateSecondLimits(tag, path)...)
	errs = append(errs, validatePerLimit(alarm, path.Child("perLimit"))...)
	// low and high have the rules of a range: both are finite, and low is not above high.
	return append(errs, validateRange(&physical.ValueRange{Low: alarm.Low, High: alarm.High}, "", path)...)
}

func hasLimit(alarm *physical.TagAlarm) bool {
	// cmp.Or returns the first pointer that is not nil.
	return cmp.Or(alarm.LowLow, alarm.Low, alarm.High, alarm.HighHigh) != nil
}

func limitFields(alarm *physical.TagAlarm) []choice {
	return []choice{
		{"lowLow", alarm.LowLow != nil}, {"low", alarm.Low != nil}, {"high", alarm.High != nil}, {"highHigh", alarm.HighHigh != nil},
		{"deadband", alarm.Deadband != nil},
	}
}

// ValidateAlarmType checks that an alarm has the form for the type of its tag. The type is empty if it is not known.
func ValidateAlarmType(alarm *physical.TagAlarm, dataType physical.DataType, path *field.Path) field.ErrorList {
	lists := func(texts ...string) bool {
		return slices.ContainsFunc(alarm.In, func(text string) bool { return slices.Contains(texts, strings.ToLower(text)) })
	}
	listsBothValues := lists("true", "1") && lists("false", "0")
	switch {
	case dataType == physical.DataTypeBool && listsBothValues:
		return field.ErrorList{field.Invalid(path.Child("in"), alarm.In, "is always true: list only the value that is a fault")}
	case dataType == physical.DataTypeBool:
		return forbid(path, `must be absent for a bool: write in: ["true"], or in: ["false"]`, limitFields(alarm)...)
	case dataType == physical.DataTypeString:
		return forbid(path, `must be absent for a string: list the abnormal texts, as in: ["FAULT"]`, limitFields(alarm)...)
	default:
		return nil
	}
}

// refuseBlank refuses an optional string that contains only spaces.
func refuseBlank(path *field.Path, text, content string) field.ErrorList {
	if text != "" && strings.TrimSpace(text) == "" {
		return field.ErrorList{field.Invalid(path, text, "write "+content+", or remove the field")}
	}
	return nil
}

// validateSecondLimits checks the outer limits of an alarm. The order must be lowLow < low and high < highHigh.
func validateSecondLimits(tag *physical.Tag, path *field.Path) field.ErrorList {
	alarm := tag.Alarm
	errs := validateSecondLimit(path.Child("lowLow"), alarm.LowLow, alarm.Low, "low")
	return append(errs, validateSecondLimit(path.Child("highHigh"), alarm.HighHigh, alarm.High, "high")...)
}

// validateSecondLimit checks that lowLow or highHigh is beyond the first limit on its side. firstName is "low" or "high".
func validateSecondLimit(path *field.Path, second, first *float64, firstName string) field.ErrorList {
	if second == nil {
		return nil
	}
	if errs := validateFinite(path, second); len(errs) > 0 {
		return errs
	}
	if first == nil {
		return field.ErrorList{field.Forbidden(path, "is a second limit: also set "+firstName+", or use only "+firstName)}
	}
	if firstName == "low" && *second >= *first {
		return field.ErrorList{field.Invalid(path, number(*second), "must be less than low, "+number(*first))}
	}
	if firstName == "high" && *second <= *first {
		return field.ErrorList{field.Invalid(path, number(*second), "must be greater than high, "+number(*first))}
	}
	return nil
}

// validatePerLimit checks that each entry names a limit that the alarm sets. The generated validation refuses unknown limits.
func validatePerLimit(alarm *physical.TagAlarm, path *field.Path) field.ErrorList {
	limits := AlarmLimits(alarm)
	var errs field.ErrorList
	for i, settings := range alarm.PerLimit {
		at := path.Index(i)
		if value, known := limits[settings.Limit]; known && value == nil {
			errs = append(errs, field.Invalid(at.Child("limit"), settings.Limit, "is not set in this alarm: set it, or remove this entry"))
		}
		errs = append(errs, refuseBlank(at.Child("instruction"), settings.Instruction, "what the operator does")...)
		errs = append(errs, refuseBlank(at.Child("summary"), settings.Summary, "what is wrong")...)
	}
	return errs
}

// AlarmLimits returns the value of each of the four limits of an alarm. It is nil for a limit that is not set.
func AlarmLimits(alarm *physical.TagAlarm) map[physical.AlarmLimit]*float64 {
	return map[physical.AlarmLimit]*float64{
		physical.LimitLowLow: alarm.LowLow, physical.LimitLow: alarm.Low,
		physical.LimitHigh: alarm.High, physical.LimitHighHigh: alarm.HighHigh,
	}
}

// validateDeadband checks that a value can become normal again. The deadband is how far it must return: with high 80 and deadband 5, the
// alarm ends at 75. That point must be above low.
func validateDeadband(tag *physical.Tag, path *field.Path) field.ErrorList {
	alarm := tag.Alarm
	if alarm.Deadband == nil {
		return nil
	}
	hasBothLimits := alarm.Low != nil && alarm.High != nil
	coversNormalRange := hasBothLimits && *alarm.Deadband >= *alarm.High-*alarm.Low
	switch deadband := *alarm.Deadband; {
	case math.IsNaN(deadband) || math.IsInf(deadband, 0):
		return field.ErrorList{field.Invalid(path, fmt.Sprint(deadband), "must be a finite number")}
	case deadband < 0:
		return field.ErrorList{field.Invalid(path, deadband, "must not be negative")}
	case deadband > 0 && coversNormalRange:
		return field.ErrorList{field.Invalid(path, deadband, "must be less than high minus low: otherwise the alarm cannot end")}
	}
	return nil
}
