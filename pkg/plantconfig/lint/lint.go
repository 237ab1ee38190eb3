// Package lint finds what is wrong or probably wrong across objects (requirement A-14).
// Admission and `kubectl fieldplane validate` share it.
package lint

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Severity is how certain a mistake is.
type Severity string

const (
	// Error means that the server refuses the object, or that it cannot become Ready or start.
	Error Severity = "error"
	// Warning means that the object works, but probably not as intended.
	Warning Severity = "warning"
	// Note means that only the user knows whether the object is correct. It never fails a validation.
	Note Severity = "note"
)

// Finding is a mistake in an object.
type Finding struct {
	// Object is one of the objects that the caller has passed.
	Object   metav1.Object
	Severity Severity
	// Err has the field, and its ErrorBody has the value and the fix. The type is field.ErrorTypeNotFound if the field names an object
	// that does not exist yet: the server admits that.
	Err *field.Error
}

// String returns the object, the field, its value and the fix.
func (f Finding) String() string {
	return fmt.Sprintf("%s %q: %s: %s", f.Kind(), f.Object.GetName(), f.Err.Field, Problem(f.Err))
}

// Kind returns the kind of the object.
func (f Finding) Kind() string { return reflect.TypeOf(f.Object).Elem().Name() }

// Problem returns the value and the fix of an error. It removes the prefixes "Invalid value" and "Not found", because a finding may be
// only a suspicion.
func Problem(err *field.Error) string {
	body := strings.TrimPrefix(err.ErrorBody(), field.ErrorTypeInvalid.String()+": ")
	return strings.TrimPrefix(body, field.ErrorTypeNotFound.String()+": ")
}

// key identifies a finding of an object. It has no details, because hints change with the other objects.
func (f Finding) key() string { return fmt.Sprint(f.Severity, f.Err.Type, f.Err.Field, f.Err.BadValue) }

// All returns the findings of a complete set of objects, in their order. The objects are pointers to served kinds, with their defaults.
// They have passed validation, and may be in several namespaces.
func All(ctx context.Context, objects []metav1.Object) []Finding {
	plant := Plant{Index: plantconfig.NewIndex(), Stores: map[reflect.Type]cache.Indexer{}}
	byNamespace := cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc}
	for _, object := range objects {
		kind := reflect.TypeOf(object)
		if plant.Stores[kind] == nil {
			plant.Stores[kind] = cache.NewIndexer(cache.MetaNamespaceKeyFunc, byNamespace)
		}
		_ = plant.Stores[kind].Add(object) // Only objects without metadata fail.
		plant.Index.Update(nil, object)
	}
	var findings []Finding
	for _, object := range objects {
		findings = append(findings, plant.newCheck(ctx, object.GetNamespace(), nil).run(object)...)
	}
	return findings
}

// Edit returns the findings of an object that is about to be stored, and those that it causes in other objects. before is nil for a new
// object. When ctx ends, it returns the findings so far.
func (p Plant) Edit(ctx context.Context, before, after metav1.Object) []Finding {
	current := p.newCheck(ctx, after.GetNamespace(), after)
	previous := p.newCheck(ctx, after.GetNamespace(), before)
	current.editIsCreate = before == nil
	previous.editIsCreate = before == nil
	findings := current.run(after)

	affected, modules := current.affected(before, after)
	current.onlyModules = modules
	previous.onlyModules = modules
	// Check each affected object with and without the edit, and report only the findings that the edit adds.
	for _, object := range affected {
		if ctx.Err() != nil {
			break
		}
		if found := current.run(object); len(found) > 0 {
			known := sets.New[string]()
			for _, f := range previous.run(object) {
				known.Insert(f.key())
			}
			findings = append(findings, slices.DeleteFunc(found, func(f Finding) bool { return known.Has(f.key()) })...)
		}
	}
	return findings
}

// affected returns the objects whose findings an edit can change, and the names of the IOModules that it changes.
func (c *check) affected(before, after metav1.Object) (objects []metav1.Object, modules sets.Set[string]) {
	modules = sets.New[string]()
	units := sets.New[string]()
	var controlModules []*v1alpha1.ControlModule
	switch after := after.(type) {
	case *v1alpha1.Unit:
		if before == nil {
			controlModules = c.membersOf(after.Name)
		}
	case *v1alpha1.ControlModule:
		units.Insert(after.Spec.UnitRef.Name)
		if stored, ok := before.(*v1alpha1.ControlModule); ok {
			units.Insert(stored.Spec.UnitRef.Name)
		}
	case *v1alpha1.IOModule:
		modules.Insert(after.Name)
	case *v1alpha1.DeviceProfile:
		for _, module := range list[*v1alpha1.IOModule](c) {
			if plantconfig.ProfileName(&module.Spec) == after.Name {
				modules.Insert(module.Name)
				objects = append(objects, module)
			}
		}
	}
	for _, user := range c.usersOf(modules) {
		units.Insert(user.Spec.UnitRef.Name)
		controlModules = append(controlModules, user)
	}
	for _, name := range sets.List(units) {
		if unit := get[*v1alpha1.Unit](c, name); unit != nil {
			objects = append(objects, unit)
		}
	}
	for _, controlModule := range controlModules {
		objects = append(objects, controlModule)
	}
	return objects, modules
}

// run returns the findings of one object.
func (c *check) run(object metav1.Object) []Finding {
	c.object = object
	c.findings = nil
	c.invalid = sets.New[string]()
	switch object := object.(type) {
	case *v1alpha1.Unit:
		c.unit(object)
	case *v1alpha1.ControlModule:
		c.controlModule(object)
	case *v1alpha1.IOModule:
		c.ioModule(object)
	case *v1alpha1.DeviceProfile:
		// The address check needs an IOModule, so build one with the settings of the profile. Pass the channels separately, so that they
		// are not compared with themselves.
		spec := protocol.SpecFor(&v1alpha1.FoundDevice{Protocol: object.Spec.Protocol})
		protocol.ApplyProfile(&spec, &object.Spec)
		spec.Channels = nil
		c.addresses(&spec, object.Spec.Channels, field.NewPath("spec", "channels").Index)
	case *talos.TalosMachine:
		// Tolerate a missing TalosCluster for a new machine. An adoption submits both objects, and in a dry run the cluster is not stored
		// before the machine is checked.
		resolve[*talos.TalosCluster](c, field.NewPath("spec", "clusterRef", "name"), object.Spec.ClusterRef.Name, c.editIsCreate)
	}
	return c.findings
}

// fail adds errors to the findings of the current object.
func (c *check) fail(errs ...*field.Error) {
	for _, err := range errs {
		c.invalid.Insert(err.Field)
		c.findings = append(c.findings, Finding{c.object, Error, err})
	}
}

// warn adds a warning, unless the field has an error.
func (c *check) warn(path *field.Path, value any, format string, args ...any) {
	if !c.invalid.Has(path.String()) {
		c.findings = append(c.findings, Finding{c.object, Warning, field.Invalid(path, value, fmt.Sprintf(format, args...))})
	}
}
