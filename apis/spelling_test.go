package apis_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// everyField returns JSON with each field of a type. Bools are false, numbers are 0, and durations have the given text.
func everyField(of reflect.Type, duration string) any {
	switch of {
	case reflect.TypeFor[scalar.Duration](), reflect.TypeFor[metav1.Duration]():
		return duration
	}
	switch of.Kind() {
	case reflect.Pointer:
		return everyField(of.Elem(), duration)
	case reflect.Slice:
		return []any{everyField(of.Elem(), duration)}
	case reflect.Map:
		return map[string]any{"key": everyField(of.Elem(), duration)}
	case reflect.String:
		return "text"
	case reflect.Struct:
		fields := map[string]any{}
		for _, field := range reflect.VisibleFields(of) {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
				fields[name] = everyField(field.Type, duration)
			}
		}
		return fields
	}
	return reflect.Zero(of).Interface()
}

func encoded(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	require.NoError(t, err)
	return string(text)
}

// throughStore decodes JSON, and passes it through protobuf as the store does. It returns a pointer.
func throughStore(t *testing.T, of reflect.Type, text string) any {
	t.Helper()
	sent := reflect.New(of).Interface()
	require.NoError(t, json.Unmarshal([]byte(text), sent))
	data, err := sent.(interface{ Marshal() ([]byte, error) }).Marshal()
	require.NoError(t, err)
	read := reflect.New(of).Interface()
	require.NoError(t, read.(interface{ Unmarshal([]byte) error }).Unmarshal(data))
	return read
}

// If this fails for a new field: use scalar.Duration, give a bool no omitempty, and make an optional number a pointer.
//
// Req: A-13
func TestEverySpecFieldIsReturnedAsWritten(t *testing.T) {
	types := newScheme().AllKnownTypes()
	for _, gvk := range kinds() {
		spec, _ := types[gvk].FieldByName("Spec")
		canonical := throughStore(t, spec.Type, encoded(t, everyField(spec.Type, "1m30s")))
		for _, duration := range []string{"90s", "1.5m", "+090000ms", "0h1m30s"} {
			written := encoded(t, everyField(spec.Type, duration))
			stored := throughStore(t, spec.Type, written)
			assert.True(t, equality.Semantic.DeepEqual(canonical, stored), gvk.Kind)
			assert.JSONEq(t, written, encoded(t, stored), gvk.Kind)
			applied, err := runtime.DefaultUnstructuredConverter.ToUnstructured(stored)
			require.NoError(t, err)
			assert.JSONEq(t, written, encoded(t, applied), gvk.Kind)
		}
	}
}

func TestWrongSpellingHidesNoValue(t *testing.T) {
	for _, spelling := range []string{"", "61s", "soon", strings.Repeat("1s", 60)} {
		assert.Equal(t, "1m0s", scalar.Duration{Duration: time.Minute, Spelling: spelling}.Text())
	}
}

func TestInvalidDurationIsRefused(t *testing.T) {
	for _, text := range []string{"", "5", "1d", "5 s", "9999999h", strings.Repeat("1s", 60)} {
		assert.ErrorContains(t, json.Unmarshal(fmt.Appendf(nil, "%q", text), &scalar.Duration{}), "must be a duration", text)
	}
}
