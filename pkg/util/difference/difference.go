// Package difference compares two values of an API type. Callers name the fields to ignore, so a new field counts from the start.
package difference

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Describe returns each change with its values, except for those of the ignored fields. A field is named by its JSON path without
// indexes, such as "channels.texts".
func Describe(before, after any, ignored ...string) []string {
	var found []string
	walker{ignored: ignored, changed: func(at position, a, b reflect.Value) {
		found = append(found, fmt.Sprintf("%s %s → %s", at.path, display(a), display(b)))
	}}.walk(before, after)
	return found
}

// Fields returns each changed field once, except for the ignored ones.
func Fields(before, after any, ignored ...string) []string {
	var found []string
	walker{ignored: ignored, changed: func(at position, _, _ reflect.Value) {
		if !slices.Contains(found, at.field) {
			found = append(found, at.field)
		}
	}}.walk(before, after)
	return found
}

// OrderMember is the Member of a Change that reports a reordered list. From and To then list the keys of the items: [a, b] and [b, a].
const OrderMember = "order"

// Change describes one changed value, such as a number or a string. A changed struct gives one Change for each changed field.
type Change struct {
	// Path names the items of a list by their key, or else by their position: "tags[level].alarm.high", "sequences.start[0].wait".
	Path string
	// Member names the field in its Go struct, such as "TagAlarm.high".
	Member string
	// From and To are the values as text. An absent value is empty.
	From, To string
	// Textual is false for numbers, bools, times and durations.
	Textual bool
}

// Changes returns each changed value. It also lists the values inside a struct, list or map that was added or removed.
// before is nil for a new value.
func Changes(before, after any) []Change {
	var found []Change
	walker{toLeaves: true, changed: func(at position, a, b reflect.Value) {
		change := Change{Path: at.path, Member: at.member, From: text(a), To: text(b), Textual: isTextual(present(a, b).Type())}
		if change.From != change.To {
			found = append(found, change)
		}
	}}.walk(before, after)
	return found
}

func isTextual(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return isTextual(t.Elem())
	case reflect.Bool, reflect.Int32, reflect.Int64, reflect.Float64, reflect.Struct:
		return false
	default:
		return true
	}
}

// text returns a value in full, or "" for an absent one.
func text(value reflect.Value) string {
	switch {
	case isAbsent(value):
		return ""
	case value.Kind() == reflect.String:
		return value.String()
	case value.Kind() == reflect.Pointer:
		// Show a pointer to an empty string as two quotes, so that it differs from an absent value.
		return cmp.Or(text(value.Elem()), `""`)
	case value.Kind() == reflect.Slice:
		items := make([]string, value.Len())
		for i := range items {
			items[i] = text(value.Index(i))
		}
		return "[" + strings.Join(items, ", ") + "]"
	case hasFields(value.Type()):
		return "{}"
	}
	encoded, _ := json.Marshal(value.Interface())
	return strings.Trim(string(encoded), `"`)
}

// display returns a short form of a value for Describe. Unlike text, it cuts long values, and shows an absent one as "none".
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

func isAbsent(value reflect.Value) bool {
	switch value.Kind() {
	case reflect.Pointer:
		return value.IsNil()
	case reflect.Slice:
		return value.Len() == 0
	}
	return !value.IsValid()
}
