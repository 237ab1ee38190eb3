package physicalrules

import (
	"fmt"
	"strings"
	"time"

	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Limits of a Unit's timeouts.
const (
	minUnknownHoldAfter = time.Second
	maxUnknownHoldAfter = 24 * time.Hour
)

// maxPattern is enough for the longest names of a ControlModule and a tag.
const maxPattern = 2*253 + 1

// maxWildcards limits the time to compare a pattern with a name.
const maxWildcards = 4

// ValidateUnit checks a new Unit.
func ValidateUnit(unit *physical.Unit) field.ErrorList {
	return append(validateName(&unit.ObjectMeta), ValidateUnitUpdate(unit, &physical.Unit{})...)
}

// ValidateUnitUpdate checks a changed Unit. It accepts a missing restart sequence if the stored Unit lacks it too. Otherwise every update
// of that Unit would fail, including those that its deletion needs.
func ValidateUnitUpdate(unit, stored *physical.Unit) field.ErrorList {
	errs := validateUnitSpec(&unit.Spec, field.NewPath("spec"))
	if lacksRestart(unit.Spec.Sequences) && !lacksRestart(stored.Spec.Sequences) {
		errs = append(errs, MissingRestart())
	}
	return errs
}

// ValidateUnitStatusUpdate checks a changed status.
func ValidateUnitStatusUpdate(unit, _ *physical.Unit) field.ErrorList {
	return metavalidation.ValidateConditions(unit.Status.Conditions, field.NewPath("status", "conditions"))
}

func validateUnitSpec(spec *physical.UnitSpec, path *field.Path) field.ErrorList {
	errs := validateNodeSelector(spec.NodeSelector, path.Child("nodeSelector"))
	errs = append(errs, validateDescription(spec.Description, path)...)
	errs = append(errs, validatePrintable(path.Child("area"), spec.Area)...)

	if after := spec.UnknownHoldAfter; after != nil && after.Duration != 0 {
		for _, err := range validateDuration(path.Child("unknownHoldAfter"), after, minUnknownHoldAfter, maxUnknownHoldAfter) {
			err.Detail += ", or 0 for never"
			errs = append(errs, err)
		}
	}

	if spec.Metrics != nil {
		for i, pattern := range spec.Metrics.Tags {
			errs = append(errs, validateTagPattern(path.Child("metrics", "tags").Index(i), pattern)...)
		}
	}
	errs = append(errs, validatePublish(spec.Publish, path.Child("publish"))...)
	for i, tag := range spec.KeyValues {
		errs = append(errs, validateTagPath(path.Child("keyValues").Index(i), tag)...)
	}
	return append(errs, validateLogic(spec, path)...)
}

// validateTagPattern checks a pattern for CONTROLMODULE/TAG.
func validateTagPattern(path *field.Path, pattern string) field.ErrorList {
	errs := validatePattern(path, pattern)
	if pattern != "" && !strings.ContainsAny(pattern, "/*") {
		errs = append(errs, field.Invalid(path, pattern, `matches no tag: write CONTROLMODULE/TAG, such as "pump/speed" or "pump/*"`))
	}
	return errs
}

// validatePattern checks a pattern for names, in which * matches any string.
func validatePattern(path *field.Path, pattern string) field.ErrorList {
	switch {
	case pattern == "":
		return field.ErrorList{field.Required(path, "write * for all")}
	case len(pattern) > maxPattern:
		return field.ErrorList{field.TooLong(path, "", maxPattern)}
	case strings.Count(pattern, "*") > maxWildcards:
		return field.ErrorList{field.Invalid(path, pattern, fmt.Sprintf("must have at most %d *", maxWildcards))}
	}
	return nil
}

// validateLogic checks parameters, conditions and sequences. It cannot see the tags, so admission checks that they exist and have a
// suitable type and access.
func validateLogic(spec *physical.UnitSpec, path *field.Path) field.ErrorList {
	errs := validateParameters(spec.Parameters, path.Child("parameters"))
	inRun := scope{parameters: spec.Parameters}
	for i := range spec.Interlocks {
		errs = append(errs, inRun.validateInterlock(&spec.Interlocks[i], spec.Sequences, path.Child("interlocks").Index(i))...)
	}
	if spec.CompleteWhen != nil {
		errs = append(errs, inRun.validateCompleteWhen(spec.CompleteWhen, path.Child("completeWhen"))...)
	}
	errs = append(errs, validateSafeState(spec, path)...)
	for _, name := range physical.SequenceNames() {
		sequence := scope{parameters: spec.Parameters, forbidsParameters: name.Stops()}
		errs = append(errs, sequence.validateSequence(spec.Sequences, name, path.Child("sequences", string(name)))...)
	}
	return errs
}
