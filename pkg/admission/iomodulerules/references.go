package iomodulerules

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"

	"github.com/fieldplane/fieldplane/apis/physical"
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
)

// validateReferences refuses a Unit that names tags which do not fit their use. It admits tags that may come later, and errors that the
// stored Unit has too. The Unit's condition ReferencesResolved reports those.
func (r *Rules) validateReferences(ctx context.Context, a admission.Attributes) error {
	updated, ok := a.GetObject().(*physical.Unit)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected a Unit, have %T", PluginName, a.GetObject()))
	}
	var before, after v1alpha1.Unit
	if err := v1alpha1.Convert_physical_Unit_To_v1alpha1_Unit(updated, &after, nil); err != nil {
		return apierrors.NewInternalError(err)
	}
	if stored, ok := a.GetOldObject().(*physical.Unit); ok {
		if err := v1alpha1.Convert_physical_Unit_To_v1alpha1_Unit(stored, &before, nil); err != nil {
			return apierrors.NewInternalError(err)
		}
	}
	sameLogic := equality.Semantic.DeepEqual(effective.LogicOf(&before.Spec), effective.LogicOf(&after.Spec))
	if sameLogic && slices.Equal(before.Spec.KeyValues, after.Spec.KeyValues) {
		return nil
	}
	references := effective.ReferencesOf(&after.Spec)
	controlModules, err := r.controlModules(ctx, a.GetNamespace(), references)
	if err != nil {
		return err
	}
	modules := r.newModuleReader(a.GetNamespace())
	config := effective.Of(effective.Objects{Unit: &after, ControlModules: controlModules})
	errs := config.CheckReferences(references, modules.lookup(ctx))
	errs = slices.DeleteFunc(errs, mayComeLater)
	if len(errs) > 0 {
		errs = newErrors(config.CheckReferences(effective.ReferencesOf(&before.Spec), modules.lookup(ctx)), errs)
	}
	switch {
	case modules.err != nil:
		return modules.err
	case len(errs) > 0:
		return apierrors.NewInvalid(physical.Kind("Unit"), after.Name, errs)
	}
	return nil
}

// controlModules reads the ControlModules of references. It leaves out those that are being deleted, because new ones may follow.
func (r *Rules) controlModules(ctx context.Context, namespace string, references []effective.Reference) ([]*v1alpha1.ControlModule, error) {
	var found []*v1alpha1.ControlModule
	seen := map[string]bool{}
	for _, reference := range references {
		name := reference.Tag.ControlModule
		if seen[name] || len(validation.IsDNS1123Subdomain(name)) > 0 {
			continue // The client refuses names such as "..".
		}
		seen[name] = true
		module, err := r.client.PhysicalV1alpha1().ControlModules(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("could not read ControlModule %s, try again: %v", name, err))
		}
		if err == nil && module.DeletionTimestamp == nil {
			found = append(found, module)
		}
	}
	return found, nil
}

// warnAboutReferences warns if a ControlModule breaks references of its Unit. It never refuses, because the Unit's edit may come next.
// stored is nil for a new ControlModule.
func (r *Rules) warnAboutReferences(ctx context.Context, modules *moduleReader, stored, updated *v1alpha1.ControlModule) {
	units := []string{updated.Spec.UnitRef.Name}
	var former []*v1alpha1.ControlModule
	if stored != nil {
		units = slices.Compact(append(units, stored.Spec.UnitRef.Name))
		former = append(former, stored)
	}
	for _, name := range units {
		unit, err := r.client.PhysicalV1alpha1().Units(modules.namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			continue
		}
		references := slices.DeleteFunc(effective.ReferencesOf(&unit.Spec), func(reference effective.Reference) bool {
			return reference.Tag.ControlModule != updated.Name
		})
		check := func(controlModules ...*v1alpha1.ControlModule) field.ErrorList {
			config := effective.Of(effective.Objects{Unit: unit, ControlModules: controlModules})
			return config.CheckReferences(references, modules.lookup(ctx))
		}
		errs := newErrors(check(former...), check(updated))
		if stored == nil {
			// The IOModule of a tagsFrom may be the next object of the same apply.
			errs = slices.DeleteFunc(errs, mayComeLater)
		}
		if len(errs) > 0 {
			warning.AddWarning(ctx, "", fmt.Sprintf("Unit %q cannot start until its references are corrected: %s",
				name, effective.ShortList(effective.Messages(errs), "; ")))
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
