package physicalrules

import (
	"cmp"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
)

// maxParameters is the number of parameters of a Unit.
const maxParameters = 16

// validateParameters checks the parameters that a Unit declares.
func validateParameters(parameters []physical.UnitParameter, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for i, parameter := range parameters {
		at := path.Index(i)
		errs = append(errs, validateDescription(parameter.Description, at)...)
		errs = append(errs, validatePrintable(at.Child("engineeringUnit"), parameter.EngineeringUnit)...)
		invalid := append(validateRange(parameter.Range, "", at.Child("range")), validateFinite(at.Child("default"), parameter.Default)...)
		switch limits := parameter.Range; {
		case len(invalid) > 0:
			errs = append(errs, invalid...)
		case limits == nil || isOpenEnded(limits):
			errs = append(errs, field.Required(at.Child("range"), "set low and high: the values that users may choose"))
		case parameter.Default == nil:
			errs = append(errs, field.Required(at.Child("default"), "set the value of a run whose START sets none"))
		case *parameter.Default < *limits.Low || *parameter.Default > *limits.High:
			errs = append(errs, field.Invalid(at.Child("default"), *parameter.Default, "must be in the range: "+RangeOf(limits).String()))
		}
	}
	return errs
}

// scope defines which parameters a condition or a step can use.
type scope struct {
	parameters []physical.UnitParameter
	// forbidsParameters is true in safeWhen and in the sequences hold, stop and abort, because the way in which a Unit stops must not
	// depend on what an operator has chosen.
	forbidsParameters bool
}

// validateParameterName checks a field that names a parameter, if it is set.
func (s scope) validateParameterName(path *field.Path, name string) field.ErrorList {
	switch {
	case name == "":
	case s.forbidsParameters:
		return field.ErrorList{field.Forbidden(path, "must be absent: how the Unit stops must not depend on the run. Use a fixed value")}
	case !slices.ContainsFunc(s.parameters, func(p physical.UnitParameter) bool { return p.Name == name }):
		names := xslices.Map(s.parameters, func(p physical.UnitParameter) string { return p.Name })
		fix := cmp.Or(typo.Hint(name, names), ": declare it, or correct the name")
		return field.ErrorList{field.Invalid(path, Cut(name), "must be a name in spec.parameters"+fix)}
	}
	return nil
}

// validateParameterValues checks the values that a command sets, but not whether the Unit declares them.
func validateParameterValues(values []physical.ParameterValue, path *field.Path) field.ErrorList {
	if len(values) > maxParameters {
		return field.ErrorList{field.TooMany(path, len(values), maxParameters)}
	}
	var errs field.ErrorList
	seen := sets.New[string]()
	for i, value := range values {
		switch name := path.Index(i).Child("name"); {
		case len(validation.IsDNS1123Label(value.Name)) > 0:
			errs = append(errs, field.Invalid(name, Cut(value.Name), `must be the name of a parameter of the Unit, such as "size"`))
		case seen.Has(value.Name):
			errs = append(errs, field.Duplicate(name, value.Name))
		}
		seen.Insert(value.Name)
		errs = append(errs, validateFinite(path.Index(i).Child("value"), &value.Value)...)
	}
	return errs
}

func isOpenEnded(limits *physical.ValueRange) bool { return limits.Low == nil || limits.High == nil }
