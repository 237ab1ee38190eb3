// Package skewtest makes the messages that a newer version of a binary might send.
package skewtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// Field is the name of the field that no version knows.
const Field = "fieldOfNewerVersion"

// Variants returns a copy of a JSON document for each object in it, with Field added to that object. The keys are paths such as "$" and
// "$.modules[0].spec". Maps are objects too. It panics if the document is invalid.
func Variants(document []byte) map[string][]byte {
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	var root any
	if err := decoder.Decode(&root); err != nil {
		panic(err)
	}
	variants := map[string][]byte{}
	walk("$", root, func(path string, object map[string]any) {
		object[Field] = "x"
		defer delete(object, Field)
		variant, err := json.Marshal(root)
		if err != nil {
			panic(err)
		}
		variants[path] = variant
	})
	return variants
}

func walk(path string, value any, visit func(path string, object map[string]any)) {
	switch value := value.(type) {
	case map[string]any:
		visit(path, value)
		for name, member := range value {
			walk(path+"."+name, member, visit)
		}
	case []any:
		for i, element := range value {
			walk(fmt.Sprintf("%s[%d]", path, i), element, visit)
		}
	}
}

// Fill sets every exported field that is still zero, with one element in each list and map. So a caller can first set the fields that must
// be valid. A type that contains itself is filled once.
func Fill(pointer any) { fill(reflect.ValueOf(pointer).Elem(), map[reflect.Type]bool{}) }

func fill(v reflect.Value, parents map[reflect.Type]bool) {
	if parents[v.Type()] {
		return
	}
	parents[v.Type()] = true
	defer delete(parents, v.Type())
	if v.CanSet() && v.IsZero() {
		set(v, parents)
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			fill(v.Elem(), parents)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() || field.Anonymous {
				fill(v.Field(i), parents)
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), parents)
		}
	default:
	}
}

// set replaces a zero value.
func set(v reflect.Value, parents map[reflect.Type]bool) {
	switch t := v.Type(); {
	case t == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)))
	case t == reflect.TypeFor[json.RawMessage]():
		v.SetBytes([]byte("{}"))
	case t.Kind() == reflect.String, t == reflect.TypeFor[any]():
		v.Set(reflect.ValueOf("1").Convert(t))
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(t))
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 1, 1))
	case t.Kind() == reflect.Map:
		key := reflect.New(t.Key()).Elem()
		fill(key, parents)
		element := reflect.New(t.Elem()).Elem()
		fill(element, parents)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(key, element)
	}
}
