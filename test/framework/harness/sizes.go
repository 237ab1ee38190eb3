package harness

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// WaitForProbeSizes waits until the probes of a namespace run with a size for their checks. A test with more than 15 devices needs it:
// a probe that starts with the first ones is replaced. All devices must have a probe.
func (e *Env) WaitForProbeSizes(t testing.TB, limit time.Duration, namespace string) {
	t.Helper()
	modules := e.Admin(t).PhysicalV1alpha1().IOModules(namespace)
	Within(limit).Until(t, func() string {
		list, err := modules.List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		specs := map[string][]*v1alpha1.IOModuleSpec{}
		for _, module := range list.Items {
			if module.Status.ProbePodName == "" {
				return fmt.Sprintf("module %s has no probe", module.Name)
			}
			specs[module.Status.ProbePodName] = append(specs[module.Status.ProbePodName], &module.Spec)
		}
		for name, probed := range specs {
			pod, err := e.Host().CoreV1().Pods(namespace).Get(t.Context(), name, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			size := podspec.ProbeLoad(probed, 0).Size()
			if podspec.SizeOf(pod) < size || pod.Status.Phase != corev1.PodRunning {
				return fmt.Sprintf("probe %s is %s with size %s, and needs size %s", name, pod.Status.Phase, podspec.SizeOf(pod), size)
			}
		}
		return ""
	})
}
