// Package difference compares two values of an API type. Callers name the fields to ignore, so a new field counts from the start.
package difference

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
)

// Describe returns each change with its values, except for those of the ignored fields. A field is named by its JSON path without
// indexes, such as "channels.texts".
func Describe(before, after any, ignored ...string) []string {
	var found []string
	walk(before, after, ignored, func(_, path string, a, b reflect.Value) {
		found = append(found, fmt.Sprintf("%s %s → %s", path, display(a), display(b)))
	})
	return found
}

// Fields returns each changed field once, except for the ignored ones.
func Fields(before, after any, ignored ...string) []string {
	var found []string
	walk(before, after, ignored, func(field, _ string, _, _ reflect.Value) {
		if !slices.Contains(found, field) {
			found = append(found, field)
		}
	})
	return found
}

// walk calls changed for each difference. path is the field with its indexes.
func walk(before, after any, ignored []string, changed func(field, path string, a, b reflect.Value)) {
	var compare func(a, b reflect.Value, field, path string)
	compare = func(a, b reflect.Value, field, path string) {
		if slices.Contains(ignored, strings.TrimPrefix(field, ".")) || equality.Semantic.DeepEqual(a.Interface(), b.Interface()) {
			return
		}
		_, scalar := a.Interface().(json.Marshaler)
		switch {
		case a.Kind() == reflect.Pointer && !a.IsNil() && !b.IsNil():
			compare(a.Elem(), b.Elem(), field, path)
		case a.Kind() == reflect.Slice && a.Len() == b.Len():
			for i := range a.Len() {
				compare(a.Index(i), b.Index(i), field, fmt.Sprintf("%s[%d]", path, i))
			}
		case a.Kind() == reflect.Struct && !scalar:
			for i := range a.NumField() {
				name, _, _ := strings.Cut(a.Type().Field(i).Tag.Get("json"), ",")
				if name != "" { // An inlined struct has no name.
					name = "." + name
				}
				compare(a.Field(i), b.Field(i), field+name, path+name)
			}
		default:
			changed(strings.TrimPrefix(field, "."), strings.TrimPrefix(path, "."), a, b)
		}
	}
	compare(reflect.ValueOf(before), reflect.ValueOf(after), "", "")
}

// display returns a value for a message.
func display(value reflect.Value) string {
	const maxLength = 48
	encoded, _ := json.Marshal(value.Interface())
	text := strings.Trim(string(encoded), `"`)
	switch {
	case text == "" || text == "null":
		return "none"
	case len(text) <= maxLength:
		return text
	case value.Kind() == reflect.Slice:
		return fmt.Sprintf("list of %d", value.Len())
	}
	return fmt.Sprintf("%.*s…", maxLength, text)
}
