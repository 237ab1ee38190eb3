package machines

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func parseLabels(texts []string) (map[string]string, error) {
	labels := map[string]string{}
	for _, text := range texts {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, fmt.Errorf("%q is not KEY=VALUE", text)
		}
		problems := append(content.IsLabelKey(key), content.IsLabelValue(value)...)
		if len(problems) > 0 {
			return nil, fmt.Errorf("%q: %s", text, problems[0])
		}
		if other, twice := labels[key]; twice && other != value {
			return nil, fmt.Errorf("%q: the key %s is given twice", text, key)
		}
		labels[key] = value
	}
	return labels, nil
}

// parseTaints reads KEY[=VALUE]:EFFECT, as kubectl taint does.
func parseTaints(texts []string) ([]v1alpha1.NodeTaint, error) {
	var taints []v1alpha1.NodeTaint
	for _, text := range texts {
		name, effect, ok := strings.Cut(text, ":")
		key, value, _ := strings.Cut(name, "=")
		if !ok {
			return nil, fmt.Errorf("%q is not KEY[=VALUE]:EFFECT", text)
		}
		problems := append(content.IsLabelKey(key), content.IsLabelValue(value)...)
		if len(problems) > 0 {
			return nil, fmt.Errorf("%q: %s", text, problems[0])
		}
		taint := v1alpha1.NodeTaint{Key: key, Value: value, Effect: v1alpha1.TaintEffect(effect)}
		switch taint.Effect {
		case v1alpha1.TaintNoSchedule, v1alpha1.TaintPreferNoSchedule, v1alpha1.TaintNoExecute:
		default:
			return nil, fmt.Errorf("%q: the effect is not one of NoSchedule, PreferNoSchedule, NoExecute", text)
		}
		if slices.ContainsFunc(taints, func(other v1alpha1.NodeTaint) bool { return other.Key == key }) {
			return nil, fmt.Errorf("%q: Talos sets one taint for each key, and %s is given twice", text, key)
		}
		taints = append(taints, taint)
	}
	return taints, nil
}
