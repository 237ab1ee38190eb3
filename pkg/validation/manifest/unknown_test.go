package manifest

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/randfill"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
)

// Req: A-01
func TestUnknownFieldIsNamedWithAHint(t *testing.T) {
	for body, want := range map[string]string{
		`{"spec": {"Interlocks": []}}`:                   `unknown field "spec.Interlocks". Did you mean "interlocks"?`,
		`{"spec": {"interlocks": [{}, {"namme": "a"}]}}`: `unknown field "spec.interlocks[1].namme". Did you mean "name"?`,
		`{"spec": {"sequences": {"interlocks": []}}}`:    `unknown field "spec.sequences.interlocks". The known fields here are start, `,
		`{"` + strings.Repeat("a", 999) + `": 1}`:        `unknown field "` + strings.Repeat("a", 200) + `". `,

		`{"spec": {"sequences": {"interlocks": null}}}`:   "",
		`{"spec": {"$setElementOrder/interlocks": []}}`:   "",
		`{"spec": {"nodeSelector": {"any": "key"}}}`:      "",
		`{"spec": {"interlocks": {"wrong": "type"}}}`:     "",
		`{"kind": "ControlModule", "spec": {"tags": []}}`: "",
		`{"kind": {"not": "comparable"}}`:                 "",
		`[{"op": "add", "path": "/spec", "value": {}}]`:   "",
	} {
		var content any
		require.NoError(t, json.Unmarshal([]byte(body), &content))
		err := FirstUnknownField(content, reflect.TypeFor[physical.Unit]())
		if want == "" {
			assert.NoError(t, err, body)
		} else {
			assert.ErrorContains(t, err, want)
		}
	}
}

// A patch is checked together with the stored object. So if a check took one of our own fields for unknown, it would refuse every patch,
// also those of the garbage collector.
//
// Req: A-01
func TestOwnFieldsPassEachStrictDecoder(t *testing.T) {
	filler := randfill.NewWithSeed(1).NilChance(0).NumElements(1, 1).Funcs(
		func(*metav1.TypeMeta, randfill.Continue) {},
		func(to *metav1.FieldsV1, _ randfill.Continue) {
			require.NoError(t, json.Unmarshal([]byte(`{"f:spec": {}}`), to))
		},
		func(to *scalar.Duration, _ randfill.Continue) { *to, _ = scalar.ParseDuration("5s") },
	)
	checked := 0
	for kind, objectType := range scheme.Scheme.AllKnownTypes() {
		if _, hasMetadata := reflect.New(objectType).Interface().(metav1.Object); !hasMetadata {
			continue
		}
		checked++
		object := reflect.New(objectType).Interface()
		filler.Fill(object)
		text, err := json.Marshal(object)
		require.NoError(t, err, kind)
		var content map[string]any
		require.NoError(t, kjson.UnmarshalCaseSensitivePreserveInts(text, &content))
		assert.NoError(t, FirstUnknownField(content, objectType), kind)

		unknown, err := kjson.UnmarshalStrict(text, reflect.New(objectType).Interface())
		assert.NoError(t, err, kind)
		assert.Empty(t, unknown, kind)
		// A strategic merge patch uses this decoder.
		const strict = true
		assert.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(content, object, strict), kind)
	}
	assert.NotZero(t, checked)
}
