package validation

import (
	"time"

	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Limits of a tag's periods.
const (
	minTagPeriod     = 100 * time.Millisecond
	minRefreshPeriod = time.Second
	maxTagPeriod     = time.Hour
)

// ValidateControlModule checks a new ControlModule.
func ValidateControlModule(module *physical.ControlModule) field.ErrorList {
	return append(validateName(&module.ObjectMeta), ValidateControlModuleUpdate(module, nil)...)
}

// ValidateControlModuleUpdate checks a changed ControlModule.
func ValidateControlModuleUpdate(module, _ *physical.ControlModule) field.ErrorList {
	errs := append(validateTags(module.Spec.Tags), validateTagsFrom(module.Spec.TagsFrom)...)
	return append(errs, validateDescription(module.Spec.Description, field.NewPath("spec"))...)
}

// ValidateControlModuleStatusUpdate checks a changed status.
func ValidateControlModuleStatusUpdate(module, _ *physical.ControlModule) field.ErrorList {
	return metavalidation.ValidateConditions(module.Status.Conditions, field.NewPath("status", "conditions"))
}

func validateTagsFrom(sources []physical.TagSource) field.ErrorList {
	var errs field.ErrorList
	for i := range sources {
		source := &sources[i]
		path := field.NewPath("spec", "tagsFrom").Index(i)
		if len(source.Channels) == 0 {
			errs = append(errs, field.Required(path.Child("channels"), `name channels, or write ["*"] for all`))
		}
		for j, pattern := range source.Channels {
			errs = append(errs, validatePattern(path.Child("channels").Index(j), pattern)...)
		}
		errs = append(errs, validateDuration(path.Child("period"), source.Period, minTagPeriod, maxTagPeriod)...)
	}
	return errs
}

func validateTags(tags []physical.Tag) field.ErrorList {
	var errs field.ErrorList
	for i := range tags {
		tag := &tags[i]
		path := field.NewPath("spec", "tags").Index(i)
		switch {
		case tag.Address == "" && tag.Channel == "":
			errs = append(errs, field.Required(path.Child("channel"), "name a channel of the IOModule, or set address"))
		case tag.Address != "" && tag.Channel != "":
			errs = append(errs, field.Forbidden(path.Child("address"), "must be absent: the tag names channel "+Cut(tag.Channel)))
		}
		errs = append(errs, validateDuration(path.Child("period"), tag.Period, minTagPeriod, maxTagPeriod)...)
		scaling := validateScaling(tag.Scaling, tag.DataType, path.Child("scaling"))
		errs = append(errs, scaling...)
		errs = append(errs, validateNoValue(tag.NoValue, tag.DataType, path.Child("noValue"))...)
		errs = append(errs, validateTexts(tag.Texts, tag.DataType, path.Child("texts"))...)
		errs = append(errs, validateDescription(tag.Description, path)...)
		errs = append(errs, validateAlarm(tag, path.Child("alarm"))...)
		writes := tag.Access == physical.AccessWrite || tag.Access == physical.AccessReadWrite
		if tag.ScaleFrom != "" && writes {
			errs = append(errs,
				field.Forbidden(path.Child("scaleFrom"), "must be absent for a tag that is written: set access to Read, or use scaling"))
		}
		if tag.OnDifference != "" && !writes {
			errs = append(errs, field.Forbidden(path.Child("onDifference"), "must be absent for access Read; set access to ReadWrite"))
		}
		errs = append(errs, validateRefreshPeriod(tag, writes, path.Child("refreshPeriod"))...)
		if tag.Role == physical.TagRoleSetpoint {
			errs = append(errs, validateParameter(tag, path)...)
		}
		if tag.Role == physical.TagRoleWatchdog {
			errs = append(errs, validateWatchdog(tag, path)...)
			continue
		}
		errs = append(errs, validateRange(tag.Range, tag.DataType, path.Child("range"))...)
		if tag.HoldValue == nil {
			continue
		}
		hold := path.Child("holdValue")
		if !writes {
			errs = append(errs, field.Invalid(hold, *tag.HoldValue, "must be absent for access Read; set access to Write or ReadWrite"))
		}
		if len(scaling) == 0 {
			errs = append(errs, ValidateTagValue(hold, *tag.HoldValue, tag)...)
		}
	}
	return errs
}

func validateRefreshPeriod(tag *physical.Tag, writes bool, path *field.Path) field.ErrorList {
	switch {
	case tag.RefreshPeriod == nil:
		return nil
	case !writes:
		return field.ErrorList{field.Forbidden(path, "must be absent for access Read; set access to ReadWrite, or use period for reads")}
	case tag.Role == physical.TagRoleWatchdog:
		return field.ErrorList{field.Forbidden(path, "must be absent for a watchdog: use period")}
	case tag.Role == physical.TagRoleSetpoint:
		return field.ErrorList{field.Forbidden(path, "must be absent for a parameter: nothing is refreshed in Idle. Remove the role")}
	default:
		return validateDuration(path, tag.RefreshPeriod, minRefreshPeriod, maxTagPeriod)
	}
}

// validateParameter checks a tag that users also write while the Unit is Idle or Held.
func validateParameter(tag *physical.Tag, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if tag.Access != physical.AccessWrite && tag.Access != physical.AccessReadWrite {
		errs = append(errs, field.Invalid(path.Child("access"), tag.Access, "must be Write or ReadWrite for a parameter"))
	}
	if tag.HoldValue != nil {
		errs = append(errs, field.Forbidden(path.Child("holdValue"), "must be absent for a parameter: users also write it in Held"))
	}
	return errs
}

// validateWatchdog checks a watchdog tag. If it has no dataType, it has that of its channel.
func validateWatchdog(tag *physical.Tag, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if tag.Access != physical.AccessWrite && tag.Access != physical.AccessReadWrite {
		errs = append(errs, field.Invalid(path.Child("access"), tag.Access, "must be Write or ReadWrite for a watchdog"))
	}
	if tag.DataType != "" && tag.DataType != physical.DataTypeBool && !driver.DataType(tag.DataType).Integer() {
		errs = append(errs, field.Invalid(path.Child("dataType"), tag.DataType, "must be bool or an integer type for a watchdog"))
	}
	if tag.Scaling != nil {
		errs = append(errs, field.Forbidden(path.Child("scaling"), "must be absent for a watchdog: its value has no unit"))
	}
	if tag.Range != nil {
		errs = append(errs, field.Forbidden(path.Child("range"), "must be absent for a watchdog: it uses the whole range of its dataType"))
	}
	if tag.OnDifference != "" {
		errs = append(errs, field.Forbidden(path.Child("onDifference"), "must be absent for a watchdog: its value is never compared"))
	}
	if tag.HoldValue != nil {
		errs = append(errs, field.Forbidden(path.Child("holdValue"), "must be absent for a watchdog: it also runs while the Unit is held"))
	}
	return errs
}
