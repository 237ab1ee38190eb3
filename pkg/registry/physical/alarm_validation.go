package physical

import (
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	// maxOccurrenceID is a length in characters.
	maxOccurrenceID = 128

	maxPeriod = 7 * 24 * time.Hour
)

func validateAcknowledgement(spec physical.AlarmAcknowledgeRequestSpec) field.ErrorList {
	id := field.NewPath("spec", "occurrenceID")
	errs := physicalrules.ValidateText(id, spec.OccurrenceID, maxOccurrenceID)
	if spec.OccurrenceID == "" {
		errs = append(errs, field.Required(id, "set it to the status.occurrenceID that you have seen"))
	}
	return append(errs, physicalrules.ValidateReason(field.NewPath("spec", "reason"), spec.Reason)...)
}

// validatePeriod checks the duration and the reason of a request that shelves an alarm or begins a timed override. If ends is true, the
// request ends such a period instead, and must have no duration. endField names that flag in messages: "unshelve" or "end".
func validatePeriod(duration *metav1.Duration, reason, endField string, ends bool) field.ErrorList {
	durationPath := field.NewPath("spec", "duration")
	reasonPath := field.NewPath("spec", "reason")
	errs := physicalrules.ValidateReason(reasonPath, reason)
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
