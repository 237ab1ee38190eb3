package effective

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/fieldplane/fieldplane/pkg/shortlist"
)

// differences describes each field in which two values of an API type differ, except for the ignored ones. A field is named by its JSON
// path without indexes, such as "channels.unit".
func differences(before, after any, ignored ...string) []string {
	var found []string
	var compare func(a, b reflect.Value, field, shown string)
	compare = func(a, b reflect.Value, field, shown string) {
		if slices.Contains(ignored, strings.TrimPrefix(field, ".")) || equality.Semantic.DeepEqual(a.Interface(), b.Interface()) {
			return
		}
		_, scalar := a.Interface().(json.Marshaler)
		switch {
		case a.Kind() == reflect.Pointer && !a.IsNil() && !b.IsNil():
			compare(a.Elem(), b.Elem(), field, shown)
		case a.Kind() == reflect.Slice && a.Len() == b.Len():
			for i := range a.Len() {
				compare(a.Index(i), b.Index(i), field, fmt.Sprintf("%s[%d]", shown, i))
			}
		case a.Kind() == reflect.Struct && !scalar:
			for i := range a.NumField() {
				name, _, _ := strings.Cut(a.Type().Field(i).Tag.Get("json"), ",")
				if name != "" { // An inlined struct has no name.
					name = "." + name
				}
				compare(a.Field(i), b.Field(i), field+name, shown+name)
			}
		default:
			found = append(found, fmt.Sprintf("%s %s → %s", strings.TrimPrefix(shown, "."), display(a), display(b)))
		}
	}
	compare(reflect.ValueOf(before), reflect.ValueOf(after), "", "")
	return found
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

// ShortList joins the first three texts and counts the others.
func ShortList(texts []string, separator string) string {
	return shortlist.JoinWith(texts, 3, separator)
}
