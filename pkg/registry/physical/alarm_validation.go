package physical

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const (
	// maxOccurrenceID and maxReason are lengths in characters.
	maxOccurrenceID = 128
	maxReason       = 1024

	maxPeriod = 7 * 24 * time.Hour
)

func validateAcknowledgement(spec physical.AlarmAcknowledgeRequestSpec) field.ErrorList {
	id := field.NewPath("spec", "occurrenceID")
	errs := validateText(id, spec.OccurrenceID, maxOccurrenceID)
	if spec.OccurrenceID == "" {
		errs = append(errs, field.Required(id, "set it to the status.occurrenceID that you have seen"))
	}
	return append(errs, validateText(field.NewPath("spec", "reason"), spec.Reason, maxReason)...)
}

// validatePeriod checks the duration and the reason of a request that shelves an alarm or begins a timed override. If ends is true, the
// request ends such a period instead, and must have no duration. endField names that flag in messages: "unshelve" or "end".
func validatePeriod(duration *metav1.Duration, reason, endField string, ends bool) field.ErrorList {
	durationPath := field.NewPath("spec", "duration")
	reasonPath := field.NewPath("spec", "reason")
	errs := validateText(reasonPath, reason, maxReason)
	if ends {
		if duration != nil {
			errs = append(errs, field.Forbidden(durationPath, "must be absent if spec."+endField+" is true"))
		}
		return errs
	}
	if strings.TrimSpace(reason) == "" {
		errs = append(errs, field.Required(reasonPath, "say why you need it"))
	}
	switch {
	case duration == nil:
		errs = append(errs, field.Required(durationPath, "it needs an end: set 1s to 168h"))
	case duration.Duration < time.Second || duration.Duration > maxPeriod:
		errs = append(errs, field.Invalid(durationPath, duration.Duration.String(), "must be 1s to 168h"))
	}
	return errs
}

// validateText checks a string that is shown on terminals.
func validateText(path *field.Path, text string, maximum int) field.ErrorList {
	switch {
	case utf8.RuneCountInString(text) > maximum:
		return field.ErrorList{field.TooLongCharacters(path, "", maximum)}
	case !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }):
		return field.ErrorList{field.Invalid(path, field.OmitValueType{}, "must contain only printable characters and spaces")}
	}
	return nil
}
