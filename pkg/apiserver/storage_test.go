package apiserver

import (
	"bytes"
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/registry/rest"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
)

// kindsOf returns the kinds of both groups in their served versions, without lists.
func kindsOf(scheme *runtime.Scheme) []schema.GroupVersionKind {
	var kinds []schema.GroupVersionKind
	for _, group := range scheme.PrioritizedVersionsAllGroups() {
		if !strings.HasSuffix(group.Group, ".fieldplane.dev") {
			continue
		}
		for kind, goType := range scheme.KnownTypes(group) {
			if strings.HasPrefix(goType.PkgPath(), "github.com/fieldplane/") && !strings.HasSuffix(kind, "List") {
				kinds = append(kinds, group.WithKind(kind))
			}
		}
	}
	return kinds
}

// Req: A-02. A missing kind would be stored without its group, and its objects would be lost after a correction.
func TestKindsAreStoredAsProtobufByGroup(t *testing.T) {
	scheme := NewScheme()
	factory := NewStorageFactory(*storagebackend.NewDefaultConfig(EtcdPrefix, nil), StorageMediaType, scheme,
		serializer.NewCodecFactory(scheme))
	// Types that are only request bodies have no list and are not stored. The journal has its own database.
	kinds := slices.DeleteFunc(kindsOf(scheme), func(gvk schema.GroupVersionKind) bool {
		return gvk.Kind == "JournalRecord" || !scheme.Recognizes(gvk.GroupVersion().WithKind(gvk.Kind+"List"))
	})
	assert.Len(t, kinds, len(resources()))
	for _, gvk := range kinds {
		plural, _ := meta.UnsafeGuessKindToResource(gvk)
		resource := plural.GroupResource()
		example, err := scheme.New(gvk.GroupKind().WithVersion(runtime.APIVersionInternal))
		if err != nil {
			t.Errorf("%s has no internal version, which server-side apply needs: %v", gvk.Kind, err)
			continue
		}
		config, err := factory.NewConfig(resource, example)
		if err != nil {
			t.Errorf("%s: %v", resource, err)
			continue
		}
		assert.Equal(t, "/fieldplane/"+resource.Group+"/"+resource.Resource, config.Prefix+"/"+factory.ResourcePrefix(resource), resource)
		encoded, err := runtime.Encode(config.Codec, example)
		if err != nil {
			t.Errorf("%s: %v", resource, err)
			continue
		}
		assert.True(t, bytes.HasPrefix(encoded, []byte("k8s\x00")), "%s, %q", resource, encoded)
		assert.True(t, bytes.Contains(encoded, []byte(gvk.GroupVersion().String())), "%q", encoded)
		// The server also reads objects that were stored as JSON by --storage-media-type.
		json := serializer.NewCodecFactory(scheme).LegacyCodec(gvk.GroupVersion())
		text, err := runtime.Encode(json, example)
		require.NoError(t, err)
		for _, stored := range [][]byte{encoded, text} {
			// Reads decode into an object, and watches do not. Both must give the same.
			for _, into := range []runtime.Object{nil, example.DeepCopyObject()} {
				decoded, _, err := config.Codec.Decode(stored, nil, into)
				require.NoError(t, err, resource)
				assert.Zero(t, decoded.GetObjectKind().GroupVersionKind(), resource)
			}
		}
	}
}

// startStore starts an etcd, and returns the options for its stores and its endpoint.
func startStore(t testing.TB, scheme *runtime.Scheme) (options generic.RESTOptionsGetter, endpoint string) {
	t.Helper()
	server, err := etcd.Start(t.Context(), etcd.Options{DataDir: filepath.Join(t.TempDir(), "store")})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, server.Close(context.Background())) })
	config := storagebackend.NewDefaultConfig(EtcdPrefix, nil)
	config.Transport.ServerList = []string{server.Endpoint()}
	factory := NewStorageFactory(*config, StorageMediaType, scheme, serializer.NewCodecFactory(scheme))
	return genericoptions.NewEtcdOptions(config).CreateRESTOptionsGetter(factory, nil, nil), server.Endpoint()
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

// Req: A-01. The field manager renews its time in an apply that omits defaults, and sets the kind on only one of the objects.
func TestRepeatedApplyIsNotWritten(t *testing.T) {
	scheme := NewScheme()
	options, _ := startStore(t, scheme)
	group := object.NewGroup(scheme, options, clock.RealClock{})
	require.NoError(t, physicalregistry.InstallIOModules(group, nil))
	modules := group.Served["iomodules"].(*object.REST)
	t.Cleanup(modules.Destroy)
	ctx := asUser(t.Context(), "alice")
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
