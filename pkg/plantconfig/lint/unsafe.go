package lint

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// Unsafe returns the errors of logic that a runtime can execute, but that gives a wrong result or hides a fault. Admission refuses new
// ones. Stored ones block only the automatic START, so that a Unit keeps its run and its protections.
func Unsafe(config plantconfig.Config, specOf plantconfig.SpecLookup) field.ErrorList {
	references := config.Logic.References()
	channelsOf := specOf.Channels()
	tags := config.FindTags(references, channelsOf)
	return slices.Concat(UncheckedConditions(config, channelsOf), differentUnits(config.Logic, references, tags, channelsOf),
		config.CheckCommands(references), garbledValues(config, references), neverTrue(config.Logic),
		SlowTags(config, specOf), missingAfterHold(config.Logic))
}

// differentUnits returns an error for each parameter and limit tag with another engineering unit than the tag that it applies to.
func differentUnits(
	logic plantconfig.Logic, references []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag,
	channelsOf func(string) plantconfig.Channels,
) (errs field.ErrorList) {
	units := map[runtimeapi.TagKey]string{}
	for key, tag := range tags {
		resolved, _ := channelsOf(tag.IOModule).Resolve(tag)
		units[key] = resolved.EngineeringUnit
	}
	for _, operand := range logic.Operands(references) {
		if err := operand.CheckUnit(func(key runtimeapi.TagKey) string { return units[key] }, "spell them alike"); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// garbledValues returns an error for each compared or written text that has lost a character. Only older versions have stored such texts.
func garbledValues(config plantconfig.Config, references []plantconfig.Reference) (errs field.ErrorList) {
	for _, r := range references {
		if r.Write != nil {
			errs = append(errs, physicalrules.ValidateEncoding(r.Parent.Child("value"), r.Write.Value)...)
		}
		if r.Condition != nil {
			for i, text := range r.Condition.In {
				errs = append(errs, physicalrules.ValidateEncoding(r.Parent.Child("in").Index(i), text)...)
			}
		}
	}
	for _, tag := range config.Tags {
		if tag.SafeValue != nil {
			errs = append(errs, physicalrules.ValidateEncoding(field.NewPath("tag "+tag.Path()).Child("safeValue"), *tag.SafeValue)...)
		}
	}
	return errs
}
