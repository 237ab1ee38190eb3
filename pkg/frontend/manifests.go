package frontend

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// GitNotChecked is the limit of each check that a manifest replaces nothing.
const GitNotChecked = "The names were checked in the cluster, not in Git."

// TypeMeta returns the type of a kind of the group physical.
func TypeMeta(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: physical.SchemeGroupVersion.String(), Kind: kind}
}

// Manifests returns objects without the fields that only the server sets, and without flags that have their default.
func Manifests(objects ...runtime.Object) ([]map[string]any, error) {
	var manifests []map[string]any
	for _, object := range objects {
		fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
		if err != nil {
			return nil, err
		}
		delete(fields, "status")
		removeDefaultFlags(fields)
		manifests = append(manifests, fields)
	}
	return manifests, nil
}

// removeDefaultFlags removes the flags that the API always encodes, if they are false. A manifest with "paused: false" would make a
// GitOps tool undo each pause.
func removeDefaultFlags(fields map[string]any) {
	flags := []string{"monitorOnly", "allowInsecureAuth", "paused", "pauseBeforeNextMachine", "wipe", "acceptSharedHardware"}
	for name, value := range fields {
		switch value := value.(type) {
		case map[string]any:
			removeDefaultFlags(value)
		case bool:
			if !value && slices.Contains(flags, name) {
				delete(fields, name)
			}
		}
	}
}
