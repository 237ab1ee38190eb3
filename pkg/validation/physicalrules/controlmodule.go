package physicalrules

import (
	"time"

	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Limits of a tag's durations.
const (
	minTagPeriod     = 100 * time.Millisecond
	minRefreshPeriod = time.Second
	maxTagPeriod     = time.Hour
	minPulse         = 10 * time.Millisecond
	maxPulse         = 5 * time.Second
)

// ValidateControlModule checks a new ControlModule.
func ValidateControlModule(module *physical.ControlModule) field.ErrorList {
	return append(validateName(&module.ObjectMeta), ValidateControlModuleUpdate(module, nil)...)
}

// ValidateControlModuleUpdate checks a changed ControlModule.
func ValidateControlModuleUpdate(module, _ *physical.ControlModule) field.ErrorList {
	// Return early: the other checks would advise a role for a tag that must not be writable at all.
	if errs := validateMonitorOnly(&module.Spec); len(errs) > 0 {
		return errs
	}
	errs := append(validateTags(module.Spec.Tags), validateTagsFrom(module.Spec.TagsFrom)...)
	return append(errs, validateDescription(module.Spec.Description, field.NewPath("spec"))...)
}

// ValidateControlModuleStatusUpdate checks a changed status.
func ValidateControlModuleStatusUpdate(module, _ *physical.ControlModule) field.ErrorList {
	return metavalidation.ValidateConditions(module.Status.Conditions, field.NewPath("status", "conditions"))
}

// validateMonitorOnly refuses writable tags in a ControlModule with monitorOnly.
func validateMonitorOnly(spec *physical.ControlModuleSpec) field.ErrorList {
	var errs field.ErrorList
	for i := range spec.Tags {
		access := spec.Tags[i].Access
		if spec.MonitorOnly && access.Writable() {
			errs = append(errs, field.Invalid(field.NewPath("spec", "tags").Index(i).Child("access"), access,
				"must be Read with spec.monitorOnly: move the tag to another ControlModule"))
		}
	}
	return errs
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
		errs = append(errs, validateTag(&tags[i], field.NewPath("spec", "tags").Index(i))...)
	}
	return errs
}

func validateTag(tag *physical.Tag, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	switch {
	case tag.Address == "" && tag.Channel == "":
		errs = append(errs, field.Required(path.Child("channel"), "name a channel of the IOModule, or set address"))
	case tag.Address != "" && tag.Channel != "":
		errs = append(errs, field.Forbidden(path.Child("address"), "must be absent: the tag names channel "+Cut(tag.Channel)))
	}
	errs = append(errs, validateDuration(path.Child("period"), tag.Period, minTagPeriod, maxTagPeriod)...)
	scalingErrs := validateScaling(tag.Scaling, tag.DataType, path.Child("scaling"))
	errs = append(errs, scalingErrs...)
	errs = append(errs, validateNoValue(tag.NoValue, tag.DataType, path.Child("noValue"))...)
	errs = append(errs, validateValidRange(tag.ValidRange, tag.DataType, tag.Access, path.Child("validRange"))...)
	errs = append(errs, validateTexts(tag.Texts, tag.DataType, path.Child("texts"))...)
	errs = append(errs, validateDescription(tag.Description, path)...)
	errs = append(errs, validateAlarm(tag, path.Child("alarm"))...)
	writes := tag.Access.Writable()
	if tag.ScaleFrom != "" && writes {
		errs = append(errs,
			field.Forbidden(path.Child("scaleFrom"), "must be absent for a tag that is written: set access to Read, or use scaling"))
	}
	if writes {
		errs = append(errs, validateRole(tag, path)...)
	} else {
		errs = append(errs, validateReadOnly(tag, path)...)
	}
	if tag.Role == physical.TagRoleWatchdog {
		// A watchdog must have neither a range nor a safe value, so the checks below do not apply.
		return append(errs, validateWatchdog(tag, path)...)
	}
	errs = append(errs, validateRange(tag.Range, tag.DataType, path.Child("range"))...)
	// The check converts the safe value to a raw value, which needs a valid scaling.
	if tag.SafeValue != nil && len(scalingErrs) == 0 {
		errs = append(errs, ValidateTagValue(path.Child("safeValue"), *tag.SafeValue, tag)...)
	}
	return errs
}

// validateReadOnly refuses the fields that concern writes.
func validateReadOnly(tag *physical.Tag, path *field.Path) field.ErrorList {
	return forbid(path, "must be absent for access Read; set access to Write or ReadWrite",
		choice{"role", tag.Role != ""}, choice{"safeValue", tag.SafeValue != nil}, choice{"pulse", tag.Pulse != nil},
		choice{"onDifference", tag.OnDifference != ""}, choice{"refreshPeriod", tag.RefreshPeriod != nil},
		choice{"stoppedBy", len(tag.StoppedBy) > 0})
}

// validateRole checks that a writable tag has a role, and only the fields of that role.
func validateRole(tag *physical.Tag, path *field.Path) field.ErrorList {
	safeValue := choice{"safeValue", tag.SafeValue != nil}
	pulse := choice{"pulse", tag.Pulse != nil}
	onDifference := choice{"onDifference", tag.OnDifference != ""}
	refreshPeriod := choice{"refreshPeriod", tag.RefreshPeriod != nil}
	var errs field.ErrorList
	switch physical.RoleOf(tag.Role, tag.SafeValue) {
	case "":
		return field.ErrorList{field.Required(path.Child("role"), "a writable tag needs one. For a button or a command word, "+
			`set "role: Command". For an Output such as a valve, set a safeValue. For a value that may stay, set "role: Setpoint". `+
			`For an event that never starts anything, set "role: Trigger"`)}
	case physical.TagRoleOutput:
		if !safeValue.set {
			errs = append(errs, field.Required(path.Child("safeValue"), "an Output needs the value that it gets when the Unit holds"))
		}
		errs = append(errs, forbid(path, `must be absent for an Output. For a button, replace safeValue by "role: Command"`, pulse)...)
	case physical.TagRoleSetpoint:
		errs = forbid(path,
			"must be absent for a Setpoint, which keeps its value in a hold: remove it if the value may stay, or else change the role",
			safeValue, pulse)
	case physical.TagRoleCommand, physical.TagRoleTrigger:
		errs = forbid(path, "must be absent for a "+string(tag.Role)+", which is a momentary event. To release a button, set pulse",
			safeValue, onDifference, refreshPeriod)
	case physical.TagRoleWatchdog:
		errs = forbid(path, "must be absent for a watchdog, which gets a new value in each period, even while the Unit holds",
			safeValue, pulse, onDifference, refreshPeriod)
	}
	if errs = append(errs, validateStoppedBy(tag, path)...); len(errs) > 0 {
		return errs
	}
	return append(validateDuration(path.Child("pulse"), tag.Pulse, minPulse, maxPulse),
		validateDuration(path.Child("refreshPeriod"), tag.RefreshPeriod, minRefreshPeriod, maxTagPeriod)...)
}

// validateStoppedBy checks that only a Command names its stops, and that each is the name of a tag.
func validateStoppedBy(tag *physical.Tag, path *field.Path) field.ErrorList {
	if tag.Role != physical.TagRoleCommand {
		return forbid(path, `must be absent unless the role is Command: remove it, or set "role: Command" if the tag starts something`,
			choice{"stoppedBy", len(tag.StoppedBy) > 0})
	}
	var errs field.ErrorList
	for i, stop := range tag.StoppedBy {
		errs = append(errs, validateTagPath(path.Child("stoppedBy").Index(i), stop)...)
	}
	return errs
}

// validateWatchdog checks a watchdog tag. If it has no dataType, it has that of its channel.
func validateWatchdog(tag *physical.Tag, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	canCount := tag.DataType == physical.DataTypeBool || driver.DataType(tag.DataType).Integer()
	if tag.DataType != "" && !canCount {
		errs = append(errs, field.Invalid(path.Child("dataType"), tag.DataType, "must be bool or an integer type for a watchdog"))
	}
	if tag.Scaling != nil {
		errs = append(errs, field.Forbidden(path.Child("scaling"), "must be absent for a watchdog: its value has no unit"))
	}
	if tag.Range != nil {
		errs = append(errs, field.Forbidden(path.Child("range"), "must be absent for a watchdog: it uses the whole range of its dataType"))
	}
	return errs
}
