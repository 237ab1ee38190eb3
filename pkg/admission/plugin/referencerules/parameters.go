package referencerules

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file checks that the parameter values of a START or RESTART are valid for the tags to which sequences write them.

// validateParameters refuses a command with a parameter such as 1.5 if a step of a sequence would write it to an integer tag. Whole
// numbers need no check here: the admission of the Unit has checked the minimum and the maximum of each parameter against the tags.
func (r *Plugin) validateParameters(ctx context.Context, a admission.Attributes) error {
	command, ok := a.GetObject().(*v1alpha1.UnitCommand)
	// Skip HOLD, STOP and ABORT, because a failed read below must never block them.
	if !ok || command.Spec.Command.Stops() {
		return nil
	}
	isFraction := func(p v1alpha1.ParameterValue) bool { return p.Value != math.Trunc(p.Value) }
	if !slices.ContainsFunc(command.Spec.Parameters, isFraction) {
		return nil
	}
	unit, err := r.client.PhysicalV1alpha1().Units(a.GetNamespace()).Get(ctx, a.GetName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return apierrors.NewServiceUnavailable(fmt.Sprintf("could not read Unit %s, try again: %v", a.GetName(), err))
	}
	controlModules, err := r.controlModulesOf(ctx, a.GetNamespace(), unit.Name)
	if err != nil {
		return err
	}
	modules := r.newModuleReader(a.GetNamespace())
	config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: controlModules})
	check := func(values []v1alpha1.ParameterValue) field.ErrorList {
		return config.CheckReferences(config.Logic.With(values).References(), modules.lookup(ctx))
	}
	var errs field.ErrorList
	// To find out which value causes an error, check the Unit without any value and with only this value, and compare the errors.
	//
	// If the command has more values than the Unit has parameters, skip the surplus. Such a command is refused later anyway.
	count := min(len(command.Spec.Parameters), len(unit.Spec.Parameters))
	for i, parameter := range command.Spec.Parameters[:count] {
		withoutValue := check(nil)
		withValue := check([]v1alpha1.ParameterValue{parameter})
		if added := addedErrors(withoutValue, withValue); len(added) > 0 {
			errs = append(errs, field.Invalid(field.NewPath("spec", "parameters").Index(i).Child("value"),
				v1alpha1.FormatNumber(parameter.Value), describeMisfit(parameter.Name, added[0], config.Logic.References())))
		}
	}
	switch {
	case modules.err != nil:
		return modules.err
	case len(errs) > 0:
		return apierrors.NewInvalid(v1alpha1.Kind("UnitCommand"), unit.Name, errs)
	}
	return nil
}

// describeMisfit returns why a parameter's value is refused. It names the tag instead of the field of the Unit, which operators do not see.
func describeMisfit(parameter string, err *field.Error, references []plantconfig.Reference) string {
	target := "the Unit"
	for _, r := range references {
		if r.Parent != nil && strings.HasPrefix(err.Field, r.Parent.String()+".") {
			target = "tag " + r.Tag.Path()
			break
		}
	}
	return fmt.Sprintf("parameter %s does not fit %s: %s", parameter, target, err.Detail)
}
