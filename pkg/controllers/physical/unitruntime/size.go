package unitruntime

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// mayGrow reports whether a runtime that requests too little CPU or memory may be replaced by a larger pod. standbys are the pods that have
// already been created to replace it.
//
// The replacement begins only while the Unit is Idle. During a run it would be a disturbance, and in a stopped or held Unit the new runtime
// would write the safe values to the outputs again. But once a standby pod is scheduled, it may take over at any moment, so the replacement
// continues in every state.
func mayGrow(unit *v1alpha1.Unit, standbys []*corev1.Pod) bool {
	return isIdle(unit) || slices.ContainsFunc(standbys, func(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" })
}

func isIdle(unit *v1alpha1.Unit) bool {
	return unit.Status.State == "" || unit.Status.State == v1alpha1.UnitIdle
}

// loadOf returns the load of the config that a runtime gets. configMap is the one in use, or nil.
func loadOf(unit *v1alpha1.Unit, c config, configMap *corev1.ConfigMap) podspec.Load {
	// If the new config is too large, the runtime keeps the one in the ConfigMap.
	if c.tooLarge() && configMap != nil {
		c = config{content: contentIn(configMap), unpackedBytes: len(textIn(configMap))}
	}
	configured := plantconfig.Config{Unit: &unit.Spec, Tags: c.content.Tags, Sources: c.content.TagsFrom}
	return podspec.RuntimeLoad(configured, c.content.specs(), c.unpackedBytes)
}

// leastSize returns the smallest size that a new pod gets if there is no capacity for the wanted one.
func (s podPlan) leastSize() podspec.Size {
	if s.CanWait {
		// The present runtime still works, so it is better to wait for capacity than to move into a smaller pod.
		return podspec.SizeOf(s.pod(s.Replaced))
	}
	return podspec.Smallest
}
