package plantconfig

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Nothing converts engineering units, so a parameter or a limit tag must have the unit of the tag that it applies to. The server compares
// the declared units. The runtime compares those that only a device reports.

// Operand is a parameter or a limit tag that applies to a tag.
type Operand struct {
	// Path is the field that has the Name of the parameter, or of the limit tag.
	Path *field.Path
	Name string
	// Tags has the tag to which the operand applies, and then the limit tag if there is one.
	Tags []runtimeapi.TagKey
	// parameterUnit is the unit of the parameter.
	parameterUnit string
}

// Operands returns the operands of some references.
func (l Logic) Operands(references []Reference) (all []Operand) {
	for _, r := range references {
		addParameter := func(member, name string) {
			if i := slices.IndexFunc(l.Parameters, func(p v1alpha1.UnitParameter) bool { return p.Name == name }); i >= 0 {
				all = append(all, Operand{r.Parent.Child(member), name, []runtimeapi.TagKey{r.Tag}, l.Parameters[i].EngineeringUnit})
			}
		}
		if r.Write != nil {
			addParameter("valueParameter", r.Write.ValueParameter)
		}
		if r.Condition == nil {
			continue
		}
		// The first comparison is that of this tag. The others come from the field "and", and have their own Reference.
		comparison := r.Condition.Comparisons()[0]
		addParameter(SideOf(comparison)+"Parameter", comparison.Parameter())
		if name := comparison.LimitTag(); name != "" {
			tags := []runtimeapi.TagKey{r.Tag, runtimeapi.ParseTagKey(name)}
			all = append(all, Operand{Path: r.Parent.Child(SideOf(comparison) + "Tag"), Name: name, Tags: tags})
		}
	}
	return all
}

// CheckUnit returns an error if the operand and its tag both have an engineering unit, and these differ. ifAlike is what to do if the two
// units mean the same.
func (o Operand) CheckUnit(unitOf func(runtimeapi.TagKey) string, ifAlike string) *field.Error {
	own := unitOf(o.Tags[0])
	other := o.parameterUnit
	if len(o.Tags) > 1 {
		other = unitOf(o.Tags[1])
	}
	if own == "" || other == "" || sameUnit(norm.NFKC.String(own), norm.NFKC.String(other)) {
		return nil
	}
	return field.Invalid(o.Path, o.Name, fmt.Sprintf(
		"is in %q, but tag %s is in %q: if they mean the same, %s. Otherwise scale the tag to %[1]q",
		other, o.Tags[0].Path(), own, ifAlike))
}

// sameUnit compares engineering units without case, except where case separates milli from mega, as in mW and MW.
func sameUnit(a, b string) bool {
	milliAndMega := a[0] != b[0] && strings.ContainsAny(a[:1], "mM") && a[1:] == b[1:] && a[1:] != strings.ToLower(a[1:])
	return strings.EqualFold(a, b) && !milliAndMega
}
