package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/util/typo"
)

// FirstUnknownField returns an error for the first key that the decoder would drop, with the field that the user may have meant, or nil.
//
// content is the result of shape.ReadJSON, and may be a patch. So two kinds of keys do not count: a directive, which begins with $, and
// a key with null, by which Helm and kubectl remove a mistake of the previous manifest.
func FirstUnknownField(content any, objectType reflect.Type) error {
	// The fields of another kind are no typos. The decoder reports the wrong kind.
	members, _ := content.(map[string]any)
	if kind, named := members["kind"]; named && kind != objectType.Name() {
		return nil
	}
	return firstUnknownField(members, objectType, nil)
}

func firstUnknownField(value any, fieldType reflect.Type, path *field.Path) error {
	for fieldType.Kind() == reflect.Pointer {
		fieldType = fieldType.Elem()
	}
	if items, isList := value.([]any); isList && fieldType.Kind() == reflect.Slice {
		for i, item := range items {
			if err := firstUnknownField(item, fieldType.Elem(), path.Index(i)); err != nil {
				return err
			}
		}
	}
	members, _ := value.(map[string]any)
	if len(members) == 0 || fieldType.Kind() != reflect.Struct || decodesItself(fieldType) {
		return nil
	}
	known := map[string]reflect.Type{}
	eachField(fieldType, func(name string, memberType reflect.Type) { known[name] = memberType })
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if members[name] == nil || strings.HasPrefix(name, "$") {
			continue
		}
		if known[name] == nil {
			names := fieldNames(fieldType)
			hint := cmp.Or(typo.Hint(name, names), ". The known fields here are "+strings.Join(names, ", "))
			return fmt.Errorf("unknown field %.200q%s", path.Child(name), hint)
		}
		if err := firstUnknownField(members[name], known[name], path.Child(name)); err != nil {
			return err
		}
	}
	return nil
}
