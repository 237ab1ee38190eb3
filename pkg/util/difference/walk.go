package difference

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
)

// walker calls changed for each difference. An absent value is the zero reflect.Value.
type walker struct {
	ignored []string
	// toLeaves selects the level of detail. Without it, a changed map, a list of another length, or an added struct is one change. With
	// it, each value inside them is a change of its own.
	toLeaves bool
	changed  func(at position, a, b reflect.Value)
}

// position names a value in three ways, such as the field "tags.period", the path "tags[level].period" and the member "Tag.period".
type position struct{ field, path, member string }

func (p position) item(key string) position {
	p.path += "[" + key + "]"
	return p
}

func (p position) child(owner reflect.Type, name string) position {
	if name == "" { // An inlined struct has no name.
		return p
	}
	return position{
		field:  strings.TrimPrefix(p.field+"."+name, "."),
		path:   strings.TrimPrefix(p.path+"."+name, "."),
		member: owner.Name() + "." + name,
	}
}

func (w walker) walk(before, after any) {
	w.compare(position{}, reflect.ValueOf(before), reflect.ValueOf(after), "")
}

// compare reports the differences between a, the value before, and b, the value after. For a list, key is the field that identifies its
// items, from the struct tag patchMergeKey. Otherwise it is empty.
func (w walker) compare(at position, a, b reflect.Value, key string) {
	if slices.Contains(w.ignored, at.field) || equal(a, b) {
		return
	}
	t := present(a, b).Type()
	switch kind := t.Kind(); {
	case hasFields(t):
		for i := range t.NumField() {
			if isZero(fieldOf(a, i)) && isZero(fieldOf(b, i)) {
				continue // A shortcut for speed: most fields are not set, and building their paths is slow.
			}
			w.compare(at.child(t, jsonName(t.Field(i))), fieldOf(a, i), fieldOf(b, i), t.Field(i).Tag.Get("patchMergeKey"))
		}
	case w.toLeaves:
		w.compareToLeaves(at, a, b, key)
	case kind == reflect.Pointer && bothSet(a, b):
		w.compare(at, a.Elem(), b.Elem(), "")
	case kind == reflect.Slice && a.Len() == b.Len():
		for i := range a.Len() {
			w.compare(at.item(strconv.Itoa(i)), a.Index(i), b.Index(i), "")
		}
	default:
		w.changed(at, a, b)
	}
}

// compareToLeaves compares two pointers, lists, maps or scalars, and reports each changed value inside them separately.
func (w walker) compareToLeaves(at position, a, b reflect.Value, key string) {
	t := present(a, b).Type()
	switch kind := t.Kind(); {
	case kind == reflect.Pointer && hasFields(t.Elem()):
		w.compareItem(at, reflect.Indirect(a), reflect.Indirect(b))
	case kind == reflect.Slice && hasFields(t.Elem()):
		previous, previousKeys := itemsByKey(a, cmp.Or(key, "name"))
		updated, updatedKeys := itemsByKey(b, cmp.Or(key, "name"))
		// Match the items by key if each has a unique one. Otherwise match them by index.
		allHaveKeys := len(previous) == length(a) && len(updated) == length(b)
		if allHaveKeys {
			w.compareItems(at, previous, updated)
			// The order counts too: for example, the runtime writes hold values in the order of their tags. Compare only the keys that
			// both lists have, so that an added or removed item is no change of the order.
			previousKeys = slices.DeleteFunc(previousKeys, func(key string) bool { return !updated[key].IsValid() })
			updatedKeys = slices.DeleteFunc(updatedKeys, func(key string) bool { return !previous[key].IsValid() })
			w.compareOrder(at, previousKeys, updatedKeys)
			return
		}
		for i := range max(length(a), length(b)) {
			w.compareItem(at.item(strconv.Itoa(i)), itemOf(a, i), itemOf(b, i))
		}
	case kind == reflect.Map:
		w.compareItems(at, entries(a), entries(b))
	default:
		w.changed(at, a, b)
	}
}

func (w walker) compareItems(at position, previous, updated map[string]reflect.Value) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(previous)), maps.Keys(updated))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		w.compareItem(at.item(key), previous[key], updated[key])
	}
}

// compareOrder reports two orders of the same keys, from their first difference on.
func (w walker) compareOrder(at position, a, b []string) {
	for i := range a {
		if a[i] != b[i] {
			w.changed(position{path: at.path + " (order)", member: OrderMember}, reflect.ValueOf(a[i:]), reflect.ValueOf(b[i:]))
			return
		}
	}
}

// compareItem is like compare, but it also reports an empty value that was added or removed, such as {} or "".
func (w walker) compareItem(at position, a, b reflect.Value) {
	addedOrRemoved := a.IsValid() != b.IsValid()
	if addedOrRemoved && equal(a, b) {
		// The value equals an absent one, so it is empty. Pass pointers, because a pointer to an empty text is shown as two quotes.
		w.changed(at, pointerTo(a), pointerTo(b))
		return
	}
	w.compare(at, a, b, "")
}

// equal treats an absent value like the zero value.
func equal(a, b reflect.Value) bool {
	if isZero(a) && isZero(b) {
		return true
	}
	zero := reflect.Zero(present(a, b).Type())
	return equality.Semantic.DeepEqual(present(a, zero).Interface(), present(b, zero).Interface())
}

func bothSet(a, b reflect.Value) bool { return !a.IsNil() && !b.IsNil() }

func isZero(value reflect.Value) bool { return !value.IsValid() || value.IsZero() }

// present returns a, or b if a is absent.
func present(a, b reflect.Value) reflect.Value {
	if a.IsValid() {
		return a
	}
	return b
}

// hasFields is false for structs that JSON shows as one value, such as times.
func hasFields(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && !t.Implements(reflect.TypeFor[json.Marshaler]())
}

func jsonName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return name
}

func pointerTo(value reflect.Value) reflect.Value {
	if !value.IsValid() {
		return value
	}
	pointer := reflect.New(value.Type())
	pointer.Elem().Set(value)
	return pointer
}

func fieldOf(value reflect.Value, i int) reflect.Value {
	if !value.IsValid() {
		return value
	}
	return value.Field(i)
}

func length(list reflect.Value) int {
	if !list.IsValid() {
		return 0
	}
	return list.Len()
}

func itemOf(list reflect.Value, i int) reflect.Value {
	if i >= length(list) {
		return reflect.Value{}
	}
	return list.Index(i)
}

// itemsByKey returns the structs of a list by one of their fields. It also returns the keys in their order.
func itemsByKey(list reflect.Value, key string) (items map[string]reflect.Value, keys []string) {
	items = map[string]reflect.Value{}
	for i := range length(list) {
		for field, value := range list.Index(i).Fields() {
			if jsonName(field) == key && value.String() != "" {
				items[value.String()] = list.Index(i)
				keys = append(keys, value.String())
			}
		}
	}
	return items, keys
}

func entries(value reflect.Value) map[string]reflect.Value {
	items := map[string]reflect.Value{}
	if length(value) > 0 {
		for key, item := range value.Seq2() {
			items[key.String()] = item
		}
	}
	return items
}
