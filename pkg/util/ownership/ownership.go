// Package ownership finds the changes of an object that the next apply of its manifest would undo.
package ownership

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// FieldManager owns the fields that the plugin and the console write. They send it as their User-Agent, which also gives them their own
// flow in the server's request queue. It must not begin with "kubectl", because Flux removes the fields of such managers.
const FieldManager = "fieldplane"

// atomicField is spec.install of a TalosMachine, the only struct of the API with +structType=atomic. managedFields lists it without
// its parts, like an empty struct.
const atomicField = "install"

// Warnings returns a warning if the next kubectl apply or GitOps sync would undo a change. spec is the merge patch of the change.
// Client-side apply records its fields in an annotation, and server-side apply in managedFields.
func Warnings(object metav1.Object, spec map[string]any) []string {
	var fields []string
	addSharedFields := func(appliedValue []byte, prefix string) {
		var applied map[string]any
		if json.Unmarshal(appliedValue, &applied) == nil {
			fields = append(fields, sharedFields(map[string]any{"spec": spec}, applied, prefix)...)
		}
	}
	addSharedFields([]byte(object.GetAnnotations()[corev1.LastAppliedConfigAnnotation]), "")
	for _, entry := range object.GetManagedFields() {
		if entry.Operation == metav1.ManagedFieldsOperationApply && entry.FieldsV1 != nil {
			// In managedFields, the name of each field begins with "f:", as in {"f:spec": {"f:paused": {}}}.
			addSharedFields(entry.FieldsV1.GetRawBytes(), "f:")
		}
	}
	if len(fields) == 0 {
		return nil
	}
	slices.Sort(fields)
	return []string{fmt.Sprintf("the manifest of %s sets %s. Change it there too, or its next apply undoes this change.",
		object.GetName(), strings.Join(slices.Compact(fields), ", "))}
}

// sharedFields returns the paths of the fields that both a merge patch and an apply set. Each key in applied begins with prefix.
func sharedFields(patch, applied map[string]any, prefix string) []string {
	var paths []string
	for key, value := range patch {
		appliedValue, found := applied[prefix+key]
		if !found {
			continue
		}
		ownedAsWhole := prefix != "" && key == atomicField
		if nestedPatch, isObject := value.(map[string]any); isObject && !ownedAsWhole {
			nestedApplied, _ := appliedValue.(map[string]any)
			for _, path := range sharedFields(nestedPatch, nestedApplied, prefix) {
				paths = append(paths, key+"."+path)
			}
			continue
		}
		// The removal of a field (nil) means the same as false.
		agrees := reflect.DeepEqual(value, appliedValue) || (value == nil && appliedValue == false)
		if !agrees {
			paths = append(paths, key)
		}
	}
	return paths
}
