package units

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/test/harness"
)

// Req: P-10, P-15. The probe grows in place. The runtime grows by a successor, which first finds no room.
// Not parallel: other tests' pods would use its node.
func TestPodsGrowWithTheirConfig(t *testing.T) {
	pool := map[string]string{"pool": "sizes"}
	require.NoError(t, env.Cluster.AddNode(t.Context(), "sizes", pool))
	t.Cleanup(func() { assert.NoError(t, env.Cluster.RemoveNode(context.Background(), "sizes")) })
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "valve", d, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{NodeSelector: pool}, outputTag("valve", "valve", valve, "7"))
	s.ready(t, "mixing")
	waitForSize := func(want string, pod func() string) {
		harness.Within(contactLimit).Until(t, func() string {
			if have := fieldpod.DescribeSize(s.pod(t, pod())); have != want {
				return "the pod has " + have
			}
			return ""
		})
	}

	probe := s.pod(t, s.waitForModule(t, onlineLimit, "valve", v1alpha1.ModuleOnline).Status.ProbePodName)
	absent := func(spec *v1alpha1.IOModuleSpec) {
		fastProbe(spec)
		spec.Modbus.Endpoint = "tcp://127.0.0.1:1"
	}
	for i := range 16 {
		s.addModule(t, fmt.Sprint("absent-", i), d, int32(i+2), absent)
	}
	waitForSize("size s (50m CPU, 128Mi memory)", func() string { return probe.Name })
	assert.Equal(t, probe.UID, s.pod(t, probe.Name).UID)

	// This pod requests all of the node, except for 60m.
	filler := fieldpod.Build(fieldpod.Pod{Namespace: s.name, Name: "filler", Image: "filler", NodeName: "sizes"})
	filler.Labels = nil
	filler.Spec.NodeName = "sizes"
	filler.Spec.Containers[0].Resources.Requests[corev1.ResourceCPU] = resource.MustParse("63940m")
	pods := env.Host().CoreV1().Pods(s.name)
	_, err := pods.Create(t.Context(), filler, metav1.CreateOptions{})
	require.NoError(t, err)
	module := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "fast"}}
	module.Spec.UnitRef.Name = "mixing"
	for i := range 10 {
		// Each period is another read.
		tag := readOnlyTag(fmt.Sprint("temperature-", i), "valve", temperature)
		tag.Period.Duration = time.Duration(100+i) * time.Millisecond
		module.Spec.Tags = append(module.Spec.Tags, tag)
	}
	_, err = s.client.PhysicalV1alpha1().ControlModules(s.name).Create(t.Context(), module, metav1.CreateOptions{})
	require.NoError(t, err)
	unit := s.waitForConditions(t, contactLimit, "mixing",
		"RuntimeDeployed False RuntimeUnschedulable", "RuntimeReady True RuntimeInContact")
	assert.Contains(t, meta.FindStatusCondition(unit.Status.Conditions, "RuntimeDeployed").Message, "No node has room for size s")

	require.NoError(t, pods.Delete(t.Context(), "filler", *metav1.NewDeleteOptions(0)))
	waitForSize("size s (50m CPU, 128Mi memory)", func() string { return s.unit(t, "mixing").Status.RuntimePodName })
	assert.Empty(t, d.written(1))
}
