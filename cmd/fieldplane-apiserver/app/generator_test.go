package app

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// maxGenerated leaves space for the sample of a kind in a body of 3 MiB.
const maxGenerated = 2800 << 10

// generator makes parts of objects. Each has one chain of fields, in which lists, maps and texts can be very long.
type generator struct {
	*rand.Rand
	// scale is the binary logarithm of the largest number of repetitions.
	scale int
}

func pick[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// count returns how often something of a size is repeated.
func (g generator) count(size int) int {
	return max(1, min(1<<g.IntN(g.scale+1), maxGenerated/(size+16)))
}

// part returns JSON for a type. A § in it becomes the index in the innermost list or map.
func (g generator) part(of reflect.Type) string {
	switch {
	case of.Kind() == reflect.Pointer:
		return g.part(of.Elem())
	case g.IntN(40) == 0:
		levels := g.count(6)
		return pick(g, "null", "{}", "[]", strings.Repeat(`{"a":`, levels)+"1"+strings.Repeat("}", levels))
	case of == reflect.TypeFor[metav1.FieldsV1]():
		return `{"f:metadata":{"f:labels":{` + g.repeat(`"f:a§":{}`) + "}}}"
	case of == reflect.TypeFor[metav1.Time](), of == reflect.TypeFor[metav1.MicroTime]():
		return `"9999-01-01T00:00:00.000000Z"`
	case of == reflect.TypeFor[metav1.Duration](), of == reflect.TypeFor[scalar.Duration]():
		return strconv.Quote(strings.Repeat("1s", g.count(2)))
	case of.Kind() == reflect.String, reflect.PointerTo(of).Implements(reflect.TypeFor[json.Unmarshaler]()):
		return g.text()
	case of.Kind() == reflect.Bool:
		return "true"
	case of.Kind() == reflect.Slice:
		return "[" + g.repeat(g.part(of.Elem())) + "]"
	case of.Kind() == reflect.Map:
		return "{" + g.repeat(pick(g, `"a§":`, `"-§":`, `"§":`)+g.part(of.Elem())) + "}"
	case of.Kind() == reflect.Struct:
		return g.object(of)
	}
	return pick(g, "0", "1", "-1", "2147483647", "1e308", "1e-15000000")
}

func (g generator) repeat(item string) string {
	items := make([]string, g.count(len(item)))
	for i := range items {
		items[i] = strings.Replace(item, "§", strconv.Itoa(len(items)-i), 4)
	}
	return strings.Join(items, ",")
}

func (g generator) text() string {
	unit := pick(g, "a", "1", "*", "a/*", "- a\\n", "[", "a: &a [*a]\\n", "holding:")
	long := strings.Repeat(unit, g.count(len(unit)))
	return `"` + pick(g, long, long, "0."+long, "a§", "example.com/a§", "1e-15000000", "1e15000000", "") + `"`
}

// object sets one field of a struct, and the fields that identify it in a list.
func (g generator) object(of reflect.Type) string {
	fields := jsonFields(of)
	var members []string
	for _, identity := range [][2]string{{"name", "a§"}, {"uid", "a"}, {"manager", "a§"}, {"fieldsType", "FieldsV1"}} {
		if _, isMetadata := fields["generateName"]; fields[identity[0]] != nil && !isMetadata {
			members = append(members, fmt.Sprintf("%q:%q", identity[0], identity[1]))
		}
	}
	// Lists, maps and structs come more often, because only they multiply.
	var names []string
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		names = append(names, name)
		if kind := fields[name].Kind(); kind == reflect.Slice || kind == reflect.Map || kind == reflect.Struct {
			names = append(names, name, name, name, name)
		}
	}
	if len(names) > 0 {
		name := pick(g, names...)
		members = append(members, strconv.Quote(name)+":"+g.part(fields[name]))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func jsonFields(of reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	for field := range of.Fields() {
		switch name, _, _ := strings.Cut(field.Tag.Get("json"), ","); {
		case name != "":
			fields[name] = field.Type
		case field.Type != reflect.TypeFor[metav1.TypeMeta]():
			maps.Copy(fields, jsonFields(field.Type))
		}
	}
	return fields
}

// jsonPatch returns operations that add a part, and then multiply or nest it.
func (g generator) jsonPatch(part map[string]any) string {
	pointer := ""
	var value any = part
	for range 2 {
		if members, _ := value.(map[string]any); len(members) > 0 {
			name := slices.Sorted(maps.Keys(members))[0]
			pointer += "/" + name
			value = members[name]
		}
	}
	further := pick(g,
		`{"op":"copy","from":"POINTER/0","path":"POINTER/-"}`,
		`{"op":"copy","from":"POINTER","path":"POINTER/a§"}`,
		`{"op":"add","path":"POINTER/0","value":{"name":"a§"}}`,
		`{"op":"add","path":"/b","value":{}},{"op":"move","from":"POINTER","path":"/b/b"},{"op":"move","from":"/b","path":"POINTER"}`,
	)
	further = strings.ReplaceAll(further, "POINTER", pointer)
	return fmt.Sprintf(`[{"op":"add","path":%q,"value":%s}%s]`, pointer, encode(value), pick(g, "", ","+g.repeat(further)))
}

// yaml returns YAML that is not JSON. It may have aliases of the whole spec or of a long text.
func (g generator) yaml(object []byte) string {
	anchored := pick(g, g.text(), "["+g.repeat("1")+"]")
	aliases := pick(g, "", `, x: &x `+anchored+", y: ["+g.repeat("*x")+"]")
	return "# YAML\n" + strings.TrimSuffix(string(object), "}") + aliases + "}"
}

func encode(value any) []byte {
	// Decoded JSON can always be encoded.
	text, _ := json.Marshal(value)
	return text
}

// decode returns nil if a text is no object, or is too deep.
func decode(text string) (object map[string]any) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&object)
	return object
}

// overlay returns an object with the members of a part.
func overlay(object, part map[string]any) map[string]any {
	merged := maps.Clone(object)
	for name, value := range part {
		inObject, _ := object[name].(map[string]any)
		if inPart, isMap := value.(map[string]any); isMap && inObject != nil {
			value = overlay(inObject, inPart)
		}
		merged[name] = value
	}
	return merged
}
