package admission

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// validateReferences refuses a Unit that misuses a tag, or that could start equipment with a Command tag and has no way to stop it. It
// tolerates two kinds of errors: references to objects that do not exist yet, because manifests are applied in any order, and errors that
// the stored Unit already has. The Unit's condition ReferencesResolved reports both.
func (r *IOModuleRules) validateReferences(ctx context.Context, a admission.Attributes) error {
	after, ok := a.GetObject().(*v1alpha1.Unit)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected a Unit, have %T", ioModuleRulesName, a.GetObject()))
	}
	before, exists := a.GetOldObject().(*v1alpha1.Unit)
	if !exists {
		before = &v1alpha1.Unit{}
	}
	sameLogic := equality.Semantic.DeepEqual(plantconfig.LogicOf(&before.Spec), plantconfig.LogicOf(&after.Spec))
	sameReferences := sameLogic && slices.Equal(before.Spec.KeyValues, after.Spec.KeyValues)
	if exists && sameReferences {
		return nil
	}
	controlModules, err := r.controlModulesOf(ctx, a.GetNamespace(), after.Name)
	if err != nil {
		return err
	}
	// modules reads IOModules on demand. A lookup cannot return an error, so a failed read is kept in modules.err.
	modules := r.newModuleReader(a.GetNamespace())
	errs := slices.DeleteFunc(checkReferences(after, controlModules, modules.lookup(ctx)), isMissingObject)
	if len(errs) > 0 {
		errs = newErrors(checkReferences(before, controlModules, modules.lookup(ctx)), errs)
	}
	switch {
	case modules.err != nil:
		return modules.err
	case len(errs) > 0:
		return apierrors.NewInvalid(v1alpha1.Kind("Unit"), after.Name, errs)
	}
	return nil
}

func checkReferences(unit *v1alpha1.Unit, controlModules []*v1alpha1.ControlModule, specOf plantconfig.SpecLookup) field.ErrorList {
	config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: controlModules})
	return config.CheckReferences(plantconfig.ReferencesOf(&unit.Spec), specOf)
}

// controlModulesOf reads the ControlModules of a Unit. Those that are being deleted count as missing, because the user may be about to
// replace them.
func (r *IOModuleRules) controlModulesOf(ctx context.Context, namespace, unit string) ([]*v1alpha1.ControlModule, error) {
	options := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(v1alpha1.ControlModuleUnitRef, unit).String()}
	list, err := r.client.PhysicalV1alpha1().ControlModules(namespace).List(ctx, options)
	if err != nil {
		return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("could not read the ControlModules of Unit %s, try again: %v", unit, err))
	}
	var found []*v1alpha1.ControlModule
	for i := range list.Items {
		if list.Items[i].DeletionTimestamp == nil {
			found = append(found, &list.Items[i])
		}
	}
	return found, nil
}

// validateStop refuses a new ControlModule if its Unit could start equipment with the new tags, but could not stop that equipment again.
// For example, the start sequence sends a Command to a pump, and the stop sequences send none.
//
// validateReferences normally finds this mistake in the Unit. But it cannot if the Unit is applied first, because the tags are then
// unknown. Updates of a ControlModule are not checked, because the user's next request may adapt the Unit.
func (r *IOModuleRules) validateStop(ctx context.Context, modules *moduleReader, created *v1alpha1.ControlModule) error {
	// If a read fails, admit the ControlModule. The Unit's condition ReferencesResolved still reports any errors.
	unit, err := r.client.PhysicalV1alpha1().Units(modules.namespace).Get(ctx, created.Spec.UnitRef.Name, metav1.GetOptions{})
	refersToCreated := func(r plantconfig.Reference) bool { return r.Tag.ControlModule == created.Name }
	if err != nil || !slices.ContainsFunc(plantconfig.LogicOf(&unit.Spec).References(), refersToCreated) {
		return nil
	}
	var others []*v1alpha1.ControlModule
	// Read the Unit's other ControlModules only if it has sequences or safeWhen. No other rule concerns several ControlModules.
	if unit.Spec.Sequences != nil || len(unit.Spec.SafeWhen) > 0 {
		if others, err = r.controlModulesOf(ctx, modules.namespace, unit.Name); err != nil {
			return nil
		}
		others = slices.DeleteFunc(others, func(other *v1alpha1.ControlModule) bool { return other.Name == created.Name })
	}
	before := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: others})
	after := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: append(others, created)})
	// Blame the new ControlModule only for errors that the Unit does not have without it.
	errorsBefore := before.CheckStop(modules.lookup(ctx))
	errorsAfter := after.CheckStop(modules.lookup(ctx))
	if unsafe := newErrors(errorsBefore, errorsAfter); len(unsafe) > 0 {
		return apierrors.NewInvalid(v1alpha1.Kind("ControlModule"), created.Name, field.ErrorList{field.Invalid(
			field.NewPath("spec", "unitRef", "name"), unit.Name,
			"correct the tags, or first this Unit: "+shortlist.JoinWith(plantconfig.Messages(unsafe), 3, "; "))})
	}
	return nil
}

// validateParameters refuses a command with a parameter such as 1.5 if a step of a sequence would write it to an integer tag. Whole
// numbers need no check here: the admission of the Unit has checked the minimum and the maximum of each parameter against the tags.
func (r *IOModuleRules) validateParameters(ctx context.Context, a admission.Attributes) error {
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
	// Check each value by itself, and report only the errors that it adds. Check at most as many values as the Unit declares: the
	// validation of the command refuses a longer list anyway.
	count := min(len(command.Spec.Parameters), len(unit.Spec.Parameters))
	for i, parameter := range command.Spec.Parameters[:count] {
		withoutValue := check(nil)
		withValue := check([]v1alpha1.ParameterValue{parameter})
		if added := newErrors(withoutValue, withValue); len(added) > 0 {
			errs = append(errs, field.Invalid(field.NewPath("spec", "parameters").Index(i).Child("value"),
				v1alpha1.FormatNumber(parameter.Value), fmt.Sprintf("does not fit %s of the Unit: %s", added[0].Field, added[0].Detail)))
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

// isMissingObject reports whether an error is about an object that does not exist yet.
func isMissingObject(err *field.Error) bool { return err.Type == field.ErrorTypeNotFound }

// listIndex matches an index in a field path, such as "[2]" in "spec.safeWhen[2]".
var listIndex = regexp.MustCompile(`\[\d+\]`)

// newErrors returns the errors of after that before does not have. An error stays the same if its entry moves in a list.
func newErrors(before, after field.ErrorList) field.ErrorList {
	keyOf := func(err *field.Error) string { return listIndex.ReplaceAllString(err.Field, "") + err.ErrorBody() }
	known := map[string]int{}
	for _, err := range before {
		known[keyOf(err)]++
	}
	// Each error of before cancels one equal error of after. If before has an error once and after has it twice, one of the two is new.
	return slices.DeleteFunc(after, func(err *field.Error) bool {
		key := keyOf(err)
		if known[key] == 0 {
			return false
		}
		known[key]--
		return true
	})
}
