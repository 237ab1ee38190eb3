package manifest

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

// wrongScalar returns an error message if a string, number or boolean does not fit the type of its field, else "".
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
		// The value cannot simply be converted to a string, because YAML may already have changed it. For example, the address 40010.10
		// (bit 10 of a register) arrives as 40010.1 (bit 1). So the message refers the user to the manifest.
		return fmt.Sprintf("must be a string, not %v: put quotes around the value in your manifest", value)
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
