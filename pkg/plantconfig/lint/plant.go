package lint

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// Plant is the view of the existing objects that the checks compare an object with.
type Plant struct {
	Index *plantconfig.Index
	// Stores have the objects of each type, with an index by namespace.
	Stores map[reflect.Type]cache.Indexer
	// Recent are objects that Index and Stores might not have yet, oldest first.
	Recent []metav1.Object
}

// check collects findings for the objects of one namespace. It sees the Plant as if the edited object were already stored. One check
// examines several objects in turn, and the method run resets the last three fields for each of them.
type check struct {
	Plant
	namespace string
	specOf    plantconfig.SpecLookup
	// edited replaces the stored version of an object. It may be nil.
	edited metav1.Object
	// editIsCreate is true if the edit creates an object. `kubectl apply` creates objects one by one, so the objects that it refers to may
	// not exist yet.
	editIsCreate bool
	// onlyModules are the IOModules whose tags are checked, or nil for all.
	onlyModules sets.Set[string]
	// conflicts are those of edited, or nil before their first use.
	conflicts *[]plantconfig.Conflict
	// timeIsUp reports whether long loops must end.
	timeIsUp func() bool

	// object is the object that run is checking, and findings are its results so far.
	object   metav1.Object
	findings []Finding
	// invalid are the fields of the object that have an error.
	invalid sets.Set[string]
}

func (p Plant) newCheck(ctx context.Context, namespace string, edited metav1.Object) *check {
	p.Recent = slices.DeleteFunc(slices.Concat(p.Recent, []metav1.Object{edited}), func(object metav1.Object) bool {
		return object == nil || object.GetNamespace() != namespace
	})
	c := &check{Plant: p, namespace: namespace, edited: edited, timeIsUp: func() bool { return ctx.Err() != nil }}
	c.specOf = plantconfig.NewSpecLookup(
		func(name string) *v1alpha1.IOModule { return get[*v1alpha1.IOModule](c, name) },
		func(_, name string) *v1alpha1.DeviceProfile { return get[*v1alpha1.DeviceProfile](c, name) })
	return c
}

// get returns the newest version of an object, or nil.
func get[T metav1.Object](c *check, name string) (found T) {
	for _, object := range slices.Backward(c.Recent) {
		if typed, ok := object.(T); ok && typed.GetName() == name {
			return typed
		}
	}
	if store := c.Stores[reflect.TypeFor[T]()]; store != nil {
		stored, _, _ := store.GetByKey(cache.NewObjectName(c.namespace, name).String())
		found, _ = stored.(T)
	}
	return found
}

// list returns all objects of a kind.
func list[T metav1.Object](c *check) []T {
	var all []T
	if store := c.Stores[reflect.TypeFor[T]()]; store != nil {
		_ = cache.ListAllByNamespace(store, c.namespace, labels.Everything(), func(object any) { all = append(all, object.(T)) })
	}
	return withRecent(c, all, func(T) bool { return true })
}

// withRecent replaces objects by their recent versions, and returns those that match.
func withRecent[T metav1.Object](c *check, stored []T, matches func(T) bool) []T {
	for _, object := range c.Recent {
		if recent, ok := object.(T); ok {
			stored = slices.DeleteFunc(stored, func(other T) bool { return other.GetName() == recent.GetName() })
			if matches(recent) {
				stored = append(stored, recent)
			}
		}
	}
	return stored
}

// membersOf returns the ControlModules of a Unit.
func (c *check) membersOf(unit string) []*v1alpha1.ControlModule {
	stored := c.Index.ControlModulesOf(types.NamespacedName{Namespace: c.namespace, Name: unit})
	return withRecent(c, stored, func(m *v1alpha1.ControlModule) bool { return m.Spec.UnitRef.Name == unit })
}

// usersOf returns the ControlModules that use one of the IOModules.
func (c *check) usersOf(modules sets.Set[string]) []*v1alpha1.ControlModule {
	uses := func(m *v1alpha1.ControlModule) bool {
		return len(modules) > 0 && modules.HasAny(plantconfig.ModulesOf(m)...)
	}
	return withRecent(c, c.Index.UsersOf(c.namespace, modules.UnsortedList()...), uses)
}

// resolve returns the object that a field names. If the object does not exist, resolve returns nil, and usually adds an error to the
// findings.
//
// mayBeAppliedLater means that the same `kubectl apply` may still create the object. A missing object is then normal, so resolve adds the
// error only for a probable typo: the field is in the edited object, and an object with a similar name exists.
func resolve[T interface {
	comparable
	metav1.Object
}](c *check, path *field.Path, name string, mayBeAppliedLater bool) T {
	var none T
	if found := get[T](c, name); found != none {
		return found
	}
	tolerated := mayBeAppliedLater && c.object != c.edited
	if c.timeIsUp() || tolerated {
		return none
	}
	hint := typo.Hint(name, xslices.Map(list[T](c), T.GetName))
	looksLikeTypo := hint != ""
	if looksLikeTypo || !mayBeAppliedLater {
		err := field.NotFound(path, physicalrules.Cut(name))
		kind := reflect.TypeFor[T]().Elem().Name()
		err.Detail = "no " + kind + " in this namespace has this name" + cmp.Or(hint, ": correct it, or add the "+kind)
		c.fail(err)
	}
	return none
}
