package object

import (
	"context"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/registry/generic"
	genericregistry "k8s.io/apiserver/pkg/registry/generic/registry"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/storage"
)

// Category is the resource category: `kubectl get fieldplane` lists all fieldplane objects.
const Category = "fieldplane"

// Kind defines the store of one kind.
type Kind struct {
	// Resource has the plural name. The singular name is the same without the final s.
	Resource schema.GroupResource
	// ShortNames are abbreviations for kubectl.
	ShortNames []string
	// Empty and EmptyList are objects without content. The store uses copies of them.
	Empty, EmptyList runtime.Object
	// Attributes returns an object's labels and selectable fields.
	Attributes storage.AttrFunc
	// Strategy prepares and validates writes.
	Strategy interface {
		rest.RESTCreateStrategy
		rest.RESTUpdateStrategy
		rest.RESTDeleteStrategy
		rest.ResetFieldsStrategy
		subresourceLimits
	}
	// Table prints the columns of kubectl get.
	Table rest.TableConvertor
}

// REST serves the main resource of a kind.
type REST struct {
	*genericregistry.Store
	shortNames []string
	limits     subresourceLimits
}

var (
	_ rest.ShortNamesProvider = &REST{}
	_ rest.CategoriesProvider = &REST{}
	_ rest.StandardStorage    = &REST{}
)

// NewREST opens the store of a kind. All served versions share it.
func NewREST(kind Kind, options generic.RESTOptionsGetter) (*REST, error) {
	singular := strings.TrimSuffix(kind.Resource.Resource, "s")
	store := &genericregistry.Store{
		NewFunc:                   kind.Empty.DeepCopyObject,
		NewListFunc:               kind.EmptyList.DeepCopyObject,
		PredicateFunc:             predicate(kind.Attributes),
		DefaultQualifiedResource:  kind.Resource,
		SingularQualifiedResource: schema.GroupResource{Group: kind.Resource.Group, Resource: singular},
		CreateStrategy:            kind.Strategy,
		UpdateStrategy:            kind.Strategy,
		DeleteStrategy:            kind.Strategy,
		ResetFieldsStrategy:       kind.Strategy,
		TableConvertor:            kind.Table,
		BeginUpdate:               clearKinds,
	}
	if err := store.CompleteWithOptions(&generic.StoreOptions{RESTOptions: options, AttrFunc: kind.Attributes}); err != nil {
		return nil, fmt.Errorf("store of %s: %w", kind.Resource, err)
	}
	return &REST{Store: store, shortNames: kind.ShortNames, limits: kind.Strategy}, nil
}

// clearKinds removes apiVersion and kind, which the field manager sets on some objects and not on others. Otherwise the store would see a
// difference in an apply that changes nothing, and would write the object again.
func clearKinds(_ context.Context, obj, old runtime.Object, _ *metav1.UpdateOptions) (genericregistry.FinishFunc, error) {
	obj.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	old.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	return func(context.Context, bool) {}, nil
}

// Attributes returns the attributes of a kind: labels, name, namespace and further selectable fields.
func Attributes[T Object](selectable func(T) fields.Set) storage.AttrFunc {
	return func(obj runtime.Object) (labels.Set, fields.Set, error) {
		typed, ok := obj.(T)
		if !ok {
			return nil, nil, fmt.Errorf("not a %T: %T", typed, obj)
		}
		return typed.GetLabels(), generic.AddObjectMetaFieldsSet(selectable(typed), metaOf(typed), true), nil
	}
}

// NoFields is for kinds without further selectable fields.
func NoFields[T Object](T) fields.Set { return fields.Set{} }

func predicate(attributes storage.AttrFunc) func(labels.Selector, fields.Selector) storage.SelectionPredicate {
	return func(label labels.Selector, field fields.Selector) storage.SelectionPredicate {
		return storage.SelectionPredicate{Label: label, Field: field, GetAttrs: attributes}
	}
}

// ShortNames returns the abbreviations for kubectl.
func (r *REST) ShortNames() []string { return r.shortNames }

// Categories returns the category of all fieldplane kinds.
func (*REST) Categories() []string { return []string{Category} }
