package admission

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// validateReferences refuses a Unit that names tags which do not fit their use. It admits tags that may come later, and errors that the
// stored Unit has too. The Unit's condition ReferencesResolved reports those.
func (r *IOModuleRules) validateReferences(ctx context.Context, a admission.Attributes) error {
	after, ok := a.GetObject().(*v1alpha1.Unit)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected a Unit, have %T", ioModuleRulesName, a.GetObject()))
	}
	before, ok := a.GetOldObject().(*v1alpha1.Unit)
	if !ok {
		before = &v1alpha1.Unit{}
	}
	sameLogic := equality.Semantic.DeepEqual(effective.LogicOf(&before.Spec), effective.LogicOf(&after.Spec))
	if sameLogic && slices.Equal(before.Spec.KeyValues, after.Spec.KeyValues) {
		return nil
	}
	controlModules, err := r.controlModulesOf(ctx, a.GetNamespace(), after.Name)
	if err != nil {
		return err
	}
	modules := r.newModuleReader(a.GetNamespace())
	errs := slices.DeleteFunc(checkReferences(after, controlModules, modules.lookup(ctx)), mayComeLater)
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

func checkReferences(unit *v1alpha1.Unit, controlModules []*v1alpha1.ControlModule, specOf effective.SpecLookup) field.ErrorList {
	config := effective.Of(effective.Objects{Unit: unit, ControlModules: controlModules})
	return config.CheckReferences(effective.ReferencesOf(&unit.Spec), specOf)
}

// controlModulesOf reads the ControlModules of a Unit. It leaves out those that are being deleted, because new ones may follow.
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

// warnAboutReferences warns if a ControlModule breaks references of its Unit. It never refuses, because the Unit's edit may come next.
// stored is nil for a new ControlModule.
func (r *IOModuleRules) warnAboutReferences(ctx context.Context, modules *moduleReader, stored, updated *v1alpha1.ControlModule) {
	units := []string{updated.Spec.UnitRef.Name}
	var previous []*v1alpha1.ControlModule
	if stored != nil {
		units = slices.Compact(append(units, stored.Spec.UnitRef.Name))
		previous = append(previous, stored)
	}
	for _, name := range units {
		unit, err := r.client.PhysicalV1alpha1().Units(modules.namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			continue
		}
		references := effective.LogicOf(&unit.Spec).References()
		var others []*v1alpha1.ControlModule
		// Only the rules for sequences concern several ControlModules.
		if unit.Spec.Sequences != nil {
			if others, err = r.controlModulesOf(ctx, modules.namespace, name); err != nil {
				continue
			}
			others = slices.DeleteFunc(others, func(other *v1alpha1.ControlModule) bool { return other.Name == updated.Name })
		} else {
			ofOthers := func(reference effective.Reference) bool { return reference.Tag.ControlModule != updated.Name }
			references = slices.DeleteFunc(references, ofOthers)
		}
		check := func(versions ...*v1alpha1.ControlModule) field.ErrorList {
			config := effective.Of(effective.Objects{Unit: unit, ControlModules: slices.Concat(others, versions)})
			return config.CheckReferences(references, modules.lookup(ctx))
		}
		errs := newErrors(check(previous...), check(updated))
		if stored == nil {
			// The IOModule of a tagsFrom may be the next object of the same apply.
			errs = slices.DeleteFunc(errs, mayComeLater)
		}
		if len(errs) > 0 {
			warning.AddWarning(ctx, "", fmt.Sprintf("Unit %q cannot start until its references are corrected: %s",
				name, shortlist.JoinWith(effective.Messages(errs), 3, "; ")))
		}
	}
}

// mayComeLater reports whether an error is about an object that does not exist yet.
func mayComeLater(err *field.Error) bool { return err.Type == field.ErrorTypeNotFound }

var listIndex = regexp.MustCompile(`\[\d+\]`)

// newErrors returns the errors of after that before does not have. An error stays the same if its entry moves in a list.
func newErrors(before, after field.ErrorList) field.ErrorList {
	keyOf := func(err *field.Error) string { return listIndex.ReplaceAllString(err.Field, "") + err.ErrorBody() }
	known := map[string]int{}
	for _, err := range before {
		known[keyOf(err)]++
	}
	return slices.DeleteFunc(after, func(err *field.Error) bool {
		known[keyOf(err)]--
		return known[keyOf(err)] >= 0
	})
}
