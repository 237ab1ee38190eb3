package hostpods

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// PriorityClass returns the class of a new probe or runtime, or "" if name is empty. While an existing one lacks the class, as after a
// change of the flag or the template, the result is the variant that does not preempt. Otherwise a full cluster could evict the runtime
// of a running Unit.
func PriorityClass(name string, existing []*corev1.Pod) string {
	lacksClass := func(pod *corev1.Pod) bool {
		runs := pod.DeletionTimestamp == nil && pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
		return runs && (podspec.IsProbe(pod) || podspec.IsOurs(pod, podspec.Unit)) && !strings.HasPrefix(pod.Spec.PriorityClassName, name)
	}
	if slices.ContainsFunc(existing, lacksClass) {
		return name + "-no-preemption"
	}
	return name
}
