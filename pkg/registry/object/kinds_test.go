package object_test

import (
	"fmt"
	"maps"
	"math/rand"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/apitesting/fuzzer"
	metafuzzer "k8s.io/apimachinery/pkg/apis/meta/fuzzer"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/randfill"

	"github.com/fieldplane/fieldplane/apis/install"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
	talosregistry "github.com/fieldplane/fieldplane/pkg/registry/talos"
)

// now is the time in all tests.
var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func newScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	install.Install(scheme)
	return scheme
}

// noStorage opens stores without etcd. Strategies and tables do not need it.
type noStorage struct{}

func (noStorage) GetRESTOptions(resource schema.GroupResource, _ runtime.Object) (generic.RESTOptions, error) {
	return generic.RESTOptions{
		StorageConfig:  (&storagebackend.Config{}).ForResource(resource),
		ResourcePrefix: resource.Group + "/" + resource.Resource,
		Decorator: func(*storagebackend.ConfigForResource, string, generic.CacheKeyFunc, storage.ReverseKeyFunc, func() runtime.Object,
			func() runtime.Object, storage.AttrFunc, storage.IndexerFuncs, *cache.Indexers,
		) (storage.Interface, factory.DestroyFunc, error) {
			return nil, func() {}, nil
		},
	}, nil
}

// kind is a served kind.
type kind struct {
	// resource is the plural name in its group.
	resource schema.GroupResource
	gvk      schema.GroupVersionKind
	main     *object.REST
	// subresources are the subresources that write a part of the object, by name.
	subresources map[string]*object.Subresource
}

// kinds opens every kind.
func kinds(t *testing.T, scheme *runtime.Scheme) []kind {
	t.Helper()
	var all []kind
	for _, install := range []func(object.Group) error{
		physicalregistry.InstallControllers, physicalregistry.InstallControlModules, physicalregistry.InstallDeviceProfiles,
		physicalregistry.InstallDeviceScans,
		func(g object.Group) error { return talosregistry.InstallClusters(g, nil, nil, nil) },
		func(g object.Group) error {
			return physicalregistry.InstallUnits(g, physicalregistry.Plant{}, nil, nil)
		},
		func(g object.Group) error { return physicalregistry.InstallIOModules(g, nil) },
		func(g object.Group) error {
			return talosregistry.InstallMachines(g, talosregistry.MachineDependencies{})
		},
	} {
		group := object.NewGroup(scheme, noStorage{}, clocktesting.NewFakeClock(now))
		require.NoError(t, install(group))
		k := kind{subresources: map[string]*object.Subresource{}}
		for path, storage := range group.Served {
			_, name, _ := strings.Cut(path, "/")
			switch storage := storage.(type) {
			case *object.REST:
				k.main = storage
			case *talosregistry.Machines:
				k.main = storage.REST
			case *talosregistry.SpecSubresource:
				k.subresources[name] = storage.Subresource
			case *object.Subresource:
				k.subresources[name] = storage
			case *physicalregistry.Channels, *physicalregistry.Command, *physicalregistry.Override, *physicalregistry.Tags,
				*talosregistry.Discover, *talosregistry.Backup, *talosregistry.Access,
				*talosregistry.UpgradePlan, *talosregistry.Reboot, *talosregistry.Config, *talosregistry.Consent, *talosregistry.Removal:
				// These do not write objects by PUT, PATCH or apply.
			default:
				t.Fatalf("%s is served by a %T, which no test covers", path, storage)
			}
		}
		k.resource = k.main.DefaultQualifiedResource
		kinds, _, err := scheme.ObjectKinds(k.main.New())
		require.NoError(t, err)
		for _, version := range scheme.PrioritizedVersionsForGroup(k.resource.Group) {
			k.gvk = version.WithKind(kinds[0].Kind)
		}
		all = append(all, k)
	}
	return all
}

// versions returns all served versions of the kind.
func (k kind) versions(scheme *runtime.Scheme) []string {
	var served []string
	for _, version := range scheme.PrioritizedVersionsForGroup(k.gvk.Group) {
		if scheme.Recognizes(version.WithKind(k.gvk.Kind)) {
			served = append(served, version.String())
		}
	}
	return served
}

// strategies returns the strategies of the main resource ("") and of each subresource.
func (k kind) strategies() map[string]rest.RESTUpdateStrategy {
	all := map[string]rest.RESTUpdateStrategy{"": k.main.UpdateStrategy}
	for name, subresource := range k.subresources {
		all[name] = subresource.Strategy()
	}
	return all
}

// arbitrary creates random objects, the same ones in each run.
type arbitrary struct {
	fill interface{ Fill(any) }
}

func newArbitrary(scheme *runtime.Scheme, seed int64) arbitrary {
	// The library does not fill pointers to times.
	times := func(serializer.CodecFactory) []any {
		return []any{func(to **metav1.Time, c randfill.Continue) {
			*to = nil
			if c.Bool() {
				*to = &metav1.Time{Time: time.Unix(c.Int63n(1<<32), 0)}
			}
		}}
	}
	return arbitrary{
		fuzzer.FuzzerFor(fuzzer.MergeFuzzerFuncs(metafuzzer.Funcs, times), rand.NewSource(seed), serializer.NewCodecFactory(scheme)),
	}
}

func (a arbitrary) object(k kind) object.Object {
	obj := k.main.New()
	a.fill.Fill(obj)
	return obj.(object.Object)
}

// versioned converts an object to the served version.
func versioned(t *testing.T, scheme *runtime.Scheme, k kind, obj runtime.Object) map[string]any {
	t.Helper()
	converted, err := scheme.ConvertToVersion(obj, k.gvk.GroupVersion())
	require.NoError(t, err)
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(converted)
	require.NoError(t, err)
	return content
}

// changes returns the fields of metadata, spec and status that differ, for example "spec.role".
func changes(before, after map[string]any) []string {
	var changed []string
	for _, part := range []string{"metadata", "spec", "status"} {
		old, _ := before[part].(map[string]any)
		current, _ := after[part].(map[string]any)
		members := map[string]bool{}
		for name := range old {
			members[name] = true
		}
		for name := range current {
			members[name] = true
		}
		for name := range members {
			if !reflect.DeepEqual(old[name], current[name]) {
				changed = append(changed, part+"."+name)
			}
		}
	}
	slices.Sort(changed)
	return changed
}

// shared returns the path of the first memory that two values share, or "".
func shared(a, b any) string {
	memory := map[uintptr]string{}
	walk(reflect.ValueOf(a), "", func(at uintptr, path string) { memory[at] = path })
	found := ""
	walk(reflect.ValueOf(b), "", func(at uintptr, path string) {
		if other, ok := memory[at]; ok && found == "" {
			found = fmt.Sprintf("%s and %s", other, path)
		}
	})
	return found
}

func walk(v reflect.Value, path string, visit func(uintptr, string)) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return
		}
		// All times share the time zones of the library.
		if v.Type() == reflect.TypeFor[*time.Location]() {
			return
		}
		if v.Type().Elem().Size() > 0 {
			visit(v.Pointer(), path)
		}
		walk(v.Elem(), path, visit)
	case reflect.Interface:
		walk(v.Elem(), path, visit)
	case reflect.Map:
		if v.Len() > 0 {
			visit(v.Pointer(), path)
		}
		for _, key := range v.MapKeys() {
			walk(v.MapIndex(key), path+"["+key.String()+"]", visit)
		}
	case reflect.Slice:
		if v.Len() > 0 {
			visit(v.Pointer(), path)
		}
		for i := range v.Len() {
			walk(v.Index(i), fmt.Sprintf("%s[%d]", path, i), visit)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			walk(v.Field(i), path+"."+v.Type().Field(i).Name, visit)
		}
	}
}

func TestSharedFindsSharedMemory(t *testing.T) {
	name := "x"
	type part struct{ Name *string }
	type whole struct {
		Parts  []part
		Labels map[string]string
	}
	one := &whole{Parts: []part{{Name: &name}}, Labels: map[string]string{"a": "b"}}
	assert.NotEmpty(t, shared(one, &whole{Parts: []part{{Name: &name}}}), "a shared pointer was not found")
	assert.NotEmpty(t, shared(one, &whole{Labels: one.Labels}), "a shared map was not found")
	assert.NotEmpty(t, shared(one, &whole{Parts: one.Parts}), "a shared slice was not found")
	other := "x"
	assert.Empty(t, shared(one, &whole{Parts: []part{{Name: &other}}, Labels: maps.Clone(one.Labels)}))
}
