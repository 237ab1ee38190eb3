package lint

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file finds times that let equipment run for too long.

const (
	// alwaysAllowedPeriod is the period that a tag of a condition may have with any fault time.
	alwaysAllowedPeriod = 5 * time.Second
	// maxPlainDelay is the longest "for" of completeWhen that needs no afterHold. Such a time only filters noise.
	maxPlainDelay = 10 * time.Second
)

// SlowTags returns an error for each tag of an interlock or of completeWhen whose period is above both its fault time and 5 s.
func SlowTags(config plantconfig.Config, specOf plantconfig.SpecLookup) (errs field.ErrorList) {
	references := plantconfig.Logic{Interlocks: config.Logic.Interlocks, CompleteWhen: config.Logic.CompleteWhen}.References()
	tags := config.FindTags(references, specOf.Channels())
	reported := sets.New[runtimeapi.TagKey]()
	for _, r := range references {
		tag := tags[r.Tag]
		if r.Condition == nil || tag == nil || tag.Period == nil || reported.Has(r.Tag) {
			continue
		}
		spec := specOf(tag.IOModule)
		if spec == nil {
			continue // The fault time is unknown.
		}
		if longest := max(plantconfig.FaultTime(spec), alwaysAllowedPeriod); tag.Period.Duration > longest {
			reported.Insert(r.Tag)
			// With an origin, admission does not take an edit of a stored period for a new mistake.
			errs = append(errs, field.Invalid(r.Path, tag.Path(), fmt.Sprintf(
				"is read only every %s, so the equipment would stop late: set its period to at most %s", tag.Period.Duration, longest,
			)).WithOrigin("period of "+tag.Path()))
		}
	}
	return errs
}

// missingAfterHold returns an error if a timed run does not declare what a hold does to its time.
func missingAfterHold(logic plantconfig.Logic) field.ErrorList {
	when := logic.CompleteWhen
	if when == nil || when.AfterHold != "" || when.Delay() <= maxPlainDelay {
		return nil
	}
	fix := "Continue for a dose, whose time adds up, or Repeat for a soak that must be unbroken"
	if when.Counter != "" {
		fix = "Repeat. That time then starts again after a hold, and the amount continues"
	}
	return field.ErrorList{field.Required(field.NewPath("spec", "completeWhen", "afterHold"),
		fmt.Sprintf(`"for" is above %s: set %s`, maxPlainDelay, fix))}
}
