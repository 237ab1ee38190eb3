//go:build extended

package units

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: I-03. The server gets the PriorityClass while a Unit runs on a full node. A new runtime waits while older pods lack the class.
// When all have it, a new runtime preempts another workload.
// Not parallel: it restarts the server. The file name makes it run early, because later tests keep pods without the class.
func TestRuntimesPreemptOnlyOtherWorkloads(t *testing.T) {
	const class = "fieldplane-field-pods"
	pool := v1alpha1.UnitSpec{NodeSelector: map[string]string{"pool": "full"}}
	require.NoError(t, env.Cluster.AddNode(t.Context(), "full-1", pool.NodeSelector))
	s := newSite(t)
	pods := env.Host().CoreV1().Pods(s.name)
	addUnit := func(name string) {
		s.addModule(t, name, newDevice(t, 1), 1)
		s.addUnit(t, name, pool, outputTag("valve", name, valve, "7"))
	}
	runtimeOf := func(unit string) *corev1.Pod { return s.pod(t, s.unit(t, unit).Status.RuntimePodName) }
	addUnit("old")
	s.ready(t, "old")
	s.run(t, "old", v1alpha1.CommandStart)
	runtime := runtimeOf("old")
	probe := s.pod(t, s.waitForModule(t, onlineLimit, "old", v1alpha1.ModuleOnline).Status.ProbePodName)
	seen := harness.RecordObject[*v1alpha1.Unit](t, "old", s.units().Watch)

	restart := func(ctx context.Context, args ...string) {
		env.Installation.Stop(ctx)
		require.NoError(t, env.Installation.StartServer(ctx, args...))
		require.NoError(t, env.Installation.WaitAvailable(ctx))
	}
	restart(t.Context(), "--field-pod-priority-class="+class)
	t.Cleanup(func() { restart(context.WithoutCancel(t.Context())) })

	// The workload requests all CPUs of the node. It has no program, so it stays Pending, and keeps its place.
	node, err := env.Host().CoreV1().Nodes().Get(t.Context(), "full-1", metav1.GetOptions{})
	require.NoError(t, err)
	fill := func(name string) {
		_, err := pods.Create(t.Context(), workload(name, node.Name, *node.Status.Allocatable.Cpu()), metav1.CreateOptions{})
		require.NoError(t, err)
	}
	fill("first")
	addUnit("waiting")
	waiting := harness.GetUntil(t, contactLimit, podspec.RuntimeName("waiting"), pods.Get, func(pod *corev1.Pod) string {
		return testkit.Unless(len(pod.Status.Conditions) > 0, "has no result of the scheduler")
	})
	assert.Equal(t, class+"-no-preemption", waiting.Spec.PriorityClassName)
	assert.Empty(t, waiting.Spec.NodeName+waiting.Status.NominatedNodeName)
	assert.Nil(t, s.pod(t, "first").DeletionTimestamp)

	require.NoError(t, pods.Delete(t.Context(), "first", *metav1.NewDeleteOptions(0)))
	s.ready(t, "waiting")
	assert.Equal(t, runtime.UID, runtimeOf("old").UID)
	assert.Equal(t, probe.UID, s.pod(t, probe.Name).UID)
	assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning}, states(seen.All()))

	// Replace the pods without the class, as a new version does.
	require.NoError(t, s.command(t, "old", v1alpha1.CommandStop))
	s.waitForState(t, settleLimit, "old", v1alpha1.UnitStopped)
	for _, pod := range []*corev1.Pod{runtime, probe} {
		require.NoError(t, pods.Delete(t.Context(), pod.Name, metav1.DeleteOptions{}))
	}
	harness.Within(contactLimit).Until(t, func() string {
		all, err := env.Host().CoreV1().Pods("").List(t.Context(), metav1.ListOptions{LabelSelector: podspec.ManagedByLabel})
		require.NoError(t, err)
		for _, pod := range all.Items {
			if pod.Spec.PriorityClassName == "" {
				return "pod " + pod.Namespace + "/" + pod.Name + " has no class"
			}
		}
		return ""
	})
	s.waitForConditions(t, contactLimit, "old", "RuntimeReady True AsExpected")
	fill("second")
	addUnit("new")
	s.ready(t, "new")
	assert.Equal(t, class, runtimeOf("new").Spec.PriorityClassName)
	_, err = pods.Get(t.Context(), "second", metav1.GetOptions{})
	assert.True(t, apierrors.IsNotFound(err), "the workload is not preempted: %v", err)
}

func workload(name, node string, cpu resource.Quantity) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{
			Name: "workload", Image: "registry.invalid/workload", Command: []string{"workload"},
			Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: cpu}},
		}}},
	}
}
