package physicalrules

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Limits of a request to write tags.
const (
	// maxTagWrites must fit into the Unit's status.writes, because each write is recorded there before it is sent.
	maxTagWrites = 32
	maxTagValue  = 1024
)

// ValidateUnitTags checks the values that a request writes. It ignores items, which contains only values that were read.
func ValidateUnitTags(tags *physical.UnitTags) field.ErrorList {
	errs := ValidateReason(field.NewPath("reason"), tags.Reason)
	writes := field.NewPath("writes")
	switch {
	case len(tags.Writes) == 0:
		return append(errs, field.Required(writes, "list the values to write here; items contains only values that were read"))
	case len(tags.Writes) > maxTagWrites:
		return append(errs, field.TooMany(writes, len(tags.Writes), maxTagWrites))
	}
	seen := map[string]bool{}
	for i, write := range tags.Writes {
		path := writes.Index(i)
		errs = append(errs, validateTagPath(path.Child("tag"), write.Tag)...)
		errs = append(errs, ValidateText(path.Child("value"), write.Value, maxTagValue)...)
		if seen[write.Tag] {
			errs = append(errs, field.Duplicate(path, Cut(write.Tag)))
		}
		seen[write.Tag] = true
	}
	return errs
}

// ValidateTagValue checks that a string is a valid value of the tag, in engineering units and in the tag's range. It does not know the
// settings that the tag inherits from its IOModule.
func ValidateTagValue(path *field.Path, text string, tag *physical.Tag) field.ErrorList {
	scaling := driver.Scaling{}
	if s := tag.Scaling; s != nil {
		scaling = driver.NewScaling(ptr.Deref(s.Factor, 1), ptr.Deref(s.Offset, 0))
	}
	if _, err := scaling.Raw(text, driver.DataType(tag.DataType)); err != nil {
		return field.ErrorList{field.Invalid(path, Cut(text), err.Error())}
	}
	if tag.Range != nil && RangeOf(tag.Range).Excludes(text) {
		return field.ErrorList{field.Invalid(path, Cut(text), "must be in the range of the tag: "+RangeOf(tag.Range).String())}
	}
	return nil
}

// validateOptionalTag checks a tag if it is set. Markers report the absence of required tags.
func validateOptionalTag(path *field.Path, tag string) field.ErrorList {
	if tag == "" {
		return nil
	}
	return validateTagPath(path, tag)
}

// validateTagPath checks the name of a tag of a Unit.
func validateTagPath(path *field.Path, tag string) field.ErrorList {
	if errs := ValidateText(path, tag, maxPattern); len(errs) > 0 {
		return errs
	}
	if controlModule, name, _ := strings.Cut(tag, "/"); controlModule == "" || name == "" {
		return field.ErrorList{field.Invalid(path, Cut(tag), `must be CONTROLMODULE/TAG, such as "pump/speed"`)}
	}
	return nil
}
