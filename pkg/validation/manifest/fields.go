package manifest

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/util/typo"
)

// FirstWrongScalar returns an error for the first string, number or boolean that does not fit the type of its field, or nil. The JSON
// decoder would refuse such a value too, but its error names Go types, which users do not know. content is the result of shape.ReadJSON,
// and may be a patch.
func FirstWrongScalar(content any, objectType reflect.Type) *field.Error {
	checker := fieldChecker{maxErrors: 1}
	checker.check(content, objectType, nil)
	// A body that is not an object has no field to name.
	if _, isObject := content.(map[string]any); !isObject || len(checker.errs) == 0 {
		return nil
	}
	return checker.errs[0]
}

// fieldChecker compares decoded JSON with a Go type. It reports each value of a wrong type and replaces it by null, so that the rest of
// the object can still be decoded and validated.
type fieldChecker struct {
	// strict also finds unknown fields, and all other values that the decoder refuses.
	strict    bool
	maxErrors int
	errs      field.ErrorList
}

func (c *fieldChecker) full() bool { return len(c.errs) >= c.maxErrors }

func (c *fieldChecker) add(path *field.Path, problem string) {
	c.errs = append(c.errs, field.TypeInvalid(path, field.OmitValueType{}, problem))
}

// check returns the value, or nil if it has the wrong type. It changes lists and maps in place.
func (c *fieldChecker) check(value any, fieldType reflect.Type, path *field.Path) any {
	if value == nil || c.full() {
		return nil
	}
	for fieldType.Kind() == reflect.Pointer {
		fieldType = fieldType.Elem()
	}
	items, isList := value.([]any)
	members, isObject := value.(map[string]any)
	hasFields := fieldType.Kind() == reflect.Struct && !decodesItself(fieldType)
	switch {
	case isList && fieldType.Kind() == reflect.Slice:
		for i, item := range items {
			items[i] = c.check(item, fieldType.Elem(), path.Index(i))
		}
	case isObject && fieldType.Kind() == reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(members)) {
			members[key] = c.check(members[key], fieldType.Elem(), path.Key(key))
		}
	case isObject && hasFields:
		c.checkMembers(members, fieldType, path)
	default:
		problem := wrongScalar(value, fieldType)
		if problem == "" && c.strict {
			problem = undecodable(value, fieldType)
		}
		if problem != "" {
			c.add(path, problem)
			return nil
		}
	}
	return value
}

func (c *fieldChecker) checkMembers(members map[string]any, objectType reflect.Type, path *field.Path) {
	eachField(objectType, func(name string, fieldType reflect.Type) {
		if member, written := members[name]; written {
			members[name] = c.check(member, fieldType, path.Child(name))
		}
	})
	if c.strict {
		c.checkUnknownMembers(members, objectType, path)
	}
}

// checkUnknownMembers reports each key of a JSON object that is not a field of the struct.
func (c *fieldChecker) checkUnknownMembers(members map[string]any, objectType reflect.Type, path *field.Path) {
	names := fieldNames(objectType)
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if c.full() || slices.Contains(names, name) {
			continue
		}
		fix := ". The known fields here are " + strings.Join(names, ", ")
		// A key without a value usually comes from an unquoted comma: YAML reads {text: a, b} as the two keys "text" and "b".
		if members[name] == nil {
			fix = ": inside { }, put quotes around a string that has a comma"
		}
		c.add(path.Child(name), "unknown field"+cmp.Or(typo.Hint(name, names), fix))
		// Continue as if the user had spelled the key correctly, so that one typo gives one error. For example, a misspelled "parameters"
		// would otherwise also cause an error at each use of a parameter.
		meant := typo.Nearest(name, names)
		eachField(objectType, func(known string, fieldType reflect.Type) {
			if known == meant && members[meant] == nil {
				members[meant] = c.check(members[name], fieldType, path.Child(name))
			}
		})
	}
}

func decodesItself(fieldType reflect.Type) bool {
	return reflect.PointerTo(fieldType).Implements(reflect.TypeFor[json.Unmarshaler]())
}

// eachField visits the fields of a struct and of its inlined structs, with their names in JSON.
func eachField(objectType reflect.Type, visit func(name string, fieldType reflect.Type)) {
	for member := range objectType.Fields() {
		switch name, _, _ := strings.Cut(member.Tag.Get("json"), ","); {
		case name != "":
			visit(name, member.Type)
		case member.Type.Kind() == reflect.Struct: // inline
			eachField(member.Type, visit)
		}
	}
}

func fieldNames(objectType reflect.Type) []string {
	var names []string
	eachField(objectType, func(name string, _ reflect.Type) { names = append(names, name) })
	return names
}
