package apiserver

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/storage/storagebackend"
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
