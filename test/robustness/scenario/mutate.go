package scenario

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kube-openapi/pkg/common"
	"k8s.io/kube-openapi/pkg/util"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/generated/openapi"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

var definitions = sync.OnceValue(func() map[string]common.OpenAPIDefinition {
	return openapi.GetOpenAPIDefinitions(func(string) spec.Ref { return spec.Ref{} })
})

// mutator changes random fields. It knows no field by name: it finds them by reflection, and their enums in the OpenAPI schema.
type mutator struct {
	r *rand.Rand
	// texts has plausible values for each TYPE.FIELD: its enum, or its values in other objects.
	texts map[string][]string
}

func newMutator(r *rand.Rand, objects []history.Object) *mutator {
	m := &mutator{r: r, texts: map[string][]string{}}
	for _, object := range objects {
		visitStrings(SpecOf(object), "", func(field string, value reflect.Value) {
			if text := value.String(); text != "" {
				m.texts[field] = append(m.texts[field], text, strings.Replace(text, "127.0.0.1", "localhost", 1))
			}
		})
	}
	return m
}

// mutate changes one part of a value, and returns its path and new content.
func (m *mutator) mutate(value reflect.Value, field string) string {
	switch {
	case value.Kind() == reflect.Struct && !isLeaf(value):
		i := m.pickField(value)
		return "." + jsonName(value.Type().Field(i)) + m.mutate(value.Field(i), m.learn(value, i))
	case value.IsZero():
		m.fill(value, field)
	case oneIn(m.r, 8):
		value.SetZero()
	case value.Kind() == reflect.Pointer:
		return m.mutate(value.Elem(), field)
	case value.Kind() == reflect.Slice && value.Len() > 0:
		return m.mutateList(value, field)
	default:
		m.fill(value, field)
	}
	return " = " + string(encode(value))
}

func (m *mutator) mutateList(list reflect.Value, field string) string {
	i := m.r.IntN(list.Len())
	switch m.r.IntN(8) {
	case 0:
		list.Set(reflect.AppendSlice(list.Slice(0, i), list.Slice(i+1, list.Len())))
		return fmt.Sprintf("[%d] is removed", i)
	case 1:
		reflect.Swapper(list.Interface())(0, i)
		return fmt.Sprintf("[%d] is swapped with the first", i)
	case 2:
		added := reflect.New(list.Type().Elem()).Elem()
		_ = json.Unmarshal(encode(list.Index(i)), added.Addr().Interface())
		// Items need another key, which is one of their required fields.
		m.fill(added, field)
		list.Set(reflect.Append(list, added))
		return " gets " + string(encode(added))
	}
	return fmt.Sprintf("[%d]%s", i, m.mutate(list.Index(i), field))
}

// pickField prefers fields that are set and have parts.
func (m *mutator) pickField(value reflect.Value) int {
	var choices []int
	for i := range value.NumField() {
		weight := 1
		if field := value.Field(i); !field.IsZero() && (field.Kind() == reflect.Slice || field.Kind() == reflect.Pointer) {
			weight = 5
		}
		choices = append(choices, slices.Repeat([]int{i}, weight)...)
	}
	return pick(m.r, choices...)
}

// fill sets a random value. In a struct, it sets the required fields and one more.
func (m *mutator) fill(value reflect.Value, field string) {
	switch target := value.Addr().Interface().(type) {
	case *scalar.Duration:
		target.Duration = pick(m.r, 0, 50*time.Millisecond, 100*time.Millisecond, time.Second, 3*time.Second, 30*time.Second, time.Hour)
		return
	case *metav1.Time:
		target.Time = time.Now().Add(pick(m.r, 20*time.Second, time.Hour))
		return
	}
	switch value.Kind() {
	case reflect.Struct:
		optional := m.r.IntN(value.NumField())
		for i := range value.NumField() {
			part := value.Type().Field(i)
			if i == optional || part.Anonymous || slices.Contains(schemaOf(value).Required, jsonName(part)) {
				m.fill(value.Field(i), m.learn(value, i))
			}
		}
	case reflect.Pointer:
		value.Set(m.random(value.Type().Elem(), field).Addr())
	case reflect.Slice:
		value.Set(reflect.Append(value, m.random(value.Type().Elem(), field)))
	case reflect.Map:
		value.Set(reflect.MakeMap(value.Type()))
		value.SetMapIndex(m.random(value.Type().Key(), field), m.random(value.Type().Elem(), field))
	case reflect.String:
		value.SetString(m.text(field))
	case reflect.Bool:
		value.SetBool(!value.Bool())
	case reflect.Int32, reflect.Int64:
		value.SetInt(pick[int64](m.r, 0, 1, 2, 3, 10, 100))
	case reflect.Float64:
		value.SetFloat(pick(m.r, -1, 0, 0.5, 1, 2, 100))
	default:
		panic(fmt.Sprintf("no random values for %s of type %s", field, value.Type()))
	}
}

func (m *mutator) random(t reflect.Type, field string) reflect.Value {
	value := reflect.New(t).Elem()
	m.fill(value, field)
	return value
}

func (m *mutator) text(field string) string {
	if known := m.texts[field]; len(known) > 0 && !oneIn(m.r, 3) {
		return pick(m.r, known...)
	}
	return pick(m.r, "0", "1", "8", "true", "other", "*", "64Mi")
}

// learn adds the enum of a struct's field to texts, and returns the field's key.
func (m *mutator) learn(value reflect.Value, i int) string {
	field := fieldKey(value, i)
	schema := schemaOf(value).Properties[jsonName(value.Type().Field(i))]
	if schema.Items != nil {
		schema = *schema.Items.Schema
	}
	if len(schema.Enum) > 0 {
		m.texts[field] = nil
	}
	for _, text := range schema.Enum {
		m.texts[field] = append(m.texts[field], text.(string))
	}
	return field
}

// visitStrings calls visit for each string in a value, with the key of its field.
func visitStrings(value reflect.Value, field string, visit func(field string, value reflect.Value)) {
	switch kind := value.Kind(); {
	case kind == reflect.String:
		visit(field, value)
	case kind == reflect.Pointer:
		visitStrings(value.Elem(), field, visit)
	case kind == reflect.Slice:
		for i := range value.Len() {
			visitStrings(value.Index(i), field, visit)
		}
	case kind == reflect.Struct && !isLeaf(value):
		for i := range value.NumField() {
			visitStrings(value.Field(i), fieldKey(value, i), visit)
		}
	}
}

// isLeaf reports whether a struct is one value in JSON, such as a time.
func isLeaf(value reflect.Value) bool {
	return reflect.PointerTo(value.Type()).Implements(reflect.TypeFor[json.Marshaler]())
}

func fieldKey(value reflect.Value, i int) string {
	return value.Type().Name() + "." + value.Type().Field(i).Name
}

func schemaOf(value reflect.Value) spec.Schema {
	return definitions()[util.GetCanonicalTypeName(value.Interface())].Schema
}

func jsonName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return name
}

func encode(value reflect.Value) []byte {
	data, _ := json.Marshal(value.Interface()) // API types can always be encoded.
	return data
}
