package review

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Settings returns the values of a spec, sorted by path. It leaves out those for which a review has its own fields.
func Settings(spec *v1alpha1.TalosMachineSpec) []v1alpha1.ReviewedSetting {
	return flattenSpec("spec", spec, "approved", "clusterRef", "identity", "endpoint", "configPatches")
}

// clusterSettings is like Settings, for a cluster. Approvers must see them, because any editor can set them until the first approval.
func clusterSettings(spec *v1alpha1.TalosClusterSpec) []v1alpha1.ReviewedSetting {
	return flattenSpec("cluster spec", spec, "controlPlaneEndpoint", "kubernetesVersion", "installImage", "configPatches")
}

func flattenSpec(path string, spec any, omitted ...string) []v1alpha1.ReviewedSetting {
	content, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(spec) // It cannot fail for API types.
	for _, name := range omitted {
		delete(content, name)
	}
	return flatten(path, content)
}

func flatten(path string, value any) []v1alpha1.ReviewedSetting {
	var settings []v1alpha1.ReviewedSetting
	switch value := value.(type) {
	case map[string]any:
		format := "%s.%s"
		if path == "spec.nodeLabels" {
			format = "%s[%s]" // The keys contain dots.
		}
		for _, key := range slices.Sorted(maps.Keys(value)) {
			settings = append(settings, flatten(fmt.Sprintf(format, path, key), value[key])...)
		}
	case []any:
		for i, item := range value {
			settings = append(settings, flatten(fmt.Sprintf("%s[%d]", path, i), item)...)
		}
	case bool:
		// False is the default of every flag, so the approver need not read it.
		if value {
			settings = append(settings, v1alpha1.ReviewedSetting{Path: path, Value: "true"})
		}
	default:
		settings = append(settings, v1alpha1.ReviewedSetting{Path: path, Value: fmt.Sprint(value)})
	}
	return settings
}
