package manifest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
)

// FirstWrongScalar returns an error for the first text, number or boolean in a field of another type, or nil. The decoders also refuse
// such values, but their errors contain Go types. content is the result of shape.ReadJSON, and may be a patch.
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
	if !c.strict {
		return
	}
	names := fieldNames(objectType)
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if c.full() || slices.Contains(names, name) {
			continue
		}
		fix := ": check its spelling and indentation"
		// A key without a value usually comes from an unquoted comma: YAML reads {text: a, b} as the two keys "text" and "b".
		if members[name] == nil {
			fix = ": inside { }, put quotes around a text that has a comma"
		}
		c.add(path.Child(name), "unknown field"+cmp.Or(typo.Hint(name, names), fix))
		// Give the value to the field that the user has probably meant. Otherwise fields that refer to it would get errors too.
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

// wrongScalar returns an error message if a text, number or boolean does not fit the type of its field, else "".
// A number cannot be accepted as text, because YAML reads the address 40010.10 as 40010.1, which is another bit.
func wrongScalar(value any, fieldType reflect.Type) string {
	if fieldType == reflect.TypeFor[scalar.Duration]() || fieldType == reflect.TypeFor[metav1.Duration]() {
		return wrongDuration(value)
	}
	if !isScalar(value) || decodesItself(fieldType) {
		return ""
	}
	_, isText := value.(string)
	_, isBool := value.(bool)
	zero := reflect.Zero(fieldType)
	wantsInteger := zero.CanInt() || zero.CanUint()
	wantsNumber := wantsInteger || zero.CanFloat()
	wantsList := fieldType.Kind() == reflect.Slice && fieldType.Elem().Kind() != reflect.Uint8 // Bytes are written as text.
	switch {
	case fieldType == reflect.TypeFor[physical.CounterKind]() && !isText:
		return fmt.Sprintf("must be Total for a running total, or Batch for a counter that is cleared for each run, not %v", value)
	case fieldType.Kind() == reflect.String && !isText:
		// YAML may have changed the value: 40010.10 becomes 40010.1, and yes becomes true.
		// So the user must not copy it from this message.
		return fmt.Sprintf("must be text, not %v: put quotes around the value in your manifest", value)
	case wantsNumber && isText:
		return fmt.Sprintf("must be a number without quotes and unit, not %.64q", value)
	case wantsNumber && isBool:
		return fmt.Sprintf("must be a number, not %v. In a limit, write 0 for false and 1 for true", value)
	case fieldType.Kind() == reflect.Bool && isText:
		return fmt.Sprintf("must be true or false without quotes, not %.64q", value)
	case wantsList:
		return "must be a list, not a single value: put [ and ] around it"
	case fieldType.Kind() == reflect.Struct:
		return "must be an object, not a single value. Its fields are " + strings.Join(fieldNames(fieldType), ", ")
	}
	return ""
}

func isScalar(value any) bool {
	switch value.(type) {
	case string, bool, json.Number:
		return true
	}
	return false
}

// wrongDuration returns an error message for a scalar that is not a duration, else "".
func wrongDuration(value any) string {
	switch value := value.(type) {
	case json.Number, bool:
		return fmt.Sprintf("must be a duration with a unit, such as 5s, not %v", value)
	case string:
		if _, err := scalar.ParseDuration(value); err != nil {
			return err.Error()
		}
	}
	return ""
}

// undecodable returns an error message if the decoder refuses a value, else "".
func undecodable(value any, fieldType reflect.Type) string {
	encoded, _ := json.Marshal(value) // It was decoded from JSON.
	err := json.Unmarshal(encoded, reflect.New(fieldType).Interface())
	_, isList := value.([]any)
	_, isObject := value.(map[string]any)
	switch {
	case err == nil:
		return ""
	case isList:
		return "must not be a list: remove the - before its value, or the [ and ] around it"
	case fieldType.Kind() == reflect.Slice:
		return "must be a list: put - before each item"
	case isObject:
		return "must be a single value, not an object: check the indentation, or put quotes around it"
	case fieldType.Kind() == reflect.Map:
		return "must be a map, not a single value: write KEY: VALUE"
	case fieldType.Kind() == reflect.Bool:
		return fmt.Sprintf("must be true or false, not %v", value)
	case reflect.Zero(fieldType).CanInt():
		return fmt.Sprintf("must be a whole number of at most %d bits, not %v", fieldType.Bits(), value)
	}
	return fmt.Sprintf("is not a valid %s: %.200s", strings.ToLower(fieldType.Name()), err)
}

// eachField visits the fields of a struct and of its inlined structs, with their names in JSON.
func eachField(objectType reflect.Type, visit func(name string, fieldType reflect.Type)) {
	for i := range objectType.NumField() {
		member := objectType.Field(i)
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
