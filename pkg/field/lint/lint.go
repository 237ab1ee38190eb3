// Package lint finds what is wrong or probably wrong across objects. Admission and `kubectl fieldplane validate` share it.
package lint

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
)

// Severity is how certain a mistake is.
type Severity string

const (
	// Error means that the server refuses the object, or that it cannot become Ready.
	Error Severity = "error"
	// Warning means that the object works, but probably not as intended.
	Warning Severity = "warning"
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

// All returns the findings of a complete set of objects, in their order. The objects are pointers to served kinds, with their defaults.
// They have passed validation, and may be in several namespaces.
func All(objects []metav1.Object) []Finding {
	index := effective.NewIndex()
	for _, object := range objects {
		index.Update(nil, object)
	}
	var findings []Finding
	for _, object := range objects {
		controlModule, ok := object.(*v1alpha1.ControlModule)
		if !ok {
			continue
		}
		for i := range controlModule.Spec.Tags {
			tag := &controlModule.Spec.Tags[i]
			path := field.NewPath("spec", "tags").Index(i)
			errs := field.ErrorList{field.NotFound(path.Child("ioModuleRef", "name"), tag.IOModuleRef.Name)}
			if module := index.Module(types.NamespacedName{Namespace: object.GetNamespace(), Name: tag.IOModuleRef.Name}); module != nil {
				errs = effective.ChannelsOf(&module.Spec).Check(tag, path)
			}
			for _, err := range errs {
				findings = append(findings, Finding{object, Error, err})
			}
		}
	}
	return findings
}
