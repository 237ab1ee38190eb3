package referencerules

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// validateReferences checks how a new or changed Unit uses the tags of its ControlModules. For example, it refuses a sequence that writes
// 1.5 to an integer tag, or that starts a pump which no sequence stops.
//
// It tolerates two kinds of errors, which the Unit's status reports instead:
//   - A reference to an object that does not exist yet, because users may apply manifests in any order.
//   - An error that the stored Unit already has, because this write has not caused it.
func (r *Plugin) validateReferences(ctx context.Context, a admission.Attributes) error {
	after, err := request.As[*v1alpha1.Unit](a.GetObject())
	if err != nil {
		return err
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
		// A new Command is stored before the step that sends it. So the stored Unit already lacks its stop, but never starts it.
		started := newlyCommanded(before, after, controlModules)
		known := slices.DeleteFunc(checkReferences(before, controlModules, modules.lookup(ctx)),
			func(err *field.Error) bool { return started.Has(err.Origin) })
		errs = addedErrors(known, errs)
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
	return append(config.CheckReferences(plantconfig.ReferencesOf(&unit.Spec), specOf), lint.Unsafe(config, specOf)...)
}

// newlyCommanded returns the ControlModules with a Command that the Unit sends only after an edit. Stop commands do not count.
func newlyCommanded(before, after *v1alpha1.Unit, controlModules []*v1alpha1.ControlModule) sets.Set[string] {
	sentBy := func(unit *v1alpha1.Unit) sets.Set[runtimeapi.TagKey] {
		return plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: controlModules}).SentCommands()
	}
	names := sets.New[string]()
	for command := range sentBy(after).Difference(sentBy(before)) {
		names.Insert(command.ControlModule)
	}
	return names
}

// controlModulesOf reads the ControlModules of a Unit. Those that are being deleted count as missing, because the user may be about to
// replace them.
func (r *Plugin) controlModulesOf(ctx context.Context, namespace, unit string) ([]*v1alpha1.ControlModule, error) {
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

// validateEffectOnUnit refuses a new ControlModule that makes its Unit unsafe. For example, the start sequence sends a Command to a pump,
// and the stop sequences send none. validateReferences normally finds such a mistake in the Unit. But it cannot if the Unit is applied
// first, because the tags are then unknown.
//
// An update is refused only if it hides a wire break, or slows down a condition. Other errors may end with the user's next request, which
// adapts the Unit. stored is nil for a new ControlModule.
func (r *Plugin) validateEffectOnUnit(ctx context.Context, modules *moduleReader, stored, updated *v1alpha1.ControlModule) error {
	// If a read fails, admit the ControlModule. Any errors still block START.
	unit, err := r.client.PhysicalV1alpha1().Units(modules.namespace).Get(ctx, updated.Spec.UnitRef.Name, metav1.GetOptions{})
	refersToIt := func(r plantconfig.Reference) bool { return r.Tag.ControlModule == updated.Name }
	if err != nil || !slices.ContainsFunc(plantconfig.LogicOf(&unit.Spec).References(), refersToIt) {
		return nil
	}
	others, err := r.controlModulesOf(ctx, modules.namespace, unit.Name)
	if err != nil {
		return nil
	}
	others = slices.DeleteFunc(others, func(other *v1alpha1.ControlModule) bool { return other.Name == updated.Name })
	errorsWith := func(version *v1alpha1.ControlModule) field.ErrorList {
		members := slices.DeleteFunc(append(slices.Clone(others), version), func(m *v1alpha1.ControlModule) bool { return m == nil })
		config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: members})
		if stored != nil {
			return append(lint.UncheckedConditions(config, modules.lookup(ctx).Channels()), lint.SlowTags(config, modules.lookup(ctx))...)
		}
		return append(config.CheckStop(modules.lookup(ctx)), lint.Unsafe(config, modules.lookup(ctx))...)
	}
	// Blame the ControlModule only for errors that the Unit does not have without this write.
	if unsafe := addedErrors(errorsWith(stored), slices.DeleteFunc(errorsWith(updated), isMissingObject)); len(unsafe) > 0 {
		return apierrors.NewInvalid(v1alpha1.Kind("ControlModule"), updated.Name, field.ErrorList{field.Invalid(
			field.NewPath("spec", "unitRef", "name"), unit.Name,
			"correct the tags, or first this Unit: "+shortlist.JoinWith(plantconfig.Messages(unsafe), 3, "; "))})
	}
	return nil
}

// isMissingObject reports whether an error is about an object that does not exist yet.
func isMissingObject(err *field.Error) bool { return err.Type == field.ErrorTypeNotFound }

// listIndex matches an index in a field path, such as "[2]" in "spec.safeWhen[2]".
var listIndex = regexp.MustCompile(`\[\d+\]`)

// addedErrors returns the errors of after that before does not have. An error stays the same if its entry moves in a list. One with
// an Origin also stays the same if its message changes.
func addedErrors(before, after field.ErrorList) field.ErrorList {
	keyOf := func(err *field.Error) string {
		return listIndex.ReplaceAllString(err.Field, "") + cmp.Or(err.Origin, err.ErrorBody())
	}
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
