package unitruntime

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Req: L-03
func TestRuntimeLeavesMaintenanceOnlyForAnotherNode(t *testing.T) {
	p := newPlant(t, node("edge-1", map[string]string{talos.MaintenanceLabel: ""}, corev1.ConditionTrue, begin()))
	mixer := unitNamed("mixer")
	p.put(mixer)
	p.settle("mixer")
	pod := p.pod("unit-runtime-mixer")
	assert.Nil(t, pod.Spec.Affinity, "a new runtime must be able to use the only node")
	p.runs(mixer, pod)
	pod.Spec.NodeName = "edge-1"
	pod.Status.Phase = corev1.PodRunning
	p.update(pod)
	standby := podspec.StandbyName("mixer", pod.UID)

	assert.NotContains(t, p.settle("mixer"), "create pod "+standby, "no other node")
	assert.Contains(t, p.events(), "RuntimeUnschedulable The runtime stays. It needs any node: node edge-1 is in maintenance")

	require.NoError(t, p.host.Tracker().Add(node("edge-2", nil, corev1.ConditionTrue, begin())))
	probe := types.NamespacedName{Namespace: mixer.Namespace, Name: "network-io-probe"}
	require.True(t, p.c.Rollout.Begin("probe", probe))
	assert.NotContains(t, p.settle("mixer"), "create pod "+standby, "a probe is away")

	p.c.Rollout.End("probe", probe)
	p.settle("mixer")
	assert.Equal(t, []corev1.NodeSelectorTerm{hostpods.NotOn("edge-1")},
		p.pod(standby).Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms)
	assert.False(t, p.c.Rollout.Begin("probe", probe), "a probe may move together with the runtime")

	require.NoError(t, p.host.Tracker().Delete(corev1.SchemeGroupVersion.WithResource("nodes"), "", "edge-2"))
	assert.Contains(t, p.settle("mixer"), "delete pod "+standby, "the standby runtime has no destination any longer")
}
