package apiserver

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// emptyValues returns JSON with each field of a type. Values are empty, durations are 90s, and lists have one item down to a depth.
func emptyValues(of reflect.Type, depth int) any {
	switch {
	case of == reflect.TypeFor[metav1.Duration]():
		return "90s"
	case of == reflect.TypeFor[metav1.Time]():
		return "2026-01-01T00:00:00Z"
	case of.Kind() == reflect.Pointer:
		return emptyValues(of.Elem(), depth)
	case of.Kind() == reflect.Slice && depth > 0:
		return []any{emptyValues(of.Elem(), depth-1)}
	case of.Kind() == reflect.Slice:
		return []any{}
	case of.Kind() == reflect.Map:
		return map[string]any{}
	case of.Kind() != reflect.Struct:
		return reflect.Zero(of).Interface()
	}
	fields := map[string]any{}
	for _, field := range reflect.VisibleFields(of) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			fields[name] = emptyValues(field.Type, depth)
		}
	}
	return fields
}

// respond returns the body of a JSON response.
func respond(t *testing.T, obj runtime.Object) []byte {
	t.Helper()
	codecs := spellingCodecs{serializer.NewCodecFactory(runtime.NewScheme(), serializer.WithStreamingCollectionEncodingToJSON())}
	info, _ := runtime.SerializerInfoForMediaType(codecs.SupportedMediaTypes(), runtime.ContentTypeJSON)
	data, err := runtime.Encode(info.Serializer, obj)
	require.NoError(t, err)
	return data
}

func specIn(t *testing.T, data []byte) string {
	t.Helper()
	var object struct{ Spec json.RawMessage }
	require.NoError(t, json.Unmarshal(data, &object))
	return string(object.Spec)
}

func applied(manifest string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Annotations: map[string]string{corev1.LastAppliedConfigAnnotation: manifest}}
}

// Req: A-13
func TestResponseKeepsTheSpellingOfEachField(t *testing.T) {
	scheme := NewScheme()
	for gvk, kind := range scheme.AllKnownTypes() {
		spec, found := kind.FieldByName("Spec")
		if !found || (gvk.GroupVersion() != physical.SchemeGroupVersion && gvk.GroupVersion() != talos.SchemeGroupVersion) {
			continue
		}
		for depth := range 4 {
			manifest, err := json.Marshal(map[string]any{"spec": emptyValues(spec.Type, depth)})
			require.NoError(t, err)
			obj := reflect.New(kind).Interface().(runtime.Object)
			require.NoError(t, json.Unmarshal(manifest, obj))
			obj.(metav1.Object).SetAnnotations(applied(string(manifest)).Annotations)
			assert.JSONEq(t, specIn(t, manifest), specIn(t, respond(t, obj)), "%s with lists of depth %d", gvk.Kind, depth)
		}
	}
}

// Req: A-13
func TestSpellingHidesNoChange(t *testing.T) {
	const stored = `{"unknownHoldAfter":"1m0s","description":"2m0s","interlocks":[{"name":"a","tag":"b","below":1}]}`
	for _, manifest := range []string{
		`{"spec":{"unknownHoldAfter":"61s"}}`,
		`{"spec":{"description":"120s"}}`,
		`{"spec":{"interlocks":[{"above":0}]}}`,
		`{"spec":{"interlocks":[{},{},{"in":[]}]}}`,
		`{"spec":{"interlocks":{"0":[]},"unknownHoldAfter":60,"keyValues":null}}`,
		`{"spec":{"publish":{}}}`,
		`{"spec":{"keyValues":["a"]}}`,
		`{"spec":{"keyValues":false}}`,
		`{"spec":{"KeyValues":[]}}`,
		`{"spec":{"unknown":""}}`,
		`{"spec":7}`, `null`, `{`,
	} {
		unit := &physical.Unit{ObjectMeta: applied(manifest)}
		require.NoError(t, json.Unmarshal([]byte(stored), &unit.Spec))
		assert.JSONEq(t, stored, specIn(t, respond(t, unit)), manifest)
	}
}

// Req: A-13
func TestListKeepsSpellingAndMetadata(t *testing.T) {
	list := &physical.UnitList{
		TypeMeta: metav1.TypeMeta{APIVersion: physical.SchemeGroupVersion.String(), Kind: "UnitList"},
		ListMeta: metav1.ListMeta{ResourceVersion: "7", Continue: "next"},
		Items:    []physical.Unit{{}, {ObjectMeta: applied(`{"spec":{"keyValues":[]}}`)}},
	}
	data := respond(t, list)
	var decoded physical.UnitList
	require.NoError(t, json.Unmarshal(data, &decoded))
	list.Items[1].Spec.KeyValues = []string{}
	assert.Equal(t, list, &decoded)
}
