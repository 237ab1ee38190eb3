package apiserver

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/registry/rest"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// openModules returns a store of IOModules on an embedded etcd.
func openModules(t *testing.T, changes ...func(*watchCaches)) (*object.REST, *watchCaches) {
	t.Helper()
	store, err := etcd.Start(t.Context(), etcd.Options{DataDir: filepath.Join(t.TempDir(), "store")})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, store.Close(context.Background())) })
	scheme := NewScheme()
	options := genericoptions.NewEtcdOptions(storagebackend.NewDefaultConfig(EtcdPrefix, nil))
	options.StorageConfig.Transport.ServerList = []string{store.Endpoint()}
	options.StorageConfig.CountMetricPollPeriod = 0
	factory := NewStorageFactory(options.StorageConfig, StorageMediaType, scheme, serializer.NewCodecFactory(scheme))
	caches := newWatchCaches(options.CreateRESTOptionsGetter(factory, nil), options, new(charges).charge)
	for _, change := range changes {
		change(caches)
	}
	group := object.NewGroup(scheme, caches, clock.RealClock{})
	require.NoError(t, physicalregistry.InstallIOModules(group, nil))
	modules := group.Served["iomodules"].(*object.REST)
	t.Cleanup(modules.Destroy)
	return modules, caches
}

func newMeter() *v1alpha1.IOModule {
	meter := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "meter", ManagedFields: []metav1.ManagedFieldsEntry{{
			Manager: "test", Operation: metav1.ManagedFieldsOperationUpdate, APIVersion: v1alpha1.SchemeGroupVersion.String(),
			Time: new(metav1.Unix(1, 0)), FieldsType: "FieldsV1", FieldsV1: metav1.NewFieldsV1(`{"f:spec":{}}`),
		}}},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://meter.example.com:502"},
			Channels: []v1alpha1.Channel{{Name: "power", Address: "holding:0", DataType: "uint16"}},
		},
	}
	NewScheme().Default(meter)
	return meter
}

// Req: I-08. After random edits, the watch cache and the informer have what the store has, and each spec is in memory once.
func TestCachesKeepEachSpecOnce(t *testing.T) {
	modules, caches := openModules(t)
	ctx := moduleRequest(t)
	cachedVersionOf := func(stored runtime.Object) (cached *v1alpha1.IOModule) {
		testkit.Within(time.Minute).Until(t, func() string {
			cached, _ = caches.byType[reflect.TypeOf(stored)](stored).(*v1alpha1.IOModule)
			return testkit.Unless(cached != nil && cached.ResourceVersion == stored.(metav1.Object).GetResourceVersion(), "not cached")
		})
		require.Equal(t, stored, cached)
		return cached
	}
	stored, err := modules.Create(ctx, newMeter(), nil, &metav1.CreateOptions{})
	require.NoError(t, err)
	previous := cachedVersionOf(stored)

	random := rand.New(rand.NewPCG(1, 2))
	for i := range 30 {
		previousCopy := previous.DeepCopy()
		edited := previous.DeepCopy()
		edited.Labels = map[string]string{"edit": fmt.Sprint(i)}
		sameSpec := random.IntN(2) == 0
		if !sameSpec {
			edited.Spec.Channels[0].EngineeringUnit = fmt.Sprint(i)
		}
		stored, _, err := modules.Update(ctx, "meter", rest.DefaultUpdatedObjectInfo(edited), nil, nil, false, &metav1.UpdateOptions{})
		require.NoError(t, err)
		cached := cachedVersionOf(stored)
		assert.Equal(t, sameSpec, &cached.Spec.Channels[0] == &previous.Spec.Channels[0], "versions share the spec")
		assert.Same(t, previous.ManagedFields[0].FieldsV1, cached.ManagedFields[0].FieldsV1)
		assert.Equal(t, previousCopy, previous, "the previous version")

		for _, version := range []*v1alpha1.IOModule{previous, cached} {
			informed, err := caches.forInformer(version.DeepCopy())
			require.NoError(t, err)
			want := version.DeepCopy()
			want.ManagedFields = nil
			require.Equal(t, want, informed)
			channel := &informed.(*v1alpha1.IOModule).Spec.Channels[0]
			assert.Equal(t, version == cached, &channel.Name == &cached.Spec.Channels[0].Name, "the informer shares the spec")
		}
		previous = cachedVersionOf(stored)
	}
}

// Req: A-01. The field manager renews its time in an apply that omits defaults, and sets the kind on only one of the objects.
func TestRepeatedApplyIsNotWritten(t *testing.T) {
	modules, _ := openModules(t)
	ctx := moduleRequest(t)
	created, err := modules.Create(ctx, newMeter(), nil, &metav1.CreateOptions{})
	require.NoError(t, err)
	for _, withKind := range []string{"applied", "stored"} {
		apply := rest.DefaultUpdatedObjectInfo(nil, func(_ context.Context, _, stored runtime.Object) (runtime.Object, error) {
			applied := stored.(*v1alpha1.IOModule).DeepCopy()
			applied.ManagedFields[0].Time = new(metav1.Now())
			objects := map[string]runtime.Object{"applied": applied, "stored": stored}
			objects[withKind].GetObjectKind().SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind("IOModule"))
			return applied, nil
		})
		updated, _, err := modules.Update(ctx, "meter", apply, nil, nil, false, &metav1.UpdateOptions{})
		require.NoError(t, err)
		assert.Equal(t, created, updated, withKind)
	}
}

func TestFieldSetsHaveALimit(t *testing.T) {
	sets := fieldSets{}
	for size := 0; size < 2*maxFieldSetBytes; size += 7 {
		text := string(slices.Repeat([]byte{'x'}, size))
		entries := []metav1.ManagedFieldsEntry{{FieldsV1: metav1.NewFieldsV1(text)}, {}}
		sets.share(entries)
		assert.Equal(t, text, entries[0].FieldsV1.GetRawString())
		assert.Nil(t, entries[1].FieldsV1)
		require.LessOrEqual(t, len(sets), maxFieldSets)
		require.Equal(t, size > 0 && size <= maxFieldSetBytes, sets[text] != nil)
	}
}
