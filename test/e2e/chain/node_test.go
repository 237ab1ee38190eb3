//go:build extended

package chain

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

// joinNode creates a Node in the host cluster, like a kubelet. Pods of other tests cannot run there.
func joinNode(t *testing.T, name, systemUUID string) {
	t.Helper()
	nodes := env.Host().CoreV1().Nodes()
	_, err := nodes.Create(t.Context(), &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.NodeSpec{
			Unschedulable: true, Taints: []corev1.Taint{{Key: "example.com/test", Effect: corev1.TaintEffectNoSchedule}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = nodes.Delete(context.Background(), name, metav1.DeleteOptions{}) })
	_, err = nodes.PatchStatus(t.Context(), name, fmt.Appendf(nil, `{"status":{"nodeInfo":{"systemUUID":%q}}}`, systemUUID))
	require.NoError(t, err)
	setNodeReady(t, name, corev1.ConditionTrue)
}

// setNodeReady sets the Ready condition of a Node.
func setNodeReady(t *testing.T, name string, status corev1.ConditionStatus) {
	t.Helper()
	patch := fmt.Appendf(nil,
		`{"status":{"conditions":[{"type":"Ready","status":%q,"reason":"Test","lastHeartbeatTime":%q,"lastTransitionTime":%q}]}}`,
		status, metav1.Now().UTC().Format("2006-01-02T15:04:05Z"), metav1.Now().UTC().Format("2006-01-02T15:04:05Z"))
	_, err := env.Host().CoreV1().Nodes().PatchStatus(t.Context(), name, patch)
	require.NoError(t, err)
}

// Req: P-03, P-04, T-12
func TestMachinesNodeIsFoundByUUID(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control", "worker", "waiting")
	checkUntouched := f.expectUntouched(t, "waiting")
	controllers := env.Admin(t).PhysicalV1alpha1().Controllers(f.namespace)
	for name, machine := range map[string]string{"line-1": f.uuid("worker"), "line-2": f.uuid("waiting")} {
		_, err := controllers.Create(t.Context(), &physical.Controller{
			ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: physical.ControllerSpec{MachineRef: &physical.MachineReference{Name: machine}},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	waitForPhase := func(name string, phase physical.ControllerPhase, ready, node string) {
		t.Helper()
		kubekit.WatchUntil(t, changeLimit, name, controllers.Watch, func(c *physical.Controller) string {
			if have := condition(c.Status.Conditions, "Ready"); c.Status.Phase != phase || have != ready || c.Status.NodeName != node {
				return fmt.Sprintf("phase is %q, Ready %q, the node %q", c.Status.Phase, have, c.Status.NodeName)
			}
			return ""
		})
	}
	waitForPhase("line-1", physical.ControllerAwaitingNode, "False NodeNotFound", "")

	f.run(t, "control", "worker")
	waitForPhase("line-1", physical.ControllerAwaitingNode, "False NodeNotFound", "")
	// The kubelet and the firmware print the UUID in upper case.
	node := f.namespace + "-worker"
	joinNode(t, node, strings.ToUpper(f.uuid("worker")))
	f.waitForMachine(t, changeLimit, "worker", func(m *v1alpha1.TalosMachine) string {
		if m.Status.NodeName != node {
			return fmt.Sprintf("the node is %q", m.Status.NodeName)
		}
		return ""
	})
	waitForPhase("line-1", physical.ControllerReady, "True AsExpected", node)
	// A Node with the UUID of an unapproved machine does not belong to that machine.
	joinNode(t, f.namespace+"-stranger", f.uuid("waiting"))
	setNodeReady(t, node, corev1.ConditionFalse)
	waitForPhase("line-1", physical.ControllerNotReady, "False NodeNotReady", node)
	waitForPhase("line-2", physical.ControllerAwaitingNode, "False NodeNotFound", "")
	setNodeReady(t, node, corev1.ConditionTrue)
	waitForPhase("line-1", physical.ControllerReady, "True AsExpected", node)

	require.NoError(t, env.Host().CoreV1().Nodes().Delete(t.Context(), node, metav1.DeleteOptions{}))
	waitForPhase("line-1", physical.ControllerAwaitingNode, "False NodeNotFound", "")
	m := f.waitForMachine(t, changeLimit, "worker", func(m *v1alpha1.TalosMachine) string { return m.Status.NodeName })
	assert.Equal(t, v1alpha1.MachineRunning, m.Status.Phase)
	assert.Empty(t, f.get(t, "control").Status.NodeName)
	checkUntouched()
}
