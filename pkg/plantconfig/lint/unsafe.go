package lint

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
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
	return slices.Concat(WireBreaks(config, channelsOf), differentUnits(config.Logic, references, tags, channelsOf),
		config.CheckCommands(references), garbledValues(config, references), neverTrue(config.Logic))
}

// sameUnit compares engineering units without case, except where case separates milli from mega, as in mW and MW.
func sameUnit(a, b string) bool {
	milliAndMega := a[0] != b[0] && strings.ContainsAny(a[:1], "mM") && a[1:] == b[1:] && a[1:] != strings.ToLower(a[1:])
	return strings.EqualFold(a, b) && !milliAndMega
}

// differentUnits returns an error for each parameter and limit tag with another engineering unit than the tag that it applies to.
func differentUnits(
	logic plantconfig.Logic, references []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag,
	channelsOf func(string) plantconfig.Channels,
) (errs field.ErrorList) {
	// unitOf has parameters and tags. Only the name of a tag has a slash.
	unitOf := map[string]string{}
	for _, parameter := range logic.Parameters {
		unitOf[parameter.Name] = parameter.EngineeringUnit
	}
	for key, tag := range tags {
		resolved, _ := channelsOf(tag.IOModule).Resolve(tag)
		unitOf[key.Path()] = resolved.EngineeringUnit
	}
	for _, r := range references {
		compare := func(member, name string) {
			own, other := unitOf[r.Tag.Path()], unitOf[name]
			if own != "" && other != "" && !sameUnit(norm.NFKC.String(own), norm.NFKC.String(other)) {
				errs = append(errs, field.Invalid(r.Parent.Child(member), name, fmt.Sprintf(
					"is in %q, but tag %s is in %q: if they mean the same, spell them alike. Otherwise scale the tag to %[1]q",
					other, r.Tag.Path(), own)))
			}
		}
		if r.Write != nil {
			compare("valueParameter", r.Write.ValueParameter)
		}
		if r.Condition != nil {
			// The first comparison is that of this tag. The others come from the field "and", and have their own Reference.
			comparison := r.Condition.Comparisons()[0]
			compare(plantconfig.SideOf(comparison)+"Parameter", comparison.Parameter())
			compare(plantconfig.SideOf(comparison)+"Tag", comparison.LimitTag())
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
