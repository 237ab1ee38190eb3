package app

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/kube-openapi/pkg/util"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
)

// filler makes objects in which every field has a value. The values differ, so that two fields cannot be swapped unnoticed.
type filler struct {
	definitions spec.Definitions
	// variant selects the values of bools and enumerations, which have too few values to differ in one object.
	variant int
	count   int
	// enums has the values of each enumeration that was filled, by its path.
	enums map[string][]any
}

func newFiller(t *testing.T) *filler {
	var document spec.Swagger
	require.NoError(t, json.Unmarshal(readFile(t, "../../../generated/openapi/schema.json"), &document))
	return &filler{definitions: document.Definitions, enums: map[string][]any{}}
}

// fill returns an object without metadata. It need not be valid.
func (f *filler) fill(t *testing.T, kind schema.GroupVersionKind, variant int) runtime.Object {
	object, err := apiserver.NewScheme().New(kind)
	require.NoError(t, err)
	f.variant = variant
	definition := f.definitions[util.GetCanonicalTypeName(object)]
	require.NotEmpty(t, definition.Properties, "%s has no schema: run make codegen", kind)
	fields := f.object(definition, kind.Kind)
	delete(fields, "apiVersion")
	delete(fields, "kind")
	delete(fields, "metadata")
	require.NoError(t, json.Unmarshal(encode(fields), object))
	return object
}

func (f *filler) object(of spec.Schema, at string) map[string]any {
	fields := map[string]any{}
	ranks := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(of.Properties)) {
		property := of.Properties[name]
		fieldType := fmt.Sprint(property.Type, property.Enum)
		ranks[fieldType]++
		fields[name] = f.value(property, at+"."+name, ranks[fieldType])
	}
	if of.AdditionalProperties != nil {
		fields["key"] = f.value(*of.AdditionalProperties.Schema, at, 1)
	}
	return fields
}

// value returns the value of a field. rank is its position among the fields of its object that have the same type, from 1.
func (f *filler) value(of spec.Schema, at string, rank int) any {
	f.count++
	switch reference := of.Ref.String(); {
	case path.Ext(reference) == ".Time":
		return time.Unix(1_700_000_000+int64(f.count), 0)
	case path.Ext(reference) == ".MicroTime":
		return time.Unix(1_700_000_000+int64(f.count), 123_456_000)
	case path.Ext(reference) == ".Duration":
		return fmt.Sprint(f.count, "ms")
	case reference != "":
		return f.value(f.definitions[path.Base(reference)], at, rank)
	case len(of.Enum) > 0:
		f.enums[at] = of.Enum
		return of.Enum[(rank+f.variant)%len(of.Enum)]
	case of.Type.Contains("boolean"):
		return rank&(1<<f.variant) != 0
	case of.Format == "int64":
		return 1<<40 + int64(f.count)
	case of.Type.Contains("integer"):
		return f.count
	case of.Type.Contains("number"):
		return float64(f.count) + 0.1
	case of.Type.Contains("string"):
		return fmt.Sprint("text-", f.count)
	case of.Type.Contains("array"):
		return []any{f.value(*of.Items.Schema, at, rank)}
	}
	return f.object(of, at)
}

// leaves adds each plain value of decoded JSON to a map, by its path.
func leaves(value any, at string, into map[string]any) map[string]any {
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			leaves(field, at+"."+name, into)
		}
	case []any:
		for i, item := range value {
			leaves(item, fmt.Sprintf("%s[%d]", at, i), into)
		}
	default:
		into[at] = value
	}
	return into
}

// assertNothingLost compares two values as JSON. The one that was read may have further fields.
func assertNothingLost(t *testing.T, name string, stored, read any) {
	t.Helper()
	var want, got any
	require.NoError(t, json.Unmarshal(encode(stored), &want))
	require.NoError(t, json.Unmarshal(encode(read), &got))
	require.NotEmpty(t, want, "%s has no sample", name)
	found := leaves(got, "", map[string]any{})
	for at, value := range leaves(want, "", map[string]any{}) {
		if found[at] != value {
			t.Errorf("%s: %s was stored as %v, but is read as %v", name, at, value, found[at])
		}
	}
}
