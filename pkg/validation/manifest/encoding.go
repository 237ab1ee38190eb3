package manifest

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// CheckEncoding refuses each new text of a spec that has lost a character. old is nil for a new object. A stored text may stay, and move.
func CheckEncoding(obj, old Object) (errs field.ErrorList) {
	updated := garbledSpec(obj)
	stored := sets.New[string]()
	if updated != nil && old != nil {
		eachText(garbledSpec(old), nil, func(_ *field.Path, text string) { stored.Insert(text) })
	}
	eachText(updated, field.NewPath("spec"), func(path *field.Path, text string) {
		if !stored.Has(text) {
			errs = append(errs, physicalrules.ValidateEncoding(path, text)...)
		}
	})
	return errs
}

// garbledSpec returns the spec of an object as decoded JSON if it may have U+FFFD, and otherwise nil.
func garbledSpec(obj Object) (spec any) {
	// Only NaN and infinity cannot be encoded, and other rules refuse them. The encoder writes the escape for an invalid byte.
	text, _ := json.Marshal(reflect.ValueOf(obj).Elem().FieldByName("Spec").Addr().Interface())
	if bytes.Contains(text, []byte("\uFFFD")) || bytes.Contains(text, []byte(`\ufffd`)) {
		_ = json.Unmarshal(text, &spec)
	}
	return spec
}

// eachText visits the strings in decoded JSON.
func eachText(value any, path *field.Path, visit func(*field.Path, string)) {
	switch value := value.(type) {
	case string:
		visit(path, value)
	case []any:
		for i, item := range value {
			eachText(item, path.Index(i), visit)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			eachText(value[key], path.Child(key), visit)
		}
	}
}
