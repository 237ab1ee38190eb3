package podspec

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// PullSecret is the copy of the pull secrets in each namespace with probes or runtimes.
const PullSecret = "fieldplane-pull"

const settable = "template.metadata.labels and annotations, template.spec.imagePullSecrets, nodeSelector, " +
	"priorityClassName and tolerations, " +
	"and resources of the containers " + ContainerName + " and " + RuntimeContainerName

// ParseTemplate reads a core/v1 PodTemplate with the administrator's settings for the pods. It refuses every field that Build does not use.
func ParseTemplate(data []byte) (corev1.PodTemplateSpec, error) {
	var object corev1.PodTemplate
	if err := yaml.UnmarshalStrict(data, &object); err != nil {
		return corev1.PodTemplateSpec{}, err
	}
	if object.APIVersion != "v1" || object.Kind != "PodTemplate" {
		return corev1.PodTemplateSpec{}, fmt.Errorf("apiVersion %q and kind %q must be v1 and PodTemplate", object.APIVersion, object.Kind)
	}
	template := *object.Template.DeepCopy()

	var errs []error
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(template.Labels)), slices.Sorted(maps.Keys(template.Annotations))) {
		if _, ours := Labels(Network)[key]; ours || strings.HasPrefix(key, "fieldplane.dev/") {
			errs = append(errs, fmt.Errorf("template.metadata: %s cannot be set, because the server sets it", key))
		}
	}
	// Clear all fields that can be set. Any field that remains is an error.
	for i := range object.Template.Spec.Containers {
		container := &object.Template.Spec.Containers[i]
		if container.Name != ContainerName && container.Name != RuntimeContainerName {
			errs = append(errs, fmt.Errorf("template.spec.containers[%d].name is %q, but must be %s or %s",
				i, container.Name, ContainerName, RuntimeContainerName))
		}
		container.Name = ""
		container.Resources.Limits = nil
		container.Resources.Requests = nil
	}
	object.TypeMeta = metav1.TypeMeta{}
	object.Name = ""
	object.Template.Labels = nil
	object.Template.Annotations = nil
	spec := &object.Template.Spec
	spec.ImagePullSecrets = nil
	spec.NodeSelector = nil
	spec.PriorityClassName = ""
	spec.Tolerations = nil
	if rest := setFields(object); len(rest) > 0 {
		errs = append(errs, fmt.Errorf("%s cannot be set. You can set %s", strings.Join(rest, ", "), settable))
	}
	return template, errors.Join(errs...)
}

// setFields returns the paths of the fields of an object that are not empty.
func setFields(object any) []string {
	// An API object can always be encoded.
	encoded, _ := json.Marshal(object)
	var value any
	_ = json.Unmarshal(encoded, &value)
	var paths []string
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case nil:
		case map[string]any:
			for _, key := range slices.Sorted(maps.Keys(value)) {
				walk(strings.TrimPrefix(path+"."+key, "."), value[key])
			}
		case []any:
			for i, item := range value {
				walk(fmt.Sprintf("%s[%d]", path, i), item)
			}
		default:
			if value != "" {
				paths = append(paths, path)
			}
		}
	}
	walk("", value)
	return paths
}

// apply adds the administrator's settings to a pod, except for the requests. The settings of the pod's Unit or IOModules take precedence.
func apply(template corev1.PodTemplateSpec, pod *corev1.Pod) {
	pod.Labels = merge(template.Labels, pod.Labels)
	pod.Annotations = merge(template.Annotations, pod.Annotations)
	pod.Spec.PriorityClassName = template.Spec.PriorityClassName
	if len(template.Spec.ImagePullSecrets) > 0 {
		pod.Spec.ImagePullSecrets = []corev1.LocalObjectReference{{Name: PullSecret}}
	}
	// Skip the selector and the tolerations for a pod with an affinity: it is pinned to one node, and already tolerates all taints.
	if pod.Spec.Affinity == nil {
		pod.Spec.NodeSelector = merge(template.Spec.NodeSelector, pod.Spec.NodeSelector)
		pod.Spec.Tolerations = append(pod.Spec.Tolerations, template.Spec.Tolerations...)
	}
	for _, settings := range template.Spec.Containers {
		if container := &pod.Spec.Containers[0]; container.Name == settings.Name {
			container.Resources.Limits = merge(container.Resources.Limits, settings.Resources.Limits)
		}
	}
}

// merge returns the entries of both maps. Those of the second one take precedence.
func merge[M ~map[K]V, K comparable, V any](first, second M) M {
	if len(first) == 0 {
		return second
	}
	merged := maps.Clone(first)
	maps.Copy(merged, second)
	return merged
}
