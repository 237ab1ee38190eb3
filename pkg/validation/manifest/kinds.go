// Package manifest has the checks of a single object that the server shares with `kubectl fieldplane validate` (requirement A-14).
package manifest

import (
	"maps"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

// Object is an API object.
type Object interface {
	runtime.Object
	metav1.Object
}

// kind has the rules of a kind that users declare.
type kind struct {
	// check has the rules that markers on the types cannot express.
	check func(Object) field.ErrorList
	// maxBytes limits an object without its status and managedFields, and maxStatusBytes is reserved for the status. 0 is the default.
	maxBytes, maxStatusBytes int
}

var kinds = map[string]kind{
	"Controller": {check: typed(physicalrules.ValidateController)},
	"DeviceScan": {check: typed(physicalrules.ValidateDeviceScan)},
	// Enough for 1024 tags, which the annotation of kubectl apply repeats.
	"ControlModule": {check: typed(physicalrules.ValidateControlModule), maxBytes: 512 << 10},
	// Enough for 4096 channels with units, scaling and ranges.
	"DeviceProfile": {check: typed(physicalrules.ValidateDeviceProfile), maxBytes: 512 << 10},
	"IOModule":      {check: typed(physicalrules.ValidateIOModule), maxBytes: 512 << 10},
	// Enough for all records of holds, commands and writes with the longest names and strings.
	"Unit": {check: typed(physicalrules.ValidateUnit), maxStatusBytes: 1 << 20},
	// Enough for 512 KiB of configuration patches.
	"TalosCluster": {check: typed(talosrules.ValidateTalosCluster), maxBytes: 640 << 10},
	"TalosMachine": {check: typed(talosrules.ValidateTalosMachine), maxBytes: 640 << 10},
}

// typed adapts the check of one concrete type to the Object interface.
func typed[T Object](check func(T) field.ErrorList) func(Object) field.ErrorList {
	return func(obj Object) field.ErrorList { return check(obj.(T)) }
}

func kindOf(obj Object) kind { return kinds[reflect.TypeOf(obj).Elem().Name()] }

// Kinds returns the kinds that users declare, sorted.
func Kinds() []string { return slices.Sorted(maps.Keys(kinds)) }

// CheckRules checks a new object of one of these kinds against the rules that markers on the types cannot express.
func CheckRules(obj Object) field.ErrorList {
	return append(CheckEncoding(obj, nil), kindOf(obj).check(obj)...)
}

// WithoutRepeats removes an error without an explanation if another error explains the same problem. The generated validation
// causes such repeats. It also removes the errors that only follow from an unsupported value.
func WithoutRepeats(errs field.ErrorList) field.ErrorList {
	type problem struct {
		errorType field.ErrorType
		path      string
	}
	explained := map[problem]bool{}
	for _, err := range errs {
		if err.Detail != "" {
			explained[problem{err.Type, err.Field}] = true
		}
	}
	return slices.DeleteFunc(errs, func(err *field.Error) bool {
		// If a field has "Unsupported value", which lists the allowed ones, a further "Invalid value" adds nothing.
		follows := err.Type == field.ErrorTypeInvalid && explained[problem{field.ErrorTypeNotSupported, err.Field}]
		repeated := err.Detail == "" && explained[problem{err.Type, err.Field}]
		return follows || repeated
	})
}
