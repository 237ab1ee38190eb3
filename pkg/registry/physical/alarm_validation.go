package physical

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const (
	// maxOccurrenceID and maxReason are lengths in characters.
	maxOccurrenceID = 128
	maxReason       = 1024

	maxShelf = 7 * 24 * time.Hour
)

func validateAcknowledgement(spec physical.AlarmAcknowledgeRequestSpec) field.ErrorList {
	id := field.NewPath("spec", "occurrenceID")
	errs := validateText(id, spec.OccurrenceID, maxOccurrenceID)
	if spec.OccurrenceID == "" {
		errs = append(errs, field.Required(id, "set it to the status.occurrenceID that you have seen"))
	}
	return append(errs, validateText(field.NewPath("spec", "reason"), spec.Reason, maxReason)...)
}

func validateShelf(spec physical.AlarmShelveRequestSpec) field.ErrorList {
	duration := field.NewPath("spec", "duration")
	reason := field.NewPath("spec", "reason")
	errs := validateText(reason, spec.Reason, maxReason)
	if spec.Unshelve {
		if spec.Duration != nil {
			errs = append(errs, field.Forbidden(duration, "must be absent if spec.unshelve is true"))
		}
		return errs
	}
	if strings.TrimSpace(spec.Reason) == "" {
		errs = append(errs, field.Required(reason, "say why you shelve the alarm"))
	}
	switch {
	case spec.Duration == nil:
		errs = append(errs, field.Required(duration, "a shelf needs an end: set 1s to 168h"))
	case spec.Duration.Duration < time.Second || spec.Duration.Duration > maxShelf:
		errs = append(errs, field.Invalid(duration, spec.Duration.Duration.String(), "must be 1s to 168h"))
	}
	return errs
}

// validateText checks a text that is shown on terminals.
func validateText(path *field.Path, text string, maximum int) field.ErrorList {
	switch {
	case utf8.RuneCountInString(text) > maximum:
		return field.ErrorList{field.TooLongCharacters(path, "", maximum)}
	case !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }):
		return field.ErrorList{field.Invalid(path, field.OmitValueType{}, "must contain only printable characters and spaces")}
	}
	return nil
}
