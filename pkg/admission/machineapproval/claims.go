package machineapproval

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// keptFields are the fields of a spec that no manifest removes by omitting them: they are required, or the server keeps them.
var keptFields = []string{
	"clusterRef", "identity", "approved", "role", "install", "controlPlaneEndpoint", "secretsRef", "versionContract", "kubernetesVersion",
	"endpoint", // It can be removed, but each manifest of a machine has it.
}

// claim is a record that a manifest or a field manager has set a field of the spec.
type claim struct{ manager, field string }

// newClaims returns the fields of the spec that managedFields or the annotation of kubectl apply newly claim, except for the given paths.
// With a false claim, an approver's next apply of an unchanged manifest would remove the field, or keep one that it no longer has.
func newClaims(stored, object metav1.Object, except []string) []string {
	before := claimsOf(stored)
	var fields []string
	for c, value := range claimsOf(object) {
		former, existed := before[c]
		known := existed && reflect.DeepEqual(former, value)
		excepted := slices.ContainsFunc(except, func(path string) bool { return strings.HasPrefix(path+".", "spec."+c.field+".") })
		if !known && !excepted && !slices.Contains(keptFields, c.field) {
			fields = append(fields, "the field manager of spec."+c.field)
		}
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}

func claimsOf(object metav1.Object) map[claim]any {
	claims := map[claim]any{}
	add := func(manager string, record []byte, specKey string) {
		var content map[string]any
		_ = json.Unmarshal(record, &content) // A record that is not readable claims nothing.
		spec, _ := content[specKey].(map[string]any)
		for key, value := range spec {
			if field := strings.TrimPrefix(key, "f:"); field != "." {
				claims[claim{manager: manager, field: field}] = value
			}
		}
	}
	add("", []byte(object.GetAnnotations()[corev1.LastAppliedConfigAnnotation]), "spec")
	for _, entry := range object.GetManagedFields() {
		if entry.FieldsV1 != nil {
			record, _ := entry.FieldsV1.MarshalJSON()
			add(strings.Join([]string{entry.Manager, string(entry.Operation), entry.Subresource}, "/"), record, "f:spec")
		}
	}
	return claims
}
