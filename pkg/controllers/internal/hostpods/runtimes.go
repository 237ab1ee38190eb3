package hostpods

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// PodsByUnit returns a function that finds the pods of a Unit's runtimes. Its cost does not grow with the number of Units.
func PodsByUnit(pods caches.Pods) func(unit types.NamespacedName) []*corev1.Pod {
	return pods.Index("unit", func(pod *corev1.Pod) types.NamespacedName {
		if unit, ours := podspec.UnitOf(pod); ours {
			return types.NamespacedName{Namespace: pod.Namespace, Name: unit}
		}
		return types.NamespacedName{}
	})
}
