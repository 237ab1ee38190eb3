//go:build extended

package units

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: S-05, S-11. A node is drained: the runtime switches over, nothing is held, and the device never has more than the two connections
// that it allows. Then the next node is drained too, and no other takes the runtime: it holds before it ends.
// Not parallel: other tests' runtimes would move too.
func TestDrainMovesRuntimeOrHoldsUnit(t *testing.T) {
	pool := map[string]string{"pool": "drained"}
	require.NoError(t, env.Cluster.AddNode(t.Context(), "drained-1", pool))
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "valve", d, 1, func(spec *v1alpha1.IOModuleSpec) { spec.Modbus.MaxConnections = ptr.To[int32](2) })
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{NodeSelector: pool}, outputTag("valve", "valve", valve, "7"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "valve", "50")
	d.MaxClients(2)
	require.NoError(t, env.Cluster.AddNode(t.Context(), "drained-2", pool))

	previous := s.unit(t, "mixing").Status.RuntimePodName
	seen := harness.RecordObject[*v1alpha1.Unit](t, "mixing", s.units().Watch)
	env.MustKubectl(t, "", "drain", "drained-1", "--force", "--delete-emptydir-data", "--pod-selector=fieldplane.dev/runtime")
	harness.Within(contactLimit).Until(t, func() string {
		if now := s.unit(t, "mixing").Status.RuntimePodName; now == previous || s.pod(t, now).Spec.NodeName != "drained-2" {
			return "the runtime is still " + now
		}
		return ""
	})
	s.set(t, "mixing", "valve", "60")
	s.ready(t, "mixing")
	assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning}, states(seen.All()))
	assert.Equal(t, []string{"3=50", "3=60"}, d.written(1))

	env.MustKubectl(t, "", "cordon", "drained-2")
	require.NoError(t,
		env.Host().CoreV1().Pods(s.name).Delete(t.Context(), s.unit(t, "mixing").Status.RuntimePodName, metav1.DeleteOptions{}))
	s.waitForHoldCause(t, contactLimit, "mixing", v1alpha1.HoldCauseSystem, v1alpha1.ObjectRuntime, "standby")
	harness.Within(settleLimit).Until(t, func() string {
		// A runtime writes a safe value again if it has lost the device for a moment.
		if have := slices.Compact(d.written(1)); !slices.Equal(have, []string{"3=50", "3=60", "3=7"}) {
			return fmt.Sprintf("written %q", have)
		}
		return ""
	})
}

// Req: L-03. A node with a probe and a runtime gets the label for maintenance. Both move, and the device sees only the user's values.
// Not parallel: other tests' pods would move too.
func TestMaintenanceMovesProbeWithoutHold(t *testing.T) {
	pool := map[string]string{"pool": "maintained"}
	require.NoError(t, env.Cluster.AddNode(t.Context(), "maintained-1", pool))
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "valve", d, 1, func(spec *v1alpha1.IOModuleSpec) { spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: pool} })
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{NodeSelector: pool}, outputTag("valve", "valve", valve, "7"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "valve", "50")
	probe := s.waitForModule(t, onlineLimit, "valve", v1alpha1.ModuleOnline).Status.ProbePodName
	require.NoError(t, env.Cluster.AddNode(t.Context(), "maintained-2", pool))

	seen := harness.RecordObject[*v1alpha1.Unit](t, "mixing", s.units().Watch)
	env.MustKubectl(t, "", "label", "node", "maintained-1", talos.MaintenanceLabel+"=")
	harness.GetUntil(t, contactLimit, probe, env.Host().CoreV1().Pods(s.name).Get, func(pod *corev1.Pod) string {
		return testkit.Unless(pod.Spec.NodeName == "maintained-2" && pod.Status.Phase == corev1.PodRunning, "is on %q", pod.Spec.NodeName)
	})
	s.ready(t, "mixing")
	assert.Equal(t, "maintained-2", s.pod(t, s.unit(t, "mixing").Status.RuntimePodName).Spec.NodeName)
	require.NoError(t, env.Cluster.RemoveNode(t.Context(), "maintained-1"))
	s.set(t, "mixing", "valve", "60")
	assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning}, states(seen.All()))
	assert.Equal(t, []string{"3=50", "3=60"}, d.written(1))
}
