package apiserver

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// unquoted returns an error message for the first text, number or boolean in a field of another type.
// It returns "" if there is none. The decoders also refuse such values, but their errors contain Go types.
// A number cannot be accepted as text, because YAML reads the address 40010.10 as 40010.1, which is another bit.
func unquoted(value any, objectType reflect.Type, path *field.Path) string {
	for objectType.Kind() == reflect.Pointer {
		objectType = objectType.Elem()
	}
	if number, ok := value.(json.Number); ok && objectType == reflect.TypeFor[metav1.Duration]() {
		return fmt.Sprintf("%s: must be a duration with a unit, such as 5s, not %s", path, number)
	}
	if text, ok := value.(string); ok && objectType == reflect.TypeFor[metav1.Duration]() {
		if _, err := time.ParseDuration(text); err != nil {
			return fmt.Sprintf("%s: must be a duration with a unit, such as 500ms, 5s or 2h, not %.64q", path, text)
		}
	}
	if reflect.PointerTo(objectType).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return "" // The type decodes itself.
	}
	switch value := value.(type) {
	case json.Number, bool, string:
		return wrongScalar(value, objectType, path)
	case []any:
		if objectType.Kind() != reflect.Slice {
			return ""
		}
		for i, item := range value {
			if problem := unquoted(item, objectType.Elem(), path.Index(i)); problem != "" {
				return problem
			}
		}
	case map[string]any:
		switch objectType.Kind() {
		case reflect.Map:
			for _, key := range slices.Sorted(maps.Keys(value)) {
				if problem := unquoted(value[key], objectType.Elem(), path.Key(key)); problem != "" {
					return problem
				}
			}
		case reflect.Struct:
			for i := range objectType.NumField() {
				name, _, _ := strings.Cut(objectType.Field(i).Tag.Get("json"), ",")
				member := any(value)
				written := name == "" // inline
				at := path
				if !written {
					member, written = value[name]
					at = path.Child(name)
				}
				if written {
					if problem := unquoted(member, objectType.Field(i).Type, at); problem != "" {
						return problem
					}
				}
			}
		}
	}
	return ""
}

// wrongScalar returns an error message if a text, number or boolean does not fit the type of its field, else "".
func wrongScalar(value any, fieldType reflect.Type, path *field.Path) string {
	_, isText := value.(string)
	_, isBool := value.(bool)
	zero := reflect.Zero(fieldType)
	wantsNumber := zero.CanInt() || zero.CanUint() || zero.CanFloat()
	wantsList := fieldType.Kind() == reflect.Slice && fieldType.Elem().Kind() != reflect.Uint8 // Bytes are written as text.
	switch {
	case fieldType.Kind() == reflect.String && !isText:
		// YAML may have changed the value: 40010.10 becomes 40010.1, and yes becomes true.
		// So the user must not copy it from this message.
		return fmt.Sprintf("%s: must be text, not %v: put quotes around the value in your manifest", path, value)
	case wantsNumber && isText:
		return fmt.Sprintf("%s: must be a number without quotes and unit, not %.64q", path, value)
	case wantsNumber && isBool:
		return fmt.Sprintf("%s: must be a number, not %v. In a limit, write 0 for false and 1 for true", path, value)
	case fieldType.Kind() == reflect.Bool && isText:
		return fmt.Sprintf("%s: must be true or false without quotes, not %.64q", path, value)
	case wantsList:
		return fmt.Sprintf("%s: must be a list, not a single value: put [ and ] around it", path)
	case fieldType.Kind() == reflect.Struct && path != nil:
		return fmt.Sprintf("%s: must be an object, not a single value. Its fields are %s", path, strings.Join(fieldNames(fieldType), ", "))
	}
	return ""
}

func fieldNames(objectType reflect.Type) []string {
	var names []string
	for member := range objectType.Fields() {
		switch name, _, _ := strings.Cut(member.Tag.Get("json"), ","); {
		case name != "":
			names = append(names, name)
		case member.Type.Kind() == reflect.Struct: // inline
			names = append(names, fieldNames(member.Type)...)
		}
	}
	return names
}
