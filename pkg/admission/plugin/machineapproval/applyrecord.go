package machineapproval

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// Kubernetes tracks field ownership in metadata.managedFields, and in kubectl's last-applied-configuration annotation. An apply removes the
// fields that these records assign to the client, but that its manifest lacks.
//
// A user could abuse that to remove a guarded field, which only users with the approve verb may change. For example, the user edits the
// records so that spec.patches seems to come from an approver's manifest. The approver's next apply would then remove the patches.
//
// So the server undoes such changes of the records. It neither refuses the write nor warns, because ordinary tools change the records with
// each manifest that they apply.

const (
	lastApplied = corev1.LastAppliedConfigAnnotation
	// fieldPrefix begins the name of a field in managedFields.
	fieldPrefix = "f:"
)

// changesApplyRecords reports whether a write changes a record of the spec, the finalizers or the owners. stored is empty for a new object.
func changesApplyRecords(stored, sent metav1.Object) bool {
	_, annotationChanged := restoredAnnotation(stored, sent, nil)
	_, entriesChanged := restoredManagedFields(stored, sent, nil)
	return annotationChanged || entriesChanged
}

// keepApplyRecords undoes a user's changes to the records of guarded fields. The guarded fields are the finalizers, the owners, and all
// direct members of the spec that are not in open. open lists the fields that the user may change, such as "spec.role".
func keepApplyRecords(stored, sent metav1.Object, open []string) {
	annotation, annotationChanged := restoredAnnotation(stored, sent, open)
	if annotationChanged {
		annotations := map[string]string{}
		maps.Copy(annotations, sent.GetAnnotations())
		annotations[lastApplied] = annotation
		sent.SetAnnotations(annotations)
	}
	entries, entriesChanged := restoredManagedFields(stored, sent, open)
	if entriesChanged {
		sent.SetManagedFields(entries)
	}
}

// restoredAnnotation returns the sent last-applied annotation, with the guarded fields set back to their stored values. The second result
// is true if the user has changed one of those fields. The objects are not modified.
func restoredAnnotation(stored, sent metav1.Object, open []string) (string, bool) {
	before := stored.GetAnnotations()[lastApplied]
	after := sent.GetAnnotations()[lastApplied]
	kept, changed := restoredRecord(before, after, "", open)
	// If the sent annotation is missing or invalid, restore the whole stored one. The guarded parts would not be enough, because kubectl
	// also needs the version and the kind in it.
	if changed && decodeRecord(after) == nil {
		return before, true
	}
	return kept, changed
}

// restoredManagedFields does the same as restoredAnnotation for managedFields, which has one record for each field manager.
func restoredManagedFields(stored, sent metav1.Object, open []string) ([]metav1.ManagedFieldsEntry, bool) {
	// Add an empty entry for each stored manager that the user has removed, so that the next loop restores its guarded fields.
	entries := slices.Clone(sent.GetManagedFields())
	for _, entry := range stored.GetManagedFields() {
		if indexOfEntry(entries, entry) < 0 {
			entry.FieldsV1 = nil
			entries = append(entries, entry)
		}
	}
	var kept []metav1.ManagedFieldsEntry
	anyChanged := false
	for _, entry := range entries {
		before := ""
		if i := indexOfEntry(stored.GetManagedFields(), entry); i >= 0 {
			before = fieldsOf(stored.GetManagedFields()[i])
		}
		fields, changed := restoredRecord(before, fieldsOf(entry), fieldPrefix, open)
		anyChanged = anyChanged || changed
		// Drop the entry of a manager that has no fields left.
		if fields != "" && fields != "{}" {
			entry.FieldsV1 = metav1.NewFieldsV1(fields)
			kept = append(kept, entry)
		}
	}
	return kept, anyChanged
}

// indexOfEntry returns the position of the entry of the same manager, or -1.
func indexOfEntry(entries []metav1.ManagedFieldsEntry, entry metav1.ManagedFieldsEntry) int {
	return slices.IndexFunc(entries, func(other metav1.ManagedFieldsEntry) bool {
		sameWriter := other.Manager == entry.Manager && other.Operation == entry.Operation
		sameRoute := other.Subresource == entry.Subresource && other.APIVersion == entry.APIVersion
		return sameWriter && sameRoute
	})
}

func fieldsOf(entry metav1.ManagedFieldsEntry) string {
	if entry.FieldsV1 == nil {
		return ""
	}
	return entry.FieldsV1.GetRawString()
}

// restoredRecord returns the sent JSON record after it has restored the guarded fields from the stored record. The second result reports
// whether it had to restore anything. prefix begins each field's name: "f:" in managedFields, and "" in the annotation. For example, if
// only spec.role is open:
//
//	stored  {"f:spec": {"f:patches": {}}}
//	sent    {"f:spec": {"f:role": {}}}
//	result  {"f:spec": {"f:patches": {}, "f:role": {}}}
func restoredRecord(storedText, sentText, prefix string, open []string) (string, bool) {
	if storedText == sentText {
		return sentText, false
	}
	stored := decodeRecord(storedText)
	sent := map[string]any{}
	maps.Copy(sent, decodeRecord(sentText))
	changed := false
	for _, path := range guardedPaths(prefix, open, stored, sent) {
		before, inStored, _ := unstructured.NestedFieldNoCopy(stored, path...)
		after, inSent, _ := unstructured.NestedFieldNoCopy(sent, path...)
		if inStored != inSent || !reflect.DeepEqual(before, after) {
			replaceInRecord(sent, path, before, inStored)
			changed = true
		}
	}
	if !changed {
		return sentText, false
	}
	text, _ := json.Marshal(sent) // It cannot fail for decoded JSON.
	return string(text), true
}

// decodeRecord returns nil unless the string is a JSON object. Such a string records nothing.
func decodeRecord(text string) map[string]any {
	var record map[string]any
	if utiljson.Unmarshal([]byte(text), &record) != nil {
		return nil
	}
	return record
}

// guardedPaths returns the paths in records that must keep their stored values.
func guardedPaths(prefix string, open []string, records ...map[string]any) [][]string {
	metadata := prefix + "metadata"
	paths := [][]string{{metadata, prefix + "finalizers"}, {metadata, prefix + "ownerReferences"}}
	if len(open) == 0 {
		// If no field is open, also guard which field managers own the last-applied annotation. When kubectl changes from client-side to
		// server-side apply, it takes over all fields of those managers, and its apply can then remove these fields.
		paths = append(paths, []string{metadata, prefix + "annotations", prefix + lastApplied})
	}
	for _, record := range records {
		spec, _ := record[prefix+"spec"].(map[string]any)
		for key := range spec {
			name, isField := strings.CutPrefix(key, prefix)
			if isField && !slices.Contains(open, "spec."+name) {
				paths = append(paths, []string{prefix + "spec", key})
			}
		}
	}
	return paths
}

// replaceInRecord sets the value at a path, or removes it if exists is false. It also removes parents that become empty, because an empty
// parent such as "f:spec": {} would still record that field.
func replaceInRecord(record map[string]any, path []string, value any, exists bool) {
	key := path[0]
	if len(path) > 1 {
		inner, isMap := record[key].(map[string]any)
		if !isMap {
			inner = map[string]any{}
		}
		replaceInRecord(inner, path[1:], value, exists)
		// The code below stores the edited child in this record, or removes the child if it is now empty.
		value = inner
		exists = len(inner) > 0
	}
	if exists {
		record[key] = value
	} else {
		delete(record, key)
	}
}
